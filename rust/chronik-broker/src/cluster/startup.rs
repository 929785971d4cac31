//! What a node has learned about its present start: whether it is registered, what it found on its disk, and whether it
//! was configured for a cluster that began without it.

use std::sync::atomic::{AtomicBool, Ordering};

use chronik_wire::types::Offset;
use tokio::sync::watch;

/// Facts about this start of a node.
#[derive(Debug, Default)]
pub(crate) struct StartupState {
    /// Where in the metadata log it is registered.
    registered_at: watch::Sender<Option<Offset>>,
    /// It took part in the bootstrap of a cluster that exists already.
    is_restart_required: watch::Sender<bool>,
    /// It found metadata of its own.
    had_metadata: AtomicBool,
}

impl StartupState {
    /// It is registered at `offset` of the metadata log.
    pub(crate) fn set_registered(&self, offset: Offset) {
        self.registered_at.send_replace(Some(offset));
    }

    /// Whether it is registered.
    pub(crate) fn is_registered(&self) -> bool {
        self.registered_at.borrow().is_some()
    }

    /// Whether the metadata up to `offset` covers the registration: then it holds everything that was so when the node
    /// started.
    pub(crate) fn is_registered_by(&self, offset: Offset) -> bool {
        self.registered_at.borrow().is_some_and(|at| at <= offset)
    }

    /// Waits until `is_registered_by(offset)` holds; `false` when the node is gone first.
    pub(crate) async fn await_registered_by(&self, offset: Offset) -> bool {
        let mut registered = self.registered_at.subscribe();
        registered.wait_for(|at| at.is_some_and(|at| at <= offset)).await.is_ok()
    }

    /// Where it is registered, once it is; `None` when the node is gone first.
    pub(crate) async fn await_registration(&self) -> Option<Offset> {
        let mut registered = self.registered_at.subscribe();
        registered.wait_for(Option::is_some).await.ok().and_then(|at| *at)
    }

    /// It took part in the bootstrap of a cluster that exists already, and has to be made again.
    pub(crate) fn require_restart(&self) {
        self.is_restart_required.send_replace(true);
    }

    /// Waits until it has to be made again.
    pub(crate) async fn await_restart_required(&self) {
        // The sender is this state's own.
        let _ = self.is_restart_required.subscribe().wait_for(|is_required| *is_required).await;
    }

    /// The node found metadata of its own.
    pub(crate) fn set_had_metadata(&self) {
        self.had_metadata.store(true, Ordering::Relaxed);
    }

    /// Whether the node found metadata of its own.
    pub(crate) fn had_metadata(&self) -> bool {
        self.had_metadata.load(Ordering::Relaxed)
    }
}
