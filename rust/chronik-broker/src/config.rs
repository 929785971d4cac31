//! What a node is told at its start. Everything that may change later lives in the metadata image.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::{BrokerSettings, Endpoint, MetaImage};
use chronik_security::SecurityProtocol;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use crate::interception::Interceptions;
use crate::produce::producer_id_base::ProducerIdBase;
use crate::timeline::Timeline;

/// A node's fixed configuration.
#[derive(Debug, Clone)]
pub struct BrokerConfig {
    /// This node.
    pub node: NodeId,
    /// A random number drawn at this start of the process.
    pub incarnation: u64,
    /// Every node that the cluster is bootstrapped with; all vote in the metadata group. This node is one of them,
    /// unless it came later.
    pub voters: Vec<NodeId>,
    /// The voter that campaigns at once when the metadata group starts for the first time.
    pub designated: NodeId,
    /// Address that Metadata gives to clients.
    pub advertised: Endpoint,
    /// Whether clients that nobody has asked for a name may do everything, whatever entries there are.
    pub anonymous_is_super_user: bool,
    /// How the ordinary listener talks.
    pub protocol: SecurityProtocol,
    /// Addresses for clients of its named listeners.
    pub listeners: BTreeMap<String, Endpoint>,
    /// Address of the pinned listener, if there is one.
    pub pinned: Option<Endpoint>,
    /// Where other processes call this node; `None` if they need no address.
    pub peer: Option<Endpoint>,
    /// Nodes that this one begins with, beside those the cluster was bootstrapped with, until it is registered.
    pub contacts: Vec<NodeId>,
    /// Whether the cluster is asked to count on this node's disk, should it know another one under its id.
    pub requests_admission: bool,
    /// The highest cluster level that this node supports: [`Level::LATEST`], except in tests. With [`Level::V1`] the
    /// node stands in for release 0.1, which neither announces nor follows a level.
    pub max_level: Level,
    /// The node's rack.
    pub rack: Option<String>,
    /// A random 22-character id, proposed as the cluster's when it has none yet.
    pub cluster_id_proposal: String,
    /// Kafka broker configuration by its Kafka names, checked by the catalogue.
    pub broker_config: BTreeMap<String, String>,
    /// Whether followers serve fetches at all (`CHRONIK_FETCH_FROM_FOLLOWERS`).
    pub fetch_from_followers: bool,
    /// Longest wait at the read gate (`CHRONIK_FETCH_FOLLOWER_MAX_WAIT_MS`).
    pub gate_cap_ms: u64,
    /// A peer that was silent for longer than this is not listed as live.
    pub peer_timeout_ms: u64,
    /// How many shards this node has.
    pub shards: usize,
    /// Requests that a test wants counted, delayed or refused; one for all nodes of its cluster.
    pub interceptions: Arc<Interceptions>,
    /// Where the producer ids of this cluster begin.
    pub producer_id_base: Arc<ProducerIdBase>,
    /// When the cluster was opened from a snapshot file, on the broker clock. No data counts as older than that.
    pub ages_from_ms: Option<i64>,
    /// Where it notes what happens; one for all nodes of a cluster that somebody may look back at.
    pub timeline: Option<Arc<Timeline>>,
}

/// What the directory of a node is called that keeps everything in memory.
const IN_MEMORY_LOG_DIR: &str = "memory";

impl BrokerConfig {
    /// The broker settings that result from this configuration and the dynamic configuration in `image`.
    pub(crate) fn settings(&self, image: &MetaImage) -> BrokerSettings {
        image.broker_settings(self.node, &self.broker_config)
    }

    /// The directory of this node's replicas, as clients are told: the first of `log.dirs`, which the I/O layer fills
    /// in for a node with a disk.
    pub(crate) fn log_dir(&self) -> String {
        let configured = ["log.dirs", "log.dir"].iter().find_map(|name| self.broker_config.get(*name));
        let first = configured.and_then(|dirs| dirs.split(',').map(str::trim).find(|dir| !dir.is_empty()));
        first.unwrap_or(IN_MEMORY_LOG_DIR).to_owned()
    }
}
