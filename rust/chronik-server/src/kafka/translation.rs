//! Translates the variables of Kafka's container images into broker settings, for servers and for test clusters.
//!
//! Kafka ignores a name that it does not know, so such configurations contain many. They are reported and left out.
//! A misspelling of a known name is an error, because the setting would keep its default, such as a retention of 7 days.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use chronik_broker::security::SecurityProtocol;
use chronik_node::config_catalogue::{
    ConfigEffect, SettingName, broker_key, broker_keys, broker_synonyms, displayable_name,
    is_security_critical, misspelt_among, nearest_among, server_keys, topic_keys,
};

use super::jaas;
use super::listeners::{self, ADVERTISED_LISTENERS, LISTENER_SETTINGS, LISTENERS, Listener, PROTOCOL_MAP};
use super::providers::{self, Providers};
use super::variables::{self, BITNAMI_PREFIX, FILE_VARIABLES, SECRETS_DIRECTORY};
use crate::findings::Findings;
use crate::layers::{Source, Sourced};
use crate::{env, misplaced};

pub(crate) const JVM_OPTIONS: &str = "KAFKA_OPTS";
const BITNAMI_USERS: &str = "KAFKA_CLIENT_USERS";
const BITNAMI_PASSWORDS: &str = "KAFKA_CLIENT_PASSWORDS";
const BITNAMI_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
pub(crate) const CLIENT_AUTH: &str = "ssl.client.auth";
/// The settings that enable a protection and that no client has.
const BROKER_ONLY: [&str; 6] =
    ["authorizer.class.name", LISTENERS, PROTOCOL_MAP, MECHANISMS, CLIENT_AUTH, "super.users"];

/// Broker settings by their Kafka names.
pub(crate) type BrokerSettings = BTreeMap<String, Sourced<String>>;

/// The inputs of [`translate`].
pub(crate) struct Inputs<'a> {
    /// The settings that the variables override, such as those of a properties file.
    pub(crate) base: BrokerSettings,
    /// The variables. Names that do not begin with `KAFKA_` are skipped.
    pub(crate) variables: &'a BTreeMap<String, String>,
    /// The settings that override the variables, from chronik's own configuration.
    pub(crate) own: BrokerSettings,
    /// The name of a listener that exists even if no setting declares it, as in a test cluster.
    pub(crate) default_listener: Option<&'a str>,
    /// What `${env:NAME}` refers to.
    pub(crate) environment: &'a BTreeMap<String, String>,
    pub(crate) read_file: &'a dyn Fn(&Path) -> Result<String, String>,
}

/// The result of [`translate`].
pub(crate) struct Translation {
    /// The effective settings. Their values have not been validated.
    pub(crate) settings: BrokerSettings,
    /// The settings with a reference that cannot be expanded. The findings have an error for each.
    pub(crate) unresolved: BrokerSettings,
}

/// Merges the variables with the other settings, expands references, and adds the defaults of the images.
pub(crate) fn translate(inputs: Inputs<'_>, findings: &mut Findings) -> Translation {
    let Inputs { base: mut settings, variables, own, default_listener, environment, read_file } = inputs;
    add_variables(variables, default_listener.is_some(), &mut settings, findings);
    settings.retain(|name, entry| {
        let overriding = own.iter().find(|(own_name, _)| are_synonyms(name, own_name));
        if let Some((_, Sourced { source, .. })) = overriding {
            findings.warn(entry.source.to_string(), format!("{name} is ignored: {source} overrides it"));
        }
        overriding.is_none()
    });
    settings.extend(own);
    let (declarations, mut settings): (BrokerSettings, BrokerSettings) =
        settings.into_iter().partition(|(name, _)| providers::is_declaration(name));
    let providers = Providers { declarations: values(&declarations), environment, read_file };
    let unresolved = expand_references(&providers, &mut settings, findings);
    let declared = declared_listeners(&settings);
    add_bitnami_client_auth(&declared, &mut settings);
    let map = settings.get(PROTOCOL_MAP).map_or("", |map| map.value.as_str());
    let has_sasl = |name: &&str| listeners::protocol(name, map).is_ok_and(SecurityProtocol::has_sasl);
    let names = declared.iter().map(|listener| listener.name.as_str()).chain(default_listener);
    let sasl_listeners: BTreeSet<String> = names.filter(has_sasl).map(str::to_uppercase).collect();
    add_users(variables, &sasl_listeners, read_file, &mut settings, findings);
    Translation { settings, unresolved }
}

