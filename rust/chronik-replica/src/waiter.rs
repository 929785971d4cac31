//! Wakes long polls when the state of a partition changes.
//!
//! A waiter belongs to one request and can be parked (registered) on many partitions. A wake-up is never
//! lost, because the waiter keeps the set of changed partitions until the request takes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::types::PartitionKey;
use indexmap::IndexMap;
use parking_lot::Mutex;

/// The handle of one long-polling request. It is shared with the partitions on which it is parked.
#[derive(Debug, Default)]
pub struct Waiter {
    notify: tokio::sync::Notify,
    changed: Mutex<BTreeSet<PartitionKey>>,
}

impl Waiter {
    /// Creates a waiter that is not parked on any partition yet.
    pub fn new() -> Arc<Waiter> {
        Arc::new(Waiter::default())
    }

    /// Waits until at least one partition has changed, and takes all that have.
    pub async fn wait_for_changes(&self) -> Vec<PartitionKey> {
        loop {
            let changed = self.take_changed_partitions();
            if !changed.is_empty() {
                return changed;
            }
            self.notify.notified().await;
        }
    }

    /// Takes the partitions that have changed since the last call, without waiting.
    pub fn take_changed_partitions(&self) -> Vec<PartitionKey> {
        let mut changed = self.changed.lock();
        std::mem::take(&mut *changed).into_iter().collect()
    }

    /// Records that the partition `key` has changed, and wakes the request.
    pub(crate) fn wake(&self, key: PartitionKey) {
        self.changed.lock().insert(key);
        self.notify.notify_one();
    }
}

/// The waiters parked on one partition, keyed by their memory address. A waiter stays parked until it is
/// unparked.
#[derive(Debug, Default)]
pub(crate) struct ParkedWaiters(IndexMap<usize, Arc<Waiter>>);

impl ParkedWaiters {
    /// Parks a waiter; parking it again has no effect. Returns false if the limit is reached.
    pub(crate) fn park(&mut self, waiter: &Arc<Waiter>) -> bool {
        let address = Arc::as_ptr(waiter) as usize;
        if self.0.len() >= crate::limits::PARKED_WAITERS_MAX && !self.0.contains_key(&address) {
            return false;
        }
        self.0.insert(address, Arc::clone(waiter));
        true
    }

    /// Removes a waiter; unknown ones are ignored.
    pub(crate) fn unpark(&mut self, waiter: &Arc<Waiter>) {
        self.0.swap_remove(&(Arc::as_ptr(waiter) as usize));
        if self.0.is_empty() {
            self.0 = IndexMap::new();
        }
    }

    /// Wakes all waiters and leaves them parked.
    pub(crate) fn wake_all(&self, key: PartitionKey) {
        for waiter in self.0.values() {
            waiter.wake(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::{PartitionIndex, TopicId};

    fn key(partition: i32) -> PartitionKey {
        PartitionKey::new(TopicId(1), PartitionIndex(partition))
    }

    #[test]
    fn a_wake_before_the_wait_is_not_lost() {
        let waiter = Waiter::new();
        let mut parked = ParkedWaiters::default();
        assert!(parked.park(&waiter));
        assert!(parked.park(&waiter), "parking is idempotent");
        parked.wake_all(key(1));
        parked.wake_all(key(1));
        waiter.wake(key(0));
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        assert_eq!(runtime.block_on(waiter.wait_for_changes()), vec![key(0), key(1)]);
        assert!(waiter.take_changed_partitions().is_empty());
        parked.unpark(&waiter);
        parked.wake_all(key(1));
        assert!(waiter.take_changed_partitions().is_empty(), "an unparked waiter is not woken");
    }
}
