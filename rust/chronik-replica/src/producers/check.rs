//! Whether a batch or a marker may follow what is known of its producer. Pure rules, one level at a time.

use chronik_mutants::{Mutant, is_injected};

use super::{AcceptedBatch, ProducerBatch, ProducerStatus, TransactionMarker, next_sequence};

/// What to do with a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchDecision {
    /// The next batch of this producer: append it.
    Append,
    /// A repetition: answer the original offset.
    Duplicate(AcceptedBatch),
    /// A gap, or a repetition too old to be remembered. Carries the last sequence number accepted, -1 for none.
    OutOfOrder(i32),
    /// A newer epoch is known.
    Fenced(i16),
    /// The producer's open transaction takes no other records.
    NotTransactional,
    /// The transaction of an older epoch is open: its coordinator has ended it elsewhere or is about to. Not final: the
    /// batch that opened it may be in flight at a leader that is deposed.
    OlderTransactionOpen,
}

/// What to do with a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkerDecision {
    /// Append it.
    Append,
    /// What it ends has ended already.
    AlreadyEnded,
    /// A newer epoch of the producer is known.
    Fenced(i16),
    /// A newer epoch of the coordinator is known.
    CoordinatorFenced(i32),
}

/// Judges a batch against where its producer stands and the batches remembered of that epoch, oldest first.
pub(super) fn check_batch<'a>(
    batch: &ProducerBatch,
    status: ProducerStatus,
    batches: impl DoubleEndedIterator<Item = &'a AcceptedBatch>,
) -> BatchDecision {
    if batch.epoch < status.epoch {
        return BatchDecision::Fenced(status.epoch);
    }
    let decision = match (batch.sequences, batch.epoch > status.epoch) {
        (None, _) => BatchDecision::Append,
        (Some(sequences), true) if sequences.first == 0 => BatchDecision::Append,
        (Some(_), true) => BatchDecision::OutOfOrder(-1),
        (Some(sequences), false) => check_sequence(sequences, batches),
    };
    if matches!(decision, BatchDecision::Duplicate(_)) || status.transaction_start.is_none() {
        return decision;
    }
    if batch.epoch > status.epoch {
        return BatchDecision::OlderTransactionOpen;
    }
    if !batch.transactional {
        return BatchDecision::NotTransactional;
    }
    decision
}

fn check_sequence<'a>(
    sequences: super::SequenceRange,
    batches: impl DoubleEndedIterator<Item = &'a AcceptedBatch>,
) -> BatchDecision {
    let mut newest = None;
    for accepted in batches.rev() {
        if accepted.sequences == sequences {
            return BatchDecision::Duplicate(*accepted);
        }
        newest = newest.or(Some(accepted.sequences.last));
    }
    match newest {
        Some(last) if next_sequence(last) == sequences.first => BatchDecision::Append,
        Some(last) => BatchDecision::OutOfOrder(last),
        None if sequences.first == 0 => BatchDecision::Append,
        None => BatchDecision::OutOfOrder(-1),
    }
}

