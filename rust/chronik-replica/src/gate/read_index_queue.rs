//! The leader's side of the read gate: batches ReadIndex requests into Raft read contexts. The [parent
//! module](super) describes the protocol.
//!
//! A request first waits in the queue, and then belongs to a context until Raft confirms that context. One
//! context serves all local and remote requests that were queued before it was opened. Contexts are plain
//! numbers here; the replica encodes them as bytes for Raft.
//!
//! The queue never drops a request silently. Every request is eventually returned to the caller, which
//! responds to it or rejects it.

use std::collections::{BTreeMap, VecDeque};

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

use crate::limits;

/// The replica whose read gate sent a ReadIndex request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadIndexOrigin {
    /// The leader's own read gate.
    Local,
    /// The read gate of the follower on the given node.
    Remote(NodeId),
}

/// A request to the leader to confirm its leadership and return its commit index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadIndexRequest {
    pub(crate) origin: ReadIndexOrigin,
    /// The id of the requester's round, which the response repeats.
    pub(crate) request_id: u64,
    /// How long the requester waits for the response, in milliseconds.
    pub(crate) wait_ms: u64,
}

/// A request in the queue. `expires_ms` is `None` until the first turn after its arrival.
#[derive(Clone, Copy, Debug)]
struct QueuedRequest {
    request: ReadIndexRequest,
    expires_ms: Option<u64>,
}

/// The ReadIndex requests that are pending at the leader of one partition.
#[derive(Debug, Default)]
pub(crate) struct ReadIndexQueue {
    waiting: VecDeque<QueuedRequest>,
    contexts: BTreeMap<u64, Vec<QueuedRequest>>,
    request_count: usize,
}

impl ReadIndexQueue {
    /// Queues a request for the next context.
    ///
    /// # Errors
    /// Returns the request if the queue is full. The caller must reject it.
    pub(crate) fn submit(&mut self, request: ReadIndexRequest) -> Result<(), ReadIndexRequest> {
        if self.request_count >= limits::READ_INDEX_REQUESTS_MAX {
            return Err(request);
        }
        self.request_count += 1;
        self.waiting.push_back(QueuedRequest { request, expires_ms: None });
        Ok(())
    }

    /// Starts the timeouts of the requests that arrived since the last turn. This cannot be done on arrival:
    /// a host whose groups all hibernate gets no ticks, so its clock is stale until the next turn.
    pub(crate) fn start_timeouts(&mut self, now_ms: u64) {
        for queued in &mut self.waiting {
            queued.expires_ms.get_or_insert(now_ms.saturating_add(queued.request.wait_ms));
        }
    }

    /// Whether no request is pending.
    pub(crate) fn is_idle(&self) -> bool {
        self.request_count == 0
    }

    /// Whether requests are waiting for a context and the limit on open contexts allows another one.
    pub(crate) fn needs_context(&self) -> bool {
        !self.waiting.is_empty() && self.contexts.len() < limits::READ_INDEX_CONTEXTS_MAX
    }

    /// Opens a context for all waiting requests. `number` must never have been used before.
    pub(crate) fn open_context(&mut self, number: u64) {
        let is_fresh = !self.contexts.contains_key(&number);
        let may_repeat = is_injected(Mutant::ContextReused) || is_injected(Mutant::RoundIdsRepeat);
        assert!(is_fresh || may_repeat, "a read context is never used twice");
        self.contexts.entry(number).or_default().extend(std::mem::take(&mut self.waiting));
    }

    /// Closes the context that Raft has confirmed and returns its requests. Returns `None` for an unknown
    /// context.
    pub(crate) fn on_read_state(&mut self, number: u64) -> Option<Vec<ReadIndexRequest>> {
        let requests = self.contexts.remove(&number)?;
        self.request_count -= requests.len();
        Some(requests.into_iter().map(|queued| queued.request).collect())
    }

