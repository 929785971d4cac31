//! A bounds-checked reader for untrusted input. It decodes Kafka messages as well as chronik's own disk and
//! peer formats.
//!
//! Every length is checked against the remaining input before memory is allocated, and arrays are charged to
//! a memory budget that is proportional to the size of the frame. Byte fields are returned as slices that
//! share the frame's buffer.

use bytes::{Buf, Bytes};

use super::{DecodeError, DecodeErrorKind};
use crate::limits::{DECODE_BYTES_FLOOR, DECODE_BYTES_PER_FRAME_BYTE, MAX_TAGGED_FIELDS};

/// Reads one frame sequentially.
#[derive(Debug, Clone)]
pub struct Reader {
    rest: Bytes,
    /// The remaining bytes of memory that decoded arrays may allocate.
    budget: usize,
    /// The same for arrays and strings together, whatever the size of the frame.
    ceiling: usize,
    /// The structure and field being read, for error messages.
    at: &'static str,
}

macro_rules! fixed_width {
    ($($(#[$meta:meta])* $name:ident -> $type:ty, $get:ident;)*) => {
        $($(#[$meta])*
        pub fn $name(&mut self) -> Result<$type, DecodeError> {
            let remaining = self.rest.len();
            self.rest.$get().map_err(|_| {
                self.error(DecodeErrorKind::Truncated { needed: size_of::<$type>(), remaining })
            })
        })*
    };
}

impl Reader {
    /// Creates a reader whose memory budget is derived from the size of `frame`.
    pub fn new(frame: Bytes) -> Self {
        let budget =
            frame.len().saturating_mul(DECODE_BYTES_PER_FRAME_BYTE).saturating_add(DECODE_BYTES_FLOOR);
        Reader { rest: frame, budget, ceiling: usize::MAX, at: "frame" }
    }

    /// Limits the memory of the arrays and strings that are decoded from now on.
    pub fn limit_memory(&mut self, bytes: usize) {
        self.ceiling = bytes;
    }

    /// Returns the number of unread bytes.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Returns the next byte without consuming it.
    pub fn peek_u8(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    /// Sets the structure and field name that subsequent errors report.
    pub fn set_context(&mut self, at: &'static str) {
        self.at = at;
    }

    /// Creates an error for the field being read.
    pub fn error(&self, kind: DecodeErrorKind) -> DecodeError {
        DecodeError { at: self.at, kind }
    }

    /// Returns an error if unread bytes remain.
    pub fn finish(&self) -> Result<(), DecodeError> {
        match self.rest.len() {
            0 => Ok(()),
            surplus => Err(self.error(DecodeErrorKind::SurplusBytes { surplus })),
        }
    }

    fixed_width! {
        /// Reads an 8-bit integer.
        read_i8 -> i8, try_get_i8;
        /// Reads an unsigned 8-bit integer.
        read_u8 -> u8, try_get_u8;
        /// Reads a 16-bit integer.
        read_i16 -> i16, try_get_i16;
        /// Reads an unsigned 16-bit integer.
        read_u16 -> u16, try_get_u16;
        /// Reads a 32-bit integer.
        read_i32 -> i32, try_get_i32;
        /// Reads an unsigned 32-bit integer.
        read_u32 -> u32, try_get_u32;
        /// Reads a 64-bit integer.
        read_i64 -> i64, try_get_i64;
        /// Reads an unsigned 64-bit integer.
        read_u64 -> u64, try_get_u64;
        /// Reads a 128-bit integer, which is how UUIDs are encoded.
        read_u128 -> u128, try_get_u128;
        /// Reads a 64-bit floating point number.
        read_f64 -> f64, try_get_f64;
    }

    /// Reads an unsigned varint of up to 32 bits.
    pub fn read_unsigned_varint(&mut self) -> Result<u32, DecodeError> {
        self.read_varint_with_width(u32::BITS).map(|value| value as u32)
    }

    /// Reads an unsigned varint of up to 64 bits.
    pub fn read_unsigned_varlong(&mut self) -> Result<u64, DecodeError> {
        self.read_varint_with_width(u64::BITS)
    }

    /// Reads a zigzag-encoded varint of up to 64 bits.
    pub fn read_varlong(&mut self) -> Result<i64, DecodeError> {
        let value = self.read_unsigned_varlong()?;
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// Reads an unsigned varint, and fails if it exceeds `max`.
    pub fn read_bounded_varint(&mut self, max: usize) -> Result<usize, DecodeError> {
        let (value, max) = (self.read_unsigned_varlong()?, max as u64);
        if value > max {
            return Err(self.error(DecodeErrorKind::TooLarge { value, max }));
        }
        Ok(value as usize)
    }

    /// Reads an element count, encoded as an unsigned varint. Fails if it exceeds `max`, or if the remaining
    /// input cannot hold that many elements of `min_element_bytes` each.
    pub fn read_count(&mut self, max: usize, min_element_bytes: usize) -> Result<usize, DecodeError> {
        let count = self.read_bounded_varint(max)?;
        self.check_elements_fit(count, min_element_bytes)?;
        Ok(count)
    }

    /// Takes the next `length` bytes without copying them.
    pub fn take(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        self.ensure_remaining(length)?;
        Ok(self.rest.split_to(length))
    }

    /// Takes the next `length` bytes as a string.
    pub fn take_string(&mut self, length: usize) -> Result<String, DecodeError> {
        self.ensure_remaining(length)?;
        self.deduct_from_ceiling(length)?;
        let Some(bytes) = self.rest.get(..length) else {
            return Err(self.error(DecodeErrorKind::Truncated { needed: length, remaining: self.rest.len() }));
        };
        let text = std::str::from_utf8(bytes).map_err(|_| self.error(DecodeErrorKind::NotUtf8))?;
        let text = text.to_owned();
        self.rest.advance(length);
        Ok(text)
    }

    /// Reads the length of a string: 16 bits, or in flexible versions a varint of length + 1. Returns `None`
    /// for null.
    pub fn read_string_length(&mut self, flexible: bool) -> Result<Option<usize>, DecodeError> {
        if flexible {
            return self.read_compact_length();
        }
        let length = self.read_i16()?;
        self.to_nullable_length(i32::from(length))
    }

    /// Reads the length of an array or byte string: 32 bits, or in flexible versions a varint of length + 1.
    /// Returns `None` for null.
    #[inline(never)]
    pub fn read_length(&mut self, flexible: bool) -> Result<Option<usize>, DecodeError> {
        if flexible {
            return self.read_compact_length();
        }
        let length = self.read_i32()?;
        self.to_nullable_length(length)
    }

    /// Reads the tagged fields at the end of a flexible structure. Calls `field` with each tag and a reader
    /// over its content. `field` returns true for a known tag, which it must read completely; unknown tags
    /// are skipped.
    ///
    /// The callback is `dyn` so that this loop is not instantiated for every structure of the protocol.
    #[inline(never)]
    pub fn read_tagged_fields(
        &mut self,
        field: &mut dyn FnMut(u32, &mut Reader) -> Result<bool, DecodeError>,
    ) -> Result<(), DecodeError> {
        let count = self.read_unsigned_varint()?;
        if count > MAX_TAGGED_FIELDS {
            return Err(self.error(DecodeErrorKind::TooManyTaggedFields { count }));
        }
        for _ in 0..count {
            let tag = self.read_unsigned_varint()?;
            let size = self.read_unsigned_varint()? as usize;
            let mut inner = Reader { rest: self.take(size)?, ..*self };
            if field(tag, &mut inner)? {
                inner.finish()?;
            }
            (self.budget, self.ceiling) = (inner.budget, inner.ceiling);
        }
        Ok(())
    }

    /// Skips the tagged fields at the end of a flexible structure.
    #[inline(never)]
    pub fn skip_tagged_fields(&mut self) -> Result<(), DecodeError> {
        self.read_tagged_fields(&mut |_, _| Ok(false))
    }

    /// Checks that the remaining input can hold `count` elements of at least `min_element_bytes` each.
    pub fn check_elements_fit(&self, count: usize, min_element_bytes: usize) -> Result<(), DecodeError> {
        let remaining = self.rest.len();
        if count > remaining / min_element_bytes.max(1) {
            return Err(self.error(DecodeErrorKind::ArrayTooLong { count, remaining }));
        }
        Ok(())
    }

    /// Deducts an array from the memory budget, before the caller allocates it. Fails if the remaining input cannot
    /// hold `count` elements of `min_element_bytes` each, or if they exceed the budget. The allocation is therefore
    /// bounded by the bytes received, not by the declared count.
    #[inline(never)]
    pub(super) fn charge_array(
        &mut self,
        count: usize,
        min_element_bytes: usize,
        element_memory_bytes: usize,
    ) -> Result<(), DecodeError> {
        self.check_elements_fit(count, min_element_bytes)?;
        let needed = count.saturating_mul(element_memory_bytes);
        if needed > self.budget {
            return Err(self.error(DecodeErrorKind::TooMuchMemory { needed, allowed: self.budget }));
        }
        self.budget -= needed;
        self.deduct_from_ceiling(needed)
    }

    fn deduct_from_ceiling(&mut self, needed: usize) -> Result<(), DecodeError> {
        let exceeded = || self.error(DecodeErrorKind::TooMuchMemory { needed, allowed: self.ceiling });
        self.ceiling = self.ceiling.checked_sub(needed).ok_or_else(exceeded)?;
        Ok(())
    }

    fn ensure_remaining(&self, length: usize) -> Result<(), DecodeError> {
        let remaining = self.rest.len();
        if length > remaining {
            return Err(self.error(DecodeErrorKind::Truncated { needed: length, remaining }));
        }
        Ok(())
    }

    /// Reads an unsigned varint: seven bits per byte, least significant first. Fails if the value needs more
    /// than `bits` bits.
    #[inline]
    fn read_varint_with_width(&mut self, bits: u32) -> Result<u64, DecodeError> {
        let mut value = 0;
        for shift in (0..bits).step_by(7) {
            let byte = self.read_u8()?;
            if bits - shift < 7 && byte >> (bits - shift) != 0 {
                break;
            }
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(self.error(DecodeErrorKind::VarintOverflow))
    }

    fn read_compact_length(&mut self) -> Result<Option<usize>, DecodeError> {
        Ok(self.read_unsigned_varint()?.checked_sub(1).map(|length| length as usize))
    }

    fn to_nullable_length(&self, length: i32) -> Result<Option<usize>, DecodeError> {
        match usize::try_from(length) {
            Ok(length) => Ok(Some(length)),
            Err(_) if length == -1 => Ok(None),
            Err(_) => Err(self.error(DecodeErrorKind::NegativeLength { length })),
        }
    }
}
