//! Tracks the calls from Python that are in flight, so that a new call can wait for abandoned ones.
//!
//! A call is abandoned when its caller stops waiting for it, for example after a signal. The call still runs
//! to completion on its own thread, because a half-finished operation, such as a node restart, would leave
//! the cluster unusable. For example:
//!
//! 1. A test restarts a node, and Ctrl-C interrupts the wait. The call is marked as abandoned and keeps
//!    running.
//! 2. The test's next call waits, up to a timeout, for the restart to finish.
//! 3. That call then runs against a cluster in which the node has restarted.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The calls in flight. Call IDs increase, so a smaller ID means an older call.
#[derive(Debug, Default)]
pub(crate) struct CallTracker {
    /// Not a `parking_lot` mutex: the child of a `fork` uses it (see `chronik_node::fork`).
    state: Mutex<TrackerState>,
    call_finished: Condvar,
}

#[derive(Debug, Default)]
struct TrackerState {
    next_id: u64,
    /// Maps the ID of each call in flight to whether the call is abandoned.
    in_flight: BTreeMap<u64, bool>,
}

/// A lock on a [`CallTracker`]. No call can begin or finish while it is held.
#[cfg(unix)]
pub(crate) struct CallTrackerGuard<'a>(MutexGuard<'a, TrackerState>);

/// Returns the process-wide tracker of cluster starts and stops.
///
/// A new cluster may need the ports of a cluster whose start or stop was abandoned, so it waits for those
/// calls first.
pub(crate) fn lifecycle_call_tracker() -> &'static Arc<CallTracker> {
    static LIFECYCLE_CALLS: LazyLock<Arc<CallTracker>> = LazyLock::new(Arc::default);
    &LIFECYCLE_CALLS
}

/// A call in flight. Dropping this value marks the call as finished.
#[derive(Debug)]
pub(crate) struct InFlightCall {
    tracker: Arc<CallTracker>,
    id: u64,
}

impl CallTracker {
    /// Registers a new call.
    pub(crate) fn begin(self: &Arc<Self>) -> InFlightCall {
        let mut state = self.lock_state();
        let id = state.next_id;
        state.next_id += 1;
        state.in_flight.insert(id, false);
        InFlightCall { tracker: Arc::clone(self), id }
    }

    /// Whether no call is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.lock_state().in_flight.is_empty()
    }

    /// Marks a call as abandoned by its caller. Does nothing if the call has finished.
    pub(crate) fn abandon(&self, id: u64) {
        if let Some(is_abandoned) = self.lock_state().in_flight.get_mut(&id) {
            *is_abandoned = true;
        }
    }

    /// Locks the tracker. The forking thread holds this lock across a `fork`.
    #[cfg(unix)]
    pub(crate) fn lock(&self) -> CallTrackerGuard<'_> {
        CallTrackerGuard(self.lock_state())
    }

    fn lock_state(&self) -> MutexGuard<'_, TrackerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits up to `limit` until `should_wait` is false for every call older than `id`. The predicate
    /// receives whether a call is abandoned.
    fn wait_for_older(&self, id: u64, limit: Duration, should_wait: impl Fn(bool) -> bool) {
        let is_blocked = |state: &mut TrackerState| {
            state.in_flight.range(..id).any(|(_, is_abandoned)| should_wait(*is_abandoned))
        };
        let wait_result = self.call_finished.wait_timeout_while(self.lock_state(), limit, is_blocked);
        // Clear the abandoned flags, so that later calls do not wait again after a timeout. A hung call must
        // not delay the call that would unblock it.
        let mut state = wait_result.unwrap_or_else(PoisonError::into_inner).0;
        state.in_flight.range_mut(..id).for_each(|(_, is_abandoned)| *is_abandoned = false);
    }
}

#[cfg(unix)]
impl CallTrackerGuard<'_> {
    /// Forgets all calls. Used in the child of a `fork`, because the threads that run the calls exist only in
    /// the parent.
    pub(crate) fn clear(mut self) {
        self.0.in_flight.clear();
    }
}

impl InFlightCall {
    /// Returns the ID to pass to [`CallTracker::abandon`].
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Waits up to `limit` for all older abandoned calls to finish.
    pub(crate) fn wait_for_abandoned(&self, limit: Duration) {
        self.tracker.wait_for_older(self.id, limit, |is_abandoned| is_abandoned);
    }

    /// Waits up to `limit` for all older calls to finish.
    pub(crate) fn wait_for_all_older(&self, limit: Duration) {
        self.tracker.wait_for_older(self.id, limit, |_| true);
    }
}

impl Drop for InFlightCall {
    fn drop(&mut self) {
        self.tracker.lock_state().in_flight.remove(&self.id);
        self.tracker.call_finished.notify_all();
    }
}