/// Returns the settings without their sources.
pub(crate) fn values(settings: &BrokerSettings) -> BTreeMap<String, String> {
    settings.iter().map(|(name, entry)| (name.clone(), entry.value.clone())).collect()
}

/// Whether a name is one of the settings for ZooKeeper, which Kafka 4 and therefore the catalogue lack.
pub(crate) fn is_zookeeper_setting(name: &str) -> bool {
    name.starts_with("zookeeper.") && displayable_name(name) == name
}

/// Whether two names set the same value, as `log.retention.ms` and `log.retention.hours` do.
fn are_synonyms(one: &str, other: &str) -> bool {
    let has = |topic_key: &str, name: &str| broker_synonyms(topic_key).any(|synonym| synonym == name);
    one == other || topic_keys().iter().any(|key| has(key.name, one) && has(key.name, other))
}

/// Whether any value of this setting can be ignored safely. A Java class could check clients, and tiered storage holds
/// records that the retention settings expect to be kept.
pub(crate) fn is_safe_to_ignore(name: &str) -> bool {
    broker_key(SettingName::parse(name).key).is_some_and(|key| key.effect == ConfigEffect::None)
        && !name.ends_with(".class")
        && !name.starts_with("remote.")
        && !server_keys::ALL.contains(&name)
}

fn add_variables(
    environment: &BTreeMap<String, String>,
    has_default_listener: bool,
    settings: &mut BrokerSettings,
    findings: &mut Findings,
) {
    let given = kafka_variables(environment);
    let defines_listeners = |name: &str| LISTENER_SETTINGS.contains(&name);
    let has_listeners = has_default_listener
        || settings.keys().any(|name| defines_listeners(name))
        || given
            .iter()
            .filter_map(|(variable, _)| variables::setting_name(variable))
            .any(|name| defines_listeners(&name));
    for (variable, value) in given.into_iter().filter(|(variable, value)| !defines_users(variable, value)) {
        let (target, value) =
            match FILE_VARIABLES.iter().find(|file| file.name == variable && !value.is_empty()) {
                Some(file) if file.is_contents => {
                    (file.target, format!("${{directory:{SECRETS_DIRECTORY}:{value}}}"))
                }
                Some(file) => (file.target, format!("{SECRETS_DIRECTORY}/{value}")),
                None => (variable, value.to_owned()),
            };
        let Some(name) = variables::setting_name(target) else { continue };
        if !has_listeners && may_be_for_clients(&name) {
            let text = "this variable is ignored, because it may be meant for clients and Kafka's configuration has \
                        no listeners";
            findings.warn(variable, format!("{text}; set {name} in the [config] table or with --set"));
        } else {
            add(
                &name,
                Sourced { value, source: Source::KafkaVariable(variable.to_owned()) },
                settings,
                findings,
            );
        }
    }
}

/// Returns the `KAFKA_*` variables in order of increasing precedence.
pub(crate) fn kafka_variables(environment: &BTreeMap<String, String>) -> Vec<(&str, &str)> {
    let mut found: Vec<(&str, &str)> = environment
        .iter()
        .map(|(variable, value)| (variable.as_str(), env::unquote(value)))
        .filter(|(variable, _)| variables::setting_name(variable).is_some())
        .filter(|(variable, value)| !variables::is_kubernetes_service_variable(variable, value))
        .collect();
    found.sort_by_key(|(variable, _)| variable.starts_with(BITNAMI_PREFIX));
    found
}

/// Whether Kafka's clients have a TLS or SASL setting with this name too.
fn may_be_for_clients(name: &str) -> bool {
    (name.starts_with("ssl.") || name.starts_with("sasl."))
        && broker_key(name).is_some()
        && !BROKER_ONLY.contains(&name)
}

fn defines_users(variable: &str, value: &str) -> bool {
    [BITNAMI_USERS, BITNAMI_PASSWORDS].contains(&variable)
        || (variable == JVM_OPTIONS && jaas::find_file_option(value).is_some())
}

