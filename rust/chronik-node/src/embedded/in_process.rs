//! Kafka requests that a test sends to a node of its own cluster without a socket.
//!
//! They use [`Connection::in_process`], so listeners, authentication, ACLs, quotas and interceptions do not apply.
//! Sending never blocks. The caller waits separately, for as long as it chooses, and may wait for the first of several
//! responses.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_broker::Connection;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};
use parking_lot::{Condvar, Mutex};
use tokio::sync::oneshot;

use super::Cluster;
use super::error::ClusterError;
use super::node_record::NodeRecord;
use super::nodes::{known_leader, live_states_on_shard};
use super::requests::concat_chunks;
use crate::shard::port::ShardEvent;

/// Why a request has no response. A client on a socket would see a closed connection or a timeout instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoResponse {
    /// The node was stopped or frozen before it responded.
    #[error("the node is stopped or frozen")]
    NodeUnavailable,
    /// The broker would have closed the connection, for this reason.
    #[error("{0}")]
    Closed(String),
}

type RequestOutcome = Result<Bytes, NoResponse>;

/// Wakes the threads that wait for responses. A cluster has one, so that a thread can wait for several requests.
#[derive(Default)]
pub(super) struct ResponseSignal {
    lock: Mutex<()>,
    completed: Condvar,
}

/// Where the outcome of one request is stored.
struct OutcomeSlot {
    outcome: Mutex<Option<RequestOutcome>>,
    signal: Arc<ResponseSignal>,
}

/// The shard's end of a request. Dropping it publishes the outcome, so a killed node leaves no caller waiting.
struct Responder {
    slot: Arc<OutcomeSlot>,
    outcome: RequestOutcome,
    caller: oneshot::Sender<()>,
}

impl Responder {
    /// Publishes the outcome of `work`, unless the caller cancels the request first.
    async fn run(mut self, work: impl Future<Output = RequestOutcome>) {
        tokio::select! {
            biased;
            () = self.caller.closed() => {}
            outcome = work => self.outcome = outcome,
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        *self.slot.outcome.lock() = Some(self.outcome.clone());
        // `wait_for_first` holds this lock from its check until it waits, so it cannot miss the notification.
        drop(self.slot.signal.lock.lock());
        self.slot.signal.completed.notify_all();
    }
}

/// A request in flight. Dropping it cancels the request.
pub struct PendingResponse {
    slot: Arc<OutcomeSlot>,
    node: Option<Arc<NodeRecord>>,
    _cancel: oneshot::Receiver<()>,
}

impl PendingResponse {
    /// Waits up to `limit` for the first of these requests to end, and returns its outcome. All requests must
    /// belong to the same cluster.
    ///
    /// The response has no length prefix. A frozen node is detected only when `limit` expires, so call this
    /// repeatedly with a short `limit`.
    pub fn wait_for_first(requests: &[&PendingResponse], limit: Duration) -> Option<RequestOutcome> {
        let signal = &requests.first()?.slot.signal;
        let deadline = Instant::now() + limit;
        let mut guard = signal.lock.lock();
        loop {
            if let Some(outcome) = requests.iter().find_map(|request| request.slot.outcome.lock().clone()) {
                return Some(outcome);
            }
            if Instant::now() >= deadline {
                break;
            }
            signal.completed.wait_until(&mut guard, deadline);
        }
        drop(guard);
        let mut nodes = requests.iter().filter_map(|request| request.node.as_ref());
        nodes.any(|node| node.state_if_live().is_none()).then_some(Err(NoResponse::NodeUnavailable))
    }
}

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
        let (responder, pending) = self.new_response_channel(self.nodes.get(node).ok());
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
        let (responder, pending) = self.new_response_channel(None);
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

    fn new_response_channel(&self, node: Option<Arc<NodeRecord>>) -> (Responder, PendingResponse) {
        let slot =
            Arc::new(OutcomeSlot { outcome: Mutex::new(None), signal: Arc::clone(&self.response_signal) });
        let (caller, cancel) = oneshot::channel();
        let responder =
            Responder { slot: Arc::clone(&slot), outcome: Err(NoResponse::NodeUnavailable), caller };
        (responder, PendingResponse { slot, node, _cancel: cancel })
    }
}
