//! Applies the server's translation of Kafka's variables (`kafka::translation`) to the settings of a test cluster.
//!
//! The effective settings are those of a server. A variable that only stops a server from starting causes a warning
//! instead, because suites that pass with it must keep passing. `tests/server/test_kafka_variables.py` compares the two.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use chronik_node::config_catalogue::server_keys::CONFIG_PROVIDERS;
use chronik_node::kafka_listeners;

use crate::findings::{Finding, Findings};
use crate::kafka::jaas;
use crate::kafka::listeners::{ADVERTISED_LISTENERS, LISTENERS};
use crate::kafka::translation::{self, BrokerSettings, CLIENT_AUTH, Inputs, JVM_OPTIONS};
use crate::kafka::variables::{FILE_VARIABLES, setting_name, why_without_effect};
use crate::layers::{Source, Sourced};
use crate::loading;
use crate::values::check_kafka_key;

const STOPS_SERVER: &str = "and chronik-server would not start";

/// The settings of a test cluster, by their dotted names.
#[derive(Debug, Default)]
pub struct TestSettings {
    /// The settings to start the cluster with. The cluster validates them.
    pub config: BTreeMap<String, String>,
    /// The settings of the variables that a broker ignores.
    pub ignored: BTreeMap<String, String>,
    /// How the user spelled each name. Settings that are derived from other variables have no entry.
    pub spellings: BTreeMap<String, String>,
    pub warnings: Vec<String>,
}

/// Why the settings of a test cluster are rejected.
#[derive(Debug)]
pub enum TestSettingsError {
    /// A reference cannot be expanded, and the setting is invalid without that.
    Invalid(String),
    /// A file in a volume cannot be read.
    Unreadable(String),
}

/// Translates `given`, which has variables and dotted names in the user's order.
///
/// `listener` is the name of the cluster's default listener. `volumes` maps paths in a container to paths on the host.
///
/// # Errors
/// See [`TestSettingsError`].
pub fn translate(
    given: &[(String, String)],
    listener: &str,
    volumes: &BTreeMap<PathBuf, PathBuf>,
) -> Result<TestSettings, TestSettingsError> {
    let mut result = TestSettings::default();
    let (base, variables) = split_given(given, volumes, &mut result.warnings);
    let has_references = given.iter().any(|(_, value)| value.contains("${"));
    let mut environment = if has_references { loading::environment() } else { BTreeMap::new() };
    environment.extend(variables.clone());
    let unreadable = Cell::new(None);
    let read_file = |path: &Path| match host_path(volumes, path) {
        Some(host) => loading::read_text(&host).inspect_err(|error| {
            unreadable.set(Some(format!("cannot read {}: {error}; check the volume", host.display())));
        }),
        None => loading::read_text(path),
    };
    let mut findings = Findings::default();
    let inputs = Inputs {
        base,
        variables: &variables,
        own: BrokerSettings::new(),
        default_listener: Some(listener),
        environment: &environment,
        read_file: &read_file,
    };
    let translation::Translation { mut settings, unresolved } = translation::translate(inputs, &mut findings);
    if let Some(message) = unreadable.take() {
        return Err(TestSettingsError::Unreadable(message));
    }
    for (name, entry) in unresolved {
        let location = entry.source.to_string();
        // The error of a variable that is ignored anyway becomes a warning below.
        if is_file_variable(&location) || reason_to_ignore(&name, &entry).is_some() {
            continue;
        }
        for error in findings.errors.extract_if(.., |error| error.location == location) {
            if check_kafka_key(&name, &entry.value).is_err() {
                return Err(TestSettingsError::Invalid(error.to_string()));
            }
            result.warnings.push(format!("{location} is not expanded, {STOPS_SERVER}: {}", error.message));
        }
        settings.insert(name, entry);
    }
    settings.remove(CONFIG_PROVIDERS);
    map_paths(&mut settings, volumes, &mut findings);
    result.warnings.extend(check_listeners(&settings));
    result.warnings.extend(drop_unverifiable_client_auth(&mut settings));
    for (name, entry) in settings {
        let spelling = entry.source.to_string();
        let Some(reason) = reason_to_ignore(&name, &entry) else {
            if is_spelled_directly(&name, &spelling) {
                result.spellings.insert(name.clone(), spelling);
            }
            result.config.insert(name, entry.value);
            continue;
        };
        let is_harmless = translation::is_safe_to_ignore(&name) || translation::is_zookeeper_setting(&name);
        match check_kafka_key(&name, &entry.value) {
            Err(errors) if !is_harmless => findings.error(spelling, errors.join("; ")),
            _ => result.warnings.push(no_effect(&spelling, &reason)),
        }
        result.ignored.insert(name, entry.value);
    }
    result.warnings.extend(findings.warnings.iter().map(format_warning));
    result.warnings.extend(findings.errors.iter().map(|Finding { location, message }| {
        match remedy(location) {
            Some(remedy) => no_effect(location, remedy),
            None => format!("{location} has no effect in chronik, {STOPS_SERVER}: {message}"),
        }
    }));
    Ok(result)
}

