//! The translation of `KAFKA_*` variables and listeners, and the parser of properties files, which the
//! package shares with the server.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chronik_node::ClusterError;
use chronik_node::config_catalogue::broker_keys;
use chronik_server::encoding;
use chronik_server::kafka::{listeners, variables};
use chronik_server::properties::{self, MalformedEscape};
use chronik_server::test_cluster::{self, TestSettings, TestSettingsError};
use pyo3::prelude::*;

use crate::error::BindingError;

type Strings = BTreeMap<String, String>;
/// The name, the host, the port and the security protocol.
type Listener = (String, String, u16, String);

fn invalid(message: String) -> BindingError {
    BindingError::Cluster(ClusterError::InvalidOption(message))
}

/// Returns the dotted name of a `KAFKA_*` variable. Any other name is returned unchanged.
#[pyfunction]
pub(crate) fn setting_name(name: &str) -> String {
    variables::setting_name(name).unwrap_or_else(|| name.to_owned())
}

/// Returns the environment variables that set a broker setting, each with the name of that setting.
#[pyfunction]
pub(crate) fn broker_variables() -> BTreeMap<&'static str, &'static str> {
    broker_keys().iter().filter_map(|key| Some((key.server_names.variable?, key.name))).collect()
}

/// Translates variables as `chronik-server` does. Returns the fields of [`TestSettings`].
#[pyfunction]
pub(crate) fn translate_settings(
    given: Vec<(String, String)>,
    listener: &str,
    volumes: BTreeMap<PathBuf, PathBuf>,
) -> PyResult<(Strings, Strings, Strings, Vec<String>)> {
    match test_cluster::translate(&given, listener, &volumes) {
        Ok(TestSettings { config, ignored, spellings, warnings }) => {
            Ok((config, ignored, spellings, warnings))
        }
        Err(TestSettingsError::Invalid(message)) => Err(invalid(message).into()),
        Err(TestSettingsError::Unreadable(message)) => Err(BindingError::UnreadableFile(message).into()),
    }
}

/// Returns the entries of a properties file in order. The values of the names in `literal` have no escapes.
#[pyfunction]
pub(crate) fn parse_properties(data: &[u8], literal: Vec<String>) -> PyResult<Vec<(String, String)>> {
    let text = encoding::decode(data).map_err(invalid)?;
    let entries = properties::parse_with_literals(&text, &literal)
        .map_err(|MalformedEscape { line }| invalid(format!("line {line}: {}", MalformedEscape::MESSAGE)))?;
    Ok(entries.into_iter().map(|entry| (entry.name, entry.value)).collect())
}

/// Returns the listeners for clients in the setting `key`.
#[pyfunction]
pub(crate) fn parse_listeners(config: Strings, key: &str) -> PyResult<Vec<Listener>> {
    let parsed = listeners::parse(&config, key).map_err(invalid)?.into_iter();
    Ok(parsed.map(|found| (found.name, found.host, found.port, found.protocol.to_string())).collect())
}

/// Returns the security protocol of a listener: its first entry in the map, or else its name, or else PLAINTEXT.
#[pyfunction]
pub(crate) fn listener_protocol(name: &str, protocol_map: &str) -> PyResult<String> {
    Ok(listeners::protocol(name, protocol_map).map_err(invalid)?.to_string())
}
