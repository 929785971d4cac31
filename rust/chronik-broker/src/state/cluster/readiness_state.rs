//! The observations over time on which this node's readiness depends. `api::health::readiness` interprets them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_replica::Membership;
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::limits;

/// Written on shard 0, and read by any thread that serves a health check.
pub struct ReadinessState {
    /// The partitions whose local replicas have not been in sync since the node started.
    pending: Mutex<Arc<[PartitionKey]>>,
    /// When the node last followed a controller, unless that is longer ago than an election takes.
    controller_seen_ms: Mutex<Option<u64>>,
    /// The members that the node's metadata replica has applied, which can differ from the target in the metadata.
    quorum: Mutex<Option<Membership>>,
    is_readmission_blocked: AtomicBool,
    /// The problems that the I/O layer has found, by their kind. Each has its remedy after a semicolon.
    io_problems: Mutex<BTreeMap<&'static str, String>>,
    is_listening: watch::Sender<bool>,
    metadata_stop: watch::Sender<Option<MetadataStop>>,
}

struct MetadataStop {
    reason: String,
    since_ms: u64,
    is_shutdown_due: bool,
}

impl ReadinessState {
    pub(crate) fn new() -> ReadinessState {
        ReadinessState {
            pending: Mutex::new(Arc::new([PartitionKey::META])),
            controller_seen_ms: Mutex::default(),
            quorum: Mutex::default(),
            is_readmission_blocked: AtomicBool::default(),
            io_problems: Mutex::default(),
            is_listening: watch::Sender::new(true),
            metadata_stop: watch::Sender::default(),
        }
    }

    /// Records whether the listeners are open. A node without sockets, as in the simulator, always counts as listening.
    pub fn set_listening(&self, is_listening: bool) {
        self.is_listening.send_replace(is_listening);
    }

    /// Sets or clears a problem for `cluster describe`.
    pub fn set_io_problem(&self, kind: &'static str, problem: Option<String>) {
        match problem {
            Some(problem) => self.io_problems.lock().insert(kind, problem),
            None => self.io_problems.lock().remove(kind),
        };
    }

    pub(crate) fn io_problems(&self) -> BTreeMap<&'static str, String> {
        self.io_problems.lock().clone()
    }

    pub(crate) fn is_listening(&self) -> bool {
        *self.is_listening.borrow()
    }

    /// Waits until the listeners are open.
    pub async fn await_listening(&self) {
        // The wait cannot fail, because `self` owns the sender.
        let _ = self.is_listening.subscribe().wait_for(|is_listening| *is_listening).await;
    }

    /// Returns why the metadata replica has stopped, or `None` while it runs.
    pub fn metadata_stop_reason(&self) -> Option<String> {
        self.metadata_stop.borrow().as_ref().map(|stop| stop.reason.clone())
    }

    /// Records that the metadata replica has stopped. While the peers elect a controller, the shutdown is delayed for a
    /// bounded time: a suspended voter may first have to learn from this replica that it has diverged.
    pub(crate) fn observe_metadata_stop(&self, reason: &str, are_peers_electing: bool, now_ms: u64) {
        self.metadata_stop.send_modify(|stop| {
            let new = || MetadataStop { reason: reason.to_owned(), since_ms: now_ms, is_shutdown_due: false };
            let stop = stop.get_or_insert_with(new);
            stop.is_shutdown_due |=
                !are_peers_electing || now_ms >= stop.since_ms + limits::ELECTION_GRACE_MS;
        });
    }

    /// Waits until the node must shut down because its metadata replica has stopped, and returns the reason. Only a
    /// restart opens that replica again, and the node would serve with stale topics and ACLs until then.
    pub async fn await_metadata_stop(&self) -> String {
        let is_due = |stop: &Option<MetadataStop>| stop.as_ref().is_some_and(|stop| stop.is_shutdown_due);
        // The wait cannot fail, because `self` owns the sender.
        let _ = self.metadata_stop.subscribe().wait_for(is_due).await;
        self.metadata_stop_reason().unwrap_or_default()
    }

    pub(crate) fn pending_partitions(&self) -> Arc<[PartitionKey]> {
        Arc::clone(&self.pending.lock())
    }

    pub(crate) fn set_pending_partitions(&self, pending: Arc<[PartitionKey]>) {
        *self.pending.lock() = pending;
    }

    /// Records whether the node's metadata replica follows a controller. Must be called every heartbeat interval.
    pub(crate) fn observe_controller(&self, is_following: bool, now_ms: u64) {
        let mut seen_ms = self.controller_seen_ms.lock();
        *seen_ms = if is_following {
            Some(now_ms)
        } else {
            seen_ms.filter(|ms| now_ms < ms + limits::ELECTION_GRACE_MS)
        };
    }

    pub(crate) fn observe_quorum(&self, quorum: Membership) {
        *self.quorum.lock() = Some(quorum);
    }

    pub(crate) fn quorum(&self) -> Option<Membership> {
        self.quorum.lock().clone()
    }

    pub(crate) fn has_had_controller_recently(&self) -> bool {
        self.controller_seen_ms.lock().is_some()
    }

    /// Whether automatic readmission is waiting, because a partition needs this node's previous disk.
    pub(crate) fn is_readmission_blocked(&self) -> bool {
        self.is_readmission_blocked.load(Ordering::Relaxed)
    }

    pub(crate) fn set_readmission_blocked(&self, is_blocked: bool) {
        self.is_readmission_blocked.store(is_blocked, Ordering::Relaxed);
    }
}