/// Judges a marker against where its producer stands; `None` if nothing is known of the producer. `bumps_epoch`: the
/// marker's epoch is one above that of the transaction it ends (KIP-890), so whoever stands there has seen the marker.
///
/// A newer coordinator's repetition is written although nothing is open: from then on it fences the older one, whose
/// delayed markers would end the next transaction of the same epoch.
pub(crate) fn check_marker(
    marker: &TransactionMarker,
    bumps_epoch: bool,
    status: Option<ProducerStatus>,
) -> MarkerDecision {
    let Some(status) = status else { return MarkerDecision::Append };
    if marker.epoch < status.epoch {
        return MarkerDecision::Fenced(status.epoch);
    }
    if marker.coordinator_epoch < status.coordinator_epoch {
        return MarkerDecision::CoordinatorFenced(status.coordinator_epoch);
    }
    let nothing_new =
        status.transaction_start.is_none() && marker.coordinator_epoch == status.coordinator_epoch;
    let ended = marker.epoch == status.epoch && (bumps_epoch || nothing_new);
    if ended && !is_injected(Mutant::MarkerRepeated) {
        MarkerDecision::AlreadyEnded
    } else {
        MarkerDecision::Append
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::SequenceRange;
    use chronik_wire::types::Offset;

    fn accepted(first: i32, last: i32, base_offset: i64) -> AcceptedBatch {
        AcceptedBatch { sequences: SequenceRange { first, last }, base_offset: Offset(base_offset) }
    }

    fn batch(epoch: i16, first: i32, last: i32) -> ProducerBatch {
        ProducerBatch {
            producer: 1,
            epoch,
            sequences: Some(SequenceRange { first, last }),
            transactional: false,
        }
    }

    fn open(epoch: i16) -> ProducerStatus {
        ProducerStatus { transaction_start: Some(Offset(7)), ..ProducerStatus::new(epoch) }
    }

    #[test]
    fn sequence_numbers_wrap_to_zero() {
        assert_eq!(next_sequence(i32::MAX), 0);
        assert_eq!(next_sequence(7), 8);
    }

    #[test]
    fn batch_is_checked_for_epoch_then_duplicates_then_order() {
        let known = [accepted(0, 4, 100), accepted(5, 5, 110)];
        let decide = |batch| check_batch(&batch, ProducerStatus::new(3), known.iter());
        assert_eq!(decide(batch(3, 6, 9)), BatchDecision::Append);
        assert_eq!(decide(batch(3, 0, 4)), BatchDecision::Duplicate(known[0]));
        assert_eq!(
            decide(batch(3, 0, 3)),
            BatchDecision::OutOfOrder(5),
            "a different sequence range is not a duplicate"
        );
        assert_eq!(decide(batch(3, 8, 9)), BatchDecision::OutOfOrder(5));
        assert_eq!(decide(batch(2, 6, 6)), BatchDecision::Fenced(3));
        assert_eq!(decide(batch(4, 0, 0)), BatchDecision::Append);
        assert_eq!(decide(batch(4, 6, 6)), BatchDecision::OutOfOrder(-1), "a new epoch starts at 0");
        let wrapped = [accepted(i32::MAX, i32::MAX, 1)];
        assert_eq!(
            check_batch(&batch(0, 0, 0), ProducerStatus::new(0), wrapped.iter()),
            BatchDecision::Append
        );
    }

    #[test]
    fn only_batches_of_the_open_transaction_are_accepted() {
        let known = [accepted(0, 4, 100)];
        let decide = |batch| check_batch(&batch, open(3), known.iter());
        let transactional = |batch| ProducerBatch { transactional: true, ..batch };
        assert_eq!(decide(transactional(batch(3, 5, 5))), BatchDecision::Append);
        assert_eq!(
            decide(batch(3, 5, 5)),
            BatchDecision::NotTransactional,
            "non-transactional records are rejected"
        );
        assert_eq!(
            decide(transactional(batch(4, 0, 0))),
            BatchDecision::OlderTransactionOpen,
            "a newer epoch is rejected too"
        );
        assert_eq!(
            decide(batch(3, 0, 4)),
            BatchDecision::Duplicate(known[0]),
            "a duplicate is still recognized"
        );
        let without_sequence = ProducerBatch { sequences: None, ..transactional(batch(3, 0, 0)) };
        assert_eq!(decide(without_sequence), BatchDecision::Append);
        assert_eq!(decide(ProducerBatch { epoch: 2, ..without_sequence }), BatchDecision::Fenced(3));
    }

    #[test]
    fn a_marker_is_checked_by_both_epochs_and_ends_a_transaction_once() {
        let marker = |epoch, coordinator_epoch| TransactionMarker {
            producer: 1,
            epoch,
            commit: true,
            coordinator_epoch,
        };
        let closed = ProducerStatus { coordinator_epoch: 5, ..ProducerStatus::new(3) };
        let open = ProducerStatus { coordinator_epoch: 5, ..open(3) };
        let check = |marker, status| check_marker(&marker, false, Some(status));
        assert_eq!(check_marker(&marker(0, 0), false, None), MarkerDecision::Append);
        assert_eq!(check(marker(2, 9), open), MarkerDecision::Fenced(3));
        assert_eq!(check(marker(3, 4), open), MarkerDecision::CoordinatorFenced(5));
        assert_eq!(check(marker(3, 5), open), MarkerDecision::Append);
        assert_eq!(
            check(marker(4, 5), open),
            MarkerDecision::Append,
            "a marker with a newer epoch ends it too"
        );
        assert_eq!(check(marker(3, 5), closed), MarkerDecision::AlreadyEnded);
        assert_eq!(check(marker(3, 6), closed), MarkerDecision::Append, "the new coordinator fences the old");
        assert_eq!(check(marker(4, 5), closed), MarkerDecision::Append, "the new epoch fences the old");
    }

    #[test]
    fn a_marker_that_bumped_the_epoch_never_ends_the_next_transaction() {
        let marker = TransactionMarker { producer: 1, epoch: 3, commit: true, coordinator_epoch: 5 };
        let next = ProducerStatus { coordinator_epoch: 5, ..open(3) };
        assert_eq!(check_marker(&marker, true, Some(next)), MarkerDecision::AlreadyEnded);
        let matching = ProducerStatus { coordinator_epoch: 5, ..open(2) };
        assert_eq!(check_marker(&marker, true, Some(matching)), MarkerDecision::Append);
    }
}
