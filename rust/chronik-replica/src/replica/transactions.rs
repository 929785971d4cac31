//! The public types for a partition's transactions: markers to write, aborted transactions and producer
//! states. The state itself is in [`crate::producers`].
//!
//! A partition knows nothing about coordinators. It decides from the producer and coordinator epochs alone
//! whether a marker may end a transaction.

use chronik_wire::batch::{BatchBuilder, ControlMarker};
use chronik_wire::types::Offset;

use super::appends::{Acks, AppendCondition, AppendRequest};
use crate::producers::{AbortedRange, ProducerStatus};

/// A commit or abort marker that ends one producer's transaction in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndMarker {
    /// The producer id.
    pub producer: i64,
    /// The producer's epoch from this marker on. Older epochs are fenced.
    pub epoch: i16,
    /// True for a commit, false for an abort.
    pub commit: bool,
    /// The epoch of the coordinator that ended the transaction.
    pub coordinator_epoch: i32,
    /// Whether `epoch` is one higher than that of the transaction's records (KIP-890). The epoch then
    /// identifies a duplicate marker even after the next transaction has begun.
    pub bumps_epoch: bool,
    /// The timestamp of the control record, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
}

impl EndMarker {
    /// Builds the append request for the marker. A duplicate marker takes no offset, but completes only when
    /// an empty entry is committed instead, because a deposed leader cannot know which transactions were
    /// opened under the next leader.
    pub(crate) fn to_request(self, deadline_ms: u64) -> AppendRequest {
        let kind = if self.commit { ControlMarker::Commit } else { ControlMarker::Abort };
        let batch = BatchBuilder::new()
            .producer(self.producer, self.epoch, -1)
            .end_txn_marker(self.timestamp_ms, kind, self.coordinator_epoch)
            .build_mut()
            .expect("a batch with one small uncompressed record can always be built");
        let condition = AppendCondition::Marker { bumps_epoch: self.bumps_epoch };
        AppendRequest { batch, acks: Acks::All, condition, deadline_ms, order: None }
    }
}

/// An aborted transaction, whose records `read_committed` consumers must skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The producer id.
    pub producer: i64,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
}

impl From<&AbortedRange> for AbortedTransaction {
    fn from(aborted: &AbortedRange) -> AbortedTransaction {
        AbortedTransaction { producer: aborted.producer, first_offset: aborted.first }
    }
}

/// The state of one producer in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProducerState {
    /// The producer id.
    pub producer: i64,
    /// The producer's latest epoch.
    pub epoch: i16,
    /// The sequence number of the producer's last record, if it has written any in this epoch.
    pub last_sequence: Option<i32>,
    /// The largest timestamp of the producer's latest batch or marker, in milliseconds.
    pub last_timestamp_ms: i64,
    /// The epoch of the coordinator that ended the producer's latest transaction, if one has ended.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of the producer's open transaction, if it has one.
    pub open_transaction_start: Option<Offset>,
}

impl ProducerState {
    pub(crate) fn new(
        producer: i64,
        status: ProducerStatus,
        last_sequence: Option<i32>,
        last_timestamp_ms: i64,
    ) -> ProducerState {
        ProducerState {
            producer,
            epoch: status.epoch,
            last_sequence,
            last_timestamp_ms,
            coordinator_epoch: Some(status.coordinator_epoch).filter(|epoch| *epoch >= 0),
            open_transaction_start: status.transaction_start,
        }
    }
}
