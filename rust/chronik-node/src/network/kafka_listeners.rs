//! Parses the `listeners` and `advertised.listeners` settings.
//!
//! A node can have several listeners, each with its own advertised address, for example one for clients in
//! containers and one for tools on the host. As in Kafka, a client receives the broker addresses that belong
//! to the listener through which it connected.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use chronik_broker::security::SecurityProtocol;

use crate::network::address::HostPort;

/// Identifies one of a node's Kafka listeners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    /// The default listener, which every node has. On a server with several `listeners` it is `Named`
    /// instead.
    Default,
    /// The listener of the pinned address: its clients see only this node.
    Pinned,
    /// One of several entries of `listeners`. Its clients receive the addresses advertised under this name.
    Named(Arc<str>),
}

/// The wildcard address, which is bound if a listener has no host.
const ALL_INTERFACES: &str = "0.0.0.0";

/// One entry of `listeners`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaListener {
    /// The name before `://`, in upper case.
    pub name: String,
    /// The listener's security protocol.
    pub protocol: SecurityProtocol,
    /// The address to bind.
    pub bind: HostPort,
    /// The address advertised to clients, where port 0 stands for the bound port. `None` if the listener is
    /// not in `advertised.listeners`.
    pub advertised: Option<HostPort>,
    /// Whether the listener is a pinned address, whose clients see only this node.
    pub is_pinned: bool,
}

/// Returns the configured listeners in order, without Kafka's controller listeners. The result is empty if
/// `listeners` is not set.
///
/// # Errors
/// A listener setting is invalid. The message names the problem and the remedy.
pub fn kafka_listeners(config: &BTreeMap<String, String>) -> Result<Vec<KafkaListener>, String> {
    let mut advertised = advertised_listeners(config)?;
    let mut listeners = Vec::new();
    let mut pinned = listener_names(config, "chronik.pinned.listeners");
    for ListenerEntry { name, host, port } in parse_entries(config, "listeners")? {
        let protocol = protocol_of(config, &name)?;
        let index = advertised.iter().position(|(other, _)| *other == name);
        let advertised = index.map(|index| advertised.remove(index).1);
        let Some(port) = port else {
            return Err(format!("listeners: {name} has no port; expected {name}://host:port"));
        };
        let host = if host.is_empty() { ALL_INTERFACES.to_owned() } else { host };
        let is_pinned = pinned.remove(&name);
        listeners.push(KafkaListener {
            name,
            protocol,
            bind: HostPort { host, port },
            advertised,
            is_pinned,
        });
    }
    if let Some(name) = pinned.first() {
        return Err(format!("chronik.pinned.listeners: {name} is not defined in listeners; add it there"));
    }
    match advertised.first() {
        // If `listeners` is not set, a single advertised address applies to the default listener.
        Some((name, _)) if !listeners.is_empty() || advertised.len() > 1 => Err(format!(
            "advertised.listeners: {name} is not defined in listeners; use the same names in both"
        )),
        Some((name, _)) if protocol_of(config, name)? != SecurityProtocol::Plaintext => Err(format!(
            "advertised.listeners: {name} is advertised but no listener uses its protocol; set \
             listeners={name}://:9092, or advertise PLAINTEXT if a proxy terminates that protocol"
        )),
        _ => Ok(listeners),
    }
}

/// Returns a listener's security protocol, from `listener.security.protocol.map` or else from the listener's
/// name.
fn protocol_of(config: &BTreeMap<String, String>, name: &str) -> Result<SecurityProtocol, String> {
    const MAP: &str = "listener.security.protocol.map";
    let controller_names = controller_listener_names(config);
    let listener_prefix = format!("listener.name.{}.", name.to_lowercase());
    let is_security_setting = |key: &String| {
        key == "ssl.keystore.location"
            || key
                .strip_prefix(&listener_prefix)
                .is_some_and(|key| key.contains("ssl.") || key.contains("sasl."))
    };
    let mut is_all_plaintext = !config.keys().any(is_security_setting);
    for (listener, protocol) in
        split_list(config.get(MAP).map_or("", String::as_str)).filter_map(|part| part.split_once(':'))
    {
        let (listener, protocol) = (listener.trim().to_uppercase(), protocol.trim());
        let known = SecurityProtocol::from_name(protocol);
        if listener == name {
            return known.ok_or_else(|| {
                format!(
                    "{MAP}: unknown security protocol {protocol} for listener {name}; \
                     expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
                )
            });
        }
        is_all_plaintext &=
            known == Some(SecurityProtocol::Plaintext) || controller_names.contains(&listener);
    }
    match SecurityProtocol::from_name(name) {
        Some(protocol) => Ok(protocol),
        // For compatibility, an unmapped custom name means PLAINTEXT, provided that the configuration has no
        // sign of TLS or SASL.
        None if is_all_plaintext => Ok(SecurityProtocol::Plaintext),
        // The name may be a misspelling of a listener that requires authentication, so do not default to
        // PLAINTEXT.
        None => Err(format!(
            "{MAP}: no security protocol is defined for listener {name}; add {name}:PLAINTEXT or \
                 another protocol"
        )),
    }
}

