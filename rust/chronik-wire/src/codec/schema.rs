//! The declarations as data: what a message consists of, for who learns only at run time which one it is.
//!
//! The `message!` macro writes a [`Schema`] beside each codec. A program that asks for none has none in it.

use std::ops::RangeInclusive;

use super::{EncodeError, Layout, Writer};

/// How a value looks on the wire.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// One byte, 0 or 1.
    Bool,
    /// An integer.
    Int8,
    /// An integer.
    Int16,
    /// An integer without a sign.
    Uint16,
    /// An integer.
    Int32,
    /// An integer without a sign.
    Uint32,
    /// An integer.
    Int64,
    /// A floating point number.
    Float64,
    /// A [`TopicId`](crate::types::TopicId), or another id of its form.
    Uuid,
    /// Text.
    String,
    /// Bytes, which may be record batches.
    Bytes,
    /// Any number of values.
    Array(&'static Kind),
    /// Fields.
    Struct(&'static Schema),
    /// A value that may be null.
    Nullable(&'static Kind),
}

/// The fields of a structure in their order.
#[derive(Debug)]
pub struct Schema {
    /// The structure's name.
    pub name: &'static str,
    /// Its fields, those of all versions.
    pub fields: &'static [FieldSchema],
}

/// Appends one certain value.
pub type DefaultWriter = fn(&mut Writer, Layout) -> Result<(), EncodeError>;

/// A field of a structure.
#[derive(Debug)]
pub struct FieldSchema {
    /// The structure's name and the field's, with a dot between them.
    pub path: &'static str,
    /// What it holds.
    pub kind: Kind,
    /// The versions that have it.
    pub versions: RangeInclusive<i16>,
    /// The versions in which a [`Kind::Nullable`] may be null.
    pub nullable: RangeInclusive<i16>,
    /// The number of a tagged field.
    pub tag: Option<u32>,
    /// Appends the default, where that is not zero, empty or null.
    pub default: Option<DefaultWriter>,
}

impl FieldSchema {
    /// The field's name.
    pub fn name(&self) -> &'static str {
        self.path.rsplit('.').next().unwrap_or_default()
    }
}
