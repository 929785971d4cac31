//! The command that adds partitions to existing topics.

use chronik_wire::coded::coded_struct;
use chronik_wire::types::NodeId;

/// Topics to add partitions to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatePartitions {
    pub topics: Vec<MorePartitions>,
    /// The brokers that the proposer considers alive, on which new leaders are placed. If the list is empty,
    /// all registered brokers count as alive.
    pub live: Vec<NodeId>,
}
coded_struct!(CreatePartitions { topics: Vec<MorePartitions>, live: Vec<NodeId> });

/// The partitions to add to one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MorePartitions {
    /// The topic name.
    pub name: String,
    /// The total number of partitions that the topic should have afterwards.
    pub count: i32,
    /// The replicas of each new partition, with the designated leader first, or `None` for automatic
    /// placement.
    pub assignments: Option<Vec<Vec<NodeId>>>,
}
coded_struct!(MorePartitions { name: String, count: i32, assignments: Option<Vec<Vec<NodeId>>> });
