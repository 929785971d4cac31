//! Resolves the HTTP listeners for the web UI, the Schema Registry, metrics and health checks. The web UI shows
//! records and the registry accepts changes, so they bind to loopback unless a host is specified.

use chronik_node::address::HostPort;

use super::listeners::Listeners;
use super::peer::Peer;
use crate::catalogue::{HTTP, HTTP_HOSTS, METRICS_PORT, SCHEMA_REGISTRY};
use crate::findings::Findings;
use crate::layers::{Layers, Sourced};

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
    let address = layers.get_checked(&HTTP, findings, |address| check_unused(address, &used_addresses));
    used_addresses.extend(address.as_ref().map(|address| address.value.clone()));
    let schema_registry =
        layers.get_checked(&SCHEMA_REGISTRY, findings, |address| check_unused(address, &used_addresses));
    used_addresses.extend(schema_registry.as_ref().map(|address| address.value.clone()));
    let metrics_port = layers.get_checked(&METRICS_PORT, findings, |port| {
        check_unused(on_kafka_host(port), &used_addresses).map(|address| address.port)
    });
    let hosts = layers.get(&HTTP_HOSTS, findings);
    HttpSettings { address, schema_registry, metrics_port, hosts }
}

fn check_unused(address: HostPort, used: &[HostPort]) -> Result<HostPort, String> {
    match used.iter().find(|other| address.port != 0 && other.collides_with(&address)) {
        Some(other) => Err(format!("{other} is the address of another listener; choose another port")),
        None => Ok(address),
    }
}
