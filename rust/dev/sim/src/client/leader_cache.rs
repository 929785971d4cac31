//! A client's cache of a partition's leader.

use chronik_wire::types::NodeId;

use super::requests::{METADATA_VERSION, build_metadata_request};
use super::{Client, TopicPartition};

/// The leader of the partition that was looked up last.
#[derive(Default)]
pub(super) struct LeaderCache(Option<(TopicPartition, NodeId)>);

impl LeaderCache {
    /// Returns the cached leader, or else sends a Metadata request to a random node. Falls back to that node
    /// if the request yields no leader.
    pub(super) async fn get(&mut self, client: &Client, topic_partition: &TopicPartition) -> NodeId {
        if let Some((cached, leader)) = &self.0
            && cached == topic_partition
        {
            return *leader;
        }
        let queried = client.random_node();
        let response = client
            .send_request(queried, false, METADATA_VERSION, &build_metadata_request(topic_partition))
            .await;
        let leader = response.ok().and_then(|response| {
            client.workload.add_known_nodes(response.brokers.iter().map(|broker| NodeId(broker.node_id)));
            let partitions = response.topics.into_iter().next()?.partitions;
            partitions.into_iter().find(|partition| partition.partition_index == topic_partition.index)
        });
        match leader.map(|partition| NodeId(partition.leader_id)).filter(|leader| leader.0 > 0) {
            Some(leader) => {
                self.0 = Some((topic_partition.clone(), leader));
                leader
            }
            None => queried,
        }
    }

    /// Clears the cache after a failed request, so that the next lookup refreshes the metadata.
    pub(super) fn invalidate(&mut self) {
        self.0 = None;
    }
}
