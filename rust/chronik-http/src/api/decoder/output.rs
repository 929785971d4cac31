//! Bounds the input and the output of decoding one key or value.

use std::io::{self, Write};

use chronik_schema::{Schema, Source, Value as Decoded};
use serde_json::Value;

use crate::limits;

/// A decoded key or value, or the reason why it cannot be decoded.
pub(super) type DecodeResult = Result<Decoded, String>;

pub(super) fn decode_payload(schema: &Schema, message: &[i32], payload: &[u8]) -> DecodeResult {
    if payload.len() > limits::DECODED_PAYLOAD_BYTES_MAX {
        return Err(format!(
            "the data has {} bytes, and the web UI decodes at most {}; read the record with a consumer",
            payload.len(),
            limits::DECODED_PAYLOAD_BYTES_MAX
        ));
    }
    schema.decode_for(Source::Json, message, payload).map_err(|error| error.to_string())
}

/// Adds either the fields `text` and `truncated`, or the field `problem`.
pub(super) fn with_result(mut fields: Value, result: DecodeResult) -> Value {
    match result {
        Ok(value) => {
            let mut text = BoundedText(Vec::new());
            fields["truncated"] = serde_json::to_writer(&mut text, &value).is_err().into();
            fields["text"] = String::from_utf8_lossy(&text.0).into();
        }
        Err(problem) => fields["problem"] = problem.into(),
    }
    fields
}

/// A buffer that accepts [`limits::DECODED_TEXT_BYTES_MAX`] bytes, so that serialization stops there.
struct BoundedText(Vec<u8>);

impl Write for BoundedText {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(limits::DECODED_TEXT_BYTES_MAX - self.0.len());
        self.0.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
