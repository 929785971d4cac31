//! Replica state that the shards of a node share: the registry on disk, and the progress of reconciliation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use chronik_log::{LogError, ReplicaRegistry, Salvage};
use chronik_wire::types::{Offset, PartitionKey};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use crate::state::cluster::shared_view::SharedView;

/// A salvage that a shard must apply between two reconciliation passes, when nothing else opens the log.
pub(crate) struct SalvageRequest {
    pub(crate) key: PartitionKey,
    pub(crate) salvage: Salvage,
    pub(crate) done: oneshot::Sender<Result<(), LogError>>,
}

/// The replica registry of a node, and the reconciliation progress of each of its shards.
pub(crate) struct LocalReplicas {
    registry: OnceLock<Arc<ReplicaRegistry>>,
    /// For each shard, the metadata offset that its replicas have been reconciled with.
    reconciled_offsets: Mutex<Vec<Offset>>,
    /// The partitions whose replicas were corrupt at a start with `node/accept-data-loss`, until they are repaired.
    accepted_losses: Mutex<BTreeSet<PartitionKey>>,
    /// The partitions whose replicas have stopped, or have not opened, because they are corrupt.
    corrupt: Mutex<BTreeSet<PartitionKey>>,
    /// The offsets at which replicas continue after an accepted loss, until the controller has recorded them.
    pub(crate) lost_ends: watch::Sender<BTreeMap<PartitionKey, Offset>>,
    salvage_queues: Mutex<BTreeMap<usize, mpsc::Sender<SalvageRequest>>>,
    view: Arc<SharedView>,
    wake: Arc<dyn Fn() + Send + Sync>,
}

impl LocalReplicas {
    pub(crate) fn new(
        shards: usize,
        view: Arc<SharedView>,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> LocalReplicas {
        let reconciled_offsets = Mutex::new(vec![Offset::UNKNOWN; shards.max(1)]);
        LocalReplicas {
            registry: OnceLock::new(),
            reconciled_offsets,
            accepted_losses: Mutex::default(),
            corrupt: Mutex::default(),
            lost_ends: watch::Sender::default(),
            salvage_queues: Mutex::default(),
            view,
            wake,
        }
    }

    /// Sets the replica registry. Shard 0 does so once, before it opens the metadata replica.
    pub(crate) fn set_registry(&self, registry: ReplicaRegistry) {
        assert!(self.registry.set(Arc::new(registry)).is_ok(), "a node opens its data directory once");
    }

    /// Returns the registry of the replicas that this node has created on its disk. It is set before any
    /// metadata is applied.
    pub(crate) fn registry(&self) -> &Arc<ReplicaRegistry> {
        self.registry.get().expect("the registry is opened before the metadata replica")
    }

    /// Records that the replicas of `shard` match the metadata at `offset`, and notifies the subscribers of the view.
    pub(crate) fn set_reconciled(&self, shard: usize, offset: Offset) {
        if let Some(reconciled) = self.reconciled_offsets.lock().get_mut(shard) {
            *reconciled = offset;
        }
        self.view.notify();
    }

    /// Whether all shards have been reconciled with the metadata at `offset` or later.
    pub(crate) fn has_reconciled(&self, offset: Offset) -> bool {
        self.reconciled_offsets.lock().iter().all(|reconciled| *reconciled >= offset)
    }

    pub(crate) fn accept_loss(&self, key: PartitionKey) {
        self.accepted_losses.lock().insert(key);
    }

    /// Has the controller record that the partition continues at `end`.
    pub(crate) fn report_loss(&self, key: PartitionKey, end: Offset) {
        self.lost_ends.send_modify(|ends| {
            let known = ends.entry(key).or_insert(end);
            *known = end.min(*known);
        });
    }

    pub(crate) fn is_loss_accepted(&self, key: PartitionKey) -> bool {
        self.accepted_losses.lock().contains(&key)
    }

    /// Ends the operator's consent, which must not apply to later corruption.
    pub(crate) fn forget_accepted_loss(&self, key: PartitionKey) {
        self.accepted_losses.lock().remove(&key);
    }

    pub(crate) fn set_corrupt(&self, key: PartitionKey, is_corrupt: bool) {
        match is_corrupt {
            true => self.corrupt.lock().insert(key),
            false => self.corrupt.lock().remove(&key),
        };
    }

    pub(crate) fn is_corrupt(&self, key: PartitionKey) -> bool {
        self.corrupt.lock().contains(&key)
    }

    pub(crate) fn open_salvage_queue(&self, shard: usize) -> mpsc::Receiver<SalvageRequest> {
        let (sender, receiver) = mpsc::channel(1);
        self.salvage_queues.lock().insert(shard, sender);
        receiver
    }

    /// Has `shard` apply a salvage and reopen the replica. Returns false if the replica has changed since it was planned.
    pub(crate) async fn request_salvage(
        &self,
        shard: usize,
        key: PartitionKey,
        salvage: Salvage,
    ) -> Result<bool, LogError> {
        let Some(queue) = self.salvage_queues.lock().get(&shard).cloned() else { return Ok(false) };
        let (done, result) = oneshot::channel();
        // If the shard has stopped, the request is dropped together with `done`.
        let _ = queue.send(SalvageRequest { key, salvage, done }).await;
        result.await.map_or(Ok(false), |applied| applied.map(|()| true))
    }

    /// Wakes the I/O layer, where a task may be waiting for the replicas of another shard.
    pub(crate) fn wake_io_layer(&self) {
        (self.wake)();
    }
}
