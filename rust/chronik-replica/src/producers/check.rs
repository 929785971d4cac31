//! Validates a batch or a transaction marker against the state of its producer: epochs, sequence numbers and
//! the open transaction. The functions are pure; the caller supplies the state.

use chronik_mutants::{Mutant, is_injected};

use super::{AcceptedBatch, ProducerBatch, ProducerStatus, TransactionMarker, next_sequence};

/// The result of validating a batch against its producer's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchDecision {
    /// The batch is valid and can be appended.
    Append,
    /// The batch is a retry of this earlier one, whose offset is returned to the client.
    Duplicate(AcceptedBatch),
    /// The sequence number leaves a gap, or repeats a batch that is too old to be remembered. Holds the last
    /// accepted sequence number, or -1 if there is none.
    OutOfOrder(i32),
    /// The producer has this newer epoch.
    Fenced(i16),
    /// The batch is not transactional, but the producer has an open transaction.
    NotTransactional,
    /// A transaction of an older epoch is still open here; its marker has not arrived yet. The client may
    /// retry: that transaction may also have been opened by an uncommitted batch at a deposed leader.
    OlderTransactionOpen,
}

/// The result of validating a transaction marker against its producer's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkerDecision {
    /// The marker is valid and must be appended.
    Append,
    /// The transaction has already ended, so the marker is a duplicate.
    AlreadyEnded,
    /// The producer has this newer epoch.
    Fenced(i16),
    /// A coordinator with this newer epoch has already written a marker for the producer.
    CoordinatorFenced(i32),
}

/// Validates a batch against its producer's status and the recent batches of the current epoch, oldest first.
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

/// Validates a marker against its producer's status, which is `None` for an unknown producer. `bumps_epoch`
/// means that the marker's epoch is one above that of the transaction that it ends (KIP-890), so a producer
/// that already has the marker's epoch has already seen the marker.
///
/// Otherwise, a duplicate from a newer coordinator is appended even though no transaction is open. It fences
/// the older coordinator, whose delayed markers could end the next transaction of the same producer epoch.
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

    fn status_with_open_transaction(epoch: i16) -> ProducerStatus {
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
        let decide = |batch| check_batch(&batch, status_with_open_transaction(3), known.iter());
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
        let open = ProducerStatus { coordinator_epoch: 5, ..status_with_open_transaction(3) };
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
        let next = ProducerStatus { coordinator_epoch: 5, ..status_with_open_transaction(3) };
        assert_eq!(check_marker(&marker, true, Some(next)), MarkerDecision::AlreadyEnded);
        let matching = ProducerStatus { coordinator_epoch: 5, ..status_with_open_transaction(2) };
        assert_eq!(check_marker(&marker, true, Some(matching)), MarkerDecision::Append);
    }
}
