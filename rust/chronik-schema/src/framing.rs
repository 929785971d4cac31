//! How a record names its schema, in the format of Confluent's serializers.
//!
//! A frame is a zero byte and a big-endian id, or a byte 1 and a 16-byte guid. It is either the prefix of the key or
//! value, or the content of a header. For Protobuf it ends with the *message indexes*, which are the path to the
//! record's message type in its file. They are part of the header if the id is.
//!
//! The format of the schema is only known once the id is resolved, so reading takes two steps: [`Frame::read`], then
//! [`Frame::body`].

use crate::error::RecordError;
use crate::format::Format;
use crate::limits::MAX_RECORD_DEPTH;
use crate::value::text::format_uuid;
use crate::varint;

/// The header that holds the frame of a record's key.
pub const KEY_HEADER: &str = "__key_schema_id";
/// The header that holds the frame of a record's value.
pub const VALUE_HEADER: &str = "__value_schema_id";

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SchemaId {
    Id(i32),
    Guid([u8; 16]),
}

impl SchemaId {
    /// The frame for this id, to be used as a prefix or a header. `message` is ignored unless the format is Protobuf.
    pub fn frame(self, format: Format, message: &[i32]) -> Vec<u8> {
        let mut frame = match self {
            Self::Id(id) => [&[MAGIC_ID][..], &id.to_be_bytes()].concat(),
            Self::Guid(guid) => [&[MAGIC_GUID][..], &guid].concat(),
        };
        match (format, message) {
            (Format::Protobuf, [] | [0]) => frame.push(0),
            (Format::Protobuf, _) => {
                varint::write(&mut frame, message.len() as i64);
                for index in message {
                    varint::write(&mut frame, i64::from(*index));
                }
            }
            _ => {}
        }
        frame
    }
}

impl std::fmt::Display for SchemaId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id}"),
            Self::Guid(guid) => f.write_str(&format_uuid(guid)),
        }
    }
}

/// A key or value whose schema id has been read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    pub id: SchemaId,
    /// The bytes that follow the id, in the header or in the data.
    after_id: &'a [u8],
    /// The whole key or value, if the id is in a header.
    unframed: Option<&'a [u8]>,
}

impl<'a> Frame<'a> {
    /// Reads the id from `header`, which is the record's last [`KEY_HEADER`] or [`VALUE_HEADER`], or else from `data`.
    pub fn read(header: Option<&'a [u8]>, data: &'a [u8]) -> Result<Self, RecordError> {
        let source = if header.is_some() { "schema id header" } else { "data" };
        let bytes = header.unwrap_or(data);
        let parsed = match bytes.split_first() {
            Some((&MAGIC_ID, rest)) => {
                (rest.split_first_chunk()).map(|(id, rest)| (SchemaId::Id(i32::from_be_bytes(*id)), rest))
            }
            Some((&MAGIC_GUID, rest)) => {
                (rest.split_first_chunk()).map(|(guid, rest)| (SchemaId::Guid(*guid), rest))
            }
            Some((magic, _)) => {
                return Err(RecordError::new(format!(
                    "Unknown magic byte 0x{magic:02x}: the {source} does not start with a schema id; write it with a \
                     Schema Registry serializer"
                )));
            }
            None => None,
        };
        let (id, after_id) = parsed.ok_or_else(|| {
            RecordError::new(format!(
                "the {source} has {} bytes, too few for a schema id; write it with a Schema Registry serializer",
                bytes.len()
            ))
        })?;
        Ok(Self { id, after_id, unframed: header.map(|_| data) })
    }

    /// The message indexes, which are empty unless the format is Protobuf, and the payload.
    pub fn body(&self, format: Format) -> Result<(Vec<i32>, &'a [u8]), RecordError> {
        let mut rest = self.after_id;
        let message = match format {
            Format::Protobuf => read_message_indexes(&mut rest).ok_or_else(|| {
                RecordError::new(
                    "the schema id is not followed by valid Protobuf message indexes; write the record with a Schema \
                     Registry serializer for Protobuf",
                )
            })?,
            Format::Avro | Format::Json => Vec::new(),
        };
        Ok((message, self.unframed.unwrap_or(rest)))
    }
}

fn read_message_indexes(input: &mut &[u8]) -> Option<Vec<i32>> {
    let mut next = || i32::try_from(varint::read(input)?).ok().filter(|number| *number >= 0);
    match next()? as usize {
        0 => Some(vec![0]),
        count @ ..=MAX_RECORD_DEPTH => (0..count).map(|_| next()).collect(),
        _ => None,
    }
}
