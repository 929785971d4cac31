//! Calls under way, by age, so that a later one can wait for those that a signal or a cancelled task left to
//! themselves.
//!
//! What was begun is finished: a node half restarted would be of no use to anybody. So an interrupted call goes on
//! without its caller, and whoever comes next lets it end first.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The calls under way, and whether each was abandoned.
#[derive(Debug, Default)]
pub(crate) struct CallTracker {
    /// Not a `parking_lot` mutex: the child of a `fork` uses it (see `chronik_node::fork`).
    state: Mutex<TrackerState>,
    call_finished: Condvar,
}

#[derive(Debug, Default)]
struct TrackerState {
    next_id: u64,
    in_flight: BTreeMap<u64, bool>,
}

/// Keeps calls from beginning and ending.
pub(crate) struct CallTrackerGuard<'a>(MutexGuard<'a, TrackerState>);

/// Clusters of the process that start or end. A new one may want the ports of one that was abandoned meanwhile.
pub(crate) fn lifecycle_calls() -> &'static Arc<CallTracker> {
    static LIFECYCLE_CALLS: LazyLock<Arc<CallTracker>> = LazyLock::new(Arc::default);
    &LIFECYCLE_CALLS
}

/// A call under way; it ends when this is dropped.
#[derive(Debug)]
pub(crate) struct InFlightCall {
    tracker: Arc<CallTracker>,
    id: u64,
}

impl CallTracker {
    /// One more call.
    pub(crate) fn begin(self: &Arc<Self>) -> InFlightCall {
        let mut state = self.state();
        let id = state.next_id;
        state.next_id += 1;
        state.in_flight.insert(id, false);
        InFlightCall { tracker: Arc::clone(self), id }
    }

    /// Whether no call is under way.
    pub(crate) fn is_idle(&self) -> bool {
        self.state().in_flight.is_empty()
    }

    /// Nobody waits for this call any more. Nothing happens if it has ended.
    pub(crate) fn abandon(&self, id: u64) {
        if let Some(is_abandoned) = self.state().in_flight.get_mut(&id) {
            *is_abandoned = true;
        }
    }

    /// Held over a fork.
    pub(crate) fn lock(&self) -> CallTrackerGuard<'_> {
        CallTrackerGuard(self.state())
    }

    fn state(&self) -> MutexGuard<'_, TrackerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until no call older than `id` is `should_wait` any more, `limit` at most.
    fn wait_for_older(&self, id: u64, limit: Duration, should_wait: impl Fn(bool) -> bool) {
        let is_blocked = |state: &mut TrackerState| {
            state.in_flight.range(..id).any(|(_, is_abandoned)| should_wait(*is_abandoned))
        };
        let wait_result = self.call_finished.wait_timeout_while(self.state(), limit, is_blocked);
        // Whoever waited in vain goes on, and nobody after it waits again: what hangs must not keep its remedy waiting.
        let mut state = wait_result.unwrap_or_else(PoisonError::into_inner).0;
        state.in_flight.range_mut(..id).for_each(|(_, is_abandoned)| *is_abandoned = false);
    }
}

impl CallTrackerGuard<'_> {
    /// In the child of a fork no call is under way: their threads live in the parent.
    pub(crate) fn clear(mut self) {
        self.0.in_flight.clear();
    }
}

impl InFlightCall {
    /// What `CallTracker::abandon` takes.
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Waits, for `limit` at most, for the end of all older calls that were abandoned.
    pub(crate) fn wait_for_abandoned(&self, limit: Duration) {
        self.tracker.wait_for_older(self.id, limit, |is_abandoned| is_abandoned);
    }

    /// Waits, for `limit` at most, for the end of all older calls.
    pub(crate) fn wait_for_all_older(&self, limit: Duration) {
        self.tracker.wait_for_older(self.id, limit, |_| true);
    }
}

impl Drop for InFlightCall {
    fn drop(&mut self) {
        self.tracker.state().in_flight.remove(&self.id);
        self.tracker.call_finished.notify_all();
    }
}
