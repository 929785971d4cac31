//! What a server is asked to be.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chronik_wire::types::NodeId;

use crate::error::NodeError;
use crate::limits;
use crate::network::address::HostPort;
use crate::shard::profile::Profile;
use crate::system::data_dir::Durability;

/// Options of [`NodeServer::start`].
#[derive(Debug, Clone)]
pub struct NodeOptions {
    /// This node.
    pub node: NodeId,
    /// Where Kafka clients are accepted.
    pub kafka: HostPort,
    /// What Metadata tells clients; `None` for the bound address. A port of 0 means the bound one.
    pub advertised: Option<HostPort>,
    /// Port of the pinned listener, on the host of `kafka`; `None` for no such listener.
    pub pinned_port: Option<u16>,
    /// Where the web UI, metrics and health are served; `None` for nowhere.
    pub http: Option<HostPort>,
    /// Port for metrics and health alone, on the host of `kafka`; `None` for no such listener.
    pub metrics_port: Option<u16>,
    /// Names by which these two may be called, beside the node's own.
    pub http_hosts: Vec<String>,
    /// Where the peers of this node call it; `None` for a node without peers.
    pub raft: Option<HostPort>,
    /// Where the peers are told to call this node; `None` for the bound address. A port of 0 means the bound one.
    pub raft_advertised: Option<HostPort>,
    /// Other nodes and where they are called. A cluster begins with all of them and this node as its voters; a node
    /// that knows its cluster already, or joins one, takes them for addresses alone.
    pub peers: BTreeMap<NodeId, HostPort>,
    /// Peer listeners of a running cluster that this node joins. It may have been there before, on this disk or on one
    /// that is lost. Empty for a node that begins with its peers.
    pub join: Vec<HostPort>,
    /// Rack of this node.
    pub rack: Option<String>,
    /// Where the files go; `None` keeps everything in memory.
    pub data_dir: Option<PathBuf>,
    /// When an acknowledged record is safe.
    pub durability: Durability,
    /// Threads that carry partitions; `None` for one per core.
    pub shards: Option<usize>,
    /// Kafka broker configuration by its Kafka names, replication defaults included.
    pub config: BTreeMap<String, String>,
    /// Timers.
    pub profile: Profile,
    /// Whether this node serves fetches as a follower.
    pub fetch_from_followers: bool,
    /// Longest wait at the read gate, in milliseconds.
    pub gate_cap_ms: u64,
    /// Name of the cluster: nodes with different names refuse each other.
    pub cluster_name: String,
}

impl NodeOptions {
    /// A node of its own with everything by default, on system-chosen ports of the loopback interface, in memory.
    pub fn new(node: NodeId) -> NodeOptions {
        NodeOptions {
            node,
            kafka: HostPort { host: "127.0.0.1".to_owned(), port: 0 },
            advertised: None,
            pinned_port: None,
            http: None,
            metrics_port: None,
            http_hosts: Vec::new(),
            raft: None,
            raft_advertised: None,
            peers: BTreeMap::new(),
            join: Vec::new(),
            rack: None,
            data_dir: None,
            durability: Durability::Fsync,
            shards: None,
            config: BTreeMap::new(),
            profile: Profile::SERVER,
            fetch_from_followers: true,
            gate_cap_ms: 5_000,
            cluster_name: "chronik".to_owned(),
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
