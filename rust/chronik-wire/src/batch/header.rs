//! The 61-byte header of a record batch. The numbers are byte positions.
//!
//! ```text
//!  0 base_offset i64        16 magic i8                 35 max_timestamp i64
//!  8 batch_length i32       17 crc u32 (of 21..)        43 producer_id i64
//! 12 leader_epoch i32       21 attributes i16           51 producer_epoch i16
//!                           23 last_offset_delta i32    53 base_sequence i32
//!                           27 base_timestamp i64       57 record_count i32
//! ```

use bytes::{Buf, Bytes};

use super::{BatchError, Compression};
use crate::types::{LeaderEpoch, Offset};

/// The size of the batch header, which precedes the first record.
pub const HEADER_BYTES: usize = 61;

/// The bytes that the length field does not count: the base offset and the length field itself.
pub const OVERHEAD_BYTES: usize = 12;

/// The magic byte of message format 2, the only supported format.
pub const MAGIC: i8 = 2;

/// The position of the magic byte, which is the same in the older message formats.
const MAGIC_AT: usize = 16;

/// Returns the beginning of a batch that is longer than the `remaining_bytes` of its records field. Clients discard such
/// a batch, because Apache Kafka cuts a fetch response at any byte.
pub fn truncated_batch_start(base_offset: Offset, remaining_bytes: usize) -> Bytes {
    let length = i32::try_from(remaining_bytes.max(HEADER_BYTES)).unwrap_or(i32::MAX);
    let fields: [&[u8]; 4] =
        [&base_offset.0.to_be_bytes(), &length.to_be_bytes(), &[0; 4], &MAGIC.to_be_bytes()];
    fields.concat().into_iter().take(remaining_bytes).collect()
}

/// The attribute bits of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Attributes(pub i16);

impl Attributes {
    const COMPRESSION: i16 = 0x07;
    /// Set if the timestamp type is LogAppendTime rather than CreateTime.
    pub const LOG_APPEND_TIME: i16 = 0x08;
    /// Set if the batch is part of a transaction.
    pub const TRANSACTIONAL: i16 = 0x10;
    /// Set for a control batch, such as a transaction marker.
    pub const CONTROL: i16 = 0x20;

    /// Returns the compression codec, or an error if its id is unknown.
    pub const fn compression(self) -> Result<Compression, BatchError> {
        Compression::from_id(self.0 & Self::COMPRESSION)
    }

    /// Returns these attributes with the codec replaced.
    pub const fn with_compression(self, codec: Compression) -> Attributes {
        Attributes(self.0 & !Self::COMPRESSION | codec.id())
    }

    /// Whether the timestamp type is LogAppendTime.
    pub const fn is_log_append_time(self) -> bool {
        self.0 & Self::LOG_APPEND_TIME != 0
    }

    /// Whether the batch belongs to a transaction.
    pub const fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Whether this is a control batch.
    pub const fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }
}

/// The parsed header of a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// The number of bytes that follow the length field.
    pub batch_length: i32,
    /// Epoch of the leader that appended the batch.
    pub partition_leader_epoch: LeaderEpoch,
    /// The CRC32C of everything from the attributes to the end of the batch.
    pub crc: u32,
    pub attributes: Attributes,
    /// The offset of the last record, relative to the base offset.
    pub last_offset_delta: i32,
    /// The timestamp that the records' timestamp deltas are relative to, in milliseconds.
    pub base_timestamp: i64,
    /// Largest timestamp in the batch, in milliseconds.
    pub max_timestamp: i64,
    /// -1 if the producer is not idempotent.
    pub producer_id: i64,
    /// -1 if the producer is not idempotent.
    pub producer_epoch: i16,
    /// The sequence number of the first record, or -1 if there is none.
    pub base_sequence: i32,
    pub record_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which may be longer or shorter than the batch. Validates
    /// only the magic byte and the length field.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        if let Some(&magic) = bytes.get(MAGIC_AT)
            && magic as i8 != MAGIC
        {
            return Err(BatchError::Magic { magic: magic as i8 });
        }
        let Some(mut header) = bytes.get(..HEADER_BYTES) else {
            return Err(BatchError::Truncated { needed: HEADER_BYTES, received: bytes.len() });
        };
        let base_offset = Offset(header.get_i64());
        let batch_length = header.get_i32();
        let partition_leader_epoch = LeaderEpoch(header.get_i32());
        let _magic = header.get_i8();
        let parsed = BatchHeader {
            base_offset,
            batch_length,
            partition_leader_epoch,
            crc: header.get_u32(),
            attributes: Attributes(header.get_i16()),
            last_offset_delta: header.get_i32(),
            base_timestamp: header.get_i64(),
            max_timestamp: header.get_i64(),
            producer_id: header.get_i64(),
            producer_epoch: header.get_i16(),
            base_sequence: header.get_i32(),
            record_count: header.get_i32(),
        };
        match usize::try_from(batch_length) {
            Ok(length) if length >= HEADER_BYTES - OVERHEAD_BYTES => Ok(parsed),
            _ => Err(BatchError::BadLength { length: batch_length }),
        }
    }

    /// Returns the size of the batch, including its header.
    pub const fn size_bytes(&self) -> usize {
        OVERHEAD_BYTES + self.batch_length as usize
    }

    /// Returns the offset of the last record.
    pub const fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(self.last_offset_delta as i64))
    }

    /// Returns the offset after the last record.
    pub const fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// Whether an idempotent or transactional producer wrote the batch.
    pub const fn has_producer(&self) -> bool {
        self.producer_id >= 0
    }

    /// Returns the sequence number of the last record. Sequence numbers wrap to 0 after `i32::MAX`.
    pub const fn last_sequence(&self) -> i32 {
        if self.base_sequence < 0 {
            return self.base_sequence;
        }
        let last = self.base_sequence as i64 + self.last_offset_delta as i64;
        (last % (i32::MAX as i64 + 1)) as i32
    }
}

/// Asserts that the batches read from a log are within the requested range: the first contains or follows
/// `from`, and the last does not extend beyond `end`.
///
/// # Panics
/// If the batches are outside the range, because they must not be returned to a client.
pub fn assert_batches_in_range(batches: &[Bytes], from: Offset, end: Offset) {
    let next_offset = |batch: &Bytes| BatchHeader::parse(batch).map(|header| header.next_offset());
    if let (Some(first), Some(last)) = (batches.first(), batches.last()) {
        let (first, last) = (next_offset(first), next_offset(last));
        assert!(
            first.as_ref().is_ok_and(|next| *next > from),
            "a read from {from} returned a batch that ends before that offset: {first:?}"
        );
        assert!(
            last.as_ref().is_ok_and(|next| *next <= end),
            "a read up to {end} returned records beyond that offset: {last:?}"
        );
    }
}
