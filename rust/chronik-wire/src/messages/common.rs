//! Structures that several messages share.

use crate::types::{LeaderEpoch, NodeId};

/// The value of an authorized-operations field if the client did not request the operations.
pub const OPERATIONS_UNKNOWN: i32 = i32::MIN;

message! {
    /// The current leader of a partition (KIP-951). It accompanies NOT_LEADER_OR_FOLLOWER and
    /// FENCED_LEADER_EPOCH, so that the client can retry without refreshing its metadata.
    pub struct LeaderIdAndEpoch {
        /// -1 if the leader is unknown.
        leader_id: i32 [0..] = -1,
        /// The latest known leader epoch, or -1.
        leader_epoch: i32 [0..] = -1,
    }

    /// The advertised address of a leader that a response refers to.
    pub struct NodeEndpoint {
        node_id: i32 [0..],
        host: String [0..],
        port: i32 [0..],
        rack: Option<String> [0..],
    }
}

impl LeaderIdAndEpoch {
    pub fn new(leader: NodeId, epoch: LeaderEpoch) -> Self {
        LeaderIdAndEpoch { leader_id: leader.0, leader_epoch: epoch.0 }
    }
}
