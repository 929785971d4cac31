//! The hard state of a coordinator partition. Every replica applies the committed records to it, and a new
//! coordinator starts from a copy of it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};
use chronik_log::Index;
use chronik_replica::{StateMachine, StateMachineError};
use chronik_wire::batch::{BatchView, ControlMarker};
use chronik_wire::codec::DecodeErrorKind;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionKey};
use parking_lot::RwLock;
use tokio::sync::mpsc;

/// A transaction marker that the replica has applied. The active coordinator must be notified of markers,
/// because it does not append them itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MarkerApplied {
    pub(super) transaction: OpenTransaction,
    pub(super) committed: bool,
}

/// The hard state of one partition on one node.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorPartition<S> {
    /// Only this shard writes it, a whole batch at a time. Other threads read the Schema Registry's state.
    state: Arc<RwLock<S>>,
    /// Sends applied markers to the active coordinator, if there is one.
    marker_sender: RefCell<Option<mpsc::UnboundedSender<MarkerApplied>>>,
    /// The epoch in which this node leads the partition; `None` if it is not the leader.
    pub(super) leader_epoch: Cell<Option<LeaderEpoch>>,
    /// Whether the task that runs this partition's coordinator exists. The coordinator may still be starting.
    pub(super) is_running: Cell<bool>,
}

/// The coordinator partitions of one shard.
#[derive(Debug)]
pub(crate) struct CoordinatorPartitions<S>(RefCell<BTreeMap<PartitionKey, Rc<CoordinatorPartition<S>>>>);

impl<S> Default for CoordinatorPartitions<S> {
    fn default() -> Self {
        CoordinatorPartitions(RefCell::default())
    }
}

impl<S: CoordinatorState> CoordinatorPartitions<S> {
    /// Registers a partition with an empty state, and returns the state machine for its replica, which is
    /// about to be opened.
    pub(crate) fn create_state_machine(&self, key: PartitionKey, on_size: OnSize) -> Box<dyn StateMachine> {
        let partition = Rc::new(CoordinatorPartition::default());
        self.0.borrow_mut().insert(key, Rc::clone(&partition));
        Box::new(PartitionStateMachine { key, partition, on_size })
    }

    pub(super) fn get(&self, key: PartitionKey) -> Option<Rc<CoordinatorPartition<S>>> {
        self.0.borrow().get(&key).cloned()
    }

    /// Drops the state of a partition whose replica was removed.
    pub(crate) fn remove(&self, key: PartitionKey) {
        self.0.borrow_mut().remove(&key);
    }
}

impl<S: CoordinatorState> CoordinatorPartition<S> {
    pub(super) fn shared_state(&self) -> Arc<RwLock<S>> {
        Arc::clone(&self.state)
    }

    /// Returns a copy of the current state, and a receiver for every marker that is applied from now on.
    pub(super) fn clone_state_and_subscribe_to_markers(&self) -> (S, mpsc::UnboundedReceiver<MarkerApplied>) {
        // The channel holds at most the markers of one turn, because the coordinator drains it before doing
        // anything else.
        let (marker_sender, markers) = mpsc::unbounded_channel();
        self.marker_sender.replace(Some(marker_sender));
        (self.state.read().clone(), markers)
    }

    fn notify_marker(&self, marker: MarkerApplied) {
        let is_closed = match &*self.marker_sender.borrow() {
            Some(marker_sender) => marker_sender.send(marker).is_err(),
            None => false,
        };
        if is_closed {
            self.marker_sender.replace(None);
        }
    }
}

/// Returns a state machine for a coordinator partition that no broker runs, and the state that it builds.
pub fn offline_coordinator<S: CoordinatorState>(
    key: PartitionKey,
) -> (Box<dyn StateMachine>, Arc<RwLock<S>>) {
    let partition = Rc::new(CoordinatorPartition::default());
    let state = partition.shared_state();
    (Box::new(PartitionStateMachine { key, partition, on_size: Box::new(|_| {}) }), state)
}

/// Receives the memory of a partition's state, in bytes, after each change.
pub(crate) type OnSize = Box<dyn FnMut(usize)>;

/// The state machine to which the replica of a coordinator partition applies its committed batches.
struct PartitionStateMachine<S> {
    key: PartitionKey,
    partition: Rc<CoordinatorPartition<S>>,
    on_size: OnSize,
}

impl<S: CoordinatorState> PartitionStateMachine<S> {
    fn report_size(&mut self) {
        let bytes = self.partition.state.read().memory_bytes();
        (self.on_size)(bytes);
    }

    fn apply_batch(&self, batch: &Bytes) -> Result<(), String> {
        let view = BatchView::parse(batch.clone()).map_err(|error| error.to_string())?;
        let header = *view.header();
        let attributes = header.attributes;
        let transaction = attributes
            .is_transactional()
            .then_some(OpenTransaction { producer: header.producer_id, epoch: header.producer_epoch });
        let mut state = self.partition.state.write();
        for record in view.records().map_err(|error| error.to_string())? {
            let record = record.map_err(|error| error.to_string())?;
            let key = record.key.unwrap_or_default();
            if attributes.is_control() {
                if let (Some(transaction), Some(marker)) = (transaction, ControlMarker::from_key(&key)) {
                    let committed = marker == ControlMarker::Commit;
                    state.apply_marker(transaction, committed);
                    self.partition.notify_marker(MarkerApplied { transaction, committed });
                }
                continue;
            }
            let coordinator_record = CoordinatorRecord { key, value: record.value };
            match state.apply(&coordinator_record, record.offset, record.timestamp, transaction) {
                // The record was decoded, and every release rejects it in the same way, so skipping it keeps
                // the replicas consistent.
                Err(error) if matches!(error.kind, DecodeErrorKind::Inconsistent(_)) => {
                    tracing::error!(key = ?self.key, offset = record.offset.0, %error,
                        "a coordinator record contradicts the coordinator's state and has no effect");
                }
                result => result.map_err(|error| error.to_string())?,
            }
        }
        Ok(())
    }
}

impl<S: CoordinatorState> StateMachine for PartitionStateMachine<S> {
    fn apply(&mut self, batch: &Bytes, base_offset: Offset, _index: Index) -> Result<(), StateMachineError> {
        self.apply_batch(batch).map_err(|error| {
            StateMachineError(format!("cannot decode the coordinator batch at offset {base_offset}: {error}"))
        })?;
        self.report_size();
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        self.partition.state.read().snapshot()
    }

    fn defer_snapshot(&self) -> Option<chronik_log::StateEncoder> {
        let state = self.partition.state.read();
        // The copy shares its entries. Only encoding shows whether a larger state can be stored.
        let copy = (state.stored_bytes() <= chronik_wire::limits::MAX_STORED_STATE_BYTES / 2)
            .then(|| state.clone())?;
        Some(Arc::new(move || copy.snapshot()))
    }

    fn stored_bytes(&self) -> usize {
        self.partition.state.read().stored_bytes()
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError> {
        let restored = S::restore(snapshot)
            .map_err(|error| StateMachineError(format!("cannot decode the coordinator snapshot: {error}")))?;
        *self.partition.state.write() = restored;
        self.report_size();
        Ok(())
    }
}
