//! The last subscription of each group of a test cluster.
//!
//! A coordinator forgets the topics of a group when its last member leaves. A test that waits for the group after it has
//! killed the application would then ignore every topic without a committed offset.
//!
//! Tests: tests/api/test_group_waits.py.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::limits;

/// The topics that each group subscribed to when a member last received an assignment.
#[derive(Debug, Default)]
pub struct Subscriptions(Mutex<Remembered>);

#[derive(Debug, Default, Clone)]
struct Remembered {
    /// The topics of each group, with the value of `changes` at which they were stored.
    groups: BTreeMap<String, (u64, Vec<String>)>,
    changes: u64,
}

impl Subscriptions {
    /// Returns the remembered topics of a group.
    pub fn topics_of(&self, group: &str) -> Vec<String> {
        self.0.lock().groups.get(group).map(|(_, topics)| topics.clone()).unwrap_or_default()
    }

    /// Replaces all groups with those of `other`.
    pub fn copy_from(&self, other: &Subscriptions) {
        let copy = other.0.lock().clone();
        *self.0.lock() = copy;
    }

    /// Replaces the topics of a group. At the limit, the older half of the groups is forgotten.
    pub(crate) fn remember(&self, group: &str, topics: Vec<String>) {
        let Remembered { groups, changes } = &mut *self.0.lock();
        *changes += 1;
        groups.insert(group.to_owned(), (*changes, topics));
        if groups.len() > limits::REMEMBERED_SUBSCRIPTIONS_MAX {
            let kept = limits::REMEMBERED_SUBSCRIPTIONS_MAX as u64 / 2;
            groups.retain(|_, (stored_at, _)| *changes - *stored_at < kept);
        }
    }

    pub(crate) fn forget(&self, group: &str) {
        self.0.lock().groups.remove(group);
    }
}
