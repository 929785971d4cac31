//! The coordinators that are active on one node, and what they are asked.

use std::collections::BTreeMap;

use chronik_coordinator::coordinator::Coordinator;
use chronik_coordinator::groups::Groups;
use chronik_coordinator::share::ShareCoordinator;
use chronik_coordinator::transactions::TransactionCoordinator;
use chronik_replica::VerificationGuard;
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

/// A request on its way to a coordinator.
pub(crate) struct QueuedRequest<K: Coordinator> {
    pub(crate) request: K::Request,
    /// Present in a request that adds to a transaction: what was said of it.
    pub(crate) verified: Option<VerifiedTransaction>,
    /// Dropped without an answer if the coordinator ends first.
    pub(crate) reply: oneshot::Sender<K::Reply>,
}

/// A transaction whose coordinator has agreed that a partition is part of it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VerifiedTransaction {
    pub(crate) producer: i64,
    pub(crate) epoch: i16,
    /// Given out before the coordinator was asked; `None` if the transaction was open in the partition already.
    pub(crate) guard: Option<VerificationGuard>,
}

/// The active coordinators of one kind on one node, over all shards.
pub(crate) struct ActiveCoordinators<K: Coordinator>(
    Mutex<BTreeMap<PartitionKey, mpsc::Sender<QueuedRequest<K>>>>,
);

impl<K: Coordinator> Default for ActiveCoordinators<K> {
    fn default() -> Self {
        ActiveCoordinators(Mutex::default())
    }
}

impl<K: Coordinator> ActiveCoordinators<K> {
    pub(super) fn register(&self, key: PartitionKey, sender: mpsc::Sender<QueuedRequest<K>>) {
        self.0.lock().insert(key, sender);
    }

    /// Ends a coordinator from outside: it notices that nobody can ask it any more.
    pub(super) fn unregister(&self, key: PartitionKey) {
        self.0.lock().remove(&key);
    }

    pub(super) fn sender(&self, key: PartitionKey) -> Option<mpsc::Sender<QueuedRequest<K>>> {
        self.0.lock().get(&key).cloned()
    }

    /// Sends a request to the coordinator of a partition. `None` if it is not active, is overloaded, or ends before it
    /// responds.
    pub(super) async fn call(
        &self,
        key: PartitionKey,
        request: K::Request,
        verified: Option<VerifiedTransaction>,
    ) -> Option<K::Reply> {
        let sender = self.sender(key)?;
        let (reply, reply_receiver) = oneshot::channel();
        sender.try_send(QueuedRequest { request, verified, reply }).ok()?;
        // The coordinator ends when its last handle is dropped, so none is held while waiting.
        drop(sender);
        reply_receiver.await.ok()
    }
}

/// The active coordinators of one node, over all its shards.
#[derive(Default)]
pub(crate) struct NodeCoordinators {
    pub(super) groups: ActiveCoordinators<Groups>,
    pub(super) transactions: ActiveCoordinators<TransactionCoordinator>,
    pub(super) share_states: ActiveCoordinators<ShareCoordinator>,
}
