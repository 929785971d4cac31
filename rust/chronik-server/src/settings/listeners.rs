//! Resolves the addresses that this node listens on and advertises.
//!
//! The defaults do not expose the node to other machines by accident. Without a bind address or an advertised
//! address, the Kafka listener binds to loopback. The Raft listener binds to the host in this node's peer
//! entry, and to all interfaces only if that is configured explicitly.

use std::net::Ipv6Addr;

use chronik_node::address::{HostPort, is_loopback, listen_host};

use super::kafka_config::{KafkaConfig, report_conflict};
use super::kraft;
use super::membership::Membership;
use super::peer::default_raft_address;
use crate::catalogue::{
    ADVERTISE, ADVERTISED_PORT, BIND, DEFAULT_ADVERTISE, DEFAULT_BIND, KAFKA_PORT, PINNED_PORT, RAFT_ADDR,
};
use crate::findings::Findings;
use crate::kafka::listeners::{ADVERTISED_LISTENERS, KAFKA_PORT_DEFAULT, LISTENERS};
use crate::layers::{Layers, Source, Sourced};
use crate::values::LOOPBACK;

const ALL_INTERFACES: &str = "0.0.0.0";

/// The address that is advertised to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advertised {
    /// A name or an address that clients can resolve and reach.
    pub host: String,
    /// The port, or `None` to advertise the port that the listener is bound to.
    pub port: Option<u16>,
}

/// The resolved listeners.
pub(super) struct Listeners {
    pub(super) kafka: Sourced<HostPort>,
    pub(super) advertised: Sourced<Advertised>,
    pub(super) pinned_port: Option<Sourced<u16>>,
    pub(super) raft: Option<Sourced<HostPort>>,
    pub(super) raft_advertised: Option<HostPort>,
}

/// Resolves the listeners. Returns `None` only after recording an error.
pub(super) fn resolve(
    layers: &Layers<'_>,
    members: &Membership,
    kafka_config: &KafkaConfig,
    findings: &mut Findings,
) -> Option<Listeners> {
    let errors_before = findings.errors.len();
    let bind = layers.get(&BIND, findings);
    let kafka_port = layers.get(&KAFKA_PORT, findings);
    let advertise = layers.get(&ADVERTISE, findings);
    let advertised_port = layers.get(&ADVERTISED_PORT, findings);
    let pinned_port = layers.get(&PINNED_PORT, findings);
    let raft_addr = layers.get(&RAFT_ADDR, findings);
    let (kafka_bind, kafka_advertise) = first_listener_from_kafka_config(kafka_config, findings);
    let kafka_advertise =
        follow_overridden_listener(kafka_advertise, kafka_bind.as_ref(), bind.as_ref(), kafka_port.as_ref());
    let port_source = kafka_port.as_ref().map(|port| port.source.to_string());
    let bind = native_or_kafka_address(bind, kafka_bind, port_source, LISTENERS, findings);
    let port_source = advertised_port.as_ref().map(|port| port.source.to_string());
    let advertise =
        native_or_kafka_address(advertise, kafka_advertise, port_source, ADVERTISED_LISTENERS, findings);
    if findings.errors.len() > errors_before {
        return None;
    }
    let own_kafka = members.own_peer().and_then(|own| own.kafka.as_ref());
    let bind = bind.or_else(|| layers.get(&DEFAULT_BIND, findings));
    let kafka = resolve_kafka_listener(bind.as_ref(), kafka_port, advertise.as_ref(), own_kafka);
    let needs_address = own_kafka.is_none() && kafka.value.is_unspecified();
    let advertise = advertise.or_else(|| layers.get(&DEFAULT_ADVERTISE, findings).filter(|_| needs_address));
    let raft_addr = raft_addr.or_else(|| {
        kraft::controller_listener(kafka_config)
            .filter(|_| !members.is_native && members.has_peers_or_join_addresses())
    });
    let advertised = resolve_advertised(advertise, advertised_port, own_kafka, &kafka, findings);
    let raft = match (raft_addr, members.own_peer()) {
        (Some(address), _) => Some(address),
        (None, Some(own)) => {
            let host = listen_host(&own.raft.host).to_owned();
            Some(Sourced::derived(
                HostPort { host, port: own.raft.port },
                format!("this node's peer entry ({})", own.source),
            ))
        }
        (None, None) if members.has_peers_or_join_addresses() => {
            Some(Sourced::default_value(default_raft_address()))
        }
        (None, None) => None,
    };
    let raft_advertised =
        raft.as_ref().map(|raft| resolve_raft_advertised(members, &raft.value, &advertised.value.host));
    check_listener_collisions(&kafka, pinned_port.as_ref(), raft.as_ref(), findings);
    if let Some(raft) = raft.as_ref().filter(|raft| raft.value.is_loopback())
        && let Some(remote_peer) = members.peers.iter().find(|peer| !peer.raft.is_loopback())
    {
        findings.warn(
            raft.source.to_string(),
            format!(
                "the Raft listener {} is on loopback, where peer {} ({}) cannot reach it",
                raft.value, remote_peer.id, remote_peer.raft
            ),
        );
    }
    let valid = findings.errors.len() == errors_before;
    valid.then_some(Listeners { kafka, advertised, pinned_port, raft, raft_advertised })
}