/// Separates the dotted names from the variables. Of a dotted name and a variable for it, the later one is used.
fn split_given(
    given: &[(String, String)],
    volumes: &BTreeMap<PathBuf, PathBuf>,
    warnings: &mut Vec<String>,
) -> (BrokerSettings, BTreeMap<String, String>) {
    let (mut dotted, mut variables) = (BrokerSettings::new(), BTreeMap::<String, String>::new());
    let mut other_jvm_options = None;
    for (name, value) in given {
        let is_variable = name.starts_with(|first: char| first.is_ascii_uppercase())
            && name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-'));
        if !is_variable {
            variables.retain(|variable, _| setting_name(variable).as_ref() != Some(name));
            let source = Source::Properties(name.clone());
            dotted.insert(name.clone(), Sourced { value: value.clone(), source });
            continue;
        }
        let jaas_path = jaas::find_file_option(value).and_then(|path| host_path(volumes, Path::new(path)));
        if name != JVM_OPTIONS && jaas_path.is_some() {
            warnings.push(format!(
                "{name} names a JAAS file, which chronik-server reads only from {JVM_OPTIONS}"
            ));
            other_jvm_options = Some(value.clone());
            continue;
        }
        let is_referenced = || given.iter().any(|(_, other)| other.contains(&format!(":{name}}}")));
        match setting_name(name) {
            Some(setting) if !crate::env::unquote(value).is_empty() => drop(dotted.remove(&setting)),
            None if !is_referenced() => {
                warnings.extend(why_without_effect(name).map(|reason| no_effect(name, &reason)));
            }
            _ => {}
        }
        variables.insert(name.clone(), value.clone());
    }
    if let Some(options) = other_jvm_options {
        variables.entry(JVM_OPTIONS.to_owned()).or_default().push_str(&format!(" {options}"));
    }
    (dotted, variables)
}

/// Returns the host path of a file in the innermost volume that contains it.
fn host_path(volumes: &BTreeMap<PathBuf, PathBuf>, path: &Path) -> Option<PathBuf> {
    let (mount, host) = path.ancestors().find_map(|mount| volumes.get_key_value(mount))?;
    Some(host.components().chain(path.strip_prefix(mount).ok()?.components()).collect())
}

/// Replaces container paths with host paths, and removes the stores that exist only in a container.
fn map_paths(settings: &mut BrokerSettings, volumes: &BTreeMap<PathBuf, PathBuf>, findings: &mut Findings) {
    settings.retain(|name, entry| {
        if !name.ends_with(".location") && !name.ends_with(".crl") {
            return true;
        }
        let (path, location) = (Path::new(&entry.value), entry.source.to_string());
        if let Some(host) = host_path(volumes, path) {
            entry.value = host.display().to_string();
        } else if is_file_variable(&location) && !path.exists() {
            findings.error(location, format!("{} does not exist", path.display()));
            return false;
        }
        true
    });
}

