//! A parsed schema of any format.

use crate::avro::AvroSchema;
use crate::error::{Incompatibility, RecordError, SchemaError};
use crate::format::{Dependency, Format};
use crate::import_cache::ImportCache;
use crate::json::JsonSchema;
use crate::protobuf::ProtobufSchema;
use crate::value::{Source, Value};

/// A parsed schema together with its dependencies.
///
/// The methods for records take what [`crate::framing::Frame::body`] returns: `message` is the path to a Protobuf
/// message type, which the other formats ignore, and `payload` is the key or value without its frame.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(AvroSchema),
    Protobuf(ProtobufSchema),
    Json(JsonSchema),
}

impl Schema {
    pub fn parse(format: Format, text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        Self::parse_with(format, text, dependencies, &ImportCache::default())
    }

    /// Like [`Self::parse`], but takes the parsed dependencies from `imports`, or adds them to it.
    pub fn parse_with(
        format: Format,
        text: &str,
        dependencies: &[Dependency<'_>],
        imports: &ImportCache,
    ) -> Result<Self, SchemaError> {
        Ok(Self(match format {
            Format::Avro => Parsed::Avro(AvroSchema::parse(text, dependencies, imports)?),
            Format::Protobuf => Parsed::Protobuf(ProtobufSchema::parse(text, dependencies, imports)?),
            Format::Json => Parsed::Json(JsonSchema::parse(text, dependencies)?),
        }))
    }

    pub fn format(&self) -> Format {
        match &self.0 {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::Json,
        }
    }

    /// The first invalid name or default of an Avro schema, apart from its dependencies. Older registries accepted
    /// these, so parsing does too, and only the registration of a new schema may fail on them.
    pub fn violation(&self) -> Option<&SchemaError> {
        match &self.0 {
            Parsed::Avro(schema) => schema.violation(),
            Parsed::Protobuf(_) | Parsed::Json(_) => None,
        }
    }

    /// An estimate of the memory that the schema keeps alive, with its compiled patterns and the types that it uses
    /// from its dependencies. Takes linear time, and always returns the same number.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + match &self.0 {
                Parsed::Avro(schema) => schema.memory_bytes(),
                Parsed::Protobuf(schema) => schema.memory_bytes(),
                Parsed::Json(schema) => schema.memory_bytes(),
            }
    }

    /// The text that the registry stores. Texts that differ only in layout have the same stored text.
    pub fn text(&self) -> &str {
        match &self.0 {
            Parsed::Avro(schema) => schema.text(),
            Parsed::Protobuf(schema) => schema.text(),
            Parsed::Json(schema) => schema.text(),
        }
    }

    /// The text that the registry stores with `normalize`.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.normalized_text(),
            Parsed::Protobuf(schema) => schema.normalized_text(),
            Parsed::Json(schema) => schema.normalized_text(),
        }
    }

    /// The base64 `FileDescriptorProto` of a Protobuf schema.
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Parsed::Avro(_) => None,
            Parsed::Protobuf(schema) => Some(schema.serialized()),
            Parsed::Json(_) => None,
        }
    }

    /// Whether the schemas differ only in how a client has printed them. With `normalize`, the order of Protobuf fields
    /// and of the keys in a JSON Schema is ignored too. Only Avro compares the types in the dependencies.
    /// `other` is the stored schema, which matters where printing loses something.
    pub fn is_equivalent(&self, other: &Self, normalize: bool) -> bool {
        match (&self.0, &other.0) {
            (Parsed::Avro(own), Parsed::Avro(other)) => own.is_equivalent(other),
            (Parsed::Protobuf(own), Parsed::Protobuf(other)) => own.is_equivalent(other, normalize),
            (Parsed::Json(own), Parsed::Json(other)) => own.is_equivalent(other, normalize),
            _ => false,
        }
    }

    /// A test that is much quicker than parsing `text`, and false only if it is not [equivalent](Self::is_equivalent).
    /// It looks for the last fields, because those are usually what a new version adds.
    pub fn may_be_equivalent(&self, text: &str) -> bool {
        match &self.0 {
            Parsed::Avro(schema) => schema.may_be_equivalent(text),
            Parsed::Protobuf(schema) => schema.may_be_equivalent(text),
            Parsed::Json(schema) => schema.may_be_equivalent(text),
        }
    }

    /// The reasons why this schema cannot read what was written with `writer`. Empty if it can.
    pub fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.incompatibilities(writer),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.incompatibilities(writer),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.incompatibilities(writer),
            _ => {
                let (reader, writer) = (self.format(), writer.format());
                let reason = format!("the reader's schema is {reader} and the writer's is {writer}");
                vec![Incompatibility::new("SCHEMA_TYPE_CHANGED", "", reason)]
            }
        }
    }

    /// The full name of the record's type, for the subject name strategies.
    pub fn record_name(&self, message: &[i32]) -> Option<String> {
        match &self.0 {
            Parsed::Avro(schema) => schema.record_name(),
            Parsed::Protobuf(schema) => schema.record_name(message),
            Parsed::Json(schema) => schema.record_name(),
        }
    }

    pub fn validate(&self, message: &[i32], payload: &[u8]) -> Result<(), RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => schema.validate(payload),
            Parsed::Protobuf(schema) => schema.validate(message, payload),
            Parsed::Json(schema) => schema.validate(payload),
        }
    }

    pub fn decode(&self, message: &[i32], payload: &[u8]) -> Result<Value, RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => schema.decode(payload),
            Parsed::Protobuf(schema) => schema.decode(message, payload),
            Parsed::Json(schema) => schema.decode(payload),
        }
    }

    /// Like [`Self::decode`], but a value of an Avro union is [`Value::Named`] if it would otherwise be encoded into
    /// another branch when it comes back from `destination`.
    pub fn decode_for(
        &self,
        destination: Source,
        message: &[i32],
        payload: &[u8],
    ) -> Result<Value, RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => schema.decode_for(destination, payload),
            Parsed::Protobuf(_) | Parsed::Json(_) => self.decode(message, payload),
        }
    }

    /// Returns the message indexes and the payload. `message_name` selects a Protobuf message other than the first.
    /// `value` may come from JSON text, so bytes may be base64.
    pub fn encode(
        &self,
        message_name: Option<&str>,
        value: &Value,
    ) -> Result<(Vec<i32>, Vec<u8>), RecordError> {
        self.encode_from(Source::Json, message_name, value)
    }

    /// Like [`Self::encode`], for the value of a program. Rejects what would be decoded as another value, such as a
    /// string for bytes, or an integer that a `double` cannot hold.
    pub fn encode_exactly(
        &self,
        message_name: Option<&str>,
        value: &Value,
    ) -> Result<(Vec<i32>, Vec<u8>), RecordError> {
        self.encode_from(Source::Program, message_name, value)
    }

    fn encode_from(
        &self,
        source: Source,
        message_name: Option<&str>,
        value: &Value,
    ) -> Result<(Vec<i32>, Vec<u8>), RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => Ok((Vec::new(), schema.encode(value, source)?)),
            Parsed::Protobuf(schema) => schema.encode(message_name, value, source),
            Parsed::Json(schema) => Ok((Vec::new(), schema.encode(value, source)?)),
        }
    }
}
