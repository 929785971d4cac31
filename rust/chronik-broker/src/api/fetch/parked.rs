//! Lets a request wait until a partition changes: its high watermark, its log start offset or its leader.
//! Long polls and DeleteRecords use this instead of polling the replica.

use std::sync::Arc;

use chronik_replica::Waiter;
use chronik_wire::types::PartitionKey;

use crate::state::hosts::Hosts;

/// A waiter that is registered ("parked") at the replicas of some partitions. Dropping it removes the
/// registrations, so that a cancelled request does not leak them.
pub(crate) struct ParkedWaiter {
    hosts: Hosts,
    keys: Vec<PartitionKey>,
    /// Is woken when one of the partitions changes.
    pub(crate) waiter: Arc<Waiter>,
}

impl ParkedWaiter {
    /// Registers a new waiter at the replica of each partition in `keys`.
    pub(crate) async fn new(hosts: Hosts, keys: Vec<PartitionKey>) -> ParkedWaiter {
        let parked = ParkedWaiter { hosts, keys, waiter: Waiter::new() };
        for key in &parked.keys {
            let (key, waiter) = (*key, Arc::clone(&parked.waiter));
            // Ignore failures. If the replica no longer exists, the caller's next read reports that. If the
            // replica already has too many waiters, this partition does not wake the request.
            let _ = parked.hosts.run_on_host(key, move |host| host.park_waiter(key, &waiter)).await;
        }
        parked
    }
}

impl Drop for ParkedWaiter {
    fn drop(&mut self) {
        for key in &self.keys {
            let (key, waiter) = (*key, Arc::clone(&self.waiter));
            drop(self.hosts.run_on_host(key, move |host| host.unpark_waiter(key, &waiter)));
        }
    }
}
