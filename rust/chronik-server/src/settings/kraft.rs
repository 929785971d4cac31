//! Derives the node id and the peers from Kafka's KRaft settings.
//!
//! Every chronik node is a broker and can be the controller, so the voters are the nodes, and the controller listener
//! is the Raft listener. A configuration that does not reveal all nodes is rejected, because each of its brokers would
//! otherwise start a cluster of its own.

use chronik_node::ListenerEntry;
use chronik_node::address::{HostPort, is_loopback, listen_host};
use chronik_node::config_catalogue::server_keys::{
    BOOTSTRAP_SERVERS, INTER_BROKER_LISTENER, INTER_BROKER_PROTOCOL, ROLES, VOTERS,
};

use super::kafka_config::KafkaConfig;
use super::peer::Peer;
use crate::findings::Findings;
use crate::kafka::listeners::{ADVERTISED_LISTENERS, CONTROLLER_NAMES, LISTENERS, PROTOCOL_MAP, split_list};
use crate::layers::Sourced;
use crate::values::parse_node_id;

pub(super) const NODE_ID_KEYS: [&str; 2] = ["node.id", "broker.id"];
const ZOOKEEPER: &str = "zookeeper.connect";
const SECRET: &str = "chronik.raft.secret";
const RAFT_KEYSTORE: &str = "chronik.raft.ssl.keystore.location";
const LIST_THE_NODES: &str =
    "list all brokers in controller.quorum.voters as ID@HOST:PORT, with a free port for Raft";

/// Returns the id that Kafka's settings give this node.
pub(super) fn node_id(config: &KafkaConfig) -> Option<Sourced<i32>> {
    NODE_ID_KEYS.iter().find_map(|name| config.parse_value(name, parse_node_id))
}

/// Rejects the configuration of a dedicated controller, which would otherwise become a broker.
pub(super) fn check_roles(config: &KafkaConfig, findings: &mut Findings) {
    if let Some(roles) = config.get(ROLES).filter(|roles| split_list(&roles.value).eq(["controller"])) {
        findings.error(
            roles.source.to_string(),
            format!(
                "{ROLES}=controller is rejected: chronik has no dedicated controllers; run only the brokers, \
                 and {LIST_THE_NODES}"
            ),
        );
    }
}

/// Returns the nodes in `controller.quorum.voters`.
pub(super) fn voters(config: &KafkaConfig, findings: &mut Findings) -> Vec<Peer> {
    let Some(Sourced { value, source }) = config.get(VOTERS) else { return Vec::new() };
    let parse =
        |text| parse_voter(text).map(|(id, raft)| Peer { id, kafka: None, raft, source: source.clone() });
    split_list(value).map(parse).collect::<Result<_, _>>().unwrap_or_else(|error| {
        findings.error(source.to_string(), format!("{VOTERS} is rejected: {error}"));
        Vec::new()
    })
}

/// Returns the initial nodes, or none for a single node. The node has no peers from chronik's own settings, and is not
/// joining a cluster.
pub(super) fn peers(
    config: &KafkaConfig,
    own_id: Option<i32>,
    host_name: &str,
    findings: &mut Findings,
) -> Vec<Peer> {
    let peers = voters(config, findings);
    let setting = |name: &str| config.get(name).filter(|entry| !entry.value.trim().is_empty());
    let mut reject = |name: &str, entry: &Sourced<String>, cause: &str| {
        findings.error(entry.source.to_string(), format!("{name} is rejected: {cause}"));
        Vec::new()
    };
    if let Some(voters) = setting(VOTERS) {
        return match own_id {
            _ if peers.is_empty() => peers,
            None => reject(VOTERS, voters, "this node has no id; set node.id"),
            Some(id) if peers.iter().all(|peer| peer.id != id) => {
                let cause = format!(
                    "node {id} is not a voter, and chronik has no separate controllers; {LIST_THE_NODES}, or add \
                     this node to a running cluster with --join and --raft-addr"
                );
                reject(VOTERS, voters, &cause)
            }
            Some(_) if peers.len() == 1 => Vec::new(),
            Some(_) => peers,
        };
    }
    let unknown_nodes = format!(
        "it does not identify the other brokers, so each would start its own cluster; {LIST_THE_NODES}, or set \
         CHRONIK_CLUSTER_ENABLED=false if this is the only broker"
    );
    match (setting(BOOTSTRAP_SERVERS), setting(ZOOKEEPER)) {
        (Some(servers), _) if is_own_controller(&servers.value, config, host_name) => Vec::new(),
        (Some(servers), _) => reject(BOOTSTRAP_SERVERS, servers, &unknown_nodes),
        (None, Some(connect)) => {
            reject(ZOOKEEPER, connect, &format!("chronik does not use ZooKeeper, and {unknown_nodes}"))
        }
        (None, None) => {
            match setting(ROLES).filter(|roles| roles.source.is_kafka() && roles.value != "controller") {
                Some(roles) => reject(ROLES, roles, &format!("without voters, {unknown_nodes}")),
                None => Vec::new(),
            }
        }
    }
}

