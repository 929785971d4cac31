//! Validates the header of a record batch, before the log stores it and when the log reads it back.
//!
//! The log never parses records. `chronik_wire` decodes the header, and this module adds the log's own
//! conditions: an entry's payload is exactly one batch, and its offsets are non-negative and do not overflow.

use chronik_wire::batch::BatchHeader;

/// Position of the `attributes` field, the first byte that a record batch's own CRC covers.
pub(crate) const BATCH_CRC_START: usize = 21;

/// Parses the header of `data`, which must be exactly one record batch. The error is the reason why it is
/// invalid.
pub(crate) fn parse_single_batch(data: &[u8]) -> Result<BatchHeader, &'static str> {
    parse_batch_start(data, data.len())
}

/// Like [`parse_single_batch`], for a payload of `length` bytes that begins with `start`.
pub(crate) fn parse_batch_start(start: &[u8], length: usize) -> Result<BatchHeader, &'static str> {
    let header = BatchHeader::parse(start).map_err(|_| "not a record batch with magic 2")?;
    if header.size_bytes() != length {
        return Err("batch_length does not match the payload");
    }
    if header.last_offset_delta < 0 {
        return Err("last_offset_delta is negative");
    }
    let last_offset = header.base_offset.0.checked_add(i64::from(header.last_offset_delta));
    if header.base_offset.0 < 0 || last_offset.is_none_or(|last| last == i64::MAX) {
        return Err("offsets are out of range");
    }
    Ok(header)
}

#[cfg(test)]
mod tests {
    use chronik_wire::types::Offset;

    use super::*;
    use crate::testing::batch;

    #[test]
    fn reads_the_header_of_a_batch() {
        let bytes = batch(7, 3, 1_000, b"payload");
        let header = parse_single_batch(&bytes).unwrap();
        assert_eq!((header.base_offset, header.next_offset()), (Offset(7), Offset(10)));
        assert_eq!(header.max_timestamp, 1_000);
        assert_eq!(header.crc, chronik_wire::crc::crc32c(&bytes[BATCH_CRC_START..]));
    }

    #[test]
    fn rejects_payload_that_is_not_exactly_one_valid_batch() {
        let good = batch(0, 1, 0, b"x");
        for length in 0..good.len() {
            assert!(
                parse_single_batch(&good[..length]).is_err(),
                "a prefix of {length} bytes was taken for a batch"
            );
        }
        assert!(
            parse_single_batch(&[&good[..], &good[..]].concat()).is_err(),
            "two concatenated batches were accepted"
        );
        for (position, value) in [(16, 1), (8, 0x7f), (23, 0x80), (0, 0x80), (0, 0x7f)] {
            let mut bad = good.to_vec();
            bad[position] = value;
            if value == 0x7f && position == 0 {
                bad[..8].copy_from_slice(&i64::MAX.to_be_bytes());
            }
            assert!(parse_single_batch(&bad).is_err(), "byte {position} set to {value} was accepted");
        }
    }
}
