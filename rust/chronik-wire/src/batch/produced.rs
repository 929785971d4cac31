//! Validates the header of a produced batch before the broker accepts it.

use bytes::Bytes;

use super::{BatchError, BatchView};
use crate::limits::MAX_BATCH_BYTES;
use crate::types::Offset;

/// The limits on a produced batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimits {
    /// `max.message.bytes` of the topic.
    pub max_batch_bytes: usize,
}

impl Default for BatchLimits {
    fn default() -> Self {
        BatchLimits { max_batch_bytes: MAX_BATCH_BYTES }
    }
}

/// Validates the records field of a Produce request without parsing the records.
///
/// The field must hold exactly one batch in format 2 with a valid size, CRC, record count, codec and producer
/// fields. Control batches and non-zero base offsets are rejected, because only brokers write them.
/// [`validate_records`](super::validate_records) validates the records themselves.
pub fn validate_produced(records: &Bytes, limits: &BatchLimits) -> Result<BatchView, BatchError> {
    if records.is_empty() {
        return Err(BatchError::NotOneBatch { count: 0 });
    }
    let batch = BatchView::parse(records.clone())?;
    if records.len() > limits.max_batch_bytes {
        return Err(BatchError::TooLarge { bytes: records.len(), max: limits.max_batch_bytes });
    }
    batch.verify_checksum()?;
    let header = batch.header();
    let (count, last_offset_delta) = (header.record_count, header.last_offset_delta);
    if count <= 0 || last_offset_delta != count - 1 {
        return Err(BatchError::Count { count, last_offset_delta });
    }
    if header.base_offset != Offset(0) {
        return Err(BatchError::BaseOffset { offset: header.base_offset.0 });
    }
    if header.attributes.is_control() {
        return Err(BatchError::ControlBatch);
    }
    let lacks_sequence = header.has_producer() && header.base_sequence < 0;
    let lacks_producer_id = !header.has_producer() && header.attributes.is_transactional();
    if lacks_sequence || lacks_producer_id {
        return Err(BatchError::Producer {
            producer_id: header.producer_id,
            base_sequence: header.base_sequence,
            transactional: header.attributes.is_transactional(),
        });
    }
    header.attributes.compression()?;
    Ok(batch)
}
