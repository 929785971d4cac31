//! The nodes of a cluster, and what they know at this instant of topics and leaders.

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use chronik_broker::{NodeState, NodeStatus};
use chronik_metadata::{MetaImage, Topic};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};
use parking_lot::RwLock;

use super::error::ClusterError;
use super::node_record::NodeRecord;
use crate::shard::Shard;

/// The nodes of a cluster, those that are down included.
pub(super) struct Nodes {
    /// In order of their ids.
    records: RwLock<Vec<Arc<NodeRecord>>>,
    /// The id of the next node that joins: none is given twice.
    next_id: AtomicI32,
}

impl Nodes {
    pub(super) fn new(records: Vec<NodeRecord>, next_id: i32) -> Nodes {
        let records = records.into_iter().map(Arc::new).collect();
        Nodes { records: RwLock::new(records), next_id: AtomicI32::new(next_id) }
    }

    /// The nodes as they are now.
    pub(super) fn all(&self) -> Vec<Arc<NodeRecord>> {
        self.records.read().clone()
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.records.read().iter().map(|record| record.node()).collect()
    }

    pub(super) fn get(&self, node: NodeId) -> Result<Arc<NodeRecord>, ClusterError> {
        let records = self.all();
        let found = records.iter().find(|record| record.node() == node).cloned();
        found.ok_or_else(|| {
            let known: Vec<String> = records.iter().map(|record| record.node().to_string()).collect();
            ClusterError::UnknownNode { node, known: known.join(", ") }
        })
    }

    pub(super) fn next_id(&self) -> i32 {
        self.next_id.load(Ordering::Relaxed)
    }

    /// An id that no node has had.
    pub(super) fn allocate_id(&self) -> NodeId {
        NodeId(self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    pub(super) fn add(&self, record: Arc<NodeRecord>) {
        self.records.write().push(record);
    }

    /// The node has left for good.
    pub(super) fn remove(&self, node: NodeId) {
        let mut records = self.records.write();
        for record in records.iter().filter(|record| record.node() == node) {
            record.release_resources();
            record.record_status(NodeStatus::Removed, "removed");
        }
        records.retain(|record| record.node() != node);
    }

    /// The states of the nodes that run and are awake.
    pub(super) fn live_states(&self) -> Vec<Arc<NodeState>> {
        self.all().iter().filter_map(|record| record.live_state()).collect()
    }

    /// The newest metadata that a running node has applied.
    pub(super) fn latest_image(&self) -> Option<Arc<MetaImage>> {
        self.live_states().iter().map(|state| state.image()).max_by_key(|image| image.offset)
    }

    /// The key and the replicas of a partition.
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

/// The states of the nodes that run and are awake, seen from a shard.
pub(super) fn live_states_on_shard(shard: &Shard) -> Vec<Arc<NodeState>> {
    let live_nodes = shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen());
    live_nodes.map(|hosted| Arc::clone(&hosted.state)).collect()
}

/// The leader of the newest epoch that any of the nodes knows of.
pub(super) fn known_leader(states: &[Arc<NodeState>], key: PartitionKey) -> Option<NodeId> {
    let known = states.iter().filter_map(|state| state.view(|view| view.leader(key)));
    known.max_by_key(|(_, epoch)| *epoch).map(|(leader, _)| leader)
}
