//! Wakes the I/O layer when a host needs a turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Calls `wake` at most once between two turns. The outbox and the work queues share it.
pub(super) struct TurnSignal {
    wake: Arc<dyn Fn() + Send + Sync>,
    /// Atomic only so that a host can move to another thread. It is never accessed concurrently.
    woken: AtomicBool,
}

impl TurnSignal {
    pub(super) fn new(wake: Arc<dyn Fn() + Send + Sync>) -> TurnSignal {
        TurnSignal { wake, woken: AtomicBool::new(false) }
    }

    /// Requests a turn, unless one is already requested or running.
    pub(super) fn request_turn(&self) {
        if !self.woken.load(Ordering::Relaxed) {
            self.woken.store(true, Ordering::Relaxed);
            (self.wake)();
        }
    }

    pub(super) fn begin_turn(&self) {
        self.woken.store(true, Ordering::Relaxed);
    }

    pub(super) fn end_turn(&self) {
        self.woken.store(false, Ordering::Relaxed);
    }
}