type SourcedAddress = Sourced<(String, Option<u16>)>;

/// Returns the bind address and the advertised address of the first listener, from Kafka's `listeners` and
/// `advertised.listeners`.
fn first_listener_from_kafka_config(
    kafka_config: &KafkaConfig,
    findings: &mut Findings,
) -> (Option<SourcedAddress>, Option<SourcedAddress>) {
    let config = kafka_config.values();
    let source =
        |name: &str| kafka_config.get(name).map(|value| value.source.clone()).unwrap_or(Source::Default);
    let sourced = |name: &str, address: HostPort| {
        let port = Some(address.port).filter(|port| *port != 0);
        Sourced { value: (address.host, port), source: source(name) }
    };
    let found = chronik_node::kafka_listeners(&config)
        .and_then(|listeners| Ok((listeners, chronik_node::advertised_address_if_listeners_unset(&config)?)));
    match found {
        Ok((listeners, advertised_only)) => {
            let has_several = listeners.len() > 1;
            let first = listeners.into_iter().next();
            // With several listeners, the Kafka address in this node's peer entry may not be that of the
            // first. So if the first listener is bound to a specific host, advertise its bind address by
            // default.
            let specific_bind = first
                .as_ref()
                .map(|first| first.bind.clone())
                .filter(|bind| has_several && !bind.is_unspecified());
            let advertised = first
                .as_ref()
                .and_then(|first| first.advertised.clone())
                .or(advertised_only)
                .or(specific_bind);
            let bind = first.map(|first| {
                let port = Some(first.bind.port);
                Sourced { value: (first.bind.host, port), source: source(LISTENERS) }
            });
            (bind, advertised.map(|advertised| sourced(ADVERTISED_LISTENERS, advertised)))
        }
        Err(error) => {
            let key = if error.starts_with(ADVERTISED_LISTENERS) { ADVERTISED_LISTENERS } else { LISTENERS };
            findings.error(source(key).to_string(), error);
            (None, None)
        }
    }
}

/// Where Kafka advertises the host or port of its listener, replaces it with the one that overrides that listener's.
fn follow_overridden_listener(
    advertised: Option<SourcedAddress>,
    listener: Option<&SourcedAddress>,
    bind: Option<&SourcedAddress>,
    port: Option<&Sourced<u16>>,
) -> Option<SourcedAddress> {
    let Some(Sourced { value: (listener_host, listener_port), .. }) = listener else { return advertised };
    let mut advertised = advertised?;
    let (host, advertised_port) = &mut advertised.value;
    let is_specific = |host: &String| !HostPort { host: host.clone(), port: 0 }.is_unspecified();
    if let Some(bind) = bind.filter(|bind| host == listener_host && is_specific(&bind.value.0)) {
        host.clone_from(&bind.value.0);
    }
    if advertised_port == listener_port {
        *advertised_port =
            port.map(|port| port.value).or(bind.and_then(|bind| bind.value.1)).or(*listener_port);
    }
    Some(advertised)
}

/// Returns the address from the server's own setting (`native`) or from its Kafka equivalent, and reports a
/// conflict if both are set. `port_source` is the source of the server's own port setting, which also conflicts.
/// The server's settings override only the parts that they name.
fn native_or_kafka_address(
    native: Option<SourcedAddress>,
    from_kafka_config: Option<SourcedAddress>,
    port_source: Option<String>,
    kafka_name: &str,
    findings: &mut Findings,
) -> Option<SourcedAddress> {
    let native_source = native.as_ref().map(|native| native.source.to_string()).or(port_source);
    let (Some(native_source), Some(kafka)) = (native_source, &from_kafka_config) else {
        return native.or(from_kafka_config);
    };
    report_conflict(kafka_name, &kafka.source, &format!("{native_source} sets its first address"), findings);
    let with_kafka_port = |Sourced { value: (host, port), source }: SourcedAddress| Sourced {
        value: (host, port.or(kafka.value.1)),
        source,
    };
    native.map(with_kafka_port).or(from_kafka_config.clone())
}