    /// Removes and returns all requests, which the caller must reject. Called when the role, leader or term
    /// changes, or the replica stops.
    pub(crate) fn take_all(&mut self) -> Vec<ReadIndexRequest> {
        self.request_count = 0;
        let in_contexts = std::mem::take(&mut self.contexts).into_values().flatten();
        let all = std::mem::take(&mut self.waiting).into_iter().chain(in_contexts);
        all.map(|queued| queued.request).collect()
    }

    /// Removes and returns the expired requests, which the caller must reject. Contexts without any remaining
    /// request are closed.
    pub(crate) fn take_expired(&mut self, now_ms: u64) -> Vec<ReadIndexRequest> {
        let mut expired = Vec::new();
        let mut keep = |queued: &QueuedRequest| {
            let alive = queued.expires_ms.is_none_or(|expires_ms| expires_ms > now_ms);
            if !alive {
                expired.push(queued.request);
            }
            alive
        };
        self.waiting.retain(&mut keep);
        for requests in self.contexts.values_mut() {
            requests.retain(&mut keep);
        }
        self.contexts.retain(|_, requests| !requests.is_empty());
        self.request_count -= expired.len();
        debug_assert_eq!(
            self.request_count,
            self.waiting.len() + self.contexts.values().map(Vec::len).sum::<usize>(),
            "every counted request must be queued or in a context"
        );
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remote_request(node: i32, request_id: u64, wait_ms: u64) -> ReadIndexRequest {
        ReadIndexRequest { origin: ReadIndexOrigin::Remote(NodeId(node)), request_id, wait_ms }
    }

    #[test]
    fn context_serves_only_requests_queued_before_it_was_opened() {
        let mut read_index_queue = ReadIndexQueue::default();
        read_index_queue.submit(remote_request(1, 1, 100)).unwrap();
        read_index_queue.submit(remote_request(2, 1, 100)).unwrap();
        read_index_queue.open_context(7);
        read_index_queue.submit(remote_request(1, 2, 100)).unwrap();
        assert_eq!(read_index_queue.on_read_state(8), None, "unknown context");
        assert_eq!(
            read_index_queue.on_read_state(7).unwrap(),
            vec![remote_request(1, 1, 100), remote_request(2, 1, 100)]
        );
        assert_eq!(read_index_queue.on_read_state(7), None, "a context is confirmed only once");
        assert!(read_index_queue.needs_context());
    }

    #[test]
    fn expired_and_cancelled_requests_are_returned_to_the_caller() {
        let mut read_index_queue = ReadIndexQueue::default();
        read_index_queue.submit(remote_request(1, 1, 50)).unwrap();
        assert!(read_index_queue.take_expired(1_000).is_empty(), "the timeout starts with the first turn");
        read_index_queue.start_timeouts(0);
        read_index_queue.open_context(1);
        read_index_queue.submit(remote_request(1, 2, 60)).unwrap();
        read_index_queue.submit(remote_request(2, 3, 90)).unwrap();
        read_index_queue.start_timeouts(0);
        assert_eq!(
            read_index_queue.take_expired(60),
            vec![remote_request(1, 2, 60), remote_request(1, 1, 50)]
        );
        assert_eq!(read_index_queue.take_all(), vec![remote_request(2, 3, 90)]);
        assert!(read_index_queue.is_idle());
    }

    #[test]
    fn the_queue_is_bounded_in_requests_and_contexts() {
        let mut read_index_queue = ReadIndexQueue::default();
        for id in 0..limits::READ_INDEX_CONTEXTS_MAX as u64 {
            read_index_queue.submit(remote_request(1, id, 100)).unwrap();
            assert!(read_index_queue.needs_context());
            read_index_queue.open_context(id);
        }
        for id in limits::READ_INDEX_CONTEXTS_MAX..limits::READ_INDEX_REQUESTS_MAX {
            read_index_queue.submit(remote_request(1, id as u64, 100)).unwrap();
        }
        assert!(!read_index_queue.needs_context(), "no further context until one is confirmed");
        assert!(read_index_queue.submit(remote_request(1, 0, 100)).is_err());
        read_index_queue.on_read_state(0).unwrap();
        assert!(read_index_queue.needs_context());
    }
}
