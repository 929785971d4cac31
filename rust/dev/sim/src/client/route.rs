//! The node to which a client of a library sends the requests of one partition.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::libraries::{LIBRARIES, Library};
use super::requests::{METADATA_VERSION, build_metadata_request};
use super::{Client, TopicPartition};

/// The time for which such a client waits for the response to a write, in microseconds. It exceeds the timeout of the
/// request.
pub(super) const WRITE_TIMEOUT_US: u64 = 22_000_000;

impl Client {
    /// Binds a pinned client to one node, because a pinned address advertises no other.
    pub(super) fn with_one_pinned_address(mut self) -> Client {
        self.home = self.is_pinned.then(|| self.random_node());
        self
    }

    pub(super) fn draw_library(&self) -> &'static Library {
        self.random.pick(&LIBRARIES).unwrap_or(&LIBRARIES[0])
    }

    /// Returns any node that the client can reach.
    pub(super) fn bootstrap_node(&self) -> NodeId {
        self.home.unwrap_or_else(|| self.random_node())
    }
}

/// A partition and its cached leader.
pub(super) struct Route {
    pub(super) partition: TopicPartition,
    pub(super) leader: Option<NodeId>,
    /// The replicas that the last response listed as online.
    pub(super) online: Vec<NodeId>,
    /// Whether a response has listed the partition.
    was_listed: bool,
    pub(super) is_stale: bool,
}

impl Route {
    pub(super) fn new(partition: TopicPartition) -> Route {
        Route { partition, leader: None, online: Vec::new(), was_listed: false, is_stale: true }
    }

    /// Refreshes the metadata if it is stale. `forgets_partitions` is that of the [`Library`].
    ///
    /// # Errors
    /// The topic's error code and the node that returned it, if the response omits a partition that was listed before.
    pub(super) async fn refresh(
        &mut self,
        client: &Client,
        forgets_partitions: bool,
    ) -> Result<(), (ErrorCode, NodeId)> {
        if !self.is_stale {
            return Ok(());
        }
        let (node, request) = (client.bootstrap_node(), build_metadata_request(&self.partition));
        let Ok(response) = client.send_request(node, false, METADATA_VERSION, &request).await else {
            return Ok(());
        };
        client.workload.add_known_nodes(response.brokers.iter().map(|broker| NodeId(broker.node_id)));
        let Some(topic) = response.topics.first() else { return Ok(()) };
        let listed = topic.partitions.iter().find(|listed| listed.partition_index == self.partition.index);
        let Some(listed) = listed.filter(|_| topic.error_code.is_none()) else {
            self.leader = self.leader.filter(|_| !forgets_partitions);
            return if self.was_listed { Err((topic.error_code, node)) } else { Ok(()) };
        };
        self.leader = (listed.leader_id > 0).then_some(NodeId(listed.leader_id));
        let is_online = |node: &&i32| {
            !listed.offline_replicas.contains(node)
                && response.brokers.iter().any(|broker| broker.node_id == **node)
        };
        self.online = listed.replica_nodes.iter().filter(is_online).copied().map(NodeId).collect();
        (self.was_listed, self.is_stale) = (true, self.leader.is_none());
        Ok(())
    }
}
