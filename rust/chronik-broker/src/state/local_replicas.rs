//! Replica state that the shards of a node share: the registry on disk, and the progress of reconciliation.

use std::sync::{Arc, OnceLock};

use chronik_log::ReplicaRegistry;
use chronik_wire::types::Offset;
use parking_lot::Mutex;

use crate::state::cluster::shared_view::SharedView;

/// The replica registry of a node, and the reconciliation progress of each of its shards.
pub(crate) struct LocalReplicas {
    registry: OnceLock<Arc<ReplicaRegistry>>,
    /// For each shard, the metadata offset that its replicas have been reconciled with.
    reconciled_offsets: Mutex<Vec<Offset>>,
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
        LocalReplicas { registry: OnceLock::new(), reconciled_offsets, view, wake }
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

    /// Wakes the I/O layer, where a task may be waiting for the replicas of another shard.
    pub(crate) fn wake_io_layer(&self) {
        (self.wake)();
    }
}
