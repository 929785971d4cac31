//! Whom a client takes for the leader of a partition.

use chronik_wire::types::NodeId;

use super::requests::{METADATA_VERSION, metadata_request};
use super::{Client, TopicPartition};

/// The leader of the partition that was last written to.
#[derive(Default)]
pub(super) struct LeaderCache(Option<(TopicPartition, NodeId)>);

impl LeaderCache {
    /// The leader. A node is asked unless it is known.
    pub(super) async fn get(&mut self, client: &Client, topic_partition: &TopicPartition) -> NodeId {
        if let Some((cached, leader)) = &self.0
            && cached == topic_partition
        {
            return *leader;
        }
        let queried = client.random_node();
        let response =
            client.send_request(queried, false, METADATA_VERSION, &metadata_request(topic_partition)).await;
        let leader = response.ok().flatten().and_then(|response| {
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

    /// The node did not answer as a leader does, so that the next time one is asked again.
    pub(super) fn invalidate(&mut self) {
        self.0 = None;
    }
}
