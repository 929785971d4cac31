//! The hard state of a coordinator partition: the replica applies committed records to it, a new coordinator begins
//! with it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use chronik_coordinator::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};
use chronik_log::Index;
use chronik_replica::{StateMachine, StateMachineError};
use chronik_wire::batch::{BatchView, ControlMarker};
use chronik_wire::codec::DecodeErrorKind;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionKey};
use tokio::sync::mpsc;

/// What a replica has applied that its coordinator did not append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MarkerApplied {
    pub(super) transaction: OpenTransaction,
    pub(super) committed: bool,
}

/// The hard state of one partition at one node.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorPartition<S> {
    state: RefCell<S>,
    /// Of the active coordinator, while there is one.
    marker_sender: RefCell<Option<mpsc::UnboundedSender<MarkerApplied>>>,
    /// The epoch in which this node leads the partition.
    pub(super) leader_epoch: Cell<Option<LeaderEpoch>>,
    /// A coordinator is active, or about to be.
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

impl<S: CoordinatorState + 'static> CoordinatorPartitions<S> {
    /// The machine for a replica that is about to be opened, with an empty state.
    pub(crate) fn create_state_machine(&self, key: PartitionKey) -> Box<dyn StateMachine> {
        let partition = Rc::new(CoordinatorPartition::default());
        self.0.borrow_mut().insert(key, Rc::clone(&partition));
        Box::new(PartitionStateMachine { key, partition })
    }

    pub(super) fn get(&self, key: PartitionKey) -> Option<Rc<CoordinatorPartition<S>>> {
        self.0.borrow().get(&key).cloned()
    }

    /// The replica is gone.
    pub(crate) fn remove(&self, key: PartitionKey) {
        self.0.borrow_mut().remove(&key);
    }
}

impl<S: CoordinatorState> CoordinatorPartition<S> {
    /// A copy of the state as of now, and every marker that is applied from now on.
    pub(super) fn subscribe(&self) -> (S, mpsc::UnboundedReceiver<MarkerApplied>) {
        // Bounded by what one turn applies: the coordinator takes all of it before it does anything else.
        let (marker_sender, markers) = mpsc::unbounded_channel();
        self.marker_sender.replace(Some(marker_sender));
        (self.state.borrow().clone(), markers)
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

/// What the replica of a coordinator partition drives.
struct PartitionStateMachine<S> {
    key: PartitionKey,
    partition: Rc<CoordinatorPartition<S>>,
}

impl<S: CoordinatorState> PartitionStateMachine<S> {
    fn apply_batch(&self, batch: &Bytes) -> Result<(), String> {
        let view = BatchView::parse(batch.clone()).map_err(|error| error.to_string())?;
        let header = *view.header();
        let attributes = header.attributes;
        let transaction = attributes
            .is_transactional()
            .then_some(OpenTransaction { producer: header.producer_id, epoch: header.producer_epoch });
        let mut state = self.partition.state.borrow_mut();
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
                // The record was understood, and every release rejects it in the same way.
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
        })
    }

    fn snapshot(&self) -> Bytes {
        self.partition.state.borrow().snapshot()
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError> {
        let restored = S::restore(snapshot)
            .map_err(|error| StateMachineError(format!("cannot decode the coordinator snapshot: {error}")))?;
        self.partition.state.replace(restored);
        Ok(())
    }
}
