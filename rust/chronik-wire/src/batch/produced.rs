//! What a producer's batch must be before a broker takes it.

use bytes::Bytes;

use super::{BatchError, BatchView};
use crate::limits::MAX_BATCH_BYTES;
use crate::types::Offset;

/// Bounds for a producer's batch.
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

/// Checks a Produce request's records by the header alone: exactly one batch of format 2, its size, checksum and
/// counts, and that it is nothing only brokers write. [`validate_records`](super::validate_records) looks at the rest.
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
