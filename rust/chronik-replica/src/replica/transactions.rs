//! What a partition is told and tells about transactions. The state itself lives in [`crate::producers`].
//! Must not: know coordinators. Who may end a transaction is told by epochs alone.

use chronik_wire::batch::{BatchBuilder, ControlMarker};
use chronik_wire::types::Offset;

use super::appends::{Acks, AppendCondition, AppendRequest};
use crate::producers::{AbortedRange, ProducerStatus};

/// The end of one producer's transaction, to be written into a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndMarker {
    /// The producer id.
    pub producer: i64,
    /// The producer's epoch from here on; older ones are fenced.
    pub epoch: i16,
    /// Whether the transaction's records count.
    pub commit: bool,
    /// Epoch of the coordinator that decided it.
    pub coordinator_epoch: i32,
    /// The epoch is one above that of the transaction's records (KIP-890). Then a repetition is known by its epoch,
    /// also when the next transaction has begun.
    pub bumps_epoch: bool,
    /// Wall clock for the control record, in milliseconds.
    pub timestamp_ms: i64,
}

impl EndMarker {
    /// The marker as a batch. A repetition takes no offset, but is answered only once an entry in its place is committed:
    /// a deposed leader does not know what the next one has opened.
    pub(crate) fn to_request(self, deadline_ms: u64) -> AppendRequest {
        let kind = if self.commit { ControlMarker::Commit } else { ControlMarker::Abort };
        let batch = BatchBuilder::new()
            .producer(self.producer, self.epoch, -1)
            .end_transaction(self.timestamp_ms, kind, self.coordinator_epoch)
            .build_mut()
            .expect("a batch with one small uncompressed record can always be built");
        let condition = AppendCondition::Marker { bumps_epoch: self.bumps_epoch };
        AppendRequest { batch, acks: Acks::All, condition, deadline_ms }
    }
}

/// A transaction whose records do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// Whose it was.
    pub producer: i64,
    /// Offset of its first record.
    pub first_offset: Offset,
}

impl From<&AbortedRange> for AbortedTransaction {
    fn from(aborted: &AbortedRange) -> AbortedTransaction {
        AbortedTransaction { producer: aborted.producer, first_offset: aborted.first }
    }
}

/// What a partition knows of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerState {
    /// The producer id.
    pub producer: i64,
    /// Its newest epoch.
    pub epoch: i16,
    /// Sequence number of its last record, if the epoch has any.
    pub last_sequence: Option<i32>,
    /// Largest timestamp of its newest batch or marker, in milliseconds.
    pub last_timestamp_ms: i64,
    /// Epoch of the coordinator that ended its newest transaction, if one has ended.
    pub coordinator_epoch: Option<i32>,
    /// Where its open transaction began.
    pub open_since: Option<Offset>,
}

impl ProducerState {
    pub(super) fn new(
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
            open_since: status.transaction_start,
        }
    }
}
