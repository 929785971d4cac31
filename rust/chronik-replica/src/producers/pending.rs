//! The leader's layer of producer state: the batches and markers that it has proposed and not yet applied.
//!
//! The layer is valid only once the leader is established, that is, has applied an entry of its own term. All
//! entries of older terms are applied by then, so the applied state and this layer together cover the whole
//! log.

use std::collections::{BTreeMap, VecDeque};

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::check::check_batch;
use super::{
    AcceptedBatch, AppliedProducers, BatchDecision, MarkerDecision, ProducerBatch, ProducerStatus,
    TransactionMarker, check_marker, next_sequence,
};

/// A batch or marker in flight, and its producer's status once it is applied.
#[derive(Clone, Copy, Debug)]
struct PendingEntry {
    index: Index,
    status_after: ProducerStatus,
    accepted: Option<AcceptedBatch>,
    /// Whether this is the first batch of its transaction.
    opens_transaction: bool,
}

/// The batches and markers that were proposed in this term and are not yet applied, per producer and in log
/// order. The limit on proposals in flight bounds its size.
#[derive(Debug, Default)]
pub(crate) struct PendingProducers {
    by_id: BTreeMap<i64, VecDeque<PendingEntry>>,
    /// The number of transactions that the entries in flight open.
    opening_count: usize,
}

/// The location of the batch that a duplicate repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OriginalBatch {
    /// The original is applied and has this base offset.
    Applied(Offset),
    /// The original is in flight at this index. The duplicate succeeds or fails with it.
    InFlight(Index),
}

/// Why a batch is not appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchRejection {
    /// The batch is a retry of an earlier one.
    Duplicate(OriginalBatch),
    /// The sequence number does not follow the last accepted one. Holds that number, or -1 if there is none.
    OutOfOrder(i32),
    /// The producer has this newer epoch.
    Fenced(i16),
    /// The batch is not transactional, but the producer has an open transaction.
    NotTransactional,
    /// A transaction of an older epoch is still open, as far as this leader knows.
    OlderTransactionOpen,
}

impl PendingProducers {
    /// Validates a batch against the applied state and the entries in flight. `Err` means that the batch is
    /// invalid or a duplicate.
    pub(crate) fn check_batch(
        &self,
        applied: &AppliedProducers,
        batch: &ProducerBatch,
    ) -> Result<(), BatchRejection> {
        let pending = self.pending_entries(batch.producer);
        let decision = match pending.and_then(VecDeque::back) {
            None => applied.check_batch(batch),
            Some(newest) => {
                let has_latest_epoch = |status: Option<ProducerStatus>| {
                    status.is_some_and(|it| it.epoch == newest.status_after.epoch)
                };
                let in_flight =
                    pending.into_iter().flatten().filter(|it| has_latest_epoch(Some(it.status_after)));
                let recent: Vec<&AcceptedBatch> = applied
                    .recent_batches(batch.producer)
                    .filter(|_| has_latest_epoch(applied.status(batch.producer)))
                    .chain(in_flight.filter_map(|proposed| proposed.accepted.as_ref()))
                    .collect();
                check_batch(batch, newest.status_after, recent.into_iter())
            }
        };
        match decision {
            BatchDecision::Append => Ok(()),
            BatchDecision::OutOfOrder(last) => Err(BatchRejection::OutOfOrder(last)),
            BatchDecision::Fenced(epoch) => Err(BatchRejection::Fenced(epoch)),
            BatchDecision::NotTransactional => Err(BatchRejection::NotTransactional),
            BatchDecision::OlderTransactionOpen => Err(BatchRejection::OlderTransactionOpen),
            BatchDecision::Duplicate(original) => {
                Err(BatchRejection::Duplicate(self.locate_original(batch.producer, original)))
            }
        }
    }

    /// Validates a marker against the applied state and the entries in flight.
    pub(crate) fn check_marker(
        &self,
        applied: &AppliedProducers,
        marker: &TransactionMarker,
        bumps_epoch: bool,
    ) -> MarkerDecision {
        check_marker(marker, bumps_epoch, self.projected_status(applied, marker.producer))
    }

    /// Returns the status that a producer will have once all entries in flight are applied.
    pub(crate) fn projected_status(
        &self,
        applied: &AppliedProducers,
        producer: i64,
    ) -> Option<ProducerStatus> {
        let newest =
            self.pending_entries(producer).and_then(VecDeque::back).map(|proposed| proposed.status_after);
        newest.or_else(|| applied.status(producer))
    }

    /// Returns an upper bound for the number of open transactions once all entries in flight are applied.
    pub(crate) fn open_transaction_upper_bound(&self, applied: &AppliedProducers) -> usize {
        applied.open_transaction_count() + self.opening_count
    }

