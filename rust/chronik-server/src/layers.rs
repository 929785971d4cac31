//! Looks up a setting in the configuration sources. In order of precedence, these are flags, environment
//! variables, the configuration file and the default.
//!
//! The same function parses a setting's text regardless of its source. A parse error is reported together
//! with that source.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use chronik_node::config_catalogue::ServerNames;

use crate::catalogue::Setting;
use crate::env;
use crate::file::ConfigFile;
use crate::findings::Findings;

/// Separates the values of a repeated flag. A command-line argument cannot contain a NUL byte.
pub(crate) const VALUE_SEPARATOR: &str = "\0";

/// Where a value comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A command-line flag.
    Flag(&'static str),
    /// An environment variable.
    Environment(&'static str),
    /// The configuration file, with the location as `file:line`.
    File(String),
    /// Kafka's properties file, with the location as `file:line`.
    Properties(String),
    /// A variable of Kafka's container images.
    KafkaVariable(String),
    /// The setting was not specified.
    Default,
    /// The value is derived from another setting or from the machine. The text explains how.
    Derived(String),
}

impl Source {
    /// Whether the value was written for Apache Kafka, so that all of chronik's own settings override it.
    pub(crate) fn is_kafka(&self) -> bool {
        matches!(self, Source::Properties(_) | Source::KafkaVariable(_))
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Flag(text) | Source::Environment(text) => f.write_str(text),
            Source::File(text)
            | Source::Properties(text)
            | Source::KafkaVariable(text)
            | Source::Derived(text) => f.write_str(text),
            Source::Default => f.write_str("default"),
        }
    }
}

/// A value and where it comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sourced<T> {
    /// The effective value.
    pub value: T,
    pub source: Source,
}

impl<T> Sourced<T> {
    /// Wraps a default value.
    pub(crate) fn default_value(value: T) -> Sourced<T> {
        Sourced { value, source: Source::Default }
    }

    /// Returns the default of a setting whose default is a value.
    pub(crate) fn default_of(setting: &Setting<T>) -> Sourced<T> {
        let parsed = setting.row.default.and_then(|default| (setting.parse)(default).ok());
        Sourced::default_value(parsed.expect("the row has a valid default"))
    }

    /// Wraps a derived value. `from` explains how it was derived.
    pub(crate) fn derived(value: T, from: impl Into<String>) -> Sourced<T> {
        Sourced { value, source: Source::Derived(from.into()) }
    }
}

/// The configuration sources: flags, environment variables and the configuration file.
pub(crate) struct Layers<'a> {
    /// The flag values, keyed by name including the leading dashes.
    pub(crate) flags: &'a BTreeMap<&'static str, String>,
    pub(crate) environment: &'a BTreeMap<String, String>,
    /// The configuration file. Empty if none was given.
    pub(crate) file: ConfigFile,
}

