//! The contents of a cluster snapshot: everything that is needed to restore the cluster, or to start a new
//! cluster from the same state.

use std::collections::BTreeMap;

use chronik_broker::Subscriptions;
use chronik_log::DiskImage;
use chronik_metadata::config_catalogue;
use chronik_wire::types::NodeId;

/// The contents of a cluster's disks at one instant, and which nodes were running.
#[derive(Debug)]
pub struct Snapshot {
    /// The first node id and the number of nodes with which the cluster was bootstrapped.
    pub(super) initial_members: (i32, usize),
    /// The id for the next node that joins.
    pub(super) next_node_id: i32,
    /// The broker time, in milliseconds since the Unix epoch.
    pub(super) wall_ms: i64,
    /// The first producer id that has never been allocated.
    pub(super) next_producer_id: i64,
    /// The cluster's configuration, reduced to the settings for which [`is_portable_setting`] holds.
    pub(super) config: BTreeMap<String, String>,
    pub(super) nodes: BTreeMap<NodeId, NodeImage>,
    /// The last subscriptions of the groups. A file does not have them.
    pub(super) subscriptions: Subscriptions,
}

#[derive(Debug)]
pub(super) struct NodeImage {
    pub(super) rack: String,
    pub(super) disk: DiskImage,
    pub(super) was_running: bool,
}

/// Substrings of the keys that a snapshot omits. Most of them concern the machine or how clients connect.
/// `log.retention.check.` is omitted because it could make retention delete old data as soon as the file is
/// opened.
const NON_PORTABLE_KEY_PARTS: [&str; 14] = [
    "log.retention.check.",
    "listener",
    "log.dir",
    "ssl.",
    "sasl.",
    "security.",
    "delegation.",
    "authorizer.",
    "super.user",
    "allow.everyone",
    "principal.",
    "chronik.kafka.version",
    "chronik.raft.",
    "chronik.test.",
];

/// Whether a setting is stored in a snapshot. Snapshot files are shared, so they must not contain secrets
/// from the configuration, and must not supply addresses or paths to the process that opens them.
pub(super) fn is_portable_setting(name: &str) -> bool {
    !config_catalogue::is_secret(name) && !NON_PORTABLE_KEY_PARTS.iter().any(|part| name.contains(part))
}
