//! The replicas of a host, and what they share. A replica that panics is stopped with its error, and the others go on.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_wire::types::PartitionKey;

use crate::replica::Replica;
use crate::shared::Shared;

/// The replicas of a host.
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

    /// The partitions, in order.
    pub(super) fn keys(&self) -> impl Iterator<Item = PartitionKey> + '_ {
        self.by_key.keys().copied()
    }

    /// Whether the log of one lies in this directory.
    pub(super) fn dirs(&self) -> impl Iterator<Item = &str> {
        self.by_key.values().map(|replica| replica.dir())
    }

    pub(super) fn add(&mut self, replica: Replica) {
        self.by_key.insert(replica.key(), Box::new(replica));
    }

    /// Takes a replica out; the host knows nothing of it any more.
    pub(super) fn remove(&mut self, key: PartitionKey) -> Option<Box<Replica>> {
        let replica = self.by_key.remove(&key)?;
        self.shared.forget(key);
        Some(replica)
    }

    /// Runs `f` on a replica and contains its panics: raft asserts its invariants, and one broken group must not
    /// take the others down.
    pub(super) fn with<R>(
        &mut self,
        key: PartitionKey,
        f: impl FnOnce(&mut Replica, &mut Shared) -> R,
    ) -> Option<R> {
        let replica = self.by_key.get_mut(&key)?;
        let shared = &mut self.shared;
        match catch_unwind(AssertUnwindSafe(|| f(replica, shared))) {
            Ok(result) => Some(result),
            Err(panic) => {
                let reason = panic_stop_reason(panic.as_ref());
                let stopped = catch_unwind(AssertUnwindSafe(|| replica.stop(reason, shared)));
                if stopped.is_err() {
                    // Not even its waiters can be answered in order; dropping it answers them.
                    self.remove(key);
                }
                None
            }
        }
    }

    /// The same with each.
    pub(super) fn with_each(&mut self, mut f: impl FnMut(&mut Replica, &mut Shared)) {
        for key in self.keys().collect::<Vec<_>>() {
            self.with(key, &mut f);
        }
    }
}

/// Why a replica that panicked is stopped.
pub(super) fn panic_stop_reason(panic: &(dyn std::any::Any + Send)) -> String {
    format!("broken invariant: {}", panic_text(panic))
}

pub(super) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("panic without a message").to_owned()
}
