//! Merges the broker settings under their Kafka names. In order of precedence, they come from `--set name=value`,
//! the `[config]` table, and Kafka's own configuration (see `kafka_sources`).
//!
//! Some Kafka names are aliases of the server's *native* settings (its own flags, variables and keys). If both are set
//! and disagree, [`report_conflict`] applies the one rule for that.

use std::collections::BTreeMap;
use std::fmt::Display;

use chronik_node::config_catalogue::{ConfigKind, broker_synonyms, server_keys, topic_keys};
use chronik_node::{ListenerEntry, parse_listener_list};

use super::inputs::ConfigInputs;
use super::kafka_sources;
use crate::catalogue::{RAFT_SECRET, Setting, named_broker_keys};
use crate::findings::Findings;
use crate::kafka::translation::{self, BrokerSettings, is_safe_to_ignore, is_zookeeper_setting};
use crate::layers::{Layers, Source, Sourced, VALUE_SEPARATOR};
use crate::values::{check_kafka_key, parse_bool};
use crate::{env, misplaced};

/// The broker settings that the user specified, each validated against the catalogue.
pub(super) struct KafkaConfig(BrokerSettings);

/// Reads the settings of chronik's own configuration.
fn read_own(layers: &Layers<'_>, findings: &mut Findings) -> BrokerSettings {
    let mut config = BTreeMap::new();
    for (name, entry) in &layers.file.kafka_config {
        let source = Source::File(entry.location.clone());
        config.insert(name.clone(), Sourced { value: entry.text.clone(), source });
    }
    // Unlike other variables, an empty secret counts as set. It must cause an error instead of starting a
    // cluster without a secret.
    if let Some(secret) = layers.environment.get(RAFT_SECRET.variable()) {
        let (value, source) = (env::unquote(secret).to_owned(), Source::Environment(RAFT_SECRET.variable()));
        config.insert("chronik.raft.secret".to_owned(), Sourced { value, source });
    }
    for assignment in layers.flags.get("--set").iter().flat_map(|text| text.split(VALUE_SEPARATOR)) {
        match assignment.split_once('=') {
            Some((name, value)) => {
                let value = value.trim().to_owned();
                config.insert(name.trim().to_owned(), Sourced { value, source: Source::Flag("--set") });
            }
            None => findings.error("--set", misplaced::missing_value_message(assignment)),
        }
    }
    config
}

impl KafkaConfig {
    /// Reads the settings and validates each one separately, so that every finding has the location of its
    /// setting. `ignores_variables` is the reason to ignore the `KAFKA_*` variables, if there is one.
    pub(super) fn read(
        layers: &Layers<'_>,
        inputs: &ConfigInputs<'_>,
        ignores_variables: Option<&str>,
        findings: &mut Findings,
    ) -> KafkaConfig {
        let own = read_own(layers, findings);
        let mut config = kafka_sources::read(layers, inputs, ignores_variables, own, findings);
        config.retain(|name, entry| validate(name, entry, inputs, findings));
        report_unused_units(&config, findings);
        KafkaConfig(config)
    }

    /// Resolves a setting that has both a native name and a Kafka alias. Reports a conflict if the two have
    /// different values.
    pub(super) fn resolve_with_alias<T: PartialEq + Display>(
        &mut self,
        layers: &Layers<'_>,
        setting: &Setting<T>,
        kafka_name: &str,
        findings: &mut Findings,
    ) -> Option<Sourced<T>> {
        self.reconcile(layers.get(setting, findings), kafka_name, setting.parse, findings)
    }

    /// Sets the broker settings that were given by their own flag, variable or key.
    pub(super) fn add_named_broker_keys(&mut self, layers: &Layers<'_>, findings: &mut Findings) {
        for key in named_broker_keys() {
            let parse = |text: &str| match key.kind {
                ConfigKind::Boolean => parse_bool(text).map(|value| value.to_string()),
                _ => check_kafka_key(key.name, text)
                    .map(|_| text.to_owned())
                    .map_err(|errors| errors.join("; ")),
            };
            let native = layers.parse_value(key.server_names, findings, parse);
            if let Some(entry) = self.reconcile(native, key.name, parse, findings) {
                self.set(key.name, entry);
            }
        }
    }

    fn reconcile<T: PartialEq + Display>(
        &mut self,
        native: Option<Sourced<T>>,
        kafka_name: &str,
        parse: impl Fn(&str) -> Result<T, String>,
        findings: &mut Findings,
    ) -> Option<Sourced<T>> {
        let kafka = self.parse_value(kafka_name, parse);
        if let Some((native, _)) =
            native.as_ref().zip(kafka.as_ref()).filter(|(one, other)| one.value != other.value)
        {
            let cause = format!("{} sets it to {}", native.source, native.value);
            self.remove_conflicting(&[kafka_name], |_| false, &cause, findings);
        }
        native.or(kafka)
    }

