//! Tracks the startup of this node: whether it has registered, whether its disk held metadata, and whether it
//! must restart because it was configured with the wrong initial members.

use std::sync::atomic::{AtomicBool, Ordering};

use chronik_wire::types::Offset;
use tokio::sync::watch;

/// The startup state of the current incarnation of this node.
#[derive(Debug, Default)]
pub(crate) struct StartupState {
    /// The offset of this incarnation's registration in the metadata log.
    registered_at: watch::Sender<Option<Offset>>,
    /// Why the controller rejected this incarnation's registration.
    rejection: watch::Sender<Option<String>>,
    /// Set if the node is configured with other initial members than its cluster was bootstrapped with.
    is_restart_required: watch::Sender<bool>,
    /// Whether the metadata log on the disk had entries at startup.
    had_metadata: AtomicBool,
    stopped_uncleanly: AtomicBool,
    is_metadata_cut: AtomicBool,
    /// Set from the operator's consent to a loss of metadata until the ACLs have been marked as unconfirmed.
    pub(crate) may_lack_revocations: watch::Sender<bool>,
}

impl StartupState {
    /// Records that the node was registered at `offset` of the metadata log.
    pub(crate) fn set_registered(&self, offset: Offset) {
        self.registered_at.send_replace(Some(offset));
    }

    /// Whether the controller has accepted the registration of this incarnation.
    pub(crate) fn is_registered(&self) -> bool {
        self.registered_at.borrow().is_some()
    }

    /// Whether the metadata up to `offset` contains this incarnation's registration. If so, it also contains
    /// every change that was committed before the node started.
    pub(crate) fn is_registered_as_of(&self, offset: Offset) -> bool {
        self.registered_at.borrow().is_some_and(|at| at <= offset)
    }

    /// Waits until `is_registered_as_of(offset)` holds. Returns false if the node shuts down first.
    pub(crate) async fn await_registered_as_of(&self, offset: Offset) -> bool {
        let mut registered = self.registered_at.subscribe();
        registered.wait_for(|at| at.is_some_and(|at| at <= offset)).await.is_ok()
    }

    /// Waits until this incarnation is registered, and returns the offset of its registration, or `None` if
    /// the node shuts down first.
    pub(crate) async fn await_registration(&self) -> Option<Offset> {
        let mut registered = self.registered_at.subscribe();
        registered.wait_for(Option::is_some).await.ok().and_then(|at| *at)
    }

    pub(crate) fn set_rejected(&self, reason: String) {
        self.rejection.send_replace(Some(reason));
    }

    /// Waits until [`StartupState::set_rejected`] has been called, and returns the reason.
    pub(crate) async fn await_rejection(&self) -> String {
        let mut rejection = self.rejection.subscribe();
        // The wait cannot fail, because `self` owns the sender.
        rejection.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }

    /// Signals that the node must restart, because the cluster was bootstrapped with other nodes.
    pub(crate) fn require_restart(&self) {
        self.is_restart_required.send_replace(true);
    }

    /// Waits until [`StartupState::require_restart`] has been called.
    pub(crate) async fn await_restart_required(&self) {
        // The wait cannot fail, because `self` owns the sender.
        let _ = self.is_restart_required.subscribe().wait_for(|is_required| *is_required).await;
    }

    pub(crate) fn set_stopped_uncleanly(&self, is_recovering: bool) {
        self.stopped_uncleanly.store(is_recovering, Ordering::Relaxed);
    }

    /// Whether replicas are still suspended because of an unclean stop.
    pub(crate) fn has_stopped_uncleanly(&self) -> bool {
        self.stopped_uncleanly.load(Ordering::Relaxed)
    }

    pub(crate) fn set_metadata_cut(&self, is_cut: bool) {
        self.is_metadata_cut.store(is_cut, Ordering::Relaxed);
    }

    /// Whether the metadata replica is still suspended because its corrupt log was cut.
    pub(crate) fn is_metadata_cut(&self) -> bool {
        self.is_metadata_cut.load(Ordering::Relaxed)
    }

    /// Records that the metadata log on the disk had entries at startup.
    pub(crate) fn set_had_metadata(&self) {
        self.had_metadata.store(true, Ordering::Relaxed);
    }

    /// Whether the metadata log on the disk had entries at startup.
    pub(crate) fn had_metadata(&self) -> bool {
        self.had_metadata.load(Ordering::Relaxed)
    }
}