impl Layers<'_> {
    /// Returns the text of a setting from the source with the highest precedence.
    ///
    /// An empty variable counts as unset, because shells and Compose files commonly unset a variable that
    /// way. A Kubernetes service link also counts as unset.
    pub(crate) fn lookup_text(&self, setting: ServerNames) -> Option<Sourced<String>> {
        if let Some(flag) = setting.flag
            && let Some(text) = self.flags.get(flag)
        {
            return Some(Sourced { value: text.clone(), source: Source::Flag(flag) });
        }
        if let Some(variable) = setting.variable
            && let Some(text) = self.environment.get(variable).map(|text| env::unquote(text))
            && !text.is_empty()
            && !env::is_kubernetes_service_link(text)
        {
            return Some(Sourced { value: text.to_owned(), source: Source::Environment(variable) });
        }
        let key = setting.key?;
        let entry = self.file.values.get(key).or_else(|| self.file.variant_spellings.get(key))?;
        Some(Sourced { value: entry.text.clone(), source: Source::File(entry.location.clone()) })
    }

    /// Replaces a leading `~/` with the home directory. No shell expands it in a configuration file or in
    /// `--flag=~/path`.
    pub(crate) fn expand_home(&self, path: &str) -> PathBuf {
        let relative = path.strip_prefix('~').and_then(|rest| rest.strip_prefix(std::path::is_separator));
        match (relative, self.environment.get(crate::platform::HOME_VARIABLE)) {
            (Some(relative), Some(home)) => PathBuf::from(home).join(relative),
            _ => PathBuf::from(path),
        }
    }

    /// Parses the effective value of a setting. Returns `None` if the setting is unset or invalid, and
    /// records an error if it is invalid.
    pub(crate) fn get<T>(&self, setting: &Setting<T>, findings: &mut Findings) -> Option<Sourced<T>> {
        self.parse_value(setting.row.names, findings, setting.parse)
    }

    /// Like [`Layers::get`], with a further step whose error is recorded in the same way.
    pub(crate) fn get_checked<T, U>(
        &self,
        setting: &Setting<T>,
        findings: &mut Findings,
        check: impl FnOnce(T) -> Result<U, String>,
    ) -> Option<Sourced<U>> {
        self.parse_value(setting.row.names, findings, |text| (setting.parse)(text).and_then(check))
    }

    /// Like [`Layers::get`], for a setting that has no row in the server's catalogue.
    pub(crate) fn parse_value<T>(
        &self,
        setting: ServerNames,
        findings: &mut Findings,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<Sourced<T>> {
        let text = self.lookup_text(setting)?;
        match parse(text.value.trim()) {
            Ok(value) => Some(Sourced { value, source: text.source }),
            Err(error) => {
                let location = match (&text.source, setting.key) {
                    (Source::File(location), Some(key)) => format!("{location}: {key}"),
                    (source, _) => source.to_string(),
                };
                findings.error(location, error);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::NODE_ID;
    use crate::values::parse_bool;

    fn resolve_node_id(
        flag: Option<&str>,
        variable: Option<&str>,
        file: &str,
    ) -> (Option<Sourced<i32>>, Findings) {
        let mut findings = Findings::default();
        let flags = flag.map(|text| ("--node-id", text.to_owned())).into_iter().collect();
        let environment =
            variable.map(|text| ("CHRONIK_NODE_ID".to_owned(), text.to_owned())).into_iter().collect();
        let file = ConfigFile::parse("node.toml", file, &mut findings);
        let layers = Layers { flags: &flags, environment: &environment, file };
        let value = layers.get(&NODE_ID, &mut findings);
        (value, findings)
    }

    #[test]
    fn flag_overrides_environment_which_overrides_file() {
        let all = resolve_node_id(Some("1"), Some("2"), "node_id = 3").0.unwrap();
        assert_eq!((all.value, all.source), (1, Source::Flag("--node-id")));
        let no_flag = resolve_node_id(None, Some("2"), "node_id = 3").0.unwrap();
        assert_eq!((no_flag.value, no_flag.source), (2, Source::Environment("CHRONIK_NODE_ID")));
        let file_only = resolve_node_id(None, Some(" "), "\nnode_id = 3").0.unwrap();
        assert_eq!((file_only.value, file_only.source), (3, Source::File("node.toml:2".into())));
        assert_eq!(resolve_node_id(None, None, "").0, None);
    }

    #[test]
    fn invalid_value_reports_its_source_and_does_not_fall_back() {
        for (flag, variable, file, line) in [
            (Some("x"), None, "node_id = 3", "--node-id: \"x\""),
            (None, Some("1.0"), "", "CHRONIK_NODE_ID: \"1.0\""),
            (None, None, "node_id = -1", "node.toml:1: node_id: \"-1\""),
        ] {
            let (value, findings) = resolve_node_id(flag, variable, file);
            assert_eq!(value, None);
            assert!(findings.errors[0].to_string().starts_with(&format!("{line} is not a valid node id")));
        }
    }

    #[test]
    fn booleans_accept_common_spellings() {
        assert_eq!(parse_bool("TRUE"), Ok(true));
        assert_eq!(parse_bool("0"), Ok(false));
        assert!(parse_bool("maybe").is_err());
    }
}
