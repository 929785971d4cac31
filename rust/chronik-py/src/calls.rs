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
pub(crate) struct Calls {
    /// Not a `parking_lot` mutex: the child of a `fork` uses it (see `chronik_node::fork`).
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    next_id: u64,
    running: BTreeMap<u64, bool>,
}

/// Keeps calls from beginning and ending.
pub(crate) struct CallsGuard<'a>(MutexGuard<'a, State>);

/// Clusters of the process that start or end. A new one may want the ports of one that was abandoned meanwhile.
pub(crate) fn endings() -> &'static Arc<Calls> {
    static ENDINGS: LazyLock<Arc<Calls>> = LazyLock::new(Arc::default);
    &ENDINGS
}

/// A call under way; it ends when this is dropped.
#[derive(Debug)]
pub(crate) struct Call {
    calls: Arc<Calls>,
    id: u64,
}

impl Calls {
    /// One more call.
    pub(crate) fn begin(self: &Arc<Self>) -> Call {
        let mut state = self.state();
        let id = state.next_id;
        state.next_id += 1;
        state.running.insert(id, false);
        Call { calls: Arc::clone(self), id }
    }

    /// Whether no call is under way.
    pub(crate) fn are_over(&self) -> bool {
        self.state().running.is_empty()
    }

    /// Nobody waits for this call any more. Nothing happens if it has ended.
    pub(crate) fn abandon(&self, number: u64) {
        if let Some(is_abandoned) = self.state().running.get_mut(&number) {
            *is_abandoned = true;
        }
    }

    /// Held over a fork.
    pub(crate) fn hold(&self) -> CallsGuard<'_> {
        CallsGuard(self.state())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until no call older than `number` is `meant` any more, `limit` at most.
    fn wait_for_older(&self, number: u64, limit: Duration, meant: impl Fn(bool) -> bool) {
        let is_blocked =
            |state: &mut State| state.running.range(..number).any(|(_, is_abandoned)| meant(*is_abandoned));
        let waited = self.ended.wait_timeout_while(self.state(), limit, is_blocked);
        // Whoever waited in vain goes on, and nobody after it waits again: what hangs must not keep its remedy waiting.
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        state.running.range_mut(..number).for_each(|(_, is_abandoned)| *is_abandoned = false);
    }
}

impl CallsGuard<'_> {
    /// In the child of a fork no call is under way: their threads live in the parent.
    pub(crate) fn forget(mut self) {
        self.0.running.clear();
    }
}

impl Call {
    /// What `Calls::abandon` takes.
    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// Waits, for `limit` at most, for the end of all older calls that were abandoned.
    pub(crate) fn wait_for_abandoned(&self, limit: Duration) {
        self.calls.wait_for_older(self.id, limit, |is_abandoned| is_abandoned);
    }

    /// Waits, for `limit` at most, for the end of all older calls.
    pub(crate) fn wait_for_all(&self, limit: Duration) {
        self.calls.wait_for_older(self.id, limit, |_| true);
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.calls.state().running.remove(&self.id);
        self.calls.ended.notify_all();
    }
}
