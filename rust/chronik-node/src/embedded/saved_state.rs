//! What a snapshot holds: enough to put a cluster back, or to make another one that goes on from there.

use std::collections::BTreeMap;

use chronik_log::DiskImage;
use chronik_metadata::config_catalogue;
use chronik_wire::types::NodeId;

/// What a cluster's disks held at one instant, and which nodes ran.
#[derive(Debug)]
pub struct Snapshot {
    /// The first of the nodes that the cluster was bootstrapped with, and how many they were.
    pub(super) initial_members: (i32, usize),
    /// The id of the next node that joins.
    pub(super) next_node_id: i32,
    /// The broker clock.
    pub(super) wall_ms: i64,
    /// The first producer id that was never given out.
    pub(super) next_producer_id: i64,
    /// What the cluster was started with, as far as it [`is_portable`].
    pub(super) config: BTreeMap<String, String>,
    pub(super) nodes: BTreeMap<NodeId, NodeImage>,
}

#[derive(Debug)]
pub(super) struct NodeImage {
    pub(super) rack: String,
    pub(super) disk: DiskImage,
    pub(super) was_running: bool,
}

/// Parts of the names of settings that are about a machine or about how clients connect, and the one that would
/// let retention drop what has aged in the file as soon as it is opened.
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

/// Whether a setting goes with a snapshot. A file is handed around: it gets no secret of the configuration, and whoever
/// opens it gets no address or path from it.
pub(super) fn is_portable(name: &str) -> bool {
    !config_catalogue::is_secret(name) && !NON_PORTABLE_KEY_PARTS.iter().any(|part| name.contains(part))
}
