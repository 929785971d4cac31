//! Tracks the calls to other nodes that are waiting for a response, by call id.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_replica::ReachedLimits;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::limits;
use crate::state::runtime::{Runtime, timeout_at};

/// The response to a call to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CallResponse {
    /// An encoded controller reply, or the response frame of a forwarded request.
    Bytes(Bytes),
    /// The condition that the call waited for or queried holds.
    Done,
    /// The node could not serve the call or had no response frame to return, or the queried condition does
    /// not hold.
    Rejected,
    /// The node did not execute the call, because the time in its fence is too old.
    StaleFence,
    /// The node did not execute the call, because its client may have a newer connection.
    Superseded,
    /// The node did not execute the call, because it cannot tell whether the client has a newer connection.
    Unproven,
    /// The call was not sent, because `PENDING_CALLS_MAX` calls are in flight.
    Unsent,
}

/// A call in flight. Its response can only be awaited with a deadline. Dropping the call abandons it.
pub(crate) struct Call {
    id: u64,
    pub(crate) to: NodeId,
    /// The node to which the call went first: the receiver or a relay.
    pub(crate) via: NodeId,
    /// When a call that has probes was sent, and when its next `CallProbe` is due.
    pub(crate) sent_ms: u64,
    pub(crate) probe_ms: u64,
    response: oneshot::Receiver<CallResponse>,
    calls: Arc<PendingCalls>,
}

impl Call {
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Whether the call has had its response, or is known to get none.
    pub(crate) fn has_ended(&self) -> bool {
        self.response.is_terminated()
    }

    /// Waits for the response. After a timeout, the caller may wait again.
    pub(crate) async fn response(&mut self, runtime: &dyn Runtime, deadline_ms: u64) -> Option<CallResponse> {
        if self.has_ended() {
            return None;
        }
        timeout_at(runtime, deadline_ms, &mut self.response).await?.ok()
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.calls.end(self.id);
    }
}

/// The calls in flight from one node, across all its shards.
pub(crate) struct PendingCalls {
    pending: Mutex<HashMap<u64, oneshot::Sender<CallResponse>>>,
    next_id: AtomicU64,
    reached_limits: Arc<ReachedLimits>,
}

impl PendingCalls {
    /// Creates an empty table whose call ids begin at `first_id`. Each incarnation passes a random value, so
    /// that a late response to an earlier incarnation does not match a new call.
    pub(crate) fn new(first_id: u64, reached_limits: Arc<ReachedLimits>) -> PendingCalls {
        PendingCalls { pending: Mutex::default(), next_id: AtomicU64::new(first_id), reached_limits }
    }

    /// Registers a call. Returns `None` if too many calls are in flight.
    pub(super) fn register(self: &Arc<Self>, to: NodeId) -> Option<Call> {
        let call_id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        let mut pending = self.pending.lock();
        if pending.len() >= limits::PENDING_CALLS_MAX {
            let message = format!("{} calls to other nodes are in flight; further ones fail", pending.len());
            self.reached_limits.record("peer_calls", message);
            return None;
        }
        assert!(pending.insert(call_id, sender).is_none(), "duplicate call id {call_id}");
        Some(Call {
            id: call_id,
            to,
            via: to,
            sent_ms: 0,
            probe_ms: u64::MAX,
            response: receiver,
            calls: Arc::clone(self),
        })
    }

    /// Ends a call whose request or response was lost. Its result is unknown.
    pub(crate) fn end(&self, call_id: u64) {
        self.pending.lock().remove(&call_id);
    }

    /// Delivers the response to a call. An unknown id is ignored, because that call has already completed or
    /// been abandoned.
    pub(crate) fn complete(&self, call_id: u64, response: CallResponse) {
        if let Some(sender) = self.pending.lock().remove(&call_id) {
            let _ = sender.send(response);
        }
    }
}
