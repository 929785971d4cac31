//! Looks up the leaders and ISRs of partitions, and the offsets and sizes of their replicas.

use std::collections::BTreeMap;

use chronik_metadata::{Assignment, Topic};
use chronik_wire::messages::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsPartition};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use crate::context::RequestContext;
use crate::leaders::effective_leader;

/// The assignment of a partition, and its leader and ISR as the local node knows them.
pub(crate) struct PartitionStatus<'a> {
    pub(crate) key: PartitionKey,
    pub(crate) assignment: &'a Assignment,
    pub(crate) leader: Option<NodeId>,
    pub(crate) epoch: Option<i32>,
    pub(crate) isr: Vec<NodeId>,
}

impl PartitionStatus<'_> {
    /// Whether the partition has a leader and its ISR is smaller than its replication factor. As in Kafka, a
    /// replica that a reassignment is adding does not count as missing, unless it replaces one that was lost
    /// to a broker removal and had no successor (a vacancy).
    pub(crate) fn is_under_replicated(&self) -> bool {
        self.leader.is_some() && self.isr.len() < self.assignment.replication_factor()
    }

    /// Whether the partition has a leader other than its preferred replica, which is the first one.
    pub(crate) fn has_non_preferred_leader(&self) -> bool {
        self.leader.is_some_and(|leader| self.assignment.replicas.first() != Some(&leader))
    }
}

/// Returns the status of each partition of a topic.
pub(crate) fn statuses_for_topic<'a>(
    context: &RequestContext<'_>,
    topic: &'a Topic,
) -> Vec<PartitionStatus<'a>> {
    // The shards need the lock on the node's `ClusterView` too, so it is held for only one partition at a
    // time.
    let status_of = |(key, assignment)| {
        context.state().with_cluster_view(|view| {
            let (leadership, leader) = (view.leadership(key), effective_leader(view, key, assignment));
            let isr = leader.and(leadership).map(|leadership| leadership.isr.clone()).unwrap_or_default();
            PartitionStatus {
                key,
                assignment,
                leader,
                epoch: leadership.map(|leadership| leadership.epoch.0),
                isr,
            }
        })
    };
    topic.keyed_partitions().map(status_of).collect()
}

/// Identifies a replica by its node and its partition.
pub(crate) type ReplicaKey = (NodeId, PartitionKey);

/// Returns the offsets and sizes that the replicas report through DescribeLogDirs. Replicas on unreachable
/// nodes are omitted. Unlike ListOffsets, this does not wake hibernating Raft groups.
pub(crate) async fn describe_replicas(
    context: &RequestContext<'_>,
    mut keys: Vec<ReplicaKey>,
) -> BTreeMap<ReplicaKey, DescribeLogDirsPartition> {
    keys.sort_unstable();
    keys.dedup();
    let mut found = BTreeMap::new();
    for node_keys in keys.chunk_by(|left, right| left.0 == right.0) {
        let node = node_keys[0].0;
        let topics =
            node_keys.chunk_by(|left, right| left.1.topic == right.1.topic).filter_map(|topic_keys| {
                let topic = context.image.topic_by_id(topic_keys[0].1.topic)?.name.to_string();
                Some(DescribableLogDirTopic {
                    topic,
                    partitions: topic_keys.iter().map(|(_, key)| key.partition.0).collect(),
                })
            });
        let Some(response) = context.describe_log_dirs(node, topics.collect()).await else { continue };
        for described in response.results.into_iter().flat_map(|directory| directory.topics) {
            let Some(topic) = context.image.topic(&described.name) else { continue };
            for replica in described.partitions {
                found.insert(
                    (node, PartitionKey::new(topic.id, PartitionIndex(replica.partition_index))),
                    replica,
                );
            }
        }
    }
    found
}

/// Returns the leader replica of a partition according to the local node's view, without checking that it
/// still has a quorum.
pub(crate) fn leader_replica(
    context: &RequestContext<'_>,
    topic: &str,
    partition: i32,
) -> Option<ReplicaKey> {
    let key = PartitionKey::new(context.image.topic(topic)?.id, PartitionIndex(partition));
    Some((context.state().with_cluster_view(|view| view.live_leader(key))?.0, key))
}