/// Returns the names in `controller.listener.names`, in upper case.
pub(crate) fn controller_listener_names(config: &BTreeMap<String, String>) -> BTreeSet<String> {
    listener_names(config, "controller.listener.names")
}

fn listener_names(config: &BTreeMap<String, String>, key: &str) -> BTreeSet<String> {
    split_list(config.get(key).map_or("", String::as_str)).map(str::to_uppercase).collect()
}

/// Returns the address in `advertised.listeners` if `listeners` is not set, and `None` otherwise.
///
/// # Errors
/// `advertised.listeners` is malformed or contains an unroutable host.
pub fn advertised_address_if_listeners_unset(
    config: &BTreeMap<String, String>,
) -> Result<Option<HostPort>, String> {
    if config.contains_key("listeners") {
        return Ok(None);
    }
    Ok(advertised_listeners(config)?.into_iter().next().map(|(_, address)| address))
}

/// Whether `host` is empty or the wildcard address, so that clients cannot connect to it.
pub(crate) fn is_unroutable(host: &str) -> bool {
    host.is_empty() || host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Returns the name and advertised address of each listener. The port is 0 if the entry has none.
fn advertised_listeners(config: &BTreeMap<String, String>) -> Result<Vec<(String, HostPort)>, String> {
    let to_advertised = |ListenerEntry { name, host, port }: ListenerEntry| {
        if is_unroutable(&host) {
            return Err(format!(
                "advertised.listeners: {name}://{host} is not a routable address; use a host that clients \
                 can reach"
            ));
        }
        Ok((name, HostPort { host, port: port.unwrap_or(0) }))
    };
    parse_entries(config, "advertised.listeners")?.into_iter().map(to_advertised).collect()
}

fn split_list(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|part| !part.is_empty())
}

/// One `NAME://host:port` entry of a listener setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerEntry {
    /// The name, in upper case.
    pub name: String,
    /// The host without brackets, which may be empty.
    pub host: String,
    pub port: Option<u16>,
}

/// Parses the listener list in the setting `key`. Kafka's controller listeners are skipped, because chronik
/// nodes communicate through their Raft listeners.
fn parse_entries(config: &BTreeMap<String, String>, key: &str) -> Result<Vec<ListenerEntry>, String> {
    let controller_names = controller_listener_names(config);
    let mut entries = parse_listener_list(key, config.get(key).map_or("", String::as_str))?;
    entries.retain(|entry| !controller_names.contains(&entry.name));
    Ok(entries)
}

