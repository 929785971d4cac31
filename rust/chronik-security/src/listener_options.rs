//! Looks up a configuration key for a listener, whose `listener.name.` overrides take precedence.

use std::collections::BTreeMap;

use crate::mechanism::Mechanism;

/// Returns the value of a key for a listener: the listener's override if it has one, or else the broker-wide
/// value.
pub fn resolve_listener_option<'a>(
    config: &'a BTreeMap<String, String>,
    listener: &str,
    key: &str,
) -> Option<&'a str> {
    get_listener_override(config, listener, key).or_else(|| config.get(key).map(String::as_str))
}

/// Returns the value of a key for one SASL mechanism of a listener. `listener.name.LISTENER.MECHANISM.KEY`
/// takes precedence over the listener's override and the broker-wide value.
pub fn resolve_mechanism_option<'a>(
    config: &'a BTreeMap<String, String>,
    listener: &str,
    mechanism: Mechanism,
    key: &str,
) -> Option<&'a str> {
    let mechanism_key = format!("{}.{key}", mechanism.name().to_lowercase());
    get_listener_override(config, listener, &mechanism_key)
        .or_else(|| resolve_listener_option(config, listener, key))
}

/// Returns the value of `listener.name.LISTENER.KEY`, without falling back to the broker-wide value.
pub fn get_listener_override<'a>(
    config: &'a BTreeMap<String, String>,
    listener: &str,
    key: &str,
) -> Option<&'a str> {
    config.get(&format!("listener.name.{}.{key}", listener.to_lowercase())).map(String::as_str)
}
