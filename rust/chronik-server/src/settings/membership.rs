//! Resolves the members of the cluster and the ID of this node.
//!
//! The members come from `[[peers]]` or `CHRONIK_CLUSTER_PEERS`, and `CHRONIK_RAFT_PEERS` can supply their
//! Raft addresses. Without any of these, they come from Kafka's settings (see `kraft`), or the node runs as a single
//! node.
//!
//! A node that joins a running cluster needs its own ID and the addresses of some existing members. Any peers
//! are then only additional addresses to contact, and the node does not have to be one of them.

use std::collections::BTreeMap;

use chronik_node::AutoReadmit;
use chronik_node::address::{HostPort, split_at_colons};

use super::kafka_config::KafkaConfig;
use super::kraft;
use super::peer::{Peer, default_raft_address};
use crate::catalogue::{
    AUTO_READMIT, CLUSTER_PEERS, ENABLED, JOIN, NODE_ID, POD_NAME, RAFT_ADDR, RAFT_PEERS,
};
use crate::file::PeerTable;
use crate::findings::Findings;
use crate::layers::{Layers, Source, Sourced};
use crate::values::{PEERS_MAX, parse_node_id, parse_port};

/// The ID of a single node if none is configured.
const NODE_ID_DEFAULT: i32 = 1;

/// The resolved membership.
pub(super) struct Membership {
    pub(super) node_id: Sourced<i32>,
    /// The initial members. Empty for a single node.
    pub(super) peers: Vec<Peer>,
    /// The Raft addresses of a running cluster to join. Empty if the node is not joining one.
    pub(super) join: Sourced<Vec<HostPort>>,
    pub(super) auto_readmit: Option<Sourced<AutoReadmit>>,
    /// Whether chronik's own settings define the members, so that Kafka's do not.
    pub(super) is_native: bool,
}

impl Membership {
    /// Returns this node's peer entry.
    pub(super) fn own_peer(&self) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.id == self.node_id.value)
    }

    /// Whether the node is configured with peers or with a cluster to join.
    pub(super) fn has_peers_or_join_addresses(&self) -> bool {
        !self.peers.is_empty() || !self.join.value.is_empty()
    }

    /// Returns this node's ID, or `None` for a single node.
    pub(super) fn cluster_node_id(&self) -> Option<i32> {
        self.has_peers_or_join_addresses().then_some(self.node_id.value)
    }

    /// Returns the number of nodes according to the configuration, or `usize::MAX` when joining a cluster,
    /// whose size is unknown.
    pub(super) fn configured_node_count(&self) -> usize {
        if self.join.value.is_empty() { self.peers.len().max(1) } else { usize::MAX }
    }
}

/// Resolves the members and the node ID, with the KRaft settings in `kafka` as a fallback. Returns `None` only after
/// recording an error.
pub(super) fn resolve(
    layers: &Layers<'_>,
    kafka: Option<&KafkaConfig>,
    host_name: &str,
    findings: &mut Findings,
) -> Option<Membership> {
    let errors_before = findings.errors.len();
    let enabled = layers.get(&ENABLED, findings);
    let node_id = layers
        .get(&NODE_ID, findings)
        .or_else(|| layers.get(&POD_NAME, findings))
        .or_else(|| kraft::node_id(kafka?));
    let auto_readmit = layers.get(&AUTO_READMIT, findings);
    let join = layers.get(&JOIN, findings).unwrap_or(Sourced::default_value(Vec::new()));
    let peers = match layers.lookup_text(CLUSTER_PEERS.row.names) {
        // `CHRONIK_CLUSTER_PEERS` enables cluster mode even if the file disables it. Only
        // `CHRONIK_CLUSTER_ENABLED` overrides that.
        Some(list) if !is_disabled_by_environment(&enabled) => peers_from_list(&list, findings),
        _ if enabled.as_ref().is_some_and(|enabled| !enabled.value) => Vec::new(),
        _ => layers.file.peers.iter().filter_map(|peer| peer_from_table(peer, findings)).collect(),
    };
    let raft_peers = match layers.lookup_text(RAFT_PEERS.row.names) {
        Some(list) if !is_disabled_by_environment(&enabled) => parse_raft_peers(&list, findings),
        _ => BTreeMap::new(),
    };
    if findings.errors.len() > errors_before {
        return None;
    }
    let mut peers = merge_raft_peers(peers, raft_peers, node_id.as_ref(), layers, findings);
    let is_native =
        kafka.is_none() || !peers.is_empty() || enabled.as_ref().is_some_and(|enabled| !enabled.value);
    if let Some(kafka) = kafka {
        kraft::check_roles(kafka, findings);
        if !is_native && findings.errors.len() == errors_before {
            let own_id = node_id.as_ref().map(|id| id.value);
            peers = if join.value.is_empty() {
                kraft::peers(kafka, own_id, host_name, findings)
            } else {
                kraft::voters(kafka, findings)
            };
        }
    }
    if let Some(enabled) =
        enabled.filter(|enabled| enabled.value && peers.is_empty() && join.value.is_empty())
    {
        findings.error(
            enabled.source.to_string(),
            "the cluster is enabled but has no peers; list them as [[peers]] or in CHRONIK_CLUSTER_PEERS",
        );
    }
    check_peers(&peers, findings);
    let node_id = resolve_node_id(node_id, &peers, &join.value, findings)?;
    (findings.errors.len() == errors_before).then_some(Membership {
        node_id,
        peers,
        join,
        auto_readmit,
        is_native,
    })
}

