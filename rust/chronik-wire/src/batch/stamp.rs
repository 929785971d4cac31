//! Writes the broker's header fields into a produced batch, in place.

use bytes::{Bytes, BytesMut};

use super::view::checksum;
use super::{Attributes, HEADER_BYTES};
use crate::types::{LeaderEpoch, Offset};

/// Converts `bytes` into a mutable buffer. Copies only if the memory is shared.
pub fn into_mutable(bytes: Bytes) -> BytesMut {
    bytes.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]))
}

/// Writes the base offset and leader epoch. The CRC covers neither, so the producer's CRC remains valid.
///
/// # Panics
/// If `batch` is shorter than a batch header. Validate the batch first.
pub fn stamp_offset_and_epoch(batch: &mut BytesMut, base_offset: Offset, epoch: LeaderEpoch) {
    assert!(batch.len() >= HEADER_BYTES, "the batch is shorter than a batch header");
    put_field(batch, 0, base_offset.0.to_be_bytes());
    put_field(batch, 12, epoch.0.to_be_bytes());
}

/// Sets the timestamp of all records to `now_ms`, for topics with `message.timestamp.type=LogAppendTime`.
/// This recomputes the CRC, which would hide corruption, so call it only on a validated batch.
///
/// # Panics
/// If `batch` is shorter than a batch header.
pub fn stamp_append_time(batch: &mut BytesMut, now_ms: i64) {
    stamp_max_timestamp_and_type(batch, now_ms, |attributes| attributes | Attributes::LOG_APPEND_TIME);
}

/// Sets the batch's maximum timestamp to `max_ms` and its timestamp type to CreateTime. The records keep the
/// producer's timestamps. This recomputes the CRC, so call it only on a validated batch.
///
/// # Panics
/// If `batch` is shorter than a batch header.
pub fn stamp_create_time(batch: &mut BytesMut, max_ms: i64) {
    stamp_max_timestamp_and_type(batch, max_ms, |attributes| attributes & !Attributes::LOG_APPEND_TIME);
}

fn stamp_max_timestamp_and_type(batch: &mut BytesMut, max_ms: i64, change: impl Fn(i16) -> i16) {
    assert!(batch.len() >= HEADER_BYTES, "the batch is shorter than a batch header");
    let attributes = change(i16::from_be_bytes([batch[21], batch[22]]));
    put_field(batch, 21, attributes.to_be_bytes());
    put_field(batch, 35, max_ms.to_be_bytes());
    let crc = checksum(batch);
    put_field(batch, 17, crc.to_be_bytes());
}

/// Overwrites the bytes at position `at`. The caller must have checked that they are in bounds.
pub(super) fn put_field<const N: usize>(batch: &mut [u8], at: usize, field: [u8; N]) {
    if let Some(destination) = batch.get_mut(at..at + N) {
        destination.copy_from_slice(&field);
    }
}
