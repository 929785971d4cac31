//! The options of an embedded cluster, with their defaults and validation.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use chronik_broker::Profile;
use chronik_broker::security::{Secret, SecurityProtocol};
use chronik_replica::GateMode;

use super::error::ClusterError;
use super::saved_state::Snapshot;
use crate::limits;
use crate::network::kafka_listeners::kafka_listeners;
use crate::system::data_dir::Durability;

/// How the nodes of an embedded cluster exchange messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Transport {
    /// Through in-memory queues.
    #[default]
    InProcess,
    /// Over TCP on the loopback interface, with the protocol that separate servers use.
    Tcp,
}

/// What happens to bytes that were written but not synced when a node crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Unsynced {
    /// All unsynced bytes are lost.
    #[default]
    Drop,
    /// Some unsynced bytes are lost, and some writes are left incomplete.
    Torn,
    /// All unsynced bytes survive, as when only the process dies.
    Keep,
}

/// An access control entry. Resource types and operations are given as Kafka's numeric codes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclEntry {
    /// Kafka's `ResourceType` code.
    pub resource_type: i8,
    /// The resource's name, or `*` for all resources of the type.
    pub resource_name: String,
    /// Whether the pattern type is PREFIXED instead of LITERAL.
    pub is_prefix: bool,
    /// The principal's name, without the `User:` prefix.
    pub user: String,
    /// The client's address, or `*` for any address.
    pub host: String,
    /// Kafka's `AclOperation` code.
    pub operation: i8,
    /// Whether the permission type is DENY instead of ALLOW.
    pub denies: bool,
}

/// Options of [`Cluster::start`](super::Cluster::start).
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// The number of nodes. Their ids count up from `first_node_id`.
    pub nodes: usize,
    /// The first node's id; 0 is allowed.
    pub first_node_id: i32,
    /// One rack per node; `None` for `rack-1`, `rack-2`, and so on.
    pub racks: Option<Vec<String>>,
    /// One Kafka port per node. With `None`, the ports count up from a lone `advertised.listeners` address if
    /// there is one, and otherwise the system chooses them.
    pub ports: Option<Vec<u16>>,
    /// The address to bind and to advertise.
    pub host: String,
    /// The directory that gets one data directory per node; `None` keeps all data in memory.
    pub data_dir: Option<PathBuf>,
    /// Whether records are synced before they are acknowledged.
    pub durability: Durability,
    pub transport: Transport,
    /// The number of shard threads, which all nodes share.
    pub shards: usize,
    /// The security protocol of each node's default listener; `None` for plaintext without authentication.
    pub security: Option<SecurityProtocol>,
    /// SASL passwords by user name.
    pub users: BTreeMap<String, Secret>,
    /// The initial ACLs. Any list, even an empty one, enables the authorizer. With `None`, the authorizer is
    /// off unless `config` names one.
    pub acls: Option<Vec<AclEntry>>,
    /// Broker configuration, with Kafka's keys and chronik's own keys.
    pub config: BTreeMap<String, String>,
    /// Names the cluster in log lines and thread names; `None` for `cluster-1`, `cluster-2`, and so on.
    pub name: Option<String>,
    /// The random seed for elections and lossy links; `None` picks one (see
    /// [`Cluster::seed`](super::Cluster::seed)).
    pub seed: Option<u64>,
    /// The Raft timers and the peer timeout.
    pub profile: Profile,
    /// Whether reads wait at the read gate. A test sets it to `false` to show that reads can be stale without
    /// the gate.
    pub read_gate: bool,
    /// Whether the cluster records a timeline of events.
    pub timeline: bool,
    /// The HTTP port for the web UI, metrics and health checks of all nodes. 0 picks a free port, and `None`
    /// disables the listener.
    pub http: Option<u16>,
    /// The port on which any node serves the Schema Registry. 0 picks a free port, and `None` disables the
    /// registry's ports.
    pub schema_registry: Option<u16>,
    /// A snapshot to start from, which requires an in-memory cluster. `nodes` must be the snapshot's node
    /// count; node ids and racks are taken from the snapshot.
    pub snapshot: Option<Arc<Snapshot>>,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        ClusterOptions {
            nodes: 3,
            first_node_id: 1,
            racks: None,
            ports: None,
            host: "127.0.0.1".to_owned(),
            data_dir: None,
            durability: Durability::default(),
            transport: Transport::default(),
            shards: 1,
            security: None,
            users: BTreeMap::new(),
            acls: None,
            config: BTreeMap::new(),
            name: None,
            seed: None,
            profile: Profile::TEST,
            read_gate: true,
            timeline: true,
            http: None,
            schema_registry: None,
            snapshot: None,
        }
    }
}

