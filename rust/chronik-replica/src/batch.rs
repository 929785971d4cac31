//! Extracts the fields of a record batch that replication needs. `chronik-wire` defines the batch format.
//!
//! The base offset and the leader epoch are not covered by the batch's CRC, so the leader sets them in place.
//! Replication changes no other bytes.

use bytes::Bytes;
use chronik_wire::batch::{BatchHeader, BatchView, ControlMarker, EndTransaction};

use crate::producers::{ProducerBatch, SequenceRange, TransactionMarker};

/// The fields of a record batch that determine its offsets and its effect on producer state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchFields {
    /// Offset of the last record, relative to the base offset.
    pub(crate) last_offset_delta: i32,
    /// Largest record timestamp, in milliseconds.
    pub(crate) timestamp_ms: i64,
    pub(crate) effect: ProducerEffect,
}

/// How a batch changes the partition's producer state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProducerEffect {
    /// No change. The batch is neither idempotent nor transactional, or it is a control batch other than a
    /// transaction marker.
    Nothing,
    /// Records of an idempotent or transactional producer.
    Records(ProducerBatch),
    /// A commit or abort marker.
    TransactionEnd(TransactionMarker),
}

/// Parses the fields of a batch. Returns `None` unless the bytes are exactly one batch with a valid header.
pub(crate) fn parse_fields(batch: &[u8]) -> Option<BatchFields> {
    let header = BatchHeader::parse(batch).ok()?;
    if header.size_bytes() != batch.len() || header.last_offset_delta < 0 {
        return None;
    }
    let effect =
        if header.attributes.is_control() { control_batch_effect(batch) } else { data_batch_effect(&header) };
    let timestamp_ms = header.max_timestamp;
    Some(BatchFields { last_offset_delta: header.last_offset_delta, timestamp_ms, effect })
}

fn data_batch_effect(header: &BatchHeader) -> ProducerEffect {
    let sequences = (header.base_sequence >= 0)
        .then(|| SequenceRange { first: header.base_sequence, last: header.last_sequence() });
    let transactional = header.attributes.is_transactional();
    if !header.has_producer() || (sequences.is_none() && !transactional) {
        return ProducerEffect::Nothing;
    }
    let (producer, epoch) = (header.producer_id, header.producer_epoch);
    ProducerEffect::Records(ProducerBatch { producer, epoch, sequences, transactional })
}

/// Returns the effect of a control batch; only a transaction marker has one. Control batches are small, so
/// the copy is cheap.
fn control_batch_effect(batch: &[u8]) -> ProducerEffect {
    let view = BatchView::parse(Bytes::copy_from_slice(batch)).ok();
    match view.and_then(|view| EndTransaction::read(&view)) {
        Some(end) => ProducerEffect::TransactionEnd(TransactionMarker {
            producer: end.producer_id,
            epoch: end.producer_epoch,
            commit: end.marker == ControlMarker::Commit,
            coordinator_epoch: end.coordinator_epoch,
        }),
        None => ProducerEffect::Nothing,
    }
}
