//! A shorter way still, past records that are the one before again but for their offset and what is in key and value.
//! Fast producers write them: all of one size, and hundreds within a millisecond.

/// Where a record that was read has its parts, counted from its first byte.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordLayout {
    /// Its offset.
    pub(super) offset_delta: usize,
    /// What follows the length of its key. All numbers up to here are within the first 16 bytes.
    pub(super) key: usize,
    /// The length of its value, which takes a byte or two.
    pub(super) value_length: usize,
    /// What follows that length.
    pub(super) value: usize,
    /// The next record.
    pub(super) end: usize,
}

/// How many records behind the well-formed one at `at`, which has no headers, are that one again, each with the next
/// offset; at most `max_count`. It may stop sooner, as where an offset takes more bytes.
#[inline(always)]
pub(super) fn count_uniform_records(
    payload: &[u8],
    at: usize,
    layout: RecordLayout,
    max_count: usize,
) -> usize {
    let head_mask = u128::MAX >> (u128::BITS as usize - 8 * layout.key);
    let value_mask = if layout.value - layout.value_length == 1 { 0xff } else { 0xffff };
    // Beside its numbers the last byte, the count of headers.
    let read = |at: usize| {
        let record = payload.get(at..at + layout.end)?;
        let head = u128::from_le_bytes(*record.first_chunk()?) & head_mask;
        let value = u16::from_le_bytes(*record.get(layout.value_length..)?.first_chunk()?) & value_mask;
        Some((head, value, *record.last()?))
    };
    let Some((mut head, value, headers)) = read(at) else { return 0 };
    // Offsets are even numbers, and have their lowest seven bits in their first byte.
    let until_carry = (0x7f - (head >> (8 * layout.offset_delta)) as usize % 0x80) / 2;
    let next_offset = 2 << (8 * layout.offset_delta);
    let is_uniform = |count: &usize| {
        head += next_offset;
        read(at + count * layout.end) == Some((head, value, headers))
    };
    (1..=max_count.min(until_carry)).take_while(is_uniform).count()
}
