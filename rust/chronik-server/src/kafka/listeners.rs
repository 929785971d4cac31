//! Reads the listeners of a Kafka configuration before it is complete, with the parsers that a node uses.
//!
//! Unlike a node, this module reads each listener separately and assumes PLAINTEXT for an unmapped name, so that one
//! invalid listener does not hide the others.

use std::collections::BTreeMap;

use chronik_broker::security::SecurityProtocol;
use chronik_node::{ListenerEntry, kafka_listeners, parse_listener_list};

pub(crate) const LISTENERS: &str = "listeners";
pub(crate) const ADVERTISED_LISTENERS: &str = "advertised.listeners";
pub(crate) const PROTOCOL_MAP: &str = "listener.security.protocol.map";
pub(crate) const LISTENER_SETTINGS: [&str; 3] = [LISTENERS, ADVERTISED_LISTENERS, PROTOCOL_MAP];
pub(crate) const CONTROLLER_NAMES: &str = "controller.listener.names";
pub(crate) const KAFKA_PORT_DEFAULT: u16 = 9092;

/// A listener for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener {
    /// The name, in upper case.
    pub name: String,
    /// The host without brackets, which may be empty.
    pub host: String,
    pub port: u16,
    pub protocol: SecurityProtocol,
}

/// Returns the elements of a comma-separated list.
pub(crate) fn split_list(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|element| !element.is_empty())
}

/// Returns the listeners in the setting `key`, except for those of Kafka's controllers.
///
/// # Errors
/// An entry is malformed, or has an unknown security protocol.
pub fn parse(config: &BTreeMap<String, String>, key: &str) -> Result<Vec<Listener>, String> {
    let value = |name: &str| config.get(name).map_or("", String::as_str);
    let mut listeners = Vec::new();
    for entry in split_list(value(key)) {
        let malformed = |_| format!("{key}: {entry:?} is not a listener; expected NAME://HOST:PORT");
        for ListenerEntry { name, host, port } in parse_listener_list(key, entry).map_err(malformed)? {
            if !split_list(value(CONTROLLER_NAMES)).any(|controller| controller.eq_ignore_ascii_case(&name)) {
                let protocol = protocol(&name, value(PROTOCOL_MAP))?;
                listeners.push(Listener { name, host, port: port.unwrap_or(KAFKA_PORT_DEFAULT), protocol });
            }
        }
    }
    Ok(listeners)
}

/// Returns the security protocol of a listener: its first entry in `map`, or else its name, or else PLAINTEXT.
///
/// # Errors
/// The entry names an unknown protocol.
pub fn protocol(name: &str, map: &str) -> Result<SecurityProtocol, String> {
    let default = SecurityProtocol::from_name(&name.to_uppercase()).unwrap_or(SecurityProtocol::Plaintext);
    let config = BTreeMap::from([
        (LISTENERS.to_owned(), format!("{name}://:0")),
        (PROTOCOL_MAP.to_owned(), format!("{map},{name}:{default}").to_uppercase()),
    ]);
    Ok(kafka_listeners(&config)?.first().map_or(default, |listener| listener.protocol))
}
