//! The list of a cluster's nodes, and non-blocking queries of their current metadata and leaders.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use chronik_broker::{NodeState, NodeStatus};
use chronik_metadata::{MetaImage, Topic};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};
use parking_lot::RwLock;

use super::error::ClusterError;
use super::node_record::NodeRecord;
use crate::shard::Shard;

/// All nodes of a cluster, including those that are down.
pub(super) struct Nodes {
    /// Sorted by node id.
    records: RwLock<Vec<Arc<NodeRecord>>>,
    /// The id for the next node that joins. Ids are never reused.
    next_id: AtomicI32,
}

impl Nodes {
    pub(super) fn new(records: Vec<NodeRecord>, next_id: i32) -> Nodes {
        let records = records.into_iter().map(Arc::new).collect();
        Nodes { records: RwLock::new(records), next_id: AtomicI32::new(next_id) }
    }

    /// Returns a copy of the current list of nodes.
    pub(super) fn all(&self) -> Vec<Arc<NodeRecord>> {
        self.records.read().clone()
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.records.read().iter().map(|record| record.node_id()).collect()
    }

    pub(super) fn get(&self, node: NodeId) -> Result<Arc<NodeRecord>, ClusterError> {
        let records = self.all();
        let found = records.iter().find(|record| record.node_id() == node).cloned();
        found.ok_or_else(|| {
            let known: Vec<String> = records.iter().map(|record| record.node_id().to_string()).collect();
            ClusterError::UnknownNode { node, known: known.join(", ") }
        })
    }

    pub(super) fn next_id(&self) -> i32 {
        self.next_id.load(Ordering::Relaxed)
    }

    /// Returns an id that no node has had before.
    pub(super) fn allocate_id(&self) -> NodeId {
        NodeId(self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    pub(super) fn add(&self, record: Arc<NodeRecord>) {
        self.records.write().push(record);
    }

    /// Drops a node that has been removed from the cluster, and releases its ports and disk.
    pub(super) fn remove(&self, node: NodeId) {
        let mut records = self.records.write();
        for record in records.iter().filter(|record| record.node_id() == node) {
            record.release_resources();
            record.record_status(NodeStatus::Removed, "removed");
        }
        records.retain(|record| record.node_id() != node);
    }

    /// Returns the states of the nodes that are running and not frozen.
    pub(super) fn live_states(&self) -> Vec<Arc<NodeState>> {
        self.all().iter().filter_map(|record| record.state_if_live()).collect()
    }

    /// Returns the newest metadata image that a live node has applied, or `None` if no node is live.
    pub(super) fn latest_image(&self) -> Option<Arc<MetaImage>> {
        self.live_states().iter().map(|state| state.image()).max_by_key(|image| image.offset)
    }

    /// Returns the key and the replicas of a partition.
    pub(super) fn find_partition(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<(PartitionKey, Vec<NodeId>), ClusterError> {
        let image = self.latest_image().ok_or(ClusterError::NoLiveNode)?;
        let found: &Arc<Topic> =
            image.topic(topic).ok_or_else(|| ClusterError::UnknownTopic { topic: topic.to_owned() })?;
        let entry = usize::try_from(partition).ok().and_then(|index| found.partitions.get(index));
        let assignment = entry.ok_or_else(|| ClusterError::UnknownPartition {
            topic: topic.to_owned(),
            partition,
            count: found.partitions.len(),
        })?;
        Ok((PartitionKey::new(found.id, PartitionIndex(partition)), assignment.replicas.clone()))
    }
}

/// Returns the states of the live nodes, like [`Nodes::live_states`], for code that runs on a shard.
pub(super) fn live_states_on_shard(shard: &Shard) -> Vec<Arc<NodeState>> {
    let live_nodes = shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen());
    live_nodes.map(|hosted| Arc::clone(&hosted.state)).collect()
}

/// Returns the partition's leader with the highest leader epoch that any of these nodes knows.
pub(super) fn known_leader(states: &[Arc<NodeState>], key: PartitionKey) -> Option<NodeId> {
    let known = states.iter().filter_map(|state| state.with_cluster_view(|view| view.live_leader(key)));
    known.max_by_key(|(_, epoch)| *epoch).map(|(leader, _)| leader)
}
