//! Kafka requests that a test sends to a node of its own cluster without a socket.
//!
//! They use [`Connection::in_process`], so listeners, authentication, ACLs, quotas and interceptions do not apply.
//! Sending never blocks. The caller waits separately, for as long as it chooses, and may wait for the first of several
//! responses.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::Connection;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use super::Cluster;
use super::error::ClusterError;
use super::nodes::{known_leader, live_states_on_shard};
use super::pending_response::{NoResponse, PendingResponse, response_channel};
use super::requests::concat_chunks;
use crate::shard::ShardEvent;

impl Cluster {
    /// Returns the node that is most likely to have current metadata: the controller if it is live, and
    /// otherwise the first live node.
    ///
    /// # Errors
    /// Every node is stopped or frozen.
    pub fn controller_or_live_node(&self) -> Result<NodeId, ClusterError> {
        let records = self.nodes.all();
        let (ids, states): (Vec<_>, Vec<_>) =
            records.iter().filter_map(|record| Some((record.node_id(), record.state_if_live()?))).unzip();
        let controller = known_leader(&states, PartitionKey::META).filter(|node| ids.contains(node));
        controller.or(ids.first().copied()).ok_or(ClusterError::NoLiveNode)
    }

    /// Returns the leader of each partition of a topic, from the highest leader epoch that a live node knows.
    /// Does not wait, and does not pass the read gate. Returns `None` if the topic or one of its leaders is
    /// unknown.
    pub fn known_leaders(&self, topic: &str) -> Option<Vec<NodeId>> {
        let (image, states) = (self.nodes.latest_image()?, self.nodes.live_states());
        let topic = image.topic(topic)?;
        (0..topic.partitions.len() as i32)
            .map(|index| known_leader(&states, PartitionKey::new(topic.id, PartitionIndex(index))))
            .collect()
    }

    /// Returns the broker time in milliseconds since the Unix epoch. [`Cluster::advance_clock`] moves it
    /// ahead of the real time.
    pub fn broker_time_ms(&self) -> i64 {
        self.context.clock.wall_ms()
    }

    /// Starts executing a request at a node. `frame` has no length prefix.
    pub fn send_request(&self, node: NodeId, frame: Bytes) -> PendingResponse {
        let (responder, pending) = response_channel(&self.response_signal, self.nodes.get(node).ok());
        self.shards.ports()[0].send(ShardEvent::Run(Box::new(move |shard| {
            let Some(hosted) = shard.hosted_node(node).filter(|hosted| !hosted.scope.is_frozen()) else {
                return;
            };
            let broker = Rc::clone(&hosted.broker);
            // As a task of the node, the request stops when the node is frozen and ends when it is killed.
            hosted.scope.spawn(responder.run(async move {
                let connection = Connection::in_process();
                let response = broker.handle(&connection, frame).await;
                response
                    .map(|chunks| concat_chunks(chunks.unwrap_or_default()))
                    .map_err(|reason| NoResponse::Closed(reason.to_string()))
            }));
        })));
        pending
    }

    /// Starts a wait that ends with an empty response when a live node knows the topic, or after `limit`.
    pub fn watch_for_topic(&self, topic: String, limit: Duration) -> PendingResponse {
        let (responder, pending) = response_channel(&self.response_signal, None);
        self.shards.ports()[0].send(ShardEvent::Run(Box::new(move |shard| {
            let shard = Rc::clone(shard);
            tokio::task::spawn_local(responder.run(async move {
                let found = shard.wait_for(limit, move |shard| {
                    live_states_on_shard(shard)
                        .iter()
                        .any(|state| state.image().topic(&topic).is_some())
                        .then_some(())
                });
                found.await;
                Ok(Bytes::new())
            }));
        })));
        pending
    }
}
