//! The primitive types of the Kafka protocol, in the classic and in the flexible encoding (KIP-482).
//!
//! This module provides [`Reader`], which is bounds-checked and zero-copy, [`Writer`], which produces a list
//! of chunks, and the traits that the `message!` declarations implement. It must not depend on any specific
//! message.

mod error;
mod fields;
mod reader;
mod records;
mod schema;
mod writer;

pub use error::{DecodeError, DecodeErrorKind, EncodeError};
pub use reader::Reader;
pub use records::Records;
pub use schema::{DefaultWriter, FieldSchema, Kind, Schema};
pub use writer::{Writer, put_unsigned_varlong, put_varlong};

/// The first flexible version of a message that has none. Declarations write `flexible NEVER..`.
pub const NEVER: i16 = i16::MAX;

/// The message version and encoding with which a value is read or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    pub version: i16,
    /// Whether strings and arrays use compact lengths and structures end with tagged fields.
    pub flexible: bool,
    /// Whether the current field may be null in this version.
    pub nullable: bool,
}

impl Layout {
    /// Returns the layout of `version` for a message whose first flexible version is `flexible_from`.
    pub const fn new(version: i16, flexible_from: i16) -> Self {
        Layout { version, flexible: version >= flexible_from, nullable: true }
    }

    /// Returns this layout with the nullability of the current field set.
    pub const fn with_nullable(self, nullable: bool) -> Self {
        Layout { nullable, ..self }
    }
}

/// A type that can be a field of a message.
pub trait Field: Sized {
    /// The wire type, for code that encodes and decodes by schema at run time.
    const KIND: Kind;

    /// Returns the size in bytes of the shortest encoding. It bounds the number of array elements that the
    /// remaining input can hold.
    fn min_encoded_len(layout: Layout) -> usize;

    /// Reads one value. Lengths are checked against the remaining input before memory is allocated.
    fn read(reader: &mut Reader, layout: Layout) -> Result<Self, DecodeError>;

    /// Appends one value.
    fn write(&self, writer: &mut Writer, layout: Layout) -> Result<(), EncodeError>;
}

/// A type whose encoding can represent null. `Option<Self>` then implements [`Field`].
pub trait Nullable: Field + Default {
    /// Returns the size in bytes of the shortest encoding, including that of null.
    fn min_nullable_len(layout: Layout) -> usize {
        Self::min_encoded_len(layout)
    }

    /// Reads one value. Returns `None` for null.
    fn read_nullable(reader: &mut Reader, layout: Layout) -> Result<Option<Self>, DecodeError>;

    /// Appends a non-null value.
    fn write_non_null(&self, writer: &mut Writer, layout: Layout) -> Result<(), EncodeError> {
        self.write(writer, layout)
    }

    /// Appends null.
    fn write_null(writer: &mut Writer, layout: Layout);
}

/// A top-level structure with its own versions, such as a request or response body.
pub trait Message: Field + Clone + std::fmt::Debug + PartialEq + Default {
    /// The name of the structure in Kafka's schema.
    const NAME: &'static str;
    /// The versions that can be encoded and decoded.
    const VERSIONS: std::ops::RangeInclusive<i16>;
    /// The first flexible version, or [`NEVER`].
    const FLEXIBLE_FROM: i16;

    /// Reads the body. Trailing bytes stay in the reader; the caller can reject them with [`Reader::finish`].
    fn decode(reader: &mut Reader, version: i16) -> Result<Self, DecodeError> {
        if !Self::VERSIONS.contains(&version) {
            return Err(DecodeError {
                at: Self::NAME,
                kind: DecodeErrorKind::UnsupportedVersion { version },
            });
        }
        Self::read(reader, Layout::new(version, Self::FLEXIBLE_FROM))
    }

    /// Appends the body. Fields that do not exist in `version` are omitted, even if they are set.
    fn encode(&self, writer: &mut Writer, version: i16) -> Result<(), EncodeError> {
        if !Self::VERSIONS.contains(&version) {
            return Err(EncodeError::UnsupportedVersion { message: Self::NAME, version });
        }
        self.write(writer, Layout::new(version, Self::FLEXIBLE_FROM))
    }
}

/// A request body, with its response type. The table in [`api`](crate::api) pairs them.
pub trait HasResponse: Message {
    type Response: Message;
}
