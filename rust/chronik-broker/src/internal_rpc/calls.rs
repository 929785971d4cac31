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
pub(crate) struct Calls {
    pending: Mutex<HashMap<u64, oneshot::Sender<CallResponse>>>,
    next: AtomicU64,
}

impl Calls {
    /// No calls yet. Each incarnation numbers its own from a random place, `first`: an answer to an earlier one must
    /// find nobody here.
    pub(crate) fn new(first: u64) -> Calls {
        Calls { pending: Mutex::default(), next: AtomicU64::new(first) }
    }

    /// Opens a call: its number and where its answer arrives. `None` when too many are open.
    pub(crate) fn open(&self) -> Option<(u64, oneshot::Receiver<CallResponse>)> {
        let call = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        let mut open = self.pending.lock();
        if open.len() >= limits::PENDING_CALLS_MAX {
            // Callers that gave up leave their entry behind until somebody needs the room.
            open.retain(|_, waiting| !waiting.is_closed());
        }
        if open.len() >= limits::PENDING_CALLS_MAX {
            return None;
        }
        assert!(open.insert(call, sender).is_none(), "two calls have the number {call}");
        Some((call, receiver))
    }

    /// Ends a call; an unknown number is ignored, since its caller has gone or was answered already.
    pub(crate) fn complete(&self, call: u64, response: CallResponse) {
        if let Some(waiting) = self.pending.lock().remove(&call) {
            let _ = waiting.send(response);
        }
    }

    /// Forgets a call that its caller has given up.
    pub(crate) fn close(&self, call: u64) {
        self.pending.lock().remove(&call);
    }
}
