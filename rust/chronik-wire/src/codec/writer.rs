//! Encodes messages into a list of chunks, so that record data can be sent with a vectored write without
//! being copied.
//!
//! Small fields are copied into a common buffer. Byte strings of at least [`ZERO_COPY_MIN_BYTES`] become
//! chunks of their own that share the caller's memory.

use bytes::{BufMut, Bytes, BytesMut};

use super::EncodeError;
use crate::error_code::ErrorCode;
use crate::limits::{SMALL_MESSAGE_BYTES, ZERO_COPY_MIN_BYTES};

const LENGTH_PREFIX_BYTES: usize = 4;

/// Writes one message or one frame sequentially.
#[derive(Debug, Default)]
pub struct Writer {
    /// The finished chunks. While `head` is set, the first element is a placeholder for it.
    chunks: Vec<Bytes>,
    /// The total size of `chunks` and `head`.
    finished_bytes: usize,
    /// The small fields written since the last shared chunk.
    tail: BytesMut,
    /// Whether the output starts with a 4-byte frame length, which `finish_frame` fills in.
    framed: bool,
    /// The first chunk of a frame, kept mutable so that the frame length can be filled in.
    head: Option<BytesMut>,
    first_error: ErrorCode,
}

macro_rules! fixed_width {
    ($($(#[$meta:meta])* $name:ident($type:ty);)*) => {
        $($(#[$meta])*
        pub fn $name(&mut self, value: $type) {
            self.tail.$name(value);
        })*
    };
}

impl Writer {
    /// Creates a writer without a frame length prefix.
    pub fn new() -> Self {
        Writer::default()
    }

    /// Creates a writer with `bytes` of capacity for small fields.
    pub fn with_capacity(bytes: usize) -> Self {
        Writer { tail: BytesMut::with_capacity(bytes), ..Writer::default() }
    }

    /// Creates a writer whose output starts with a 4-byte frame length.
    pub fn framed() -> Self {
        let mut writer = Writer { framed: true, ..Writer::with_capacity(SMALL_MESSAGE_BYTES) };
        writer.tail.put_bytes(0, LENGTH_PREFIX_BYTES);
        writer
    }

    /// Returns the number of bytes written, including the frame length prefix.
    pub fn len(&self) -> usize {
        self.finished_bytes + self.tail.len()
    }

    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends an error code, and remembers it if it is the first error in the message.
    pub fn put_error_code(&mut self, code: ErrorCode) {
        if !self.first_error.is_error() {
            self.first_error = code;
        }
        self.put_i16(code.0);
    }

    /// Returns the first error code other than NONE that was written at any nesting level, or NONE. Tagged
    /// fields are not considered.
    pub fn first_error(&self) -> ErrorCode {
        self.first_error
    }

    fixed_width! {
        /// Appends an 8-bit integer.
        put_i8(i8);
        /// Appends an unsigned 8-bit integer.
        put_u8(u8);
        /// Appends a 16-bit integer.
        put_i16(i16);
        /// Appends an unsigned 16-bit integer.
        put_u16(u16);
        /// Appends a 32-bit integer.
        put_i32(i32);
        /// Appends an unsigned 32-bit integer.
        put_u32(u32);
        /// Appends a 64-bit integer.
        put_i64(i64);
        /// Appends a 128-bit integer, which is how UUIDs are encoded.
        put_u128(u128);
        /// Appends a 64-bit floating point number.
        put_f64(f64);
    }

    /// Appends bytes by copying them.
    pub fn put_slice(&mut self, bytes: &[u8]) {
        self.tail.put_slice(bytes);
    }

    /// Appends bytes. They are shared instead of copied if there are at least [`ZERO_COPY_MIN_BYTES`].
    pub fn put_bytes(&mut self, bytes: &Bytes) {
        if bytes.len() < ZERO_COPY_MIN_BYTES {
            self.tail.put_slice(bytes);
        } else {
            self.finish_current_chunk();
            self.finished_bytes += bytes.len();
            self.chunks.push(bytes.clone());
        }
    }

    /// Marks where the sender inserts bytes that it does not have yet. The mark is the only kind of empty chunk.
    pub fn put_gap(&mut self) {
        self.finish_current_chunk();
        self.chunks.push(Bytes::new());
    }

    /// Appends an unsigned varint.
    #[inline(never)]
    pub fn put_unsigned_varint(&mut self, value: u32) {
        put_unsigned_varlong(&mut self.tail, value.into());
    }

    /// Appends the length of a non-null string: 16 bits, or in flexible versions a varint of length + 1.
    pub fn put_string_length(&mut self, length: usize, flexible: bool) -> Result<(), EncodeError> {
        if flexible {
            return self.put_compact_length(length);
        }
        let short =
            i16::try_from(length).map_err(|_| EncodeError::TooLong { length, max: i16::MAX as usize })?;
        self.put_i16(short);
        Ok(())
    }

    /// Appends the length of a non-null array or byte string: 32 bits, or in flexible versions a varint of
    /// length + 1.
    #[inline(never)]
    pub fn put_length(&mut self, length: usize, flexible: bool) -> Result<(), EncodeError> {
        if flexible {
            return self.put_compact_length(length);
        }
        self.put_i32(i32_length(length)?);
        Ok(())
    }

    /// Appends one tagged field: the tag, the size, and the bytes that `content` writes.
    pub fn put_tagged(
        &mut self,
        tag: u32,
        content: &mut dyn FnMut(&mut Writer) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let mut inner = Writer::new();
        content(&mut inner)?;
        self.put_unsigned_varint(tag);
        self.put_unsigned_varint(i32_length(inner.len())? as u32);
        for chunk in inner.finish() {
            self.put_bytes(&chunk);
        }
        Ok(())
    }

    /// Returns the chunks. The writer must not have a frame length prefix.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.finish_current_chunk();
        self.chunks
    }

    /// Returns the output in one buffer, which is a copy only if there are shared chunks.
    pub fn finish_contiguous(self) -> Bytes {
        if self.chunks.is_empty() { self.tail.freeze() } else { self.finish().concat().into() }
    }

    /// Fills in the frame length and returns the chunks. The writer must come from [`Writer::framed`].
    pub fn finish_frame(mut self) -> Result<Vec<Bytes>, EncodeError> {
        let length = i32_length(self.len().saturating_sub(LENGTH_PREFIX_BYTES))?;
        self.finish_current_chunk();
        if let (Some(mut head), Some(first)) = (self.head.take(), self.chunks.first_mut()) {
            if let Some(prefix) = head.first_chunk_mut::<LENGTH_PREFIX_BYTES>() {
                *prefix = length.to_be_bytes();
            }
            *first = head.freeze();
        }
        Ok(self.chunks)
    }

    fn put_compact_length(&mut self, length: usize) -> Result<(), EncodeError> {
        self.put_unsigned_varint(i32_length(length)? as u32 + 1);
        Ok(())
    }

    fn finish_current_chunk(&mut self) {
        if self.tail.is_empty() {
            return;
        }
        let chunk = self.tail.split();
        self.finished_bytes += chunk.len();
        if self.framed && self.head.is_none() {
            self.head = Some(chunk);
            self.chunks.push(Bytes::new());
        } else {
            self.chunks.push(chunk.freeze());
        }
    }
}

/// Appends an unsigned varint.
pub fn put_unsigned_varlong(out: &mut impl BufMut, mut value: u64) {
    while value >= 0x80 {
        out.put_u8((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// Appends a zigzag-encoded varint.
pub fn put_varlong(out: &mut impl BufMut, value: i64) {
    put_unsigned_varlong(out, ((value << 1) ^ (value >> 63)) as u64);
}

fn i32_length(length: usize) -> Result<i32, EncodeError> {
    i32::try_from(length).map_err(|_| EncodeError::TooLong { length, max: i32::MAX as usize })
}
