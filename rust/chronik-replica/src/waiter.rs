//! Records for each [`Watch`](crate::Watch) which of its partitions have changed.
//!
//! A wake-up is never lost, because a waiter keeps the set of changed partitions until its watch takes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::PartitionKey;
use indexmap::IndexMap;
use parking_lot::Mutex;

/// The part of a watch that is shared with the partitions on which it is parked (registered).
#[derive(Debug, Default)]
pub(crate) struct Waiter {
    notify: tokio::sync::Notify,
    changed: Mutex<BTreeSet<PartitionKey>>,
}

impl Waiter {
    /// Completes once the waiter has been woken since the previous wait completed.
    pub(crate) async fn wait_for_wake(&self) {
        self.notify.notified().await;
    }

    pub(crate) fn take_changed_partitions(&self) -> Vec<PartitionKey> {
        std::mem::take(&mut *self.changed.lock()).into_iter().collect()
    }
}

/// The waiters that are parked on each partition, keyed by their memory address. The broker's limits on fetch
/// sessions and on requests in flight bound their number.
#[derive(Debug, Default)]
pub(crate) struct ParkedWaiters(BTreeMap<PartitionKey, IndexMap<usize, Arc<Waiter>>>);

impl ParkedWaiters {
    /// Parks a waiter; parking it again has no effect.
    pub(crate) fn park(&mut self, key: PartitionKey, waiter: &Arc<Waiter>) {
        self.0.entry(key).or_default().insert(Arc::as_ptr(waiter) as usize, Arc::clone(waiter));
    }

    /// Removes a waiter; unknown ones are ignored.
    pub(crate) fn unpark(&mut self, key: PartitionKey, waiter: &Arc<Waiter>) {
        if let Some(waiters) = self.0.get_mut(&key) {
            waiters.swap_remove(&(Arc::as_ptr(waiter) as usize));
            if waiters.is_empty() {
                self.0.remove(&key);
            }
        }
    }

    /// Records a change in the partition's waiters, and leaves them parked.
    pub(crate) fn mark(&self, key: PartitionKey) {
        for waiter in self.0.get(&key).into_iter().flat_map(IndexMap::values) {
            waiter.changed.lock().insert(key);
        }
    }

    /// Records a change in the partition's waiters and wakes them. A waiter is parked again only when its watch
    /// takes the change, so an abandoned fetch session does not slow down later writes.
    pub(crate) fn wake(&mut self, key: PartitionKey) {
        for waiter in self.0.remove(&key).into_iter().flat_map(IndexMap::into_values) {
            waiter.changed.lock().insert(key);
            waiter.notify.notify_one();
        }
    }
}
