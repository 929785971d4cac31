//! Fuzzes the parser of Protobuf descriptors, with the properties of [`super::protobuf_text`].

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use chronik_schema::{Format, Schema};

use super::protobuf_text::{self, PROTO2, PROTO3};
use crate::FuzzOutcome;

/// Parses the input as a binary `FileDescriptorProto`.
pub fn run(data: &[u8]) -> FuzzOutcome {
    protobuf_text::run(STANDARD.encode(data).as_bytes())
}

/// Returns the descriptor of a file of each syntax.
pub fn seeds() -> Vec<Vec<u8>> {
    let descriptor = |text| {
        let schema = Schema::parse(Format::Protobuf, text, &[]).expect("a valid schema");
        STANDARD.decode(schema.serialized().expect("a Protobuf schema")).expect("valid base64")
    };
    [PROTO3, PROTO2].map(descriptor).into()
}
