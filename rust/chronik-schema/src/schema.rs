//! A parsed schema of any format.

use crate::avro::AvroSchema;
use crate::error::{Incompatibility, RecordError, SchemaError};
use crate::format::{Dependency, Format};
use crate::value::Value;

/// A parsed schema together with its dependencies.
///
/// The methods for records take what [`crate::framing::Frame::body`] returns: `message` is the path to a Protobuf
/// message type, which the other formats ignore, and `payload` is the key or value without its frame.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(AvroSchema),
}

impl Schema {
    pub fn parse(format: Format, text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        Ok(Self(match format {
            Format::Avro => Parsed::Avro(AvroSchema::parse(text, dependencies)?),
            _ => return Err(SchemaError::new(format!("{format} is not supported"))),
        }))
    }

    pub fn format(&self) -> Format {
        match &self.0 {
            Parsed::Avro(_) => Format::Avro,
        }
    }

    /// The text that the registry stores. Texts that differ only in layout have the same stored text.
    pub fn text(&self) -> &str {
        match &self.0 {
            Parsed::Avro(schema) => schema.text(),
        }
    }

    /// The text that the registry stores with `normalize`.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.normalized_text(),
        }
    }

    /// The base64 `FileDescriptorProto` of a Protobuf schema.
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Parsed::Avro(_) => None,
        }
    }

    /// The reasons why this schema cannot read what was written with `writer`. Empty if it can.
    pub fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.incompatibilities(writer),
        }
    }

    /// The full name of the record's type, for the subject name strategies.
    pub fn record_name(&self, _message: &[i32]) -> Option<String> {
        match &self.0 {
            Parsed::Avro(schema) => schema.record_name(),
        }
    }

    pub fn validate(&self, _message: &[i32], payload: &[u8]) -> Result<(), RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => schema.validate(payload),
        }
    }

    pub fn decode(&self, _message: &[i32], payload: &[u8]) -> Result<Value, RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => schema.decode(payload),
        }
    }

    /// Returns the message indexes and the payload. `message_name` selects a Protobuf message other than the first.
    pub fn encode(
        &self,
        _message_name: Option<&str>,
        value: &Value,
    ) -> Result<(Vec<i32>, Vec<u8>), RecordError> {
        match &self.0 {
            Parsed::Avro(schema) => Ok((Vec::new(), schema.encode(value)?)),
        }
    }
}
