//! The active transaction coordinator: the hard state including uncommitted records, plus timers and pending
//! markers.
//!
//! The request handlers are in `init`, `add`, `end` and `query`. This file dispatches requests, handles
//! deadlines and turns state transitions into log records.
//!
//! A commit or abort works as follows:
//!
//! 1. EndTxn writes a `Prepare` record and requests the markers (`markers`).
//! 2. The broker writes a marker to every partition of the transaction and reports back.
//! 3. The last report writes a `Complete` record and releases the EndTxn response, which does not wait for that record.
//!
//! Kafka responds after step 1. Responding after step 3 guarantees that an acknowledged commit is visible on
//! every replica. A new coordinator requests the markers of every prepared transaction again, so a logged
//! decision survives a change of leader.

use std::mem;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::PartitionIndex;

use super::config::TransactionsConfig;
use super::markers::PendingMarkers;
use super::request::{TransactionReply, TransactionRequest, end_error_reply, end_success_reply};
use super::state::{TransactionsState, estimate_snapshot_bytes};
use super::timer_queue::TimerQueue;
use super::transaction::{NO_PRODUCER_ID, Partitions, Transaction, TransactionStatus};
use super::{limits, query, record};
use crate::capacity::{Capacity, Growth, StateLimit};
use crate::coordinator::{
    Coordinator, CoordinatorBatch, CoordinatorRecord, CoordinatorState, Inputs, MarkerRequest,
    OpenTransaction, Output, RequestId,
};

/// The state machine on the leader of one partition of `__transaction_state`.
#[derive(Debug)]
pub struct TransactionCoordinator {
    state: TransactionsState,
    config: TransactionsConfig,
    timers: TimerQueue,
    markers: PendingMarkers,
    capacity: Capacity,
}

pub(super) type TransactionOutput = Output<TransactionReply>;

impl TransactionCoordinator {
    /// Returns the hard state, including records that are appended but not yet committed.
    pub fn state(&self) -> &TransactionsState {
        &self.state
    }

    pub(super) fn config(&self) -> &TransactionsConfig {
        &self.config
    }

    /// Whether the size limit allows a transactional ID with these partitions. A rejection is stored for
    /// `take_state_full_rejection`.
    pub(super) fn has_capacity_for(&mut self, id: &str, partitions: &Partitions) -> bool {
        let before = self.state.snapshot_bytes_of(id);
        let growth = if before == 0 { Growth::New } else { Growth::Existing };
        let added = estimate_snapshot_bytes(id, partitions).saturating_sub(before);
        self.capacity.check(growth, self.state.snapshot_bytes(), added, self.config.state_bytes_max).is_ok()
    }

    /// Whether the number of transactional IDs is below its limit. A rejection is stored as in `has_capacity_for`.
    pub(super) fn has_capacity_for_another_id(&mut self) -> bool {
        self.capacity
            .check_limit(StateLimit::Entries, self.state.len(), 1, limits::TRANSACTIONAL_IDS_MAX)
            .is_ok()
    }

    /// Makes `next` the state of a transactional ID, updates its timer, and returns the record to append.
    pub(super) fn write_transition(
        &mut self,
        id: &Arc<str>,
        next: Transaction,
        inputs: Inputs,
    ) -> TransactionOutput {
        let was_open = self.state.get(id).is_some_and(|before| before.status == TransactionStatus::Ongoing);
        match next.status {
            TransactionStatus::Ongoing if was_open => {}
            TransactionStatus::Ongoing => {
                self.timers.set(id, Some(inputs.now_ms.saturating_add(next.timeout_ms.into())));
            }
            TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort => self.timers.set(id, None),
            _ => self.timers.set(id, Some(inputs.now_ms.saturating_add(self.config.id_expiration_ms))),
        }
        let record = record::encode(id, &next);
        self.state.put(id.clone(), next);
        batch_output(vec![record])
    }

    /// Writes a prepared transaction and requests its markers. A transaction without partitions is completed
    /// immediately. `waiter` is the EndTxn request to respond to on completion.
    pub(super) fn prepare_transaction(
        &mut self,
        id: &Arc<str>,
        prepared: Transaction,
        waiter: Option<RequestId>,
        inputs: Inputs,
    ) -> TransactionOutput {
        assert!(prepared.status.is_prepared(), "only a prepared transaction has markers");
        if prepared.partitions.is_empty() {
            return self.complete_transaction(id, &prepared, waiter, inputs);
        }
        self.markers.request_markers(id, &prepared, waiter);
        let output = self.write_transition(id, prepared, inputs);
        if waiter.is_some() {
            self.timers.set(id, Some(inputs.now_ms.saturating_add(self.config.end_wait_ms_max)));
        }
        output
    }

