//! The partitions of a Fetch request on the pinned address that other nodes serve (see `api/read_forwarding`).
//!
//! Each of those nodes first gets a fetch that does not wait for records. It runs while the local partitions wait at
//! their gates, and its results share the response's size limit with theirs. If the client's request then waits for
//! records or for a straggler, each node gets a long poll as well.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse, FetchTopic, PartitionData};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};
use tokio::sync::oneshot;

use super::ActiveFetch;
use crate::api::fetch::partition_state::PartitionFetch;
use crate::api::fetch::replica_steps::{FetchSpec, error_data};
use crate::api::fetch::subscription::ForwardedPoll;
use crate::limits;
use crate::shard::{errors, response_memory};

/// The Fetch version that is used for forwarding. It identifies topics by id.
pub(super) const FORWARD_VERSION: i16 = 16;

impl ActiveFetch {
    /// Sends the `Resolved` partitions that this node cannot serve to other nodes.
    pub(super) fn forward_partitions(&mut self) {
        for (node, request) in self.requests_by_node(PartitionFetch::is_resolved) {
            let mut senders = BTreeMap::new();
            for part in self.partitions.iter_mut().filter(|part| part.is_resolved()) {
                if let Some(key) = part.key().filter(|_| part.forwarded_to() == Some(node)) {
                    let (sender, receiver) = oneshot::channel();
                    senders.insert(key, sender);
                    part.on_forwarded(receiver);
                }
            }
            let response =
                self.context.forward_read(node, FORWARD_VERSION, &request, self.gate_deadline.at_ms);
            let (runtime, version) = (Rc::clone(&self.context.broker.runtime), self.context.version);
            let earliest_failure_ms = self.context.arrived_ms + limits::GATE_WAIT_MS_MIN;
            self.context.broker.runtime.spawn(Box::pin(async move {
                // As at a replica without a leader, a late failure keeps the client from retrying in a tight loop.
                let Some(response) = response.await else {
                    return runtime.sleep_until(earliest_failure_ms).await;
                };
                for (key, mut data) in results(response) {
                    data.error_code = error_for_client(data.error_code, version);
                    if let Some(sender) = senders.remove(&key) {
                        // The fetch may have stopped waiting.
                        let _ = sender.send(data);
                    }
                }
            }));
        }
    }

    /// Starts a long poll at each node that has served partitions, unless the same poll is still in flight.
    pub(super) fn start_forwarded_polls(&mut self) {
        let mut earlier = std::mem::take(&mut self.subscription.forwarded_polls);
        // A straggler keeps even a request with a `max_wait_ms` of 0 waiting, which must not poll in a tight loop.
        let wait_ms_min = if self.has_gated_partition() { limits::GATE_STRAGGLER_MS_MAX } else { 0 };
        let wait_ms = (self.long_poll_deadline_ms - self.context.arrived_ms)
            .clamp(wait_ms_min, limits::FORWARDED_POLL_MS_MAX);
        for (node, mut request) in self.requests_by_node(|part| part.received().is_some()) {
            let parts = self.partitions.iter().filter(|part| part.forwarded_to() == Some(node));
            let bytes: usize =
                parts.filter_map(PartitionFetch::received).map(|data| data.records.len()).sum();
            if bytes >= request.max_bytes as usize {
                continue;
            }
            (request.min_bytes, request.max_wait_ms) = (bytes as i32 + 1, wait_ms as i32);
            let poll = earlier.remove(&node).filter(|poll| poll.request == request).unwrap_or_else(|| {
                let config = &self.context.broker.node.config;
                let deadline_ms = self.context.broker.runtime.now_ms() + wait_ms.max(config.gate_cap_ms);
                let response = self.context.forward_read(node, FORWARD_VERSION, &request, deadline_ms);
                ForwardedPoll { request, response }
            });
            self.subscription.forwarded_polls.insert(node, poll);
        }
    }

    /// Takes the newer results from the long poll at `node`, which has ended.
    pub(super) fn on_forwarded_poll(&mut self, node: NodeId, response: Option<FetchResponse>) {
        let mut results: BTreeMap<_, _> = response.into_iter().flat_map(results).collect();
        for part in self.partitions.iter_mut().filter(|part| part.forwarded_to() == Some(node)) {
            let (Some(key), Some(known)) = (part.key(), part.received()) else { continue };
            // An earlier request may have started the poll, so its result can be older than the known one. The client's
            // retry gets the current error.
            match results.remove(&key).filter(|data| data.error_code == ErrorCode::NONE) {
                Some(data) if ends(&data) > ends(known) => part.on_received(data),
                // The other node lacked memory for the earlier result.
                Some(data) if ends(&data) == ends(known) && data.records.len() > known.records.len() => {
                    part.on_received(data)
                }
                Some(_) => {}
                None => part.on_received(error_data(key.partition.0, ErrorCode::NOT_LEADER_OR_FOLLOWER)),
            }
        }
    }

    /// Builds a request for each node that serves some of the selected partitions. It does not wait for records.
    fn requests_by_node(&self, selects: impl Fn(&PartitionFetch) -> bool) -> BTreeMap<NodeId, FetchRequest> {
        // A power of two rarely changes, so a long poll can still be reused.
        let allowance = 1 << response_memory::allowance(&self.context.broker.node.config.memory).ilog2();
        let mut requests = BTreeMap::new();
        for part in self.partitions.iter().filter(|part| selects(part)) {
            let (Some(target), Some(node)) = (part.target(), part.forwarded_to()) else { continue };
            let request = requests.entry(node).or_insert_with(|| FetchRequest {
                max_bytes: self.max_bytes.min(limits::FORWARDED_FETCH_BYTES_MAX).min(allowance) as i32,
                isolation_level: i8::from(self.options.committed_only),
                ..FetchRequest::default()
            });
            // One entry per partition keeps the order in which the partitions consume `max_bytes`.
            let partitions = vec![FetchSpec::new(target, &part.request, &self.options).request().clone()];
            request.topics.push(FetchTopic {
                topic_id: target.key.topic,
                partitions,
                ..FetchTopic::default()
            });
        }
        requests
    }
}

pub(super) fn results(response: FetchResponse) -> impl Iterator<Item = (PartitionKey, PartitionData)> {
    response.responses.into_iter().flat_map(|topic| {
        let key = move |data: &PartitionData| {
            PartitionKey::new(topic.topic_id, PartitionIndex(data.partition_index))
        };
        topic.partitions.into_iter().map(move |data| (key(&data), data))
    })
}

/// Returns the end offsets of a result, which never decrease at one replica.
fn ends(data: &PartitionData) -> (i64, i64) {
    (data.high_watermark, data.last_stable_offset)
}

/// Replaces the errors of [`FORWARD_VERSION`] that a client of `version` may not know.
fn error_for_client(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::OFFSET_NOT_AVAILABLE => errors::try_again(ApiKey::Fetch, version),
        // This node will learn of the deletion too, and report it by name or by id.
        ErrorCode::UNKNOWN_TOPIC_ID => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        code => code,
    }
}