/// Adds one setting, or reports why it is left out.
pub(crate) fn add(
    name: &str,
    entry: Sourced<String>,
    settings: &mut BrokerSettings,
    findings: &mut Findings,
) {
    let location = entry.source.to_string();
    // A misspelt setting of chronik's own is kept, so that validation rejects it.
    let is_known = broker_key(SettingName::parse(name).key).is_some()
        || name.starts_with("chronik.")
        || providers::is_declaration(name)
        || is_zookeeper_setting(name);
    if !is_known {
        return report_unknown(name, &entry, findings);
    }
    // An empty value usually comes from an unset variable. Validation rejects it where it would disable a check.
    if entry.value.is_empty() && !is_security_critical(name, "") {
        return findings.warn(location, format!("{name} has no effect, because its value is empty"));
    }
    let value = entry.value.clone();
    if let Some(earlier) = settings.insert(name.to_owned(), entry).filter(|earlier| earlier.value != value) {
        findings.warn(earlier.source.to_string(), format!("{name} is ignored: {location} overrides it"));
    }
}

fn report_unknown(name: &str, entry: &Sourced<String>, findings: &mut Findings) {
    let location = entry.source.to_string();
    if let Some(meant) =
        nearest_among(name, BROKER_ONLY).filter(|meant| is_security_critical(meant, &entry.value))
    {
        let text = format!(
            "this setting is rejected, because ignoring it would leave a protection off; did you mean {meant}?"
        );
        return findings.error(location, text);
    }
    let has_secret = broker_keys().iter().any(|key| key.sensitive && name.contains(key.name));
    // Correcting the name of a setting that has no effect would change nothing.
    let meant = misspelt_among(name, broker_keys().iter().map(|key| key.name));
    let is_misspelt = meant.is_some_and(|meant| !is_safe_to_ignore(meant));
    match &entry.source {
        Source::KafkaVariable(variable) if is_broker_security_variable(variable, &entry.value) => findings.error(
            location,
            format!(
                "rejected, because {name} is not a broker setting and ignoring it could leave a protection off; write \
                 an underscore in a name as __, and a dash as ___"
            ),
        ),
        Source::KafkaVariable(variable) => {
            let reason = variables::why_without_effect(variable).unwrap_or_default();
            if is_misspelt {
                return findings.error(location, format!("unknown setting; {reason}"));
            }
            findings.warn(location, format!("this variable has no effect in chronik; {reason}"));
        }
        // A line that has lost its separator or continuation is parsed as a name, and may contain a key or a password.
        _ if has_secret || displayable_name(name) != name || !(name.contains('.') || name == "port") => {
            findings.warn(location, "this line has no effect in chronik; it is not a broker setting");
        }
        _ => {
            let reason = variables::why_unknown(name, str::to_owned);
            if is_misspelt {
                return findings.error(location, format!("unknown setting {name}; {reason}"));
            }
            findings.warn(location, format!("{name} has no effect in chronik; {reason}"));
        }
    }
}

/// Whether a variable names a security setting that only a broker has.
pub(crate) fn is_broker_security_variable(variable: &str, value: &str) -> bool {
    let name = variables::setting_name(variable).unwrap_or_default();
    (name.starts_with("listener.name.") || BROKER_ONLY.contains(&name.as_str()))
        && !value.is_empty()
        && misplaced::find_security_setting(variable, value).is_some()
}

/// Expands the references in all values. Removes and returns the settings for which that fails.
fn expand_references(
    providers: &Providers<'_>,
    settings: &mut BrokerSettings,
    findings: &mut Findings,
) -> BrokerSettings {
    let mut unresolved = BrokerSettings::new();
    settings.retain(|name, entry| {
        match providers.expand(&entry.value) {
            Ok(value) => entry.value = value,
            // Validation reports the value instead.
            Err(_) if is_safe_to_ignore(name) => {}
            Err(error) => {
                findings.error(entry.source.to_string(), format!("{}: {error}", displayable_name(name)));
                unresolved.insert(name.clone(), entry.clone());
                return false;
            }
        }
        true
    });
    unresolved
}

