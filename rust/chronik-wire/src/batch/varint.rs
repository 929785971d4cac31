//! Reads the primitives of the record format, mainly zigzag varints, from a slice or a stream, and writes
//! varints.

use std::ops::Range;

/// The reason why a record cannot be parsed. It is one byte, so that results are returned in registers on the
/// per-record hot path.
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
    /// Returns the text for the error message.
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

/// A sequential source of record bytes. Reading past the end returns an error.
pub(super) trait ByteSource {
    /// Returns the current position in bytes.
    fn position(&self) -> usize;

    /// Reads the next byte.
    fn byte(&mut self) -> Result<u8, RecordParseError>;

    /// Skips `length` bytes.
    fn skip(&mut self, length: usize) -> Result<(), RecordParseError>;

    /// Restricts reading to the next `length` bytes, until [`ByteSource::leave_record`] is called.
    fn enter_record(&mut self, length: usize) -> Result<(), RecordParseError>;

    /// Lifts the restriction of [`ByteSource::enter_record`]. Returns whether all bytes of the record were
    /// read.
    fn leave_record(&mut self) -> bool;

    /// Skips a length-prefixed field and returns its byte range, or `None` if the length is -1 (null).
    #[inline(always)]
    fn skip_nullable_field(&mut self) -> Result<Option<Range<usize>>, RecordParseError> {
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

    /// Skips the field with a record's key.
    #[inline(always)]
    fn skip_key(&mut self) -> Result<Option<Range<usize>>, RecordParseError> {
        self.skip_nullable_field()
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

    /// Reads the rest of a varint whose first byte, `first`, has the continuation bit set.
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

/// A [`ByteSource`] over a slice.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor<'a> {
    input: &'a [u8],
    /// The readable prefix of `input`. Inside a record, it ends where the record ends.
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

/// Appends a zigzag-encoded varint.
pub(super) fn put_varlong(out: &mut Vec<u8>, value: i64) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        out.push((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Returns the encoded size of a zigzag varint.
pub(super) const fn varlong_encoded_len(value: i64) -> usize {
    let bits = (((value << 1) ^ (value >> 63)) as u64 | 1).bit_width() as usize;
    bits.div_ceil(7)
}
