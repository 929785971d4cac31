//! Zigzag varints, as records use them, read from a slice or from a stream.

use std::ops::Range;

/// Why record bytes cannot be read. One byte, so that every step returns in a register: this is done for each record of
/// each batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordParseError {
    Truncated,
    FieldBeyondEnd,
    NegativeLength,
    VarintTooLong,
    NegativeRecordLength,
    RecordBeyondBatch,
    RecordBeyondLimit,
    NegativeHeaderCount,
    NoHeaderKey,
    WrongLength,
    DecompressionFailed,
}

impl RecordParseError {
    /// The fault in words.
    pub(super) const fn reason(self) -> &'static str {
        match self {
            RecordParseError::Truncated => "it is truncated",
            RecordParseError::FieldBeyondEnd => "a field extends past the end of the record",
            RecordParseError::NegativeLength => "a length is negative",
            RecordParseError::VarintTooLong => "a varint is too long",
            RecordParseError::NegativeRecordLength => "its length is negative",
            RecordParseError::RecordBeyondBatch => "it extends past the end of the batch",
            RecordParseError::RecordBeyondLimit => "it exceeds the size limit",
            RecordParseError::NegativeHeaderCount => "its header count is negative",
            RecordParseError::NoHeaderKey => "a header has no key",
            RecordParseError::WrongLength => "its length does not match its fields",
            RecordParseError::DecompressionFailed => "it cannot be decompressed",
        }
    }
}

/// What record bytes are read from, front to back. Every step fails with the reason instead of passing the end.
pub(super) trait ByteSource {
    /// Bytes passed so far.
    fn position(&self) -> usize;

    /// The next byte.
    fn byte(&mut self) -> Result<u8, RecordParseError>;

    /// Passes over `length` bytes.
    fn skip(&mut self, length: usize) -> Result<(), RecordParseError>;

    /// Makes the next `length` bytes all there is, until [`ByteSource::leave_record`].
    fn enter_record(&mut self, length: usize) -> Result<(), RecordParseError>;

    /// Ends what [`ByteSource::enter_record`] began; whether all of it was read.
    fn leave_record(&mut self) -> bool;

    /// Passes over a field behind its own length; -1 is null.
    #[inline(always)]
    fn nullable_range(&mut self) -> Result<Option<Range<usize>>, RecordParseError> {
        match self.varint()? {
            -1 => Ok(None),
            length => {
                let length = usize::try_from(length).map_err(|_| RecordParseError::NegativeLength)?;
                let from = self.position();
                self.skip(length)?;
                Ok(Some(from..from + length))
            }
        }
    }

    #[inline(always)]
    fn varint(&mut self) -> Result<i32, RecordParseError> {
        let value = match self.byte()? {
            first @ ..0x80 => u32::from(first),
            first => u32::try_from(self.read_multi_byte_varint(first, 5)?)
                .map_err(|_| RecordParseError::VarintTooLong)?,
        };
        Ok((value >> 1) as i32 ^ -((value & 1) as i32))
    }

    #[inline(always)]
    fn varlong(&mut self) -> Result<i64, RecordParseError> {
        let value = match self.byte()? {
            first @ ..0x80 => u64::from(first),
            first => self.read_multi_byte_varint(first, 10)?,
        };
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// A number of more than one byte, of which the first is read.
    #[inline]
    fn read_multi_byte_varint(&mut self, first: u8, max_bytes: u32) -> Result<u64, RecordParseError> {
        let mut value = u64::from(first & 0x7f);
        for group in 1..max_bytes {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if group == 9 && bits > 1 {
                break;
            }
            value |= bits << (7 * group);
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(RecordParseError::VarintTooLong)
    }
}

/// Reads a borrowed slice.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor<'a> {
    input: &'a [u8],
    /// What may be read now, from the front of the whole.
    bytes: &'a [u8],
    position: usize,
}

impl<'a> Cursor<'a> {
    pub(super) const fn new(bytes: &'a [u8], position: usize) -> Self {
        Cursor { input: bytes, bytes, position }
    }
}

impl ByteSource for Cursor<'_> {
    #[inline(always)]
    fn position(&self) -> usize {
        self.position
    }

    #[inline(always)]
    fn byte(&mut self) -> Result<u8, RecordParseError> {
        let byte = *self.bytes.get(self.position).ok_or(RecordParseError::Truncated)?;
        self.position += 1;
        Ok(byte)
    }

    #[inline(always)]
    fn skip(&mut self, length: usize) -> Result<(), RecordParseError> {
        if length > self.bytes.len().saturating_sub(self.position) {
            return Err(RecordParseError::FieldBeyondEnd);
        }
        self.position += length;
        Ok(())
    }

    #[inline(always)]
    fn enter_record(&mut self, length: usize) -> Result<(), RecordParseError> {
        let end = self.position.checked_add(length).ok_or(RecordParseError::RecordBeyondBatch)?;
        self.bytes = self.input.get(..end).ok_or(RecordParseError::RecordBeyondBatch)?;
        Ok(())
    }

    #[inline(always)]
    fn leave_record(&mut self) -> bool {
        let is_fully_read = self.position == self.bytes.len();
        self.bytes = self.input;
        is_fully_read
    }
}

/// Appends a signed varint.
pub(super) fn put_varlong(out: &mut Vec<u8>, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        out.push((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Bytes of a signed varint.
pub(super) const fn varlong_bytes(value: i64) -> usize {
    let bits = 64 - (((value << 1) ^ (value >> 63)) as u64 | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}
