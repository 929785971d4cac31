//! Collects the broker settings that were written for Apache Kafka: a properties file, and the `KAFKA_*` variables,
//! which override it.
//!
//! Kafka ignores a name that it does not know, so such configurations contain many. They are reported and left out.

use std::collections::BTreeMap;
use std::path::Path;

use chronik_broker::security::SecurityProtocol;
use chronik_node::config_catalogue::{
    SettingName, broker_key, broker_keys, displayable_name, is_security_critical, nearest_among,
};

use super::ConfigInputs;
use super::kafka_config::{
    BrokerSettings, KafkaConfig, LISTENER_SETTINGS, LISTENERS, PROTOCOL_MAP, is_zookeeper_setting,
};
use crate::findings::Findings;
use crate::kafka::variables::{self, BITNAMI_PREFIX, FILE_VARIABLES, SECRETS_DIRECTORY};
use crate::kafka::{jaas, providers};
use crate::layers::{Layers, Source, Sourced};
use crate::{env, misplaced};

const JVM_OPTIONS: &str = "KAFKA_OPTS";
const BITNAMI_USERS: &str = "KAFKA_CLIENT_USERS";
const BITNAMI_PASSWORDS: &str = "KAFKA_CLIENT_PASSWORDS";
const BITNAMI_MECHANISMS: &str = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const CLIENT_AUTH: &str = "ssl.client.auth";
/// The settings that enable a protection and that no client has.
const BROKER_ONLY: [&str; 6] =
    ["authorizer.class.name", LISTENERS, PROTOCOL_MAP, MECHANISMS, CLIENT_AUTH, "super.users"];

/// Returns the settings of the properties file, and those of the variables unless there is a reason to `ignore` them.
/// `own` are the settings from chronik's own configuration.
pub(super) fn read(
    layers: &Layers<'_>,
    ignore: Option<&str>,
    own: &BrokerSettings,
    findings: &mut Findings,
) -> BrokerSettings {
    let mut settings = BrokerSettings::new();
    for (name, entry) in &layers.file.properties {
        let source = Source::Properties(entry.location.clone());
        add(name, Sourced { value: entry.text.trim().to_owned(), source }, &mut settings, findings);
    }
    let given = kafka_variables(layers.environment);
    if let Some(reason) = ignore {
        given.iter().for_each(|(variable, value)| report_ignored(variable, value, reason, own, findings));
        return settings;
    }
    let defines_listeners = |name: &str| LISTENER_SETTINGS.contains(&name);
    let has_listeners = settings.keys().any(|name| defines_listeners(name))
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
                &mut settings,
                findings,
            );
        }
    }
    settings
}

/// Returns the `KAFKA_*` variables in order of increasing precedence.
fn kafka_variables(environment: &BTreeMap<String, String>) -> Vec<(&str, &str)> {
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
fn add(name: &str, entry: Sourced<String>, settings: &mut BrokerSettings, findings: &mut Findings) {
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
            findings.warn(location, format!("this variable has no effect in chronik; {reason}"));
        }
        // A line that has lost its separator or continuation is parsed as a name, and may contain a key or a password.
        _ if has_secret || displayable_name(name) != name || !(name.contains('.') || name == "port") => {
            findings.warn(location, "this line has no effect in chronik; it is not a broker setting");
        }
        _ => {
            let reason = variables::why_unknown(name, str::to_owned);
            findings.warn(location, format!("{name} has no effect in chronik; {reason}"));
        }
    }
}

/// Whether a variable names a security setting that only a broker has.
fn is_broker_security_variable(variable: &str, value: &str) -> bool {
    let name = variables::setting_name(variable).unwrap_or_default();
    (name.starts_with("listener.name.") || BROKER_ONLY.contains(&name.as_str()))
        && !value.is_empty()
        && misplaced::find_security_setting(variable, value).is_some()
}

/// Reports a variable that is ignored for `reason`. That is an error if it would leave a protection off.
fn report_ignored(variable: &str, value: &str, reason: &str, own: &BrokerSettings, findings: &mut Findings) {
    // Compare names without separators, because an underscore can stand for any of them.
    let letters = |name: &str| name.replace(['.', '-', '_'], "");
    let name = variables::setting_name(variable).unwrap_or_default();
    let is_set = own.keys().any(|key| letters(key) == letters(&name));
    if is_broker_security_variable(variable, value) && !is_set {
        let remedy = "set it in the [config] table or with --set, or unset the variable";
        findings.error(variable, format!("this variable is ignored, because {reason}. Otherwise {remedy}"));
    } else {
        findings.warn(variable, format!("this variable is ignored, because {reason}"));
    }
}

/// Requires client certificates where Bitnami's image does by default.
pub(super) fn add_bitnami_client_auth(config: &mut KafkaConfig) {
    let is_bitnami =
        |source: &Source| matches!(source, Source::KafkaVariable(name) if name.starts_with(BITNAMI_PREFIX));
    let listeners = chronik_node::kafka_listeners(&config.values()).unwrap_or_default();
    if config.get(LISTENERS).is_some_and(|entry| is_bitnami(&entry.source))
        && listeners.iter().any(|listener| listener.protocol == SecurityProtocol::Ssl)
    {
        config.set_default(
            CLIENT_AUTH,
            Sourced::derived("required".to_owned(), "default of KAFKA_TLS_CLIENT_AUTH"),
        );
    }
}

/// Gives each SASL listener that has no PLAIN users those of the JAAS file in `KAFKA_OPTS`, or those of Bitnami's
/// variables. It does nothing unless Kafka's configuration defines the listeners.
pub(super) fn add_users(config: &mut KafkaConfig, inputs: &ConfigInputs<'_>, findings: &mut Findings) {
    let variable = |name: &str| {
        inputs.environment.get(name).map(|value| env::unquote(value)).filter(|value| !value.is_empty())
    };
    let jaas_path = variable(JVM_OPTIONS).and_then(jaas::find_file_option).map(|(_, path)| path);
    let origin = match (jaas_path, variable(BITNAMI_USERS)) {
        (Some(_), _) => JVM_OPTIONS,
        (None, Some(_)) => BITNAMI_USERS,
        (None, None) => return,
    };
    let mut listeners = chronik_node::kafka_listeners(&config.values()).unwrap_or_default();
    listeners.retain(|listener| listener.protocol.has_sasl() && config.is_from_kafka(LISTENERS));
    if listeners.is_empty() {
        return findings
            .warn(origin, "this variable has no effect, because Kafka's configuration has no SASL listener");
    }
    let sourced = |value: String| Sourced { value, source: Source::KafkaVariable(origin.to_owned()) };
    let file = match jaas_path {
        Some(path) => {
            (inputs.read_file)(Path::new(path)).map_err(|error| format!("cannot read {path}: {error}"))
        }
        None => {
            config.set_default(MECHANISMS, sourced(BITNAMI_MECHANISMS.to_owned()));
            findings.warn(
                origin,
                "these users can authenticate only with PLAIN; create SCRAM users with an admin client",
            );
            bitnami_jaas_file(
                variable(BITNAMI_USERS).unwrap_or_default(),
                variable(BITNAMI_PASSWORDS).unwrap_or_default(),
            )
        }
    };
    let file = match file {
        Ok(file) => file,
        Err(error) => return findings.error(origin, error),
    };
    for listener in listeners {
        match jaas::plain_entry(&file, &listener.name) {
            Some(entry) => config.set_default(&jaas::plain_setting(&listener.name), sourced(entry)),
            None => findings
                .warn(origin, format!("the JAAS file has no PLAIN users for listener {}", listener.name)),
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
