//! Skips runs of uniform records during validation, which is faster still than the parser in `fast_path.rs`.
//!
//! Records are uniform if they differ only in their offset delta and in the content of their key and value.
//! High-throughput producers write such runs: hundreds of records of the same size with the same millisecond
//! timestamp.

/// The positions of a parsed record's fields, in bytes from the start of the record.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordLayout {
    pub(super) offset_delta: usize,
    /// The first byte after the key length. All varints before it are within the first 16 bytes.
    pub(super) key: usize,
    /// The first byte of the value length, which takes one or two bytes.
    pub(super) value_length: usize,
    /// The first byte after the value length.
    pub(super) value: usize,
    /// The start of the next record, which equals the size of this one.
    pub(super) end: usize,
}

/// Counts the records after the one at `at` that are uniform with it and have consecutive offsets, up to
/// `max_count`. The record at `at` must be valid and have no headers.
///
/// The count may end before the run does, for example where the offset delta carries into its second byte.
#[inline(always)]
pub(super) fn count_uniform_records(
    payload: &[u8],
    at: usize,
    layout: RecordLayout,
    max_count: usize,
) -> usize {
    let head_mask = u128::MAX >> (u128::BITS as usize - 8 * layout.key);
    let value_mask = if layout.value - layout.value_length == 1 { 0xff } else { 0xffff };
    // Read the leading varints, the value length and the last byte, which is the header count.
    let read = |at: usize| {
        let record = payload.get(at..at + layout.end)?;
        let head = u128::from_le_bytes(*record.first_chunk()?) & head_mask;
        let value = u16::from_le_bytes(*record.get(layout.value_length..)?.first_chunk()?) & value_mask;
        Some((head, value, *record.last()?))
    };
    let Some((mut head, value, headers)) = read(at) else { return 0 };
    // Zigzag encoding doubles the offset delta, and the first byte of the varint holds the low seven bits.
    let until_carry = (0x7f - (head >> (8 * layout.offset_delta)) as usize % 0x80) / 2;
    let next_offset = 2 << (8 * layout.offset_delta);
    let is_uniform = |count: &usize| {
        head += next_offset;
        read(at + count * layout.end) == Some((head, value, headers))
    };
    (1..=max_count.min(until_carry)).take_while(is_uniform).count()
}
