//! The producer state of a partition, which detects duplicate batches and tracks open and aborted
//! transactions.
//!
//! For each producer id, it holds the latest epoch, the last five batches, and the start offset of the open
//! transaction. It has two layers:
//!
//! - [`AppliedProducers`] and [`AbortedTransactions`] are replicated. They depend only on the applied entries
//!   and are stored in every snapshot.
//! - [`PendingProducers`] exists only at the leader and covers its proposals in flight. Clients pipeline
//!   their requests, so a batch, retry or marker must be validated against both layers.
//!
//! [`Verifications`] is local to a replica too. It guards the time between verifying a transaction with its coordinator and
//! appending its first batch.
//!
//! The replicated state never reads a clock; producers expire through control entries.

mod aborted;
pub(crate) mod capacity;
mod check;
mod pending;
mod snapshot;
mod table;
mod verifications;

pub(crate) use aborted::{AbortedRange, AbortedTransactions};
pub(crate) use check::{BatchDecision, MarkerDecision, check_marker};
pub(crate) use pending::{BatchRejection, OriginalBatch, PendingProducers};
pub(crate) use table::AppliedProducers;
pub use verifications::VerificationGuard;
pub(crate) use verifications::Verifications;

use chronik_wire::types::Offset;

/// The producer fields of a record batch's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerBatch {
    /// The producer id; never negative.
    pub(crate) producer: i64,
    pub(crate) epoch: i16,
    /// `None` for the transactional records that a coordinator writes to its own partition, which have no
    /// sequence numbers.
    pub(crate) sequences: Option<SequenceRange>,
    /// Whether the batch is part of a transaction.
    pub(crate) transactional: bool,
}

/// The inclusive range of sequence numbers in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SequenceRange {
    /// Sequence number of the first record.
    pub(crate) first: i32,
    /// Sequence number of the last record; below `first` if the numbers wrapped.
    pub(crate) last: i32,
}

/// A commit or abort marker, which ends a producer's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TransactionMarker {
    /// The producer id; never negative.
    pub(crate) producer: i64,
    /// The producer's epoch after the marker.
    pub(crate) epoch: i16,
    /// True for a commit, false for an abort.
    pub(crate) commit: bool,
    /// Epoch of the transaction coordinator that sent the marker.
    pub(crate) coordinator_epoch: i32,
}

/// The sequence numbers and offset of an appended batch, kept to recognize its retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AcceptedBatch {
    pub(crate) sequences: SequenceRange,
    /// Offset of the first record.
    pub(crate) base_offset: Offset,
}

/// The epochs and the open transaction of one producer, as of its latest batch or marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerStatus {
    /// The producer's latest epoch.
    pub(crate) epoch: i16,
    /// Epoch of the coordinator that wrote the producer's latest marker, or -1 if there is none.
    pub(crate) coordinator_epoch: i32,
    /// Offset of the first record of the open transaction, if there is one.
    pub(crate) transaction_start: Option<Offset>,
}

impl ProducerStatus {
    /// Returns the status of a new producer with this epoch.
    pub(crate) fn new(epoch: i16) -> ProducerStatus {
        ProducerStatus { epoch, coordinator_epoch: -1, transaction_start: None }
    }

    /// Returns the status after a batch is appended at `base_offset`.
    pub(crate) fn after_batch(self, batch: &ProducerBatch, base_offset: Offset) -> ProducerStatus {
        let opens = batch.transactional.then_some(base_offset);
        ProducerStatus { epoch: batch.epoch, transaction_start: self.transaction_start.or(opens), ..self }
    }

    /// Returns the status after a marker is appended.
    pub(crate) fn after_marker(self, marker: &TransactionMarker) -> ProducerStatus {
        ProducerStatus {
            epoch: marker.epoch,
            coordinator_epoch: marker.coordinator_epoch,
            transaction_start: None,
        }
    }

    /// Whether a transaction of this epoch is open.
    pub(crate) fn has_open_transaction(&self, epoch: i16) -> bool {
        self.epoch == epoch && self.transaction_start.is_some()
    }
}

/// Returns the sequence number after `sequence`, wrapping from `i32::MAX` to 0.
pub(crate) fn next_sequence(sequence: i32) -> i32 {
    sequence.checked_add(1).unwrap_or(0)
}
