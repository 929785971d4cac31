//! The registry of a node's active coordinators, and the channel through which each of them receives
//! requests.

use std::collections::BTreeMap;

use chronik_coordinator::coordinator::Coordinator;
use chronik_coordinator::groups::Groups;
use chronik_coordinator::registry::RegistryCoordinator;
use chronik_coordinator::share::ShareCoordinator;
use chronik_coordinator::transactions::TransactionCoordinator;
use chronik_replica::VerificationGuard;
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::state::fences::CoordinatorTerm;

/// A request in a coordinator's inbox.
pub(crate) struct QueuedRequest<K: Coordinator> {
    pub(crate) request: K::Request,
    /// The result of transaction verification, for a request that writes as part of a transaction.
    pub(crate) verified: Option<VerifiedTransaction>,
    /// Dropped without a reply if the coordinator stops first or drops the request.
    pub(crate) reply: oneshot::Sender<K::Reply>,
}

/// A transaction that is known to include the coordinator's partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VerifiedTransaction {
    pub(crate) producer: i64,
    pub(crate) epoch: i16,
    /// The token that was obtained from the partition before the transaction coordinator was queried. A
    /// marker of the producer that is appended in the meantime invalidates it. `None` if the transaction was
    /// already open in the partition.
    pub(crate) guard: Option<VerificationGuard>,
}

/// The active coordinators of one kind on all shards of a node.
pub(crate) struct ActiveCoordinators<K: Coordinator>(Mutex<BTreeMap<PartitionKey, Inbox<K>>>);

struct Inbox<K: Coordinator> {
    term: CoordinatorTerm,
    sender: mpsc::Sender<QueuedRequest<K>>,
}

impl<K: Coordinator> Default for ActiveCoordinators<K> {
    fn default() -> Self {
        ActiveCoordinators(Mutex::default())
    }
}

impl<K: Coordinator> ActiveCoordinators<K> {
    pub(crate) fn register(
        &self,
        key: PartitionKey,
        term: CoordinatorTerm,
        sender: mpsc::Sender<QueuedRequest<K>>,
    ) {
        self.0.lock().insert(key, Inbox { term, sender });
    }

    /// Stops a coordinator by dropping its sender. The coordinator exits when it finds its inbox closed.
    pub(crate) fn unregister(&self, key: PartitionKey) {
        self.0.lock().remove(&key);
    }

    pub(crate) fn sender(&self, key: PartitionKey) -> Option<mpsc::Sender<QueuedRequest<K>>> {
        self.0.lock().get(&key).map(|inbox| inbox.sender.clone())
    }

    /// Queues a request if `admit` accepts it for the coordinator's term, and otherwise returns it. No other request can
    /// come between the two steps. The request is dropped if the coordinator is not active or is overloaded.
    pub(crate) fn enqueue_if(
        &self,
        key: PartitionKey,
        request: QueuedRequest<K>,
        admit: &dyn Fn(CoordinatorTerm) -> bool,
    ) -> Option<QueuedRequest<K>> {
        let inboxes = self.0.lock();
        let inbox = inboxes.get(&key)?;
        if !admit(inbox.term) {
            return Some(request);
        }
        let _ = inbox.sender.try_send(request);
        None
    }

    /// Sends a request without a fence and waits for the reply. Returns `None` if the coordinator is not active, is
    /// overloaded, drops the request, or stops before it replies.
    pub(crate) async fn call(&self, key: PartitionKey, request: K::Request) -> Option<K::Reply> {
        let (reply, reply_receiver) = oneshot::channel();
        self.enqueue_if(key, QueuedRequest { request, verified: None, reply }, &|_| true);
        reply_receiver.await.ok()
    }
}

/// The active coordinators of all kinds on all shards of a node.
#[derive(Default)]
pub(crate) struct NodeCoordinators {
    pub(crate) groups: ActiveCoordinators<Groups>,
    pub(crate) transactions: ActiveCoordinators<TransactionCoordinator>,
    pub(crate) share_states: ActiveCoordinators<ShareCoordinator>,
    pub(crate) registry: ActiveCoordinators<RegistryCoordinator>,
}
