//! Reads broker settings under their Kafka names from the `[config]` table and from `--set name=value`, which
//! takes precedence.
//!
//! Some Kafka names are aliases of the server's *native* settings (its own flags, variables and keys). If
//! both are set and disagree, [`KafkaConfig::resolve_with_alias`] records an error, and
//! [`KafkaConfig::remove_conflicting`] drops the Kafka name with a warning.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::CheckKafkaKey;
use crate::cli::VALUE_SEPARATOR;
use crate::findings::Findings;
use crate::layers::{Layers, Setting, Source, Sourced};
use crate::{env, misplaced};

/// Security settings that only a broker has, named as in the `KAFKA_*` variables but without the prefix. The
/// variables of other settings, such as `KAFKA_SSL_KEYSTORE_LOCATION`, may be meant for client applications
/// in the same shell.
const BROKER_ONLY_VARIABLES: [&str; 6] = [
    "AUTHORIZER_CLASS_NAME",
    "LISTENERS",
    "LISTENER_SECURITY_PROTOCOL_MAP",
    "SASL_ENABLED_MECHANISMS",
    "SSL_CLIENT_AUTH",
    "SUPER_USERS",
];

/// The broker settings that the user specified, each validated against the catalogue.
pub(super) struct KafkaConfig(BTreeMap<String, Sourced<String>>);

impl KafkaConfig {
    /// Reads the settings and validates each one separately, so that every finding has the location of its
    /// setting.
    pub(super) fn read(layers: &Layers<'_>, check: &CheckKafkaKey, findings: &mut Findings) -> KafkaConfig {
        let mut config = BTreeMap::new();
        for (name, entry) in &layers.file.kafka_config {
            let source = Source::File(entry.location.clone());
            config.insert(name.clone(), Sourced { value: entry.text.clone(), source });
        }
        // Unlike other variables, an empty secret counts as set. It must cause an error instead of starting a
        // cluster without a secret.
        if let Some(secret) = layers.environment.get(env::RAFT_SECRET.name) {
            let (value, source) =
                (env::unquote(secret).to_owned(), Source::Environment(env::RAFT_SECRET.name));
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
        for (name, value) in &config {
            let location = value.source.to_string();
            match check(name, &value.value) {
                Ok(warnings) => warnings.into_iter().for_each(|text| findings.warn(&location, text)),
                Err(errors) => errors.into_iter().for_each(|text| findings.error(&location, text)),
            }
        }
        KafkaConfig(config)
    }

    /// Reports security settings in the `KAFKA_*` variables of Kafka's container images, which the server
    /// does not read.
    ///
    /// A broker-only setting is an error, unless it is empty or this configuration also sets it. All other
    /// cases are warnings.
    pub(super) fn check_container_variables(
        &self,
        environment: &BTreeMap<String, String>,
        findings: &mut Findings,
    ) {
        // Compare names without separators, because an underscore in a variable can stand for a dot, a dash
        // or an underscore.
        let normalize = |name: &str| name.to_uppercase().replace(['.', '-', '_'], "");
        for (variable, value) in environment {
            let Some(name) = variable.strip_prefix("KAFKA_") else { continue };
            let Some(setting) = misplaced::find_security_setting(variable, value) else { continue };
            let name = name.strip_prefix("CFG_").unwrap_or(name);
            let is_listener_scoped = name.starts_with("LISTENER_NAME_");
            let lacks_prefix = is_listener_scoped && !setting.starts_with("listener.name.");
            let prefix = if lacks_prefix { " with the same prefix" } else { "" };
            let text = format!(
                "this variable is ignored; set {setting}{prefix} in the [config] table or with --set"
            );
            let is_set = self.0.keys().any(|key| normalize(key) == normalize(name));
            if (is_listener_scoped || BROKER_ONLY_VARIABLES.contains(&name))
                && !is_set
                && !value.trim().is_empty()
            {
                findings.error(variable, format!("{text}, or unset the variable"));
            } else {
                findings.warn(variable, text);
            }
        }
    }

    /// Resolves a setting that has both a native name and a Kafka alias. Records an error if the two have
    /// different values.
    pub(super) fn resolve_with_alias<T: PartialEq + Display>(
        &self,
        layers: &Layers<'_>,
        native: Setting,
        kafka_name: &str,
        findings: &mut Findings,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Option<Sourced<T>> {
        let native = layers.parse_value(native, findings, &parse);
        match (native, self.parse_value(kafka_name, parse)) {
            (Some(native), Some(kafka)) if native.value != kafka.value => {
                findings.error(
                    kafka.source.to_string(),
                    format!(
                        "{kafka_name} is {}, but {} sets it to {}; keep only one",
                        kafka.value, native.source, native.value
                    ),
                );
                None
            }
            (native, kafka) => native.or(kafka),
        }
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

    /// Removes each of the settings in `names` whose value differs from the effective one, and records a
    /// warning with `cause`.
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
                findings.warn(entry.source.to_string(), format!("{name} is ignored: {cause}"));
            }
            !is_ignored
        });
    }

    /// Returns the unparsed value of a Kafka setting.
    pub(super) fn get(&self, name: &str) -> Option<&Sourced<String>> {
        self.0.get(name)
    }

    /// Returns the settings without their sources.
    pub(super) fn values(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect()
    }

    /// Returns the settings with their sources.
    pub(super) fn into_map(self) -> BTreeMap<String, Sourced<String>> {
        self.0
    }
}
