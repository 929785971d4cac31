//! The timers of the transaction coordinator, with at most one deadline per transactional ID.
//!
//! The meaning of a deadline depends on the status: an open transaction times out, an EndTxn stops waiting
//! for the markers of a prepared transaction, or an idle transactional ID expires. These statuses exclude
//! each other, so one deadline is enough.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Deadlines on the broker clock, in milliseconds.
#[derive(Debug, Default)]
pub(crate) struct TimerQueue {
    by_time: BTreeSet<(i64, Arc<str>)>,
    by_id: BTreeMap<Arc<str>, i64>,
}

impl TimerQueue {
    /// Sets or, with `None`, clears the deadline of a transactional id.
    pub(crate) fn set(&mut self, id: &Arc<str>, deadline_ms: Option<i64>) {
        if let Some(before) = self.by_id.remove(id) {
            self.by_time.remove(&(before, id.clone()));
        }
        if let Some(deadline_ms) = deadline_ms {
            self.by_id.insert(id.clone(), deadline_ms);
            self.by_time.insert((deadline_ms, id.clone()));
        }
        assert_eq!(self.by_id.len(), self.by_time.len(), "both indexes hold the same deadlines");
    }

    /// Returns the deadline of a transactional ID.
    pub(crate) fn get(&self, id: &str) -> Option<i64> {
        self.by_id.get(id).copied()
    }

    /// Returns the earliest deadline.
    pub(crate) fn next_deadline_ms(&self) -> Option<i64> {
        self.by_time.first().map(|(deadline_ms, _)| *deadline_ms)
    }

    /// Removes the earliest deadline if it has been reached, and returns its transactional ID.
    pub(crate) fn take_due(&mut self, now_ms: i64) -> Option<Arc<str>> {
        if self.next_deadline_ms()? > now_ms {
            return None;
        }
        let (_, id) = self.by_time.pop_first()?;
        self.by_id.remove(&id);
        Some(id)
    }
}
