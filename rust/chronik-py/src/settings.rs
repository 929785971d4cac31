//! The translation of `KAFKA_*` variables and JAAS files, which test clusters share with the server.

use std::collections::BTreeMap;

use chronik_server::kafka::{jaas, variables};
use pyo3::prelude::*;

/// Returns the dotted name of a `KAFKA_*` variable. Any other name is returned unchanged.
#[pyfunction]
pub(crate) fn setting_name(name: &str) -> String {
    variables::setting_name(name).unwrap_or_else(|| name.to_owned())
}

/// Returns why a broker ignores a variable, or `None` if its setting has an effect.
#[pyfunction]
pub(crate) fn why_without_effect(variable: &str) -> Option<String> {
    variables::why_without_effect(variable)
}

/// Maps each variable that names a file to the file's directory, the variable that it stands for, and whether that
/// one takes the contents instead of the path.
#[pyfunction]
pub(crate) fn file_variables() -> BTreeMap<&'static str, (&'static str, &'static str, bool)> {
    let files = variables::FILE_VARIABLES.into_iter();
    files.map(|file| (file.name, (variables::SECRETS_DIRECTORY, file.target, file.is_contents))).collect()
}

/// Returns the JVM option that names a JAAS file, and the path of that file.
#[pyfunction]
pub(crate) fn find_jaas_option(options: &str) -> Option<(&str, &str)> {
    jaas::find_file_option(options)
}

/// Returns the setting with the PLAIN users of a listener and its value, given the text of a JAAS file.
#[pyfunction]
pub(crate) fn plain_users_setting(file: &str, listener: &str) -> Option<(String, String)> {
    jaas::plain_entry(file, listener).map(|entry| (jaas::plain_setting(listener), entry))
}
