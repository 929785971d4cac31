//! Holds the replicas of a host and the state that they share, and isolates their panics: a replica that
//! panics is stopped, and the others continue.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_wire::types::PartitionKey;

use crate::replica::Replica;
use crate::shared::Shared;

/// The open replicas of a host, by partition, and their shared state.
pub(super) struct Replicas {
    by_key: BTreeMap<PartitionKey, Box<Replica>>,
    pub(super) shared: Shared,
}

impl Replicas {
    pub(super) fn new(shared: Shared) -> Replicas {
        Replicas { by_key: BTreeMap::new(), shared }
    }

    pub(super) fn contains(&self, key: PartitionKey) -> bool {
        self.by_key.contains_key(&key)
    }

    pub(super) fn get(&self, key: PartitionKey) -> Option<&Replica> {
        self.by_key.get(&key).map(Box::as_ref)
    }

    /// Returns the partitions, in key order.
    pub(super) fn keys(&self) -> impl Iterator<Item = PartitionKey> + '_ {
        self.by_key.keys().copied()
    }

    /// Returns the replicas, in key order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Replica> + Clone {
        self.by_key.values().map(Box::as_ref)
    }

    /// Returns the log directories of all replicas.
    pub(super) fn dirs(&self) -> impl Iterator<Item = &str> {
        self.by_key.values().map(|replica| replica.dir())
    }

    pub(super) fn add(&mut self, replica: Replica) {
        self.by_key.insert(replica.key(), Box::new(replica));
    }

    /// Removes a replica, including its entries in the work queues and its pending reports.
    pub(super) fn remove(&mut self, key: PartitionKey) -> Option<Box<Replica>> {
        let mut replica = self.by_key.remove(&key)?;
        self.shared.forget_replica(key);
        replica.withdraw_leadership(None, &mut self.shared);
        Some(replica)
    }

    /// Runs `f` on a replica and publishes its status. Returns `None` if there is no such replica or if `f`
    /// panics. A panic stops only that replica: Raft asserts its invariants, and one broken group must not take
    /// down the others.
    pub(super) fn with_replica<R>(
        &mut self,
        key: PartitionKey,
        f: impl FnOnce(&mut Replica, &mut Shared) -> R,
    ) -> Option<R> {
        let replica = self.by_key.get_mut(&key)?;
        let shared = &mut self.shared;
        let run = || {
            let result = f(replica, shared);
            replica.refresh_status(shared);
            result
        };
        match catch_unwind(AssertUnwindSafe(run)) {
            Ok(result) => Some(result),
            Err(panic) => {
                let reason = panic_stop_reason(panic.as_ref());
                let stopped = catch_unwind(AssertUnwindSafe(|| {
                    replica.stop(reason, shared);
                    replica.refresh_status(shared);
                }));
                if stopped.is_err() {
                    // Stopping panicked too. Dropping the replica closes the channels of its pending
                    // requests, which fails them.
                    self.remove(key);
                }
                None
            }
        }
    }

    /// Runs `f` on every replica, isolating panics as [`with_replica`](Self::with_replica) does.
    pub(super) fn for_each_replica(&mut self, mut f: impl FnMut(&mut Replica, &mut Shared)) {
        for key in self.keys().collect::<Vec<_>>() {
            self.with_replica(key, &mut f);
        }
    }
}

/// Formats the stop reason for a replica that panicked.
pub(super) fn panic_stop_reason(panic: &(dyn std::any::Any + Send)) -> String {
    format!("broken invariant: {}", panic_text(panic))
}

pub(super) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("panic without a message").to_owned()
}