    /// Completes a prepared transaction and responds to the waiting EndTxn, if there is one.
    fn complete_transaction(
        &mut self,
        id: &Arc<str>,
        prepared: &Transaction,
        waiter: Option<RequestId>,
        inputs: Inputs,
    ) -> TransactionOutput {
        let completed = prepared.to_completed(inputs.wall_ms);
        let reply = waiter.map(|request_id| (request_id, end_success_reply(&completed)));
        let mut output = self.write_transition(id, completed, inputs);
        output.replies.extend(reply);
        output
    }

    /// Handles the broker's report of written markers. The last marker completes the transaction.
    fn on_markers_written(
        &mut self,
        transactional_id: &str,
        producer: (i64, i16),
        partitions: Vec<(String, PartitionIndex)>,
        inputs: Inputs,
    ) -> TransactionOutput {
        let Some((id, transaction)) = self.state.entry(transactional_id) else { return Output::default() };
        let (id, transaction) = (id.clone(), transaction.clone());
        if transaction.producer_id_and_epoch() != producer || !self.markers.on_written(&id, partitions) {
            return Output::default();
        }
        let waiter = self.markers.stop_tracking(&id);
        self.complete_transaction(&id, &transaction, waiter, inputs)
    }

    /// Handles the deadline of a transactional ID: aborts an open transaction, fails an EndTxn that is
    /// waiting for markers, or removes an idle ID. Returns whether the ID was removed, in which case the
    /// caller must write its tombstone.
    fn on_deadline(&mut self, id: &Arc<str>, inputs: Inputs, output: &mut TransactionOutput) -> bool {
        let Some(transaction) = self.state.get(id) else { return false };
        match transaction.status {
            TransactionStatus::Ongoing => {
                let expired = transaction.aborted_by_timeout(inputs.wall_ms);
                let aborted = self.prepare_transaction(id, expired, None, inputs);
                *output = mem::take(output).merge(aborted);
                false
            }
            _ if transaction.status.is_prepared() && transaction.partitions.is_empty() => {
                let completed = transaction.to_completed(inputs.wall_ms);
                let completion = self.write_transition(id, completed, inputs);
                *output = mem::take(output).merge(completion);
                false
            }
            TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort => {
                if let Some(request_id) = self.markers.take_waiter(id) {
                    output.replies.push((request_id, end_error_reply(ErrorCode::CONCURRENT_TRANSACTIONS)));
                }
                false
            }
            _ => {
                self.state.remove(id);
                true
            }
        }
    }
}

impl Coordinator for TransactionCoordinator {
    type State = TransactionsState;
    type Config = TransactionsConfig;
    type Request = TransactionRequest;
    type Reply = TransactionReply;

    /// Restarts the full timeout of every open transaction, so that the wall clock never causes an abort.
    /// Only the expiry of idle transactional IDs uses the wall clock.
    fn activate(
        state: TransactionsState,
        config: TransactionsConfig,
        inputs: Inputs,
    ) -> TransactionCoordinator {
        let mut coordinator = TransactionCoordinator {
            state: TransactionsState::default(),
            config,
            timers: TimerQueue::default(),
            markers: PendingMarkers::default(),
            capacity: Capacity::default(),
        };
        for (id, transaction) in state.iter() {
            match transaction.status {
                TransactionStatus::Ongoing => {
                    let deadline_ms = inputs.now_ms.saturating_add(transaction.timeout_ms.into());
                    coordinator.timers.set(id, Some(deadline_ms));
                }
                // The coordinator never writes a prepared transaction without partitions. If the log has one
                // anyway, complete it at the next timer call.
                _ if transaction.status.is_prepared() && transaction.partitions.is_empty() => {
                    coordinator.timers.set(id, Some(inputs.now_ms));
                }
                TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort => {
                    coordinator.markers.request_markers(id, transaction, None);
                }
                _ => {
                    let since_ms = transaction.updated_ms.max(config.ages_from_ms.unwrap_or(i64::MIN));
                    let idle_ms = inputs.wall_ms.saturating_sub(since_ms);
                    let remaining_ms =
                        config.id_expiration_ms.saturating_sub(idle_ms).clamp(0, config.id_expiration_ms);
                    coordinator.timers.set(id, Some(inputs.now_ms.saturating_add(remaining_ms)));
                }
            }
        }
        coordinator.state = state;
        coordinator
    }

