//! The report in which a node advertises its supported and stored cluster levels to its peers (see
//! `shard::cluster::levels`).

use chronik_log::StoredLevels;
use chronik_wire::coded::coded_struct;
use chronik_wire::level::LevelSupport;
use chronik_wire::types::DirectoryId;

/// The levels that a node supports and has stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LevelReport {
    /// The release of the node's binary and the levels that it supports.
    pub support: LevelSupport,
    /// The levels that are durable on the node's disk: the required one, which a binary must support to open
    /// the disk, and the active one, whose formats the node writes.
    pub stored: StoredLevels,
    /// The first disk in the list of initial members, which identifies the cluster. Zero before the
    /// bootstrap.
    pub origin: DirectoryId,
}

coded_struct!(LevelReport { support: LevelSupport, stored: StoredLevels, origin: DirectoryId });
