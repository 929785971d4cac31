//! The configuration that a node receives at startup. Everything that can change at run time is in the
//! metadata image.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::{BrokerSettings, ClusterPolicy, Endpoint, MetaImage};
use chronik_replica::{GateDeadline, MemoryBudget, ReachedLimits};
use chronik_security::SecurityProtocol;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use crate::limits;
use crate::state::interception::registry::Interceptions;
use crate::state::producer_id_base::ProducerIdBase;
use crate::state::subscriptions::Subscriptions;
use crate::state::timeline::Timeline;

pub(crate) const LEVEL_RISE_DELAY: &str = "chronik.level.rise.delay.ms";

/// The static configuration of a node.
#[derive(Debug, Clone)]
pub struct BrokerConfig {
    /// The id of this node.
    pub node: NodeId,
    /// A random number that identifies this start of the node.
    pub incarnation: u64,
    /// The nodes that the cluster is bootstrapped with, all of which vote in the metadata group. Includes
    /// this node, unless it joined later.
    pub voters: Vec<NodeId>,
    /// The voter that creates the list of initial members (see `cluster::bootstrap`), and campaigns
    /// immediately when the metadata group starts for the first time.
    pub designated: NodeId,
    /// The address that Metadata responses advertise to clients.
    pub advertised: Endpoint,
    /// The security protocol of the default listener.
    pub protocol: SecurityProtocol,
    /// The advertised addresses of the named listeners, by listener name.
    pub listeners: BTreeMap<String, Endpoint>,
    /// The pinned address, if the node has a pinned listener.
    pub pinned: Option<Endpoint>,
    /// The address at which nodes in other processes connect to this node; `None` if no such address is
    /// needed.
    pub peer: Option<Endpoint>,
    /// Seed nodes that this node contacts, in addition to `voters`, until it is registered.
    pub contacts: Vec<NodeId>,
    /// Whether this node requests that the cluster admit its disk in place of a different disk that is
    /// registered under the same node id.
    pub requests_admission: bool,
    /// The cluster level (version of the formats that nodes write) to which a start upgrades the disk:
    /// [`Level::OLDEST`], or [`Level::LATEST`] if no node of the cluster can run another release.
    pub min_level: Level,
    /// The highest cluster level that this node supports: [`Level::LATEST`], unless a test emulates the previous release.
    pub max_level: Level,
    /// The rack of this node, by which clients are directed to a nearby replica (KIP-392).
    pub rack: Option<String>,
    /// A random 22-character id that this node proposes as the cluster id if the cluster has none yet.
    pub cluster_id_proposal: String,
    /// The static broker configuration by Kafka's key names, already validated against the configuration
    /// catalogue.
    pub broker_config: BTreeMap<String, String>,
    /// The keys of `broker_config` whose values are only the server's defaults, which yield to the cluster's policy.
    pub defaulted_keys: Vec<String>,
    /// Whether followers serve fetches (`CHRONIK_FETCH_FROM_FOLLOWERS`).
    pub fetch_from_followers: bool,
    /// The maximum time that a request waits at the read gate (`CHRONIK_FETCH_FOLLOWER_MAX_WAIT_MS`).
    pub gate_cap_ms: u64,
    /// A peer from which nothing was received for longer than this is no longer considered live.
    pub peer_timeout_ms: u64,
    /// The time after which a disk operation that has not returned counts as a stall, in milliseconds.
    pub disk_stall_timeout_ms: u64,
    /// The number of shards of this node.
    pub shards: usize,
    /// The rules by which a test counts, delays or fails requests. Shared by all nodes of the cluster.
    pub interceptions: Arc<Interceptions>,
    /// The base from which this cluster's producer ids are allocated.
    pub producer_id_base: Arc<ProducerIdBase>,
    /// The broker clock time at which the cluster was opened from a snapshot file, if it was. For retention
    /// and expiry, no data is treated as older than this.
    pub ages_from_ms: Option<i64>,
    /// Whether records expire by the built-in default of `retention.ms` only when a test advances the clock. A test
    /// that loads old records would otherwise lose them after a few minutes.
    pub is_default_retention_on_request: bool,
    /// The last subscription of each group, if this is a test cluster. Shared by all nodes of the cluster.
    pub subscriptions: Option<Arc<Subscriptions>>,
    /// The same budget as in the `HostConfig` of each shard.
    pub memory: Arc<MemoryBudget>,
    /// The same counts as in the `HostConfig` of each shard.
    pub reached_limits: Arc<ReachedLimits>,
    /// The timeline that records events, if the cluster has one. Shared by all nodes of the cluster.
    pub timeline: Option<Arc<Timeline>>,
}

/// The log directory that a node without a disk reports to clients.
const IN_MEMORY_LOG_DIR: &str = "memory";

impl BrokerConfig {
    /// Returns the value of [`LEVEL_RISE_DELAY`], if it is set. The catalogue has validated it.
    pub(crate) fn level_rise_delay_ms(&self) -> Option<i64> {
        self.broker_config.get(LEVEL_RISE_DELAY)?.parse().ok()
    }

    /// Returns the broker settings that result from this configuration and the dynamic configuration in
    /// `image`.
    pub(crate) fn settings(&self, image: &MetaImage) -> BrokerSettings {
        image.broker_settings(self.node, &self.broker_config)
    }

    /// Returns the deadline of a client's wait at the metadata read gate. A partitioned node must fail its requests quickly, or its
    /// clients never turn to the other nodes. Six peer timeouts are ample for an election. A node that is only distant from the
    /// controller waits as long as any read.
    pub(crate) fn metadata_gate_deadline(&self, from_ms: u64) -> GateDeadline {
        let silence_ms = limits::METADATA_GATE_PEER_TIMEOUTS * self.peer_timeout_ms;
        GateDeadline {
            at_ms: from_ms + self.gate_cap_ms,
            if_silent_ms: from_ms + silence_ms.min(self.gate_cap_ms),
        }
    }

    /// Returns the cluster settings that the operator has given this node.
    pub(crate) fn cluster_settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.broker_config.clone();
        settings.retain(|name, _| ClusterPolicy::covers(name) && !self.defaulted_keys.contains(name));
        ClusterPolicy::declare_enforcement(&mut settings);
        settings
    }

    /// Whether the node stores its data in files. The I/O layer sets `log.dirs` only in that case.
    pub(crate) fn has_data_directory(&self) -> bool {
        self.broker_config.contains_key("log.dirs")
    }

    /// Returns the log directory that is reported to clients: the first entry of `log.dirs` or `log.dir`. The
    /// I/O layer sets `log.dirs` for a node with a disk.
    pub(crate) fn log_dir(&self) -> String {
        let configured = ["log.dirs", "log.dir"].iter().find_map(|name| self.broker_config.get(*name));
        let first = configured.and_then(|dirs| dirs.split(',').map(str::trim).find(|dir| !dir.is_empty()));
        first.unwrap_or(IN_MEMORY_LOG_DIR).to_owned()
    }
}