fn is_disabled_by_environment(enabled: &Option<Sourced<bool>>) -> bool {
    enabled.as_ref().is_some_and(|enabled| !enabled.value && matches!(enabled.source, Source::Environment(_)))
}

/// Parses a comma-separated list of `host:kafka:raft` or `host:kafka:wal:raft` entries. IDs are assigned in
/// order, starting at 1.
fn peers_from_list(list: &Sourced<String>, findings: &mut Findings) -> Vec<Peer> {
    let location = list.source.to_string();
    let mut peers = Vec::new();
    let elements = list.value.trim().trim_end_matches(',');
    for (element, id) in elements.split(',').map(str::trim).zip(1..) {
        let parts = split_at_colons(element);
        let (host, kafka, raft) = match parts.as_slice() {
            [host, kafka, raft] | [host, kafka, _, raft] if !host.is_empty() => (*host, *kafka, *raft),
            _ => {
                findings.error(&location, format!("peer {id} is \"{element}\"; expected host:kafka:raft"));
                continue;
            }
        };
        match (parse_port(kafka), parse_port(raft)) {
            (Ok(kafka), Ok(raft)) => peers.push(Peer {
                id,
                kafka: Some(HostPort { host: host.to_owned(), port: kafka }),
                raft: HostPort { host: host.to_owned(), port: raft },
                source: list.source.clone(),
            }),
            (kafka, raft) => {
                for error in [kafka.err(), raft.err()].into_iter().flatten() {
                    findings.error(&location, format!("peer {id}: {error}"));
                }
            }
        }
    }
    peers
}

/// Parses a `[[peers]]` table, which has an `id` and either `addr` and `raft_port`, or `kafka` and `raft`.
fn peer_from_table(table: &PeerTable, findings: &mut Findings) -> Option<Peer> {
    let id = match table.values.get("id").map(|id| (id, parse_node_id(&id.text))) {
        Some((_, Ok(id))) => Some(id),
        Some((id, Err(error))) => {
            findings.error(format!("{}: id", id.location), error);
            None
        }
        None => {
            findings.error(&table.location, "a peer has no id; give each peer a unique id, starting at 1");
            None
        }
    };
    let address = |key: &str, findings: &mut Findings| {
        let entry = table.values.get(key)?;
        match HostPort::parse(&entry.text) {
            Ok(address) => Some(address),
            Err(error) => {
                findings.error(format!("{}: {key}", entry.location), error.to_string());
                None
            }
        }
    };
    let errors_before = findings.errors.len();
    let kafka = address("addr", findings).or_else(|| address("kafka", findings));
    let raft = match (table.values.get("raft_port"), &kafka) {
        (Some(entry), kafka) => match (parse_port(&entry.text), kafka) {
            (Ok(port), Some(kafka)) => Some(HostPort { host: kafka.host.clone(), port }),
            (Ok(_), None) => None,
            (Err(error), _) => {
                findings.error(format!("{}: raft_port", entry.location), error);
                None
            }
        },
        (None, _) => address("raft", findings),
    };
    // Report at most one missing address, and none if a malformed address was already reported.
    if findings.errors.len() == errors_before {
        if kafka.is_none() {
            findings.error(&table.location, "a peer has no Kafka address; add addr = \"host:port\"");
        } else if raft.is_none() {
            findings.error(&table.location, "a peer has no Raft address; add raft_port = PORT");
        }
    }
    Some(Peer { id: id?, kafka: Some(kafka?), raft: raft?, source: Source::File(table.location.clone()) })
}

