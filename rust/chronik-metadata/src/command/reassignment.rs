//! The commands that reassign partitions, drain brokers and replace corrupt replicas.

use chronik_wire::coded::coded_struct;
use chronik_wire::types::{NodeId, PartitionIndex, TopicId};

/// Reassignments to start, replace or cancel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterReassignments {
    pub partitions: Vec<AlterReassignment>,
    /// Whether a target may have more or fewer replicas than the partition's replication factor.
    pub allow_replication_factor_change: bool,
}
coded_struct!(AlterReassignments {
    partitions: Vec<AlterReassignment>,
    allow_replication_factor_change: bool,
});

/// The requested target replicas of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlterReassignment {
    /// The topic name.
    pub topic: String,
    pub partition: PartitionIndex,
    /// The target replicas, with the preferred leader first. `None` cancels the reassignment in progress.
    pub replicas: Option<Vec<NodeId>>,
}
coded_struct!(AlterReassignment {
    topic: String,
    partition: PartitionIndex,
    replicas: Option<Vec<NodeId>>,
});

/// A partition leader's report that its Raft group has reached the target members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArrivedPartition {
    pub topic: TopicId,
    pub partition: PartitionIndex,
    /// The node and generation of every voter. The group has no other members.
    pub members: Vec<(NodeId, u32)>,
}
coded_struct!(ArrivedPartition { topic: TopicId, partition: PartitionIndex, members: Vec<(NodeId, u32)> });

/// A broker whose replicas are to be moved to other brokers before it is removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainBroker {
    pub id: NodeId,
    /// The preferred destinations for the replicas: the brokers that the proposer considers alive, without those
    /// that lack disk space.
    pub live: Vec<NodeId>,
}
coded_struct!(DrainBroker { id: NodeId, live: Vec<NodeId> });

/// Identifies a replica whose data is corrupt or missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DamagedReplica {
    pub topic: TopicId,
    pub partition: PartitionIndex,
    /// The generation of the corrupt member. The report is ignored if that member has already been replaced.
    pub generation: u32,
}
coded_struct!(DamagedReplica { topic: TopicId, partition: PartitionIndex, generation: u32 });
