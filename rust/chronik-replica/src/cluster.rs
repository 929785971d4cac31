//! What the replicas of a node know about the other nodes. The broker maintains it.

use std::collections::BTreeSet;

use chronik_wire::types::{LeaderEpoch, NodeId, PartitionKey};
use parking_lot::RwLock;

/// The nodes that one node considers alive, including itself. Every other node is down, even if it has only not
/// sent its first heartbeat yet.
///
/// A node has one such set. Its cluster view writes it, and the read gate and the replicas of all shards read it.
#[derive(Debug, Default)]
pub struct LiveNodes(RwLock<BTreeSet<NodeId>>);

impl LiveNodes {
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.read().contains(&node)
    }

    /// Returns the live nodes, sorted by id.
    pub fn to_vec(&self) -> Vec<NodeId> {
        self.0.read().iter().copied().collect()
    }

    /// Marks a node as alive or down. Returns true if that is a change, of which the caller must notify the hosts.
    pub fn set(&self, node: NodeId, is_alive: bool) -> bool {
        if is_alive { self.0.write().insert(node) } else { self.0.write().remove(&node) }
    }
}

/// The leadership of a partition, as the leader's node announces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnnouncedLeader {
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    pub has_local_node_in_isr: bool,
}

/// A node's copy of the leaderships that all nodes announce. Its owner calls
/// [`Host::on_announcements_changed`](crate::Host::on_announcements_changed) after each change.
pub trait Announcements: Send + Sync {
    /// Returns the leader with the highest epoch, even if its node is down, or `None` if it has stepped down.
    fn leader_of(&self, key: PartitionKey) -> Option<AnnouncedLeader>;
}

impl<F: Fn(PartitionKey) -> Option<AnnouncedLeader> + Send + Sync> Announcements for F {
    fn leader_of(&self, key: PartitionKey) -> Option<AnnouncedLeader> {
        self(key)
    }
}
