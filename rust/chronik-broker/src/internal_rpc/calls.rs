//! Calls to other nodes that wait for an answer, by their numbers.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::limits;

/// What came back for a call to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CallResponse {
    /// The controller's encoded reply, or a forwarded response.
    Bytes(Bytes),
    /// The node got there.
    Done,
    /// The node asked cannot do it.
    Rejected,
}

/// The open calls of one node, over all its shards.
pub(crate) struct PendingCalls {
    pending: Mutex<HashMap<u64, oneshot::Sender<CallResponse>>>,
    next_id: AtomicU64,
}

impl PendingCalls {
    /// No calls yet. Each incarnation numbers its own from a random place, `first_id`: an answer to an earlier one must
    /// find nobody here.
    pub(crate) fn new(first_id: u64) -> PendingCalls {
        PendingCalls { pending: Mutex::default(), next_id: AtomicU64::new(first_id) }
    }

    /// Opens a call: its number and where its answer arrives. `None` when too many are open.
    pub(crate) fn register(&self) -> Option<(u64, oneshot::Receiver<CallResponse>)> {
        let call_id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        let mut pending = self.pending.lock();
        if pending.len() >= limits::PENDING_CALLS_MAX {
            // Callers that gave up leave their entry behind until somebody needs the room.
            pending.retain(|_, caller| !caller.is_closed());
        }
        if pending.len() >= limits::PENDING_CALLS_MAX {
            return None;
        }
        assert!(pending.insert(call_id, sender).is_none(), "duplicate call id {call_id}");
        Some((call_id, receiver))
    }

    /// Ends a call; an unknown number is ignored, since its caller has gone or was answered already.
    pub(crate) fn complete(&self, call_id: u64, response: CallResponse) {
        if let Some(sender) = self.pending.lock().remove(&call_id) {
            let _ = sender.send(response);
        }
    }

    /// Forgets a call that its caller has given up.
    pub(crate) fn remove(&self, call_id: u64) {
        self.pending.lock().remove(&call_id);
    }
}
