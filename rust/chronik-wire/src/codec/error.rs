//! The errors of decoding and encoding.

use thiserror::Error;

/// An error from decoding malformed input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{at}: {kind}; the data is corrupt or was written by another version")]
pub struct DecodeError {
    /// The structure and field that was being read.
    pub at: &'static str,
    pub kind: DecodeErrorKind,
}

impl DecodeError {
    /// Creates the error for a value that this release does not know, such as an unknown enum discriminant.
    pub fn unknown(at: &'static str, value: impl Into<u64>) -> DecodeError {
        DecodeError { at, kind: DecodeErrorKind::Unknown { value: value.into() } }
    }

    /// Creates the error for values that can be decoded but violate an invariant of the format, such as a
    /// required order. `what` describes the violation.
    pub fn inconsistent(what: &'static str) -> DecodeError {
        DecodeError { at: "contradiction", kind: DecodeErrorKind::Inconsistent(what) }
    }
}

/// The cause of a [`DecodeError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecodeErrorKind {
    /// The input ends in the middle of a value.
    #[error("{needed} bytes needed, {remaining} left")]
    Truncated { needed: usize, remaining: usize },
    /// An array declares more elements than the remaining bytes can hold.
    #[error("array of {count} elements does not fit the {remaining} bytes left")]
    ArrayTooLong { count: usize, remaining: usize },
    /// A length is below -1, the value that means null.
    #[error("negative length {length}")]
    NegativeLength { length: i32 },
    /// A field is null, but is not nullable in this version.
    #[error("null is not allowed here")]
    UnexpectedNull,
    #[error("string is not UTF-8")]
    NotUtf8,
    /// A varint does not fit its integer type.
    #[error("varint is longer than its type allows")]
    VarintOverflow,
    /// A structure has more than [`crate::limits::MAX_TAGGED_FIELDS`] tagged fields.
    #[error("{count} tagged fields are more than the allowed 1024")]
    TooManyTaggedFields { count: u32 },
    /// The decoded message would take more memory than [`crate::limits`] allows for a frame of this size.
    #[error("decoding would take {needed} bytes of memory, {allowed} are left for this frame")]
    TooMuchMemory {
        /// The size of the allocation, in bytes.
        needed: usize,
        /// The remaining memory budget of the frame, in bytes.
        allowed: usize,
    },
    /// Bytes remain after the end of the message or of a tagged field.
    #[error("{surplus} surplus bytes at the end")]
    SurplusBytes { surplus: usize },
    /// The message has no declaration for this version.
    #[error("version {version} is not supported")]
    UnsupportedVersion { version: i16 },
    /// An enum discriminant, flag or other code is unknown.
    #[error("{value} is unknown")]
    Unknown { value: u64 },
    /// A number exceeds its maximum.
    #[error("{value} is above the bound of {max}")]
    TooLarge { value: u64, max: u64 },
    /// Decoded values violate an invariant of the format, which the text describes.
    #[error("{0}")]
    Inconsistent(&'static str),
}

/// An error from encoding a value that the requested version cannot represent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum EncodeError {
    /// The message has no declaration for this version.
    #[error("{message} has no version {version}")]
    UnsupportedVersion {
        /// The name of the message.
        message: &'static str,
        version: i16,
    },
    /// A string, array, frame or message exceeds its size limit or the range of its length field.
    #[error("length {length} is above the maximum of {max}; send less at a time")]
    TooLong { length: usize, max: usize },
}