/// Returns the setting with which Kafka's configuration declares its listeners. Without `listeners`, the images of
/// Apache and Confluent use the advertised ones.
pub(crate) fn listener_declaration(settings: &BrokerSettings) -> Option<(&'static str, &Source)> {
    match (settings.get(LISTENERS), settings.get(ADVERTISED_LISTENERS)) {
        (Some(Sourced { source, .. }), _) => source.is_kafka().then_some((LISTENERS, source)),
        (None, Some(Sourced { source: source @ Source::KafkaVariable(_), .. })) => {
            Some((ADVERTISED_LISTENERS, source))
        }
        (None, _) => None,
    }
}

/// Returns the listeners for clients that Kafka's configuration declares, or none if they are invalid.
pub(crate) fn declared_listeners(settings: &BrokerSettings) -> Vec<Listener> {
    let key = listener_declaration(settings).map(|(key, _)| key);
    key.and_then(|key| listeners::parse(&values(settings), key).ok()).unwrap_or_default()
}

/// Requires client certificates where Bitnami's image does by default.
fn add_bitnami_client_auth(declared: &[Listener], settings: &mut BrokerSettings) {
    let is_bitnami =
        |source: &Source| matches!(source, Source::KafkaVariable(name) if name.starts_with(BITNAMI_PREFIX));
    if listener_declaration(settings).is_some_and(|(_, source)| is_bitnami(source))
        && declared.iter().any(|listener| listener.protocol == SecurityProtocol::Ssl)
    {
        let required = Sourced::derived("required".to_owned(), "default of KAFKA_TLS_CLIENT_AUTH");
        settings.entry(CLIENT_AUTH.to_owned()).or_insert(required);
    }
}

/// Gives each SASL listener that has no PLAIN users those of the JAAS file in `KAFKA_OPTS`, or those of Bitnami's
/// variables.
fn add_users(
    variables: &BTreeMap<String, String>,
    sasl_listeners: &BTreeSet<String>,
    read_file: &dyn Fn(&Path) -> Result<String, String>,
    settings: &mut BrokerSettings,
    findings: &mut Findings,
) {
    let variable =
        |name: &str| variables.get(name).map(|value| env::unquote(value)).filter(|value| !value.is_empty());
    let jaas_path = variable(JVM_OPTIONS).and_then(jaas::find_file_option);
    let origin = match (jaas_path, variable(BITNAMI_USERS)) {
        (Some(_), _) => JVM_OPTIONS,
        (None, Some(_)) => BITNAMI_USERS,
        (None, None) => return,
    };
    if sasl_listeners.is_empty() {
        return findings
            .warn(origin, "this variable has no effect, because Kafka's configuration has no SASL listener");
    }
    let mut set_default = |name: String, value: String| {
        settings.entry(name).or_insert(Sourced { value, source: Source::KafkaVariable(origin.to_owned()) });
    };
    let file = match jaas_path {
        Some(path) => read_file(Path::new(path)).map_err(|error| format!("cannot read {path}: {error}")),
        None => bitnami_jaas_file(
            variable(BITNAMI_USERS).unwrap_or_default(),
            variable(BITNAMI_PASSWORDS).unwrap_or_default(),
        ),
    };
    let file = match file {
        Ok(file) => file,
        Err(error) => return findings.error(origin, error),
    };
    if jaas_path.is_none() {
        set_default(MECHANISMS.to_owned(), BITNAMI_MECHANISMS.to_owned());
        findings.warn(
            origin,
            "these users can authenticate only with PLAIN; create SCRAM users with an admin client",
        );
    }
    for listener in sasl_listeners {
        match jaas::plain_entry(&file, listener) {
            Some(entry) => set_default(jaas::plain_setting(listener), entry),
            None => {
                findings.warn(origin, format!("the JAAS file has no PLAIN users for listener {listener}"))
            }
        }
    }
}

fn bitnami_jaas_file(users: &str, passwords: &str) -> Result<String, String> {
    fn split(list: &str) -> Vec<&str> {
        list.split([',', ';', ' ']).filter(|item| !item.is_empty()).collect()
    }
    let (users, passwords) = (split(users), split(passwords));
    if users.len() != passwords.len() {
        return Err(format!(
            "there are {} users but {} passwords; give each user one in {BITNAMI_PASSWORDS}",
            users.len(),
            passwords.len()
        ));
    }
    Ok(format!("KafkaServer {{ {} }};", jaas::entry_for_users(users.into_iter().zip(passwords))))
}
