//! Rate-limited logging of authorization events. Clients retry a denied request indefinitely, so logging
//! every denial would flood the log.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_security::{AclDecision, AclRequester, Operation, Printable, ResourceType};
use parking_lot::Mutex;

use crate::limits;

/// Limits the authorization log lines of one node.
#[derive(Default)]
pub(crate) struct AuditLog {
    /// The number of occurrences of each event. The key is a hash, because clients control the length of
    /// resource names.
    counts: Mutex<BTreeMap<u64, u64>>,
    budget: Mutex<LineBudget>,
}

/// Limits the lines per time window, because a single request can cause thousands of distinct denials.
#[derive(Default)]
struct LineBudget {
    window_start_ms: u64,
    /// Lines requested in this window, including those that were dropped.
    requested: u64,
}

impl LineBudget {
    /// Counts one line against the budget, and returns whether it may be written.
    fn try_take(&mut self) -> bool {
        self.requested += 1;
        self.requested <= limits::DENIAL_LINES_PER_WINDOW_MAX
    }

    /// Starts a new window if the current one has ended. Returns the number of lines dropped in the ended
    /// window, or 0.
    fn roll_window_if_due(&mut self, now_ms: u64) -> u64 {
        if now_ms.saturating_sub(self.window_start_ms) < limits::DENIAL_WINDOW_MS {
            return 0;
        }
        self.window_start_ms = now_ms;
        std::mem::take(&mut self.requested).saturating_sub(limits::DENIAL_LINES_PER_WINDOW_MAX)
    }
}

impl AuditLog {
    /// Logs a denial unless the line budget is spent. Repetitions of the same denial are sampled after the
    /// first few, and the logged `count` includes those that were skipped.
    pub(crate) fn log_denial(
        &self,
        AclRequester { principal, host, .. }: AclRequester<'_>,
        (operation, resource, name): (Operation, ResourceType, &str),
        rule: AclDecision<'_>,
    ) {
        let count = self.count_occurrence((principal, host, operation as u8, resource as u8, name));
        let is_due = count <= limits::DENIALS_ALWAYS_LOGGED || count.is_multiple_of(limits::DENIALS_PER_LINE);
        if is_due && self.budget.lock().try_take() {
            let (principal, name) = (Printable(principal), Printable(name));
            tracing::info!(%principal, %host, ?operation, ?resource, %name, %rule, count, "authorization denied");
        }
    }

    /// Renews the budget when its window has ended, and reports the denials that exceeded it.
    pub(crate) fn renew_line_budget(&self, now_ms: u64) {
        let dropped = self.budget.lock().roll_window_if_due(now_ms);
        if dropped > 0 {
            tracing::warn!(
                "{dropped} denials were not logged, because a node logs at most {} per {} ms",
                limits::DENIAL_LINES_PER_WINDOW_MAX,
                limits::DENIAL_WINDOW_MS
            );
        }
    }

    /// Warns once that an ACL, a quota or `super.users` refers to `principal` by `legacy`, its name in
    /// release 0.1.
    pub(super) fn warn_of_legacy_name_once(&self, principal: &str, legacy: &str) {
        if self.count_occurrence((principal, legacy)) == 1 {
            tracing::warn!(
                "an ACL, a quota or super.users names {}, as release 0.1 did; replace it with {}, the form that \
                 Apache Kafka uses, after all nodes are upgraded",
                Printable(legacy),
                Printable(principal)
            );
        }
    }

    fn count_occurrence(&self, event: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        event.hash(&mut hasher);
        let (key, mut counts) = (hasher.finish(), self.counts.lock());
        if counts.len() >= limits::AUDIT_EVENTS_MAX && !counts.contains_key(&key) {
            counts.clear();
        }
        *counts.entry(key).and_modify(|count| *count += 1).or_insert(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_is_renewed_once_per_window() {
        let mut budget = LineBudget::default();
        let lines = limits::DENIAL_LINES_PER_WINDOW_MAX;
        assert!((0..lines).all(|_| budget.try_take()));
        assert!(!budget.try_take());
        assert_eq!(budget.roll_window_if_due(limits::DENIAL_WINDOW_MS - 1), 0);
        assert!(!budget.try_take());
        assert_eq!(budget.roll_window_if_due(limits::DENIAL_WINDOW_MS), 2);
        assert!(budget.try_take());
        assert_eq!(budget.roll_window_if_due(2 * limits::DENIAL_WINDOW_MS), 0);
    }
}
