//! `listeners` and `advertised.listeners`: listeners of a node that each have an address of their own to tell clients.
//!
//! Programs in containers and tools on the host reach the same broker under different addresses. Whoever comes through
//! a listener is told the addresses that the brokers have for that listener.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use chronik_broker::security::SecurityProtocol;

use crate::network::address::HostPort;

/// Which of a node's addresses a listener serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    /// The ordinary one.
    Ordinary,
    /// The one behind which every read is served by this node.
    Pinned,
    /// One of several, whose clients are told addresses of their own.
    Named(Arc<str>),
}

/// What listens on every interface.
const ALL_INTERFACES: &str = "0.0.0.0";

/// One entry of `listeners`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaListener {
    /// The name before `://`.
    pub name: String,
    /// How it talks.
    pub protocol: SecurityProtocol,
    /// Where it is bound.
    pub bind: HostPort,
    /// What its clients are told, with port 0 for the bound one; `None` if `advertised.listeners` does not name it.
    pub advertised: Option<HostPort>,
    /// Whether it is a pinned address: all reads through it are served by this node.
    pub is_pinned: bool,
}

/// The listeners of a configuration, in order, but for those of Kafka's controllers. Empty if it has none.
///
/// # Errors
/// What is wrong with them, and how to mend it.
pub fn kafka_listeners(config: &BTreeMap<String, String>) -> Result<Vec<KafkaListener>, String> {
    let mut advertised = advertised_listeners(config)?;
    let mut listeners = Vec::new();
    let mut pinned = names(config, "chronik.pinned.listeners");
    for Entry { name, host, port } in entries(config, "listeners")? {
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
        // Alone it is about the listener that is there without being named.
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

/// How a listener talks, by `listener.security.protocol.map` or by its name.
fn protocol_of(config: &BTreeMap<String, String>, name: &str) -> Result<SecurityProtocol, String> {
    const MAP: &str = "listener.security.protocol.map";
    let of_controllers = controllers(config);
    let own = format!("listener.name.{}.", name.to_lowercase());
    let secures = |key: &String| {
        key == "ssl.keystore.location"
            || key.strip_prefix(&own).is_some_and(|key| key.contains("ssl.") || key.contains("sasl."))
    };
    let mut is_all_clear = !config.keys().any(secures);
    for (listener, protocol) in
        parts(config.get(MAP).map_or("", String::as_str)).filter_map(|part| part.split_once(':'))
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
        is_all_clear &= known == Some(SecurityProtocol::Plaintext) || of_controllers.contains(&listener);
    }
    match SecurityProtocol::from_name(name) {
        Some(protocol) => Ok(protocol),
        // A name of its own has talked in the clear since before there was another way.
        None if is_all_clear => Ok(SecurityProtocol::Plaintext),
        // It may be a misspelt name of one that is to ask for a login.
        None => Err(format!(
            "{MAP}: no security protocol is defined for listener {name}; add {name}:PLAINTEXT or \
                 another protocol"
        )),
    }
}

/// The names of listeners that only Kafka's controllers have.
pub(crate) fn controllers(config: &BTreeMap<String, String>) -> BTreeSet<String> {
    names(config, "controller.listener.names")
}

fn names(config: &BTreeMap<String, String>, key: &str) -> BTreeSet<String> {
    parts(config.get(key).map_or("", String::as_str)).map(str::to_uppercase).collect()
}

/// What `advertised.listeners` says of a node whose `listeners` are not set.
///
/// # Errors
/// It is no list of listeners.
pub fn advertised_alone(config: &BTreeMap<String, String>) -> Result<Option<HostPort>, String> {
    if config.contains_key("listeners") {
        return Ok(None);
    }
    Ok(advertised_listeners(config)?.into_iter().next().map(|(_, address)| address))
}

/// Whether a host is no address that a client can use.
pub(crate) fn is_unroutable(host: &str) -> bool {
    host.is_empty() || host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// What clients are told, by listener; port 0 where none is named.
fn advertised_listeners(config: &BTreeMap<String, String>) -> Result<Vec<(String, HostPort)>, String> {
    let to_advertised = |Entry { name, host, port }: Entry| {
        if is_unroutable(&host) {
            return Err(format!(
                "advertised.listeners: {name}://{host} is not a routable address; use a host that clients \
                 can reach"
            ));
        }
        Ok((name, HostPort { host, port: port.unwrap_or(0) }))
    };
    entries(config, "advertised.listeners")?.into_iter().map(to_advertised).collect()
}

fn parts(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|part| !part.is_empty())
}

/// `NAME://host:port`.
struct Entry {
    name: String,
    host: String,
    port: Option<u16>,
}

/// The parts of a list, without the listeners of Kafka's controllers: nodes of chronik talk through others.
fn entries(config: &BTreeMap<String, String>, key: &str) -> Result<Vec<Entry>, String> {
    let of_controllers = controllers(config);
    let mut names = BTreeSet::new();
    let mut entries = Vec::new();
    for part in parts(config.get(key).map_or("", String::as_str)) {
        let wrong = |what: &str| format!("{key}: {part:?} {what}; expected NAME://host:port");
        let (name, address) = part.split_once("://").ok_or_else(|| wrong("has no name"))?;
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => {
                (host, Some(port.parse().map_err(|_| wrong("has an invalid port"))?))
            }
            _ => (address, None),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if name.is_empty() || host.contains(['/', ' ']) {
            return Err(wrong("is not a valid address"));
        }
        // As in Kafka, so that a map or a prefix in other letters is about the same listener.
        let name = name.to_uppercase();
        if !names.insert(name.clone()) {
            return Err(format!("{key}: {name} is listed twice; give each listener a unique name"));
        }
        if !of_controllers.contains(&name) {
            entries.push(Entry { name, host: host.to_owned(), port });
        }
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
    fn each_listener_has_what_its_clients_are_told() {
        let both = config(&[
            ("listeners", "PLAINTEXT://:9092, HOST://[::1]:29092"),
            ("advertised.listeners", "HOST://localhost:29092,PLAINTEXT://kafka"),
        ]);
        let found = kafka_listeners(&both).unwrap();
        let shown: Vec<_> = found.iter().map(|one| (one.name.as_str(), &one.bind, &one.advertised)).collect();
        let expected = [
            ("PLAINTEXT", &address("0.0.0.0", 9092), &Some(address("kafka", 0))),
            ("HOST", &address("::1", 29_092), &Some(address("localhost", 29_092))),
        ];
        assert_eq!(shown, expected);
        assert_eq!(advertised_alone(&both), Ok(None));
    }

    #[test]
    fn advertised_alone_is_about_the_listener_that_is_there() {
        let alone = config(&[("advertised.listeners", "PLAINTEXT://kafka:9092")]);
        assert_eq!(kafka_listeners(&alone), Ok(Vec::new()));
        assert_eq!(advertised_alone(&alone), Ok(Some(address("kafka", 9092))));
    }

    #[test]
    fn the_listener_of_controllers_is_left_out() {
        let usual = config(&[
            ("listeners", "CONTROLLER://:9093,PLAINTEXT://:9092"),
            ("controller.listener.names", "CONTROLLER"),
            ("listener.security.protocol.map", "CONTROLLER:SSL,PLAINTEXT:PLAINTEXT"),
            ("advertised.listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ]);
        let found = kafka_listeners(&usual).unwrap();
        assert_eq!(found.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), ["PLAINTEXT"]);
    }

    #[test]
    fn a_listener_that_is_to_ask_for_a_login_never_opens_without() {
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
    fn mistakes_say_what_to_write() {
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
