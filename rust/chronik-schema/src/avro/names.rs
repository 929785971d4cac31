//! Avro's names and namespaces. The null namespace is the empty string.

use crate::value::Value;

/// The namespace and the simple name of a full name.
pub(super) fn split(full_name: &str) -> (&str, &str) {
    full_name.rsplit_once('.').unwrap_or(("", full_name))
}

/// The full name that `name` denotes inside `namespace`.
pub(super) fn qualify(name: &str, namespace: &str) -> String {
    match name.rsplit_once('.').unwrap_or((namespace, name)) {
        ("", simple) => simple.to_owned(),
        (namespace, simple) => format!("{namespace}.{simple}"),
    }
}

/// The full name of a record, enum or fixed that is defined inside the namespace `enclosing`.
pub(super) fn of_definition(definition: &Value, enclosing: &str) -> Option<String> {
    let namespace = definition.get("namespace").and_then(Value::as_str).unwrap_or(enclosing);
    Some(qualify(definition.get("name")?.as_str()?, namespace))
}

/// Whether this is a valid name without a namespace. Like Java's parser, this accepts letters outside ASCII.
pub(super) fn is_valid(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || c == '_')
}