/// Broker defaults that suit tests: the first rebalance of a group is not delayed, session timeouts and
/// heartbeat intervals may be as short as 1 ms, heartbeats are frequent, and the coordinators' topics have
/// few partitions. Leaders stay where the test has put them.
const IN_PROCESS_DEFAULTS: [(&str, &str); 16] = [
    ("auto.leader.rebalance.enable", "false"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.min.session.timeout.ms", "1"),
    ("group.consumer.min.session.timeout.ms", "1"),
    ("group.consumer.min.heartbeat.interval.ms", "1"),
    ("group.consumer.heartbeat.interval.ms", "100"),
    ("group.share.min.session.timeout.ms", "1"),
    ("group.share.min.heartbeat.interval.ms", "1"),
    ("group.share.heartbeat.interval.ms", "100"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.min.session.timeout.ms", "1"),
    ("group.streams.min.heartbeat.interval.ms", "1"),
    ("group.streams.heartbeat.interval.ms", "100"),
    ("offsets.topic.num.partitions", "4"),
    ("transaction.state.log.num.partitions", "4"),
];

/// Adds the `IN_PROCESS_DEFAULTS` for the keys that `config` does not set.
pub(crate) fn with_in_process_defaults(mut config: BTreeMap<String, String>) -> BTreeMap<String, String> {
    for (name, value) in IN_PROCESS_DEFAULTS {
        config.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }
    config
}

/// The options of a node that joins a running cluster.
#[derive(Debug, Clone, Default)]
pub struct NewNode {
    /// `None` gives the node a rack of its own.
    pub rack: Option<String>,
    /// The port of the default Kafka listener. With `None`, the system chooses it, unless the cluster's ports
    /// count up from `advertised.listeners`.
    pub port: Option<u16>,
}

impl ClusterOptions {
    /// Returns the ids of the nodes with which the cluster is bootstrapped.
    pub(crate) fn initial_members(&self) -> Vec<chronik_wire::types::NodeId> {
        (0..self.nodes as i32)
            .map(|number| chronik_wire::types::NodeId(self.first_node_id + number))
            .collect()
    }

    pub(crate) fn validate(&self) -> Result<(), ClusterError> {
        let invalid = |text: String| Err(ClusterError::InvalidOption(text));
        if !(1..=limits::NODES_MAX).contains(&self.nodes) {
            return invalid(format!(
                "nodes is {}; pass a number from 1 to {}",
                self.nodes,
                limits::NODES_MAX
            ));
        }
        if self.first_node_id < 0 || self.first_node_id > i32::MAX - limits::NODES_MAX as i32 {
            return invalid(format!("first_node_id is {}; pass a non-negative number", self.first_node_id));
        }
        if !(1..=limits::SHARDS_MAX).contains(&self.shards) {
            return invalid(format!(
                "shards is {}; pass a number from 1 to {}",
                self.shards,
                limits::SHARDS_MAX
            ));
        }
        let lists =
            [("racks", self.racks.as_ref().map(Vec::len)), ("ports", self.ports.as_ref().map(Vec::len))];
        for (name, length) in lists {
            if let Some(length) = length.filter(|length| *length != self.nodes) {
                return invalid(format!(
                    "{name} has {length} entries for {} nodes; pass one per node",
                    self.nodes
                ));
            }
        }
        self.validate_listener_ports()?;
        self.profile.validate().map_err(|error| ClusterError::InvalidOption(error.to_string()))
    }

    /// Checks that the port ranges of the named listeners do not overlap. A listener with a fixed port uses
    /// one consecutive port per node.
    fn validate_listener_ports(&self) -> Result<(), ClusterError> {
        let invalid = |text: String| Err(ClusterError::InvalidOption(text));
        let listeners = kafka_listeners(&self.config).map_err(ClusterError::InvalidOption)?;
        let fixed: Vec<_> = listeners.iter().filter(|listener| listener.bind.port != 0).collect();
        for (index, listener) in fixed.iter().enumerate() {
            for other in fixed.iter().skip(index + 1) {
                let distance = usize::from(listener.bind.port.abs_diff(other.bind.port));
                if distance < self.nodes && listener.bind.host == other.bind.host {
                    return invalid(format!(
                        "listeners {} and {} are {distance} ports apart, but each needs {} consecutive ports; \
                         choose ports that are further apart",
                        listener.name, other.name, self.nodes
                    ));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn gate_mode(&self) -> GateMode {
        if self.read_gate { GateMode::On } else { GateMode::Off }
    }
}
