//! The errors of record batches, and their mapping to Kafka error codes.

use thiserror::Error;

use super::Compression;
use crate::error_code::ErrorCode;

/// An error from validating, reading or rewriting a record batch.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BatchError {
    /// The records field is null or empty, or holds more than one batch.
    #[error("found {count} record batches; a Produce request must have exactly one per partition")]
    NotOneBatch {
        /// The number of batches found: 0, or 2 for any number above one.
        count: usize,
    },
    /// The input ends in the middle of the batch.
    #[error("record batch is truncated: expected {needed} bytes, received {received}")]
    Truncated {
        /// The size in bytes of the batch, or of its header if the header is incomplete.
        needed: usize,
        /// The size in bytes of the input.
        received: usize,
    },
    /// The length field is smaller than that of a batch without records.
    #[error("record batch has an invalid length of {length}")]
    BadLength { length: i32 },
    /// The batch is not in message format 2.
    #[error("record batch has magic {magic}, but only 2 is supported; use a client for Kafka 0.11 or later")]
    Magic { magic: i8 },
    /// The batch is larger than the topic allows.
    #[error("batch of {bytes} bytes exceeds max.message.bytes of {max}")]
    TooLarge { bytes: usize, max: usize },
    /// The CRC in the header does not match the batch's content.
    #[error("Record is corrupt (stored crc = {stored:#010x}, computed crc = {computed:#010x})")]
    Checksum { stored: u32, computed: u32 },
    /// The record count is not positive, or does not match the last offset delta.
    #[error("record count {count} is invalid for a batch with last offset delta {last_offset_delta}")]
    Count { count: i32, last_offset_delta: i32 },
    /// The base offset of a produced batch is not 0. Only the broker assigns offsets.
    #[error("record batch has base offset {offset}; a produced batch must have base offset 0")]
    BaseOffset { offset: i64 },
    /// A producer sent a control batch, which only brokers may write.
    #[error("clients may not write control batches")]
    ControlBatch,
    /// The batch has a producer id but no sequence number, or is transactional but has no producer id.
    #[error(
        "invalid combination of producer id {producer_id}, sequence {base_sequence} and transactional={transactional}"
    )]
    Producer {
        /// -1 if the batch has no producer id.
        producer_id: i64,
        /// -1 if the batch has no sequence number.
        base_sequence: i32,
        transactional: bool,
    },
    /// The attributes contain an unknown codec id.
    #[error("compression type {id} is unknown")]
    UnknownCompression { id: i16 },
    /// The records cannot be decompressed.
    #[error("{codec} records are corrupt: {reason}")]
    Decompress { codec: Compression, reason: String },
    /// The records cannot be compressed.
    #[error("records cannot be compressed with {codec}: {reason}")]
    Compress { codec: Compression, reason: String },
    /// The decompressed records exceed the size limit.
    #[error("{codec} records exceed the limit of {limit} bytes when decompressed")]
    DecompressionBomb {
        codec: Compression,
        /// The limit that applied to this batch, in bytes.
        limit: usize,
    },
    /// A record is malformed or inconsistent with the batch header.
    #[error("record {index} is malformed: {reason}")]
    Record {
        /// The index of the record in the batch.
        index: i32,
        reason: &'static str,
    },
}

impl BatchError {
    /// Returns the error code for the Produce response.
    pub const fn error_code(&self) -> ErrorCode {
        match self {
            // The bytes may have been corrupted in transit. CORRUPT_MESSAGE is retriable, so the client
            // resends them.
            BatchError::Checksum { .. }
            | BatchError::BadLength { .. }
            | BatchError::Magic { magic: ..0 | 3.. } => ErrorCode::CORRUPT_MESSAGE,
            BatchError::TooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
            BatchError::Compress { .. } => ErrorCode::UNKNOWN_SERVER_ERROR,
            BatchError::UnknownCompression { .. } => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            BatchError::NotOneBatch { .. }
            | BatchError::Truncated { .. }
            | BatchError::Magic { .. }
            | BatchError::Count { .. }
            | BatchError::BaseOffset { .. }
            | BatchError::ControlBatch
            | BatchError::Producer { .. }
            | BatchError::Decompress { .. }
            | BatchError::DecompressionBomb { .. }
            | BatchError::Record { .. } => ErrorCode::INVALID_RECORD,
        }
    }
}