/// Parses `list`, which is the value of the listener setting `key`.
///
/// # Errors
/// An entry is malformed, or a name occurs twice.
pub fn parse_listener_list(key: &str, list: &str) -> Result<Vec<ListenerEntry>, String> {
    let mut names = BTreeSet::new();
    let mut entries = Vec::new();
    for part in split_list(list) {
        let invalid = |what: &str| format!("{key}: {part:?} {what}; expected NAME://host:port");
        let (name, address) = part.split_once("://").ok_or_else(|| invalid("has no name"))?;
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => {
                (host, Some(port.parse().map_err(|_| invalid("has an invalid port"))?))
            }
            _ => (address, None),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if name.is_empty() || host.contains(['/', ' ']) {
            return Err(invalid("is not a valid address"));
        }
        // Listener names are case-insensitive, as in Kafka, so that the protocol map and the `listener.name.`
        // prefixes match in any case.
        let name = name.to_uppercase();
        if !names.insert(name.clone()) {
            return Err(format!("{key}: {name} is listed twice; give each listener a unique name"));
        }
        entries.push(ListenerEntry { name, host: host.to_owned(), port });
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn address(host: &str, port: u16) -> HostPort {
        HostPort { host: host.to_owned(), port }
    }

    #[test]
    fn listeners_are_paired_with_their_advertised_addresses() {
        let both = config(&[
            ("listeners", "PLAINTEXT://:9092, HOST://[::1]:29092"),
            ("advertised.listeners", "HOST://localhost:29092,PLAINTEXT://kafka"),
        ]);
        let found = kafka_listeners(&both).unwrap();
        let actual: Vec<_> = found
            .iter()
            .map(|listener| (listener.name.as_str(), &listener.bind, &listener.advertised))
            .collect();
        let expected = [
            ("PLAINTEXT", &address("0.0.0.0", 9092), &Some(address("kafka", 0))),
            ("HOST", &address("::1", 29_092), &Some(address("localhost", 29_092))),
        ];
        assert_eq!(actual, expected);
        assert_eq!(advertised_address_if_listeners_unset(&both), Ok(None));
    }

    #[test]
    fn advertised_address_without_listeners_applies_to_default_listener() {
        let alone = config(&[("advertised.listeners", "PLAINTEXT://kafka:9092")]);
        assert_eq!(kafka_listeners(&alone), Ok(Vec::new()));
        assert_eq!(advertised_address_if_listeners_unset(&alone), Ok(Some(address("kafka", 9092))));
    }

    #[test]
    fn controller_listeners_are_ignored() {
        let usual = config(&[
            ("listeners", "CONTROLLER://:9093,PLAINTEXT://:9092"),
            ("controller.listener.names", "CONTROLLER"),
            ("listener.security.protocol.map", "CONTROLLER:SSL,PLAINTEXT:PLAINTEXT"),
            ("advertised.listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ]);
        let found = kafka_listeners(&usual).unwrap();
        assert_eq!(found.iter().map(|listener| listener.name.as_str()).collect::<Vec<_>>(), ["PLAINTEXT"]);
    }

    #[test]
    fn secured_listener_never_falls_back_to_plaintext() {
        let protocol = |listeners: &str, map: &str| {
            let config = config(&[("listeners", listeners), ("listener.security.protocol.map", map)]);
            kafka_listeners(&config).map(|found| found[0].protocol)
        };
        assert_eq!(protocol("clients://:1", "CLIENTS:SASL_SSL"), Ok(SecurityProtocol::SaslSsl));
        assert_eq!(protocol("CLIENTS://:1", "clients: SASL_SSL"), Ok(SecurityProtocol::SaslSsl));
        assert_eq!(protocol("sasl_ssl://:1", ""), Ok(SecurityProtocol::SaslSsl));
        assert_eq!(protocol("HOST://:1", "INSIDE:PLAINTEXT"), Ok(SecurityProtocol::Plaintext));
        let misspelt = protocol("CLIENT://:1", "CLIENTS:SASL_SSL").unwrap_err();
        assert!(misspelt.contains("no security protocol is defined for listener CLIENT"), "{misspelt}");
        let alone = config(&[("advertised.listeners", "SASL_SSL://kafka:9092")]);
        let alone = kafka_listeners(&alone).unwrap_err();
        assert!(alone.contains("set listeners=SASL_SSL"), "{alone}");
    }

    #[test]
    fn invalid_listener_settings_return_descriptive_errors() {
        for (listeners, advertised, expected) in [
            ("kafka:9092", "", "expected NAME://host:port"),
            ("A://x:many", "", "has an invalid port"),
            ("A://x:1,A://x:2", "", "is listed twice"),
            ("A://x:1", "B://x:1", "B is not defined in listeners"),
            ("A://x", "", "has no port"),
            ("A://x:1", "A://:1", "not a routable address"),
            ("A://x:1", "A://0.0.0.0:1", "not a routable address"),
        ] {
            let config = config(&[("listeners", listeners), ("advertised.listeners", advertised)]);
            let error = kafka_listeners(&config).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