    /// Returns an upper bound for the number of producers once all entries in flight are applied.
    pub(crate) fn producer_upper_bound(&self, applied: &AppliedProducers) -> usize {
        applied.len() + self.by_id.len()
    }

    /// Records a proposed batch.
    pub(crate) fn push_batch(
        &mut self,
        applied: &AppliedProducers,
        batch: &ProducerBatch,
        base_offset: Offset,
        index: Index,
    ) {
        let before = self
            .projected_status(applied, batch.producer)
            .unwrap_or_else(|| ProducerStatus::new(batch.epoch));
        self.assert_continues(applied, batch, before);
        let status_after = before.after_batch(batch, base_offset);
        let accepted = batch.sequences.map(|sequences| AcceptedBatch { sequences, base_offset });
        let opens_transaction =
            before.transaction_start.is_none() && status_after.transaction_start.is_some();
        self.push(batch.producer, PendingEntry { index, status_after, accepted, opens_transaction });
    }

    /// Asserts that a batch neither repeats nor skips records of its producer, before the batch reaches the log.
    fn assert_continues(&self, applied: &AppliedProducers, batch: &ProducerBatch, before: ProducerStatus) {
        assert!(batch.epoch >= before.epoch, "{batch:?} is fenced by epoch {}", before.epoch);
        let previous = match self.pending_entries(batch.producer).and_then(VecDeque::back) {
            Some(newest) => newest.accepted,
            None => applied.recent_batches(batch.producer).last().copied(),
        };
        if let Some((previous, sequences)) =
            previous.filter(|_| batch.epoch == before.epoch).zip(batch.sequences)
        {
            assert_eq!(
                sequences.first,
                next_sequence(previous.sequences.last),
                "{batch:?} is out of sequence"
            );
        }
    }

    /// Records a proposed marker.
    pub(crate) fn push_marker(
        &mut self,
        applied: &AppliedProducers,
        marker: &TransactionMarker,
        index: Index,
    ) {
        let before = self
            .projected_status(applied, marker.producer)
            .unwrap_or_else(|| ProducerStatus::new(marker.epoch));
        let status_after = before.after_marker(marker);
        self.push(
            marker.producer,
            PendingEntry { index, status_after, accepted: None, opens_transaction: false },
        );
    }

    /// Removes the entries of `producer` up to `index`, which has been applied.
    pub(crate) fn on_applied(&mut self, producer: i64, index: Index) {
        if let Some(pending) = self.by_id.get_mut(&producer) {
            while let Some(applied) = pending.front().filter(|proposed| proposed.index <= index) {
                self.opening_count -= usize::from(applied.opens_transaction);
                pending.pop_front();
            }
            if pending.is_empty() {
                self.by_id.remove(&producer);
            }
        }
    }

    /// Discards all entries. Called when leadership begins or ends.
    pub(crate) fn clear(&mut self) {
        self.by_id.clear();
        self.opening_count = 0;
    }

    fn push(&mut self, producer: i64, proposed: PendingEntry) {
        self.opening_count += usize::from(proposed.opens_transaction);
        self.by_id.entry(producer).or_default().push_back(proposed);
    }

    fn locate_original(&self, producer: i64, original: AcceptedBatch) -> OriginalBatch {
        let mut pending = self.pending_entries(producer).into_iter().flatten();
        match pending.find(|proposed| proposed.accepted == Some(original)) {
            Some(proposed) => OriginalBatch::InFlight(proposed.index),
            None => OriginalBatch::Applied(original.base_offset),
        }
    }

    /// Whether the producer has a batch or marker in flight.
    pub(crate) fn has_pending(&self, producer: i64) -> bool {
        self.pending_entries(producer).is_some()
    }

