//! `data/record.py` records what protoc and the Python package `protobuf` make of the files in `data/`.

mod compatibility;
mod invalid;
mod printing;
mod records;

use base64::Engine as _;

use super::ProtobufSchema;
use crate::{Dependency, ImportCache, SchemaError, Value};

const COMMON: &str = include_str!("data/common.proto");
const ORDER: &str = include_str!("data/order.proto");
const LEGACY: &str = include_str!("data/legacy.proto");

fn try_parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<ProtobufSchema, SchemaError> {
    ProtobufSchema::parse(text, dependencies, &ImportCache::default())
}

/// Parses a file that may import `common.proto`.
fn parse(text: &str) -> ProtobufSchema {
    try_parse(text, &[Dependency { name: "common.proto", text: COMMON }])
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn proto3(body: &str) -> String {
    format!("syntax = \"proto3\";\n{body}")
}

/// A descriptor or a record, in base64.
fn recorded(name: &str) -> String {
    let all = Value::from_json(include_str!("data/recorded.json")).unwrap();
    all.get(name).unwrap().as_str().unwrap().to_owned()
}

fn from_base64(text: &str) -> Vec<u8> {
    base64::engine::general_purpose::STANDARD.decode(text).unwrap()
}