    fn handle(
        &mut self,
        request_id: RequestId,
        request: TransactionRequest,
        inputs: Inputs,
    ) -> TransactionOutput {
        match request {
            TransactionRequest::InitProducerId { request, version, fresh_producer_id } => {
                self.init_producer_id(request_id, request, version, fresh_producer_id, inputs)
            }
            TransactionRequest::AddPartitions { transaction, version } if transaction.verify_only => {
                Output::from_reply(request_id, self.state.verify_partitions(&transaction, version))
            }
            TransactionRequest::AddPartitions { transaction, version } => {
                self.add_partitions(request_id, &transaction, version, inputs)
            }
            TransactionRequest::AddOffsets { request, version, offsets_partition } => {
                self.add_offsets(request_id, &request, version, offsets_partition, inputs)
            }
            TransactionRequest::EndTxn { request, version, fresh_producer_id } => {
                self.end_txn(request_id, &request, version, fresh_producer_id, inputs)
            }
            TransactionRequest::Describe { transactional_id } => {
                Output::from_reply(request_id, query::describe(&self.state, transactional_id))
            }
            TransactionRequest::List(request) => {
                Output::from_reply(request_id, query::list(&self.state, &request, inputs))
            }
            TransactionRequest::MarkersWritten {
                transactional_id,
                producer_id,
                producer_epoch,
                partitions,
            } => {
                let producer = (producer_id, producer_epoch);
                let mut output = self.on_markers_written(&transactional_id, producer, partitions, inputs);
                output.replies.push((request_id, TransactionReply::MarkersRecorded));
                output
            }
        }
    }

    /// The exception is a change of the producer ID, because the next leader would reject the new ID until it has written
    /// the markers again.
    fn is_repeated_after_failover(&self, request: &TransactionRequest) -> bool {
        let TransactionRequest::MarkersWritten { transactional_id, .. } = request else { return false };
        self.state.get(transactional_id).is_some_and(|prepared| prepared.next_producer_id == NO_PRODUCER_ID)
    }

    fn on_time(&mut self, inputs: Inputs) -> TransactionOutput {
        let mut output = Output::default();
        let mut expired = Vec::new();
        for _ in 0..crate::limits::DEADLINES_PER_CALL_MAX {
            let Some(id) = self.timers.take_due(inputs.now_ms) else { break };
            if self.on_deadline(&id, inputs, &mut output) {
                expired.push(record::encode_tombstone(&id));
            }
        }
        if expired.is_empty() { output } else { output.merge(batch_output(expired)) }
    }

    fn next_deadline_ms(&self) -> Option<i64> {
        self.timers.next_deadline_ms()
    }

    /// Does nothing: this log contains no transactional records.
    fn on_marker(
        &mut self,
        _transaction: OpenTransaction,
        _committed: bool,
        _inputs: Inputs,
    ) -> TransactionOutput {
        Output::default()
    }

    fn take_marker_requests(&mut self) -> Vec<MarkerRequest> {
        self.markers.take_requests()
    }

    fn capacity(&mut self) -> &mut Capacity {
        &mut self.capacity
    }

    fn memory_bytes(&self) -> usize {
        const TIMER_BYTES: usize = 100;
        self.state.memory_bytes() + self.state.len() * TIMER_BYTES
    }

    /// Shifts the expiry of idle transactional IDs to match the new configuration. Transaction timeouts that
    /// were already granted do not change.
    fn configure(&mut self, config: TransactionsConfig) {
        let shift_ms = config.id_expiration_ms.saturating_sub(self.config.id_expiration_ms);
        self.config = config;
        if shift_ms == 0 {
            return;
        }
        for (id, transaction) in self.state.iter() {
            let idle = transaction.status != TransactionStatus::Ongoing && !transaction.status.is_prepared();
            if let Some(deadline_ms) = self.timers.get(id).filter(|_| idle) {
                self.timers.set(id, Some(deadline_ms.saturating_add(shift_ms)));
            }
        }
    }
}

/// Returns an output that appends `records` as one batch.
fn batch_output(records: Vec<CoordinatorRecord>) -> TransactionOutput {
    Output { batches: vec![CoordinatorBatch { records, transaction: None }], replies: Vec::new() }
}

/// Whether `producer_id` may be given to a producer. The sentinel -1 and other negative values may not.
pub(super) fn is_valid_producer_id(producer_id: i64) -> bool {
    producer_id > NO_PRODUCER_ID
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prepared_transaction_without_partitions_is_completed_by_a_timer() {
        for commit in [true, false] {
            let inputs = Inputs { now_ms: 5, wall_ms: 2_000, random: 1 };
            let mut state = TransactionsState::default();
            let prepared = Transaction::new(7, 60_000, 1_000).to_prepared(commit, 0, NO_PRODUCER_ID, 1_500);
            assert!(prepared.status.is_prepared() && prepared.partitions.is_empty());
            state.put(Arc::from("pay"), prepared);
            let mut coordinator =
                TransactionCoordinator::activate(state, TransactionsConfig::default(), inputs);
            assert_eq!(coordinator.next_deadline_ms(), Some(5));
            assert_eq!(coordinator.on_time(inputs).batches.len(), 1);
            assert!(coordinator.take_marker_requests().is_empty(), "no partition needs a marker");
            let completed = coordinator.state().get("pay").expect("the transactional ID is retained").status;
            let expected =
                if commit { TransactionStatus::CompleteCommit } else { TransactionStatus::CompleteAbort };
            assert_eq!(completed, expected);
        }
    }
}