/// Parses `ID@HOST:PORT`, which may be followed by `:DIRECTORY` as in `kafka-storage.sh --initial-controllers`.
fn parse_voter(text: &str) -> Result<(i32, HostPort), String> {
    let invalid = || format!("\"{text}\" is not a voter; expected ID@HOST:PORT");
    let (id, address) = text.split_once('@').ok_or_else(invalid)?;
    let address = match address.rsplit_once(':') {
        Some((address, directory)) if directory.parse::<u16>().is_err() => address,
        _ => address,
    };
    Ok((parse_node_id(id)?, HostPort::parse(address).map_err(|_| invalid())?))
}

/// Whether `servers` consists of this node's own controller listener, as in the configuration of a standalone broker.
fn is_own_controller(servers: &str, config: &KafkaConfig, host_name: &str) -> bool {
    let (Ok(server), Some(listener)) = (HostPort::parse(servers.trim()), controller_listener(config)) else {
        return false;
    };
    let entries = [LISTENERS, ADVERTISED_LISTENERS].into_iter().flat_map(|key| config.listener_entries(key));
    let mut own_hosts = entries.map(|entry| entry.host).chain([host_name.to_owned()]);
    let is_local = is_loopback(&server.host)
        && (listener.value.is_unspecified() || listener.value.host == listen_host(&server.host));
    !servers.contains(',')
        && server.port == listener.value.port
        && (is_local || own_hosts.any(|host| host == server.host && !is_loopback(&host)))
}

/// Whether `controller.listener.names` has this listener.
pub(super) fn is_controller_listener(config: &KafkaConfig, name: &str) -> bool {
    config
        .get(CONTROLLER_NAMES)
        .is_some_and(|names| split_list(&names.value).any(|other| other.eq_ignore_ascii_case(name)))
}

/// Returns the bind address of the controller listener.
pub(super) fn controller_listener(config: &KafkaConfig) -> Option<Sourced<HostPort>> {
    let first = split_list(&config.get(CONTROLLER_NAMES)?.value).next()?;
    let ListenerEntry { host, port, .. } = config
        .listener_entries(LISTENERS)
        .into_iter()
        .find(|entry| entry.name.eq_ignore_ascii_case(first))?;
    let host = if host.is_empty() { "0.0.0.0" } else { listen_host(&host) };
    Some(Sourced {
        value: HostPort { host: host.to_owned(), port: port? },
        source: config.get(LISTENERS)?.source.clone(),
    })
}

/// Checks that the Raft port is not open where Kafka protects the traffic between its nodes.
pub(super) fn check_raft_security(config: &KafkaConfig, findings: &mut Findings) {
    for key in [CONTROLLER_NAMES, INTER_BROKER_LISTENER, INTER_BROKER_PROTOCOL] {
        let Some(entry) = config.get(key).filter(|entry| entry.source.is_kafka()) else { continue };
        let name = split_list(&entry.value).next().unwrap_or_default();
        let mapped =
            config.get(PROTOCOL_MAP).into_iter().flat_map(|map| split_list(&map.value)).find_map(|pair| {
                pair.split_once(':').filter(|(listener, _)| listener.trim().eq_ignore_ascii_case(name))
            });
        let protocol = mapped.map_or(name, |(_, protocol)| protocol.trim()).to_uppercase();
        if config.get(RAFT_KEYSTORE).is_some()
            || !["SSL", "SASL_SSL", "SASL_PLAINTEXT"].contains(&protocol.as_str())
        {
            continue;
        }
        let cause =
            format!("{key} selects {protocol} between nodes, but chronik's nodes use only the Raft port");
        if config.get(SECRET).is_none() {
            let remedy = format!("set CHRONIK_RAFT_SECRET or {RAFT_KEYSTORE} on all nodes");
            return findings
                .error(entry.source.to_string(), format!("{cause}, which would be open; {remedy}"));
        } else if protocol.ends_with("SSL") {
            return findings.warn(
                entry.source.to_string(),
                format!("{cause}, which is not encrypted; set {RAFT_KEYSTORE}"),
            );
        }
    }
}