/// Warns about listener variables that a test cluster accepts and a server rejects, such as an unmapped name.
fn check_listeners(settings: &BrokerSettings) -> Option<String> {
    let (_, Source::KafkaVariable(variable)) = translation::listener_declaration(settings)? else {
        return None;
    };
    let declared = translation::declared_listeners(settings);
    let entries: Vec<String> = declared.iter().map(|listener| format!("{}://:0", listener.name)).collect();
    let mut config = translation::values(settings);
    config.remove(ADVERTISED_LISTENERS);
    config.insert(LISTENERS.to_owned(), entries.join(","));
    let error = kafka_listeners(&config).err()?;
    Some(format!("{variable} is accepted only in a test, {STOPS_SERVER}: {error}"))
}

/// Removes Bitnami's default of `ssl.client.auth` if the test has its own key store but no trust store.
fn drop_unverifiable_client_auth(settings: &mut BrokerSettings) -> Option<String> {
    let has = |keys: [&str; 2]| settings.keys().any(|name| keys.iter().any(|key| name.ends_with(key)));
    let is_default = matches!(settings.get(CLIENT_AUTH)?.source, Source::Derived(_));
    if !is_default
        || !has(["ssl.keystore.location", "ssl.keystore.key"])
        || has(["ssl.truststore.location", "ssl.truststore.certificates"])
    {
        return None;
    }
    settings.remove(CLIENT_AUTH);
    Some(format!(
        "KAFKA_CFG_LISTENERS requires client certificates, but there is no trust store, so the test cluster requires \
         none, {STOPS_SERVER}; set KAFKA_CFG_SSL_TRUSTSTORE_LOCATION or KAFKA_TLS_CLIENT_AUTH=none"
    ))
}

fn is_file_variable(variable: &str) -> bool {
    FILE_VARIABLES.iter().any(|file| file.name == variable)
}

fn is_spelled_directly(name: &str, spelling: &str) -> bool {
    spelling == name || setting_name(spelling).is_some_and(|setting| setting == name)
}

/// Returns why a broker ignores a setting that comes from a variable. The cluster itself reports dotted names.
fn reason_to_ignore(name: &str, entry: &Sourced<String>) -> Option<String> {
    match &entry.source {
        Source::KafkaVariable(variable) if is_spelled_directly(name, variable) => {
            why_without_effect(variable)
        }
        _ => None,
    }
}

/// Begins the server's warning with the name of the variable, which is what warning filters match.
fn format_warning(finding: &Finding) -> String {
    let Finding { location, message } = finding;
    match (
        message.strip_prefix("this variable has no effect in chronik; "),
        message.strip_prefix("this variable "),
    ) {
        (Some(reason), _) => no_effect(location, reason),
        (None, Some(predicate)) => format!("{location} {predicate}"),
        (None, None) => finding.to_string(),
    }
}

fn no_effect(variable: &str, reason: &str) -> String {
    format!("{variable} has no effect in chronik; {}", remedy(variable).unwrap_or(reason))
}

/// Returns what replaces a well-known variable of the container images in a test.
fn remedy(variable: &str) -> Option<&'static str> {
    if let Some(file) = FILE_VARIABLES.iter().find(|file| file.name == variable) {
        return Some(if file.is_contents {
            "give the password in the variable that ends in _PASSWORD"
        } else {
            "give the path on the host in the variable that ends in _LOCATION"
        });
    }
    match setting_name(variable).unwrap_or_default().trim_start_matches("advertised.") {
        "create.topics" => Some("create topics with topics=, chronik_topics or --topic"),
        "host.name" | "port" => Some("set the address with host= and ports=, chronik_listen or --port"),
        _ if variable.contains("SCHEMA_REGISTRY") => {
            Some("enable the registry with schema_registry=, chronik_schema_registry or --schema-registry")
        }
        _ => None,
    }
}