    /// Parses the value of a Kafka setting. Returns `None` if it is unset, `-1` or invalid.
    pub(super) fn parse_value<T>(
        &self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Option<Sourced<T>> {
        // In Kafka, -1 means "use the default". The catalogue has already reported an invalid value.
        let kafka = self.0.get(name).filter(|kafka| kafka.value != "-1")?;
        parse(&kafka.value).ok().map(|value| Sourced { value, source: kafka.source.clone() })
    }

    /// Removes each of the settings in `names` whose value differs from the effective one, and reports the
    /// conflict with `cause`.
    pub(super) fn remove_conflicting(
        &mut self,
        names: &[&str],
        matches_effective: impl Fn(&str) -> bool,
        cause: &str,
        findings: &mut Findings,
    ) {
        self.0.retain(|name, entry| {
            let is_ignored = names.contains(&name.as_str()) && !matches_effective(&entry.value);
            if is_ignored {
                report_conflict(name, &entry.source, cause, findings);
            }
            !is_ignored
        });
    }

    /// Returns the unparsed value of a Kafka setting.
    pub(super) fn get(&self, name: &str) -> Option<&Sourced<String>> {
        self.0.get(name)
    }

    /// Returns the entries of a listener setting, or none if it is unset or invalid.
    pub(super) fn listener_entries(&self, name: &str) -> Vec<ListenerEntry> {
        self.get(name).and_then(|list| parse_listener_list(name, &list.value).ok()).unwrap_or_default()
    }

    pub(super) fn set(&mut self, name: &str, entry: Sourced<String>) {
        self.0.insert(name.to_owned(), entry);
    }

    /// Sets a value unless the setting has one.
    pub(super) fn set_default(&mut self, name: &str, entry: Sourced<String>) {
        self.0.entry(name.to_owned()).or_insert(entry);
    }

    /// Returns the settings without their sources.
    pub(super) fn values(&self) -> BTreeMap<String, String> {
        translation::values(&self.0)
    }

    /// Returns the settings that a node accepts, with their sources.
    pub(super) fn into_map(mut self) -> BrokerSettings {
        self.0.retain(|name, _| !is_zookeeper_setting(name));
        self.0
    }
}

/// Reports that the Kafka setting `name` disagrees with a native setting.
///
/// Kafka's own configuration has the lowest precedence, so the native setting overrides it. Within chronik's own
/// configuration, nothing shows which of the two the operator means, so that is an error.
pub(super) fn report_conflict(name: &str, source: &Source, cause: &str, findings: &mut Findings) {
    if source.is_kafka() {
        findings.warn(source.to_string(), format!("{name} is overridden: {cause}"));
    } else {
        findings.error(
            source.to_string(),
            format!("{name} conflicts with another setting: {cause}; keep only one"),
        );
    }
}

/// Reports each setting that has no effect because the same value is also set in a finer unit, as `log.retention.hours`
/// is by `log.retention.ms`. That is Kafka's rule. It is an error where it contradicts the rule that a flag wins, because
/// either choice could delete records that the operator means to keep.
fn report_unused_units(config: &BrokerSettings, findings: &mut Findings) {
    for key in topic_keys() {
        let names = broker_synonyms(key.name).filter(|name| !is_safe_to_ignore(name));
        let mut given = names.filter_map(|name| config.get_key_value(name));
        let Some((used_name, used)) = given.next() else { continue };
        for (name, Sourced { source, .. }) in given {
            let cause = format!("{} sets {used_name} to {}", used.source, used.value);
            if matches!((source, &used.source), (Source::Flag(_), Source::File(_))) {
                report_conflict(name, source, &cause, findings);
            } else {
                findings.warn(source.to_string(), format!("{name} is ignored: {cause}; keep only one"));
            }
        }
    }
}

/// Records the findings for one setting, and returns whether to keep it.
fn validate(name: &str, entry: &Sourced<String>, inputs: &ConfigInputs<'_>, findings: &mut Findings) -> bool {
    let location = entry.source.to_string();
    if is_zookeeper_setting(name) {
        findings.warn(location, format!("{name} has no effect in chronik; chronik does not use ZooKeeper"));
        return true;
    }
    match (inputs.check_kafka_key)(name, &entry.value) {
        // The catalogue's warning is that a broker ignores the setting, but the server applies it.
        Ok(_) if server_keys::ALL.contains(&name) => {}
        Ok(warnings) => warnings.into_iter().for_each(|text| findings.warn(&location, text)),
        Err(errors) if entry.source.is_kafka() && is_safe_to_ignore(name) => {
            findings.warn(location, format!("{name} has no effect in chronik; {}", errors.join("; ")));
            return false;
        }
        Err(errors) => errors.into_iter().for_each(|text| findings.error(&location, text)),
    }
    true
}
