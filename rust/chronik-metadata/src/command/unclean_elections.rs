//! The command that rebuilds partitions which have lost their majority.

use std::collections::BTreeMap;

use chronik_wire::coded::coded_struct;
use chronik_wire::types::{NodeId, PartitionIndex, TopicId};

/// Unclean elections by partition.
pub type UncleanElections = BTreeMap<(TopicId, PartitionIndex), UncleanElection>;

/// Unclean elections to record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ElectUnclean {
    pub elections: UncleanElections,
    /// The brokers that the proposer considers alive. They take over the replicas of the others.
    pub live: Vec<NodeId>,
}
coded_struct!(ElectUnclean { elections: UncleanElections, live: Vec<NodeId> });

/// The decision to rebuild a partition from one replica, the survivor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UncleanElection {
    /// The survivor's node.
    pub node: NodeId,
    /// The survivor's generation, which it keeps. It equals `first_generation` if the partition restarts empty.
    pub generation: u32,
    /// The incarnation in which that node reported its replica.
    pub incarnation: u64,
    /// The index of an entry that the survivor had applied and persisted.
    pub applied: u64,
    /// The Raft term in which the new group begins.
    pub term: u64,
    /// The lowest generation that was unused before the election.
    pub first_generation: u32,
}
coded_struct!(UncleanElection {
    node: NodeId,
    generation: u32,
    incarnation: u64,
    applied: u64,
    term: u64,
    first_generation: u32,
});

impl UncleanElection {
    /// Whether this member is the survivor.
    pub fn is_survivor(&self, node: NodeId, generation: u32) -> bool {
        (node, generation) == (self.node, self.generation)
    }

    /// Whether this member belongs to the old group, and must take no part in the new one.
    pub fn fences(&self, node: NodeId, generation: u32) -> bool {
        generation < self.first_generation && !self.is_survivor(node, generation)
    }
}
