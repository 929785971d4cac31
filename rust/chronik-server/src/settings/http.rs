//! Resolves the HTTP listeners for the web UI, the Schema Registry, metrics and health checks. The web UI shows
//! records and the registry accepts changes, so they bind to loopback unless a host is specified.

use chronik_node::address::HostPort;

use super::listeners::Listeners;
use super::peer::{LOOPBACK, Peer};
use crate::env;
use crate::findings::Findings;
use crate::layers::{Layers, Setting, Sourced, parse_port};

const HTTP: Setting = Setting { flag: Some("--http"), variable: Some(env::HTTP), key: Some("http") };
const SCHEMA_REGISTRY: Setting = Setting {
    flag: Some("--schema-registry"),
    variable: Some(env::SCHEMA_REGISTRY),
    key: Some("schema_registry"),
};
const HOSTS: Setting =
    Setting { flag: Some("--http-hosts"), variable: Some(env::HTTP_HOSTS), key: Some("http_hosts") };
const METRICS_PORT: Setting =
    Setting { flag: Some("--metrics-port"), variable: Some(env::METRICS_PORT), key: Some("metrics_port") };

/// The HTTP listeners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpSettings {
    /// The listener for the web UI, metrics and health checks.
    pub address: Option<Sourced<HostPort>>,
    /// The listener for the Schema Registry.
    pub schema_registry: Option<Sourced<HostPort>>,
    /// The port that serves only metrics and health checks, on the host of the Kafka listener.
    pub metrics_port: Option<Sourced<u16>>,
    /// Additional host names that are accepted in HTTP requests.
    pub hosts: Option<Sourced<Vec<String>>>,
}

pub(super) fn resolve(
    layers: &Layers<'_>,
    listeners: &Listeners,
    peers: &[Peer],
    findings: &mut Findings,
) -> HttpSettings {
    let kafka = &listeners.kafka.value;
    let on_kafka_host = |port: u16| HostPort { host: kafka.host.clone(), port };
    let mut used_addresses = vec![kafka.clone()];
    used_addresses.extend(listeners.pinned_port.as_ref().map(|port| on_kafka_host(port.value)));
    used_addresses.extend(listeners.raft.as_ref().map(|raft| raft.value.clone()));
    // Count the loopback addresses of peers as used, because those peers run on this machine and may start
    // later.
    let peer_addresses = peers.iter().flat_map(|peer| peer.kafka.iter().chain([&peer.raft]));
    used_addresses.extend(peer_addresses.filter(|address| address.is_loopback()).cloned());
    let address = layers
        .parse_value(HTTP, findings, |text| check_unused(parse_port_or_address(text)?, &used_addresses));
    used_addresses.extend(address.as_ref().map(|address| address.value.clone()));
    let schema_registry = layers.parse_value(SCHEMA_REGISTRY, findings, |text| {
        check_unused(parse_port_or_address(text)?, &used_addresses)
    });
    used_addresses.extend(schema_registry.as_ref().map(|address| address.value.clone()));
    let metrics_port = layers.parse_value(METRICS_PORT, findings, |text| {
        check_unused(on_kafka_host(parse_port(text)?), &used_addresses).map(|address| address.port)
    });
    let hosts = layers.lookup_text(HOSTS).map(|Sourced { value, source }| {
        let names = value.split(',').map(str::trim).filter(|name| !name.is_empty());
        Sourced { value: names.map(str::to_owned).collect(), source }
    });
    HttpSettings { address, schema_registry, metrics_port, hosts }
}

fn check_unused(address: HostPort, used: &[HostPort]) -> Result<HostPort, String> {
    match used.iter().find(|other| address.port != 0 && other.collides_with(&address)) {
        Some(other) => Err(format!("{other} is the address of another listener; choose another port")),
        None => Ok(address),
    }
}

fn parse_port_or_address(text: &str) -> Result<HostPort, String> {
    if text.contains(':') {
        return HostPort::parse(text).map_err(|error| error.to_string());
    }
    Ok(HostPort { host: LOOPBACK.to_owned(), port: parse_port(text)? })
}
