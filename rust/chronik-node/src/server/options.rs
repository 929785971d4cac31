//! The options of a standalone node, and their validation.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chronik_broker::Profile;
use chronik_wire::types::NodeId;

use crate::error::NodeError;
use crate::limits;
use crate::network::address::HostPort;
use crate::system::data_dir::Durability;

/// When a node that has lost its disk requests that its new disk replace the lost one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AutoReadmit {
    /// Like `Safe` if the node has join addresses, and otherwise never.
    Never,
    /// As soon as each of the node's partitions has an in-sync majority on other nodes.
    Safe,
    /// Immediately, even if only the lost disk could bring a partition back online.
    Always,
}

impl AutoReadmit {
    /// Returns the name of this value in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            AutoReadmit::Never => "never",
            AutoReadmit::Safe => "safe",
            AutoReadmit::Always => "always",
        }
    }
}

/// The options of [`NodeServer::start`](super::NodeServer::start).
#[derive(Debug, Clone)]
pub struct NodeOptions {
    /// This node's ID.
    pub node: NodeId,
    /// The bind address of the Kafka listener.
    pub kafka: HostPort,
    /// The address that Metadata responses advertise to clients, or `None` for the bound address. Port 0
    /// stands for the bound port.
    pub advertised: Option<HostPort>,
    /// The port of the pinned listener, on which this node serves reads from its replicas. It binds the same host
    /// as `kafka`. `None` disables it.
    pub pinned_port: Option<u16>,
    /// The bind address for the web UI, metrics and health checks. `None` disables the listener.
    pub http: Option<HostPort>,
    /// The bind address of the Schema Registry. `None` disables the listener.
    pub schema_registry: Option<HostPort>,
    /// The port of a listener that serves only metrics and health checks, and binds the same host as `kafka`.
    /// `None` disables it.
    pub metrics_port: Option<u16>,
    /// Host names that clients may use for the HTTP listeners, in addition to the node's own.
    pub http_hosts: Vec<String>,
    /// The bind address of the Raft listener, or `None` for a node without peers.
    pub raft: Option<HostPort>,
    /// The Raft address advertised to peers, or `None` for the bound address. Port 0 stands for the bound
    /// port.
    pub raft_advertised: Option<HostPort>,
    /// The other nodes and their Raft addresses. A new cluster is bootstrapped with these nodes and this one
    /// as its voters. A node that already belongs to a cluster, or that joins one, uses only the addresses.
    pub peers: BTreeMap<NodeId, HostPort>,
    /// The Raft addresses of a running cluster to join. The node may have been a member before, with this
    /// disk or with one that was lost. Empty for a node that bootstraps a cluster with its peers.
    pub join: Vec<HostPort>,
    /// When a new disk replaces a lost one.
    pub auto_readmit: AutoReadmit,
    /// This node's rack (`broker.rack`).
    pub rack: Option<String>,
    /// The data directory. `None` keeps all data in memory.
    pub data_dir: Option<PathBuf>,
    /// Whether records are synced to disk before they are acknowledged.
    pub durability: Durability,
    /// The number of shard threads, or `None` for the [default](crate::default_shard_count).
    pub shards: Option<usize>,
    /// The memory that the node stays within, or `None` for the [default](crate::default_memory_limit).
    pub memory_limit_bytes: Option<usize>,
    /// Broker settings under their Kafka names, including the replication defaults.
    pub config: BTreeMap<String, String>,
    /// The keys of `config` that the operator has not set, so that the node can adopt the cluster's values.
    pub defaulted_keys: Vec<String>,
    /// The Raft and heartbeat timers.
    pub profile: Profile,
    /// The cluster name. Nodes with different names reject each other's connections.
    pub cluster_name: String,
}

impl NodeOptions {
    /// Returns the default options: a single in-memory node that listens on an ephemeral loopback port.
    pub fn new(node: NodeId) -> NodeOptions {
        NodeOptions {
            node,
            kafka: HostPort { host: "127.0.0.1".to_owned(), port: 0 },
            advertised: None,
            pinned_port: None,
            http: None,
            schema_registry: None,
            metrics_port: None,
            http_hosts: Vec::new(),
            raft: None,
            raft_advertised: None,
            peers: BTreeMap::new(),
            join: Vec::new(),
            auto_readmit: AutoReadmit::Never,
            rack: None,
            data_dir: None,
            durability: Durability::Fsync,
            shards: None,
            memory_limit_bytes: None,
            config: BTreeMap::new(),
            defaulted_keys: Vec::new(),
            profile: Profile::SERVER,
            cluster_name: "chronik".to_owned(),
        }
    }

    /// Whether the node requests the admission of its disk as soon as it registers.
    pub(super) fn requests_admission(&self) -> bool {
        self.auto_readmit == AutoReadmit::Always
    }

    /// Whether the node requests the admission of its disk when no partition needs the previous one. A node that was
    /// added with join addresses keeps them, so they do not show that the operator has given up a disk.
    pub(super) fn requests_admission_when_safe(&self) -> bool {
        match self.auto_readmit {
            AutoReadmit::Never => !self.join.is_empty(),
            AutoReadmit::Safe => true,
            AutoReadmit::Always => false,
        }
    }

    pub(super) fn validate(&self) -> Result<(), NodeError> {
        let invalid = |text: String| Err(NodeError::InvalidOption(text));
        if self.node.0 < 0 {
            return invalid(format!("invalid node id {}; expected 0 or greater", self.node));
        }
        if self.peers.contains_key(&self.node) {
            return invalid(format!(
                "node {} is listed as its own peer; list only the other nodes",
                self.node
            ));
        }
        if self.raft.is_none() && !(self.peers.is_empty() && self.join.is_empty()) {
            return invalid("a node with peers requires its own Raft address; set one".to_owned());
        }
        if self.join.len() > limits::JOIN_ADDRESSES_MAX {
            let (given, max) = (self.join.len(), limits::JOIN_ADDRESSES_MAX);
            return invalid(format!("too many join addresses: {given}; the limit is {max}"));
        }
        if let Some(shards) = self.shards.filter(|shards| !(1..=limits::SHARDS_MAX).contains(shards)) {
            return invalid(format!(
                "invalid number of shards: {shards}; expected 1 to {}",
                limits::SHARDS_MAX
            ));
        }
        self.profile.validate().map_err(|error| NodeError::InvalidOption(error.to_string()))
    }
}

pub(super) fn addresses_of(peers: &BTreeMap<NodeId, HostPort>) -> BTreeMap<NodeId, String> {
    peers.iter().map(|(node, address)| (*node, address.to_string())).collect()
}