/// Parses a comma-separated list of `id@host:port` entries.
fn parse_raft_peers(list: &Sourced<String>, findings: &mut Findings) -> BTreeMap<i32, (HostPort, Source)> {
    let mut peers = BTreeMap::new();
    for element in list.value.split(',').map(str::trim).filter(|element| !element.is_empty()) {
        let parsed = match element.split_once('@') {
            Some((id, address)) => parse_node_id(id).and_then(|id| {
                HostPort::parse(address).map(|address| (id, address)).map_err(|error| error.to_string())
            }),
            None => Err(format!("\"{element}\" is not a valid Raft peer; expected id@host:port")),
        };
        match parsed {
            Ok((id, address)) => {
                if peers.insert(id, (address, list.source.clone())).is_some() {
                    findings
                        .error(list.source.to_string(), format!("peer {id} is listed twice; keep only one"));
                }
            }
            Err(error) => findings.error(list.source.to_string(), error),
        }
    }
    peers
}

/// Replaces the Raft addresses of the listed peers with those from `CHRONIK_RAFT_PEERS`. If no peers are
/// listed, the cluster consists of the nodes in that variable and this node.
fn merge_raft_peers(
    mut peers: Vec<Peer>,
    raft_peers: BTreeMap<i32, (HostPort, Source)>,
    node_id: Option<&Sourced<i32>>,
    layers: &Layers<'_>,
    findings: &mut Findings,
) -> Vec<Peer> {
    if raft_peers.is_empty() {
        return peers;
    }
    if peers.is_empty() {
        for (id, (raft, source)) in raft_peers {
            peers.push(Peer { id, kafka: None, raft, source });
        }
        if let Some(own) = node_id.filter(|own| peers.iter().all(|peer| peer.id != own.value)) {
            let raft = layers.get(&RAFT_ADDR, findings);
            let raft = raft.unwrap_or(Sourced::default_value(default_raft_address()));
            peers.push(Peer { id: own.value, kafka: None, raft: raft.value, source: raft.source });
        }
        return peers;
    }
    for (id, (raft, source)) in raft_peers {
        match peers.iter_mut().find(|peer| peer.id == id) {
            Some(peer) => peer.raft = raft,
            None => findings
                .error(source.to_string(), format!("peer {id} is not in the list of peers; add it there")),
        }
    }
    peers
}

/// Checks that the IDs and addresses of the peers are unique, and that other nodes can connect to the
/// addresses.
fn check_peers(peers: &[Peer], findings: &mut Findings) {
    if peers.len() > PEERS_MAX {
        findings.error("", format!("too many peers: {}; the limit is {PEERS_MAX}", peers.len()));
    }
    let mut ids: BTreeMap<i32, &Peer> = BTreeMap::new();
    let mut addresses: BTreeMap<(String, u16), (i32, &str)> = BTreeMap::new();
    for peer in peers {
        let location = peer.source.to_string();
        if ids.insert(peer.id, peer).is_some() {
            findings
                .error(&location, format!("peer id {} is used twice; give each peer a unique id", peer.id));
        }
        let listeners = [("Kafka", peer.kafka.as_ref()), ("Raft", Some(&peer.raft))];
        for (role, address) in listeners.into_iter().filter_map(|(role, address)| Some((role, address?))) {
            if address.port == 0 {
                findings
                    .error(&location, format!("{role} address {address} of peer {} needs a port", peer.id));
            } else if role == "Raft" && address.is_unspecified() && peers.len() > 1 && peer.kafka.is_some() {
                findings.error(
                    &location,
                    format!("Raft address {address} of peer {} is not a routable address", peer.id),
                );
            } else if let Some((id, earlier)) = addresses.insert(address.normalized(), (peer.id, role)) {
                findings.error(
                    &location,
                    format!(
                        "{address} is both the {earlier} address of peer {id} and the {role} address of \
                         peer {}; give each listener a unique address",
                        peer.id
                    ),
                );
            }
        }
    }
}

/// Returns this node's ID. If peers are listed, it must be one of theirs, unless the node is joining a
/// running cluster.
fn resolve_node_id(
    node_id: Option<Sourced<i32>>,
    peers: &[Peer],
    join: &[HostPort],
    findings: &mut Findings,
) -> Option<Sourced<i32>> {
    let Some(node_id) = node_id else {
        if peers.is_empty() && join.is_empty() {
            return Some(Sourced::default_value(NODE_ID_DEFAULT));
        }
        findings.error("", "this node has no id; set node_id in the file, CHRONIK_NODE_ID or --node-id");
        return None;
    };
    if join.is_empty() && !peers.is_empty() && peers.iter().all(|peer| peer.id != node_id.value) {
        let ids: Vec<String> = peers.iter().map(|peer| peer.id.to_string()).collect();
        let mut text = format!("node id {} is not among the peers ({})", node_id.value, ids.join(", "));
        if node_id.source == Source::Environment(POD_NAME.variable()) {
            text.push_str("; list every pod as a peer (with the Helm chart, scale by setting replicas)");
        }
        findings.error(node_id.source.to_string(), text);
        return None;
    }
    Some(node_id)
}
