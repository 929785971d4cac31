//! Avro, Protobuf and JSON Schema without I/O: parsing, compatibility, and the encoding of records.
//!
//! [`Schema`] is the entry point. Each format is a module with one type that has the same methods. Schemas and records
//! come from clients, so every function bounds its depth, its work and its output (`limits.rs`).

mod avro;
mod budget;
mod error;
mod format;
pub mod framing;
mod import_cache;
mod json;
pub mod limits;
mod memory;
mod protobuf;
mod schema;
mod value;
mod varint;

pub use avro::container::decode_avro_container;
pub use budget::{Budget, Exhausted};
pub use error::{Incompatibility, Position, RecordError, SchemaError};
pub use format::{Dependency, Format};
pub use import_cache::ImportCache;
pub use schema::Schema;
pub use value::{Source, Value};
