//! The read gate, which every claim about the end of the log has to pass.
//!
//! [`ReadGate`] is the waiting side, one per replica, leader or follower. [`ReadIndexQueue`] is the leader's side,
//! which turns barrier requests into raft read contexts. Both are pure: they know no raft, no clock and no
//! network, and the replica carries out what they ask for.

mod read_index_queue;
mod waiters;

use chronik_log::Index;
use chronik_wire::types::NodeId;

pub(crate) use read_index_queue::{ReadIndexOrigin, ReadIndexQueue, ReadIndexRequest};
pub(crate) use waiters::{GateResults, ReadGate, RoundTarget};

/// The gate opened: every record acknowledged before the request arrived is applied here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatePass {
    /// Whether the request had to wait for this replica to apply more.
    pub waited: bool,
    /// A commit index of the group at some instant after the request arrived; applied here.
    pub index: Index,
}

/// Why the gate did not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateErrorKind {
    /// A leader is known but its answer or the applied index came too late: stay and try again (OFFSET_NOT_AVAILABLE).
    Behind,
    /// No leader is known or reachable: refresh the metadata (NOT_LEADER_OR_FOLLOWER).
    NoLeader,
    /// The replica is not hosted here or was removed while the request waited (NOT_LEADER_OR_FOLLOWER).
    Removed,
    /// The replica stopped after a storage fault (KAFKA_STORAGE_ERROR).
    Stopped,
}

/// The gate did not open in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot confirm that the read is up to date: {kind:?}; last known leader: {leader:?}")]
pub struct GateError {
    /// What held it.
    pub kind: GateErrorKind,
    /// The leader as this replica knows it.
    pub leader: Option<NodeId>,
}