    /// Returns the producer's entries in flight, if it has any.
    fn pending_entries(&self, producer: i64) -> Option<&VecDeque<PendingEntry>> {
        let pending = self.by_id.get(&producer).filter(|pending| !pending.is_empty());
        pending.filter(|_| !is_injected(Mutant::SequenceIgnoresInFlight))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::SequenceRange;

    fn batch(epoch: i16, first: i32) -> ProducerBatch {
        let sequences = Some(SequenceRange { first, last: first + 1 });
        ProducerBatch { producer: 7, epoch, sequences, transactional: false }
    }

    fn transactional_batch(epoch: i16, first: i32) -> ProducerBatch {
        ProducerBatch { transactional: true, ..batch(epoch, first) }
    }

    fn apply(applied: &mut AppliedProducers, batch: &ProducerBatch, base_offset: i64, index: u64) {
        applied.apply_batch(batch, Offset(base_offset), 0, Index(index));
    }

    #[test]
    fn pipelined_batches_are_checked_against_applied_and_pending_state() {
        let mut applied = AppliedProducers::default();
        let mut pending = PendingProducers::default();
        apply(&mut applied, &batch(0, 0), 0, 2);
        for (first, index) in [(2, 3), (4, 4)] {
            assert_eq!(pending.check_batch(&applied, &batch(0, first)), Ok(()));
            pending.push_batch(&applied, &batch(0, first), Offset(i64::from(first)), Index(index));
        }
        let check_sequence = |first| pending.check_batch(&applied, &batch(0, first));
        assert_eq!(check_sequence(0), Err(BatchRejection::Duplicate(OriginalBatch::Applied(Offset(0)))));
        assert_eq!(check_sequence(2), Err(BatchRejection::Duplicate(OriginalBatch::InFlight(Index(3)))));
        assert_eq!(check_sequence(8), Err(BatchRejection::OutOfOrder(5)));
        assert_eq!(check_sequence(6), Ok(()));
        apply(&mut applied, &batch(0, 2), 2, 3);
        pending.on_applied(7, Index(3));
        assert_eq!(
            pending.check_batch(&applied, &batch(0, 2)),
            Err(BatchRejection::Duplicate(OriginalBatch::Applied(Offset(2))))
        );
        pending.clear();
        assert_eq!(pending.check_batch(&applied, &batch(0, 4)), Ok(()));
    }

    #[test]
    fn a_batch_that_repeats_or_skips_records_is_never_proposed() {
        let is_proposed = |next: ProducerBatch| {
            let mut applied = AppliedProducers::default();
            let mut pending = PendingProducers::default();
            apply(&mut applied, &batch(1, 0), 0, 2);
            pending.push_batch(&applied, &batch(1, 2), Offset(2), Index(3));
            std::panic::catch_unwind(move || pending.push_batch(&applied, &next, Offset(4), Index(4))).is_ok()
        };
        assert!(is_proposed(batch(1, 4)) && is_proposed(batch(2, 0)));
        assert!(![batch(1, 2), batch(1, 6), batch(0, 4)].into_iter().any(is_proposed));
    }

    #[test]
    fn a_new_epoch_in_flight_fences_the_old_one() {
        let mut applied = AppliedProducers::default();
        let mut pending = PendingProducers::default();
        apply(&mut applied, &batch(0, 0), 0, 2);
        assert_eq!(pending.check_batch(&applied, &batch(1, 0)), Ok(()));
        pending.push_batch(&applied, &batch(1, 0), Offset(2), Index(3));
        assert_eq!(pending.check_batch(&applied, &batch(0, 2)), Err(BatchRejection::Fenced(1)));
        assert_eq!(pending.check_batch(&applied, &batch(1, 2)), Ok(()));
    }

    #[test]
    fn a_marker_in_flight_ends_the_transaction_in_flight() {
        let mut applied = AppliedProducers::default();
        let mut pending = PendingProducers::default();
        let marker = |epoch| TransactionMarker { producer: 7, epoch, commit: true, coordinator_epoch: 1 };
        pending.push_batch(&applied, &transactional_batch(0, 0), Offset(0), Index(2));
        assert_eq!(pending.open_transaction_upper_bound(&applied), 1);
        assert!(pending.projected_status(&applied, 7).is_some_and(|status| status.has_open_transaction(0)));
        assert_eq!(pending.check_batch(&applied, &batch(0, 2)), Err(BatchRejection::NotTransactional));
        assert_eq!(pending.check_marker(&applied, &marker(0), false), MarkerDecision::Append);
        pending.push_marker(&applied, &marker(0), Index(3));
        assert_eq!(pending.check_marker(&applied, &marker(0), false), MarkerDecision::AlreadyEnded);
        assert_eq!(
            pending.check_batch(&applied, &transactional_batch(0, 2)),
            Ok(()),
            "the next transaction continues the sequence"
        );
        pending.push_marker(&applied, &marker(1), Index(4));
        assert_eq!(pending.check_batch(&applied, &transactional_batch(0, 2)), Err(BatchRejection::Fenced(1)));
        assert_eq!(pending.check_batch(&applied, &transactional_batch(1, 0)), Ok(()));
        apply(&mut applied, &transactional_batch(0, 0), 0, 2);
        pending.on_applied(7, Index(2));
        assert_eq!(pending.open_transaction_upper_bound(&applied), 1, "the transaction is not counted twice");
        applied.apply_marker(&marker(0), 0, Index(3));
        pending.on_applied(7, Index(3));
        assert_eq!(pending.open_transaction_upper_bound(&applied), 0);
    }
}
