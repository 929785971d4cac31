//! The timers of all groups, on the broker clock. Timers with the same deadline fire in an order that does
//! not depend on when they were set.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The kind of a timer. Per-member timers hold the member id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Ends the join phase of a classic rebalance, or the initial rebalance delay of a streams group.
    Rebalance,
    /// The deadline for the members of a classic group to send SyncGroup.
    Sync,
    /// A member's session timeout.
    Session(Arc<str>),
    /// The deadline for a client to join with the member id that it was assigned.
    PendingMember(Arc<str>),
    /// The deadline for a member of a consumer or streams group to revoke partitions or tasks.
    Revocation(Arc<str>),
    /// The deadline for a classic member of a consumer group to rejoin.
    ClassicJoin(Arc<str>),
    /// The deadline for a classic member of a consumer group to send SyncGroup.
    ClassicSync(Arc<str>),
}

/// The timers of all groups, with at most one of each kind per group or member.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    by_time: BTreeSet<(i64, Arc<str>, Timer)>,
    by_group: BTreeMap<(Arc<str>, Timer), i64>,
}

impl Timers {
    /// Sets a timer, replacing its previous deadline if it is already set.
    pub(crate) fn set(&mut self, group: &Arc<str>, timer: Timer, at_ms: i64) {
        self.cancel(group, timer.clone());
        self.by_time.insert((at_ms, group.clone(), timer.clone()));
        self.by_group.insert((group.clone(), timer), at_ms);
    }

    pub(crate) fn is_set(&self, group: &Arc<str>, timer: Timer) -> bool {
        self.by_group.contains_key(&(group.clone(), timer))
    }

    pub(crate) fn cancel(&mut self, group: &Arc<str>, timer: Timer) {
        if let Some((key, at_ms)) = self.by_group.remove_entry(&(group.clone(), timer)) {
            let (group, timer) = key;
            self.by_time.remove(&(at_ms, group, timer));
        }
    }

    /// Cancels all timers of a group.
    pub(crate) fn cancel_group(&mut self, group: &Arc<str>) {
        // `Rebalance` sorts before all other timers, so the range starts at the group's first timer.
        let entries = self.by_group.range((group.clone(), Timer::Rebalance)..);
        let timers: Vec<Timer> =
            entries.take_while(|((name, _), _)| name == group).map(|((_, timer), _)| timer.clone()).collect();
        for timer in timers {
            self.cancel(group, timer);
        }
    }

    /// Returns the earliest deadline.
    pub(crate) fn next_deadline_ms(&self) -> Option<i64> {
        self.by_time.first().map(|(at_ms, _, _)| *at_ms)
    }

    /// Removes and returns the earliest timer if it is due at `now_ms`.
    pub(crate) fn take_due(&mut self, now_ms: i64) -> Option<(Arc<str>, Timer)> {
        let (at_ms, group, timer) = self.by_time.first()?.clone();
        if at_ms > now_ms {
            return None;
        }
        self.cancel(&group, timer.clone());
        Some((group, timer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_once_in_order_and_can_be_replaced_or_cancelled() {
        let (a, b): (Arc<str>, Arc<str>) = ("a".into(), "b".into());
        let mut timers = Timers::default();
        timers.set(&a, Timer::Sync, 5);
        timers.set(&b, Timer::Session("m".into()), 3);
        timers.set(&a, Timer::Sync, 1);
        timers.set(&b, Timer::Rebalance, 3);
        assert_eq!(timers.next_deadline_ms(), Some(1));
        assert_eq!(timers.take_due(0), None);
        assert_eq!(timers.take_due(1), Some((a.clone(), Timer::Sync)));
        timers.set(&a, Timer::PendingMember("p".into()), 9);
        timers.cancel_group(&b);
        assert_eq!(timers.take_due(9), Some((a.clone(), Timer::PendingMember("p".into()))));
        assert_eq!((timers.take_due(9), timers.next_deadline_ms()), (None, None));
    }
}