fn resolve_kafka_listener(
    bind: Option<&Sourced<(String, Option<u16>)>>,
    kafka_port: Option<Sourced<u16>>,
    advertise: Option<&Sourced<(String, Option<u16>)>>,
    own_peer_address: Option<&HostPort>,
) -> Sourced<HostPort> {
    let port = match (&kafka_port, bind.and_then(|bind| bind.value.1), own_peer_address) {
        (Some(port), _, _) => port.value,
        (None, Some(port), _) => port,
        (None, None, Some(own_peer_address)) => own_peer_address.port,
        (None, None, None) => KAFKA_PORT_DEFAULT,
    };
    let advertised_host = advertise
        .map(|advertise| advertise.value.0.as_str())
        .or(own_peer_address.map(|own_peer_address| own_peer_address.host.as_str()));
    let (host, source) = match (bind, advertised_host) {
        (Some(bind), _) => (listen_host(&bind.value.0).to_owned(), bind.source.clone()),
        (None, Some(advertised_host)) if is_loopback(advertised_host) => (
            listen_host(advertised_host).to_owned(),
            Source::Derived("the advertised host is loopback".to_owned()),
        ),
        (None, Some(advertised_host)) if advertised_host.parse::<Ipv6Addr>().is_ok() => (
            Ipv6Addr::UNSPECIFIED.to_string(),
            Source::Derived("the advertised host is an IPv6 address".to_owned()),
        ),
        (None, Some(_)) => (ALL_INTERFACES.to_owned(), Source::Default),
        (None, None) => (
            LOOPBACK.to_owned(),
            Source::Derived("default: loopback, because no address is advertised".to_owned()),
        ),
    };
    let source = match (bind, kafka_port) {
        (None, Some(port)) => port.source,
        _ => source,
    };
    Sourced { value: HostPort { host, port }, source }
}

fn resolve_advertised(
    advertise: Option<Sourced<(String, Option<u16>)>>,
    advertised_port: Option<Sourced<u16>>,
    own_peer_address: Option<&HostPort>,
    kafka: &Sourced<HostPort>,
    findings: &mut Findings,
) -> Sourced<Advertised> {
    let (host, port, source) = match (advertise, own_peer_address) {
        (Some(advertise), _) => {
            let (host, port) = advertise.value;
            (host, port, advertise.source)
        }
        (None, Some(own_peer_address)) => (
            own_peer_address.host.clone(),
            Some(own_peer_address.port),
            Source::Derived("this node's peer entry".to_owned()),
        ),
        (None, None) => {
            if kafka.value.is_unspecified() {
                findings.error(
                    kafka.source.to_string(),
                    format!(
                        "a listener on {} requires an advertised address; set CHRONIK_ADVERTISED_ADDR or \
                         --advertise",
                        kafka.value
                    ),
                );
            }
            (kafka.value.host.clone(), None, Source::Derived("the listener".to_owned()))
        }
    };
    let address = HostPort { host: host.clone(), port: 0 };
    if address.is_unspecified() && !matches!(source, Source::Derived(_)) {
        findings.error(
            source.to_string(),
            format!("{host} is not a routable address; advertise a host that clients can reach"),
        );
    }
    let (port, source) = match advertised_port {
        Some(advertised_port) => (Some(advertised_port.value), source),
        None => (port, source),
    };
    Sourced { value: Advertised { host, port: port.filter(|port| *port != 0) }, source }
}

/// Returns the Raft address that is advertised to the other nodes.
///
/// This is the address in this node's peer entry, or else the bind address. If neither is a specific address,
/// it is the host that is advertised to clients, with the bound port.
fn resolve_raft_advertised(members: &Membership, raft: &HostPort, client_host: &str) -> HostPort {
    match members.own_peer() {
        Some(own) if !own.raft.is_unspecified() => own.raft.clone(),
        _ if !raft.is_unspecified() => raft.clone(),
        _ => HostPort { host: client_host.to_owned(), port: raft.port },
    }
}

/// Records an error for each pair of this node's listeners that use the same address.
fn check_listener_collisions(
    kafka: &Sourced<HostPort>,
    pinned_port: Option<&Sourced<u16>>,
    raft: Option<&Sourced<HostPort>>,
    findings: &mut Findings,
) {
    let pinned = pinned_port.map(|pinned| {
        let value = HostPort { host: kafka.value.host.clone(), port: pinned.value };
        Sourced { value, source: pinned.source.clone() }
    });
    let listeners = [("Kafka", Some(kafka)), ("pinned", pinned.as_ref()), ("Raft", raft)];
    let present: Vec<_> =
        listeners.into_iter().filter_map(|(role, listener)| Some((role, listener?))).collect();
    for (position, (role, listener)) in present.iter().enumerate() {
        for (other_role, other) in present.iter().skip(position + 1) {
            if listener.value.collides_with(&other.value) {
                findings.error(
                    other.source.to_string(),
                    format!(
                        "the {role} listener ({}) and the {other_role} listener ({}) use the same address; \
                         change one of the ports",
                        listener.value, other.value
                    ),
                );
            }
        }
    }
}
