//! Decodes keys and values with Avro schemas that the user has entered in the web UI.

use std::collections::BTreeMap;

use chronik_schema::{Format, Schema};

use super::output::{DecodeResult, decode_payload};
use crate::response::{HttpError, Status};

/// The schemas in a request's body, by "key" or "value".
#[derive(Default)]
pub(crate) struct ProvidedSchemas(BTreeMap<String, Schema>);

impl ProvidedSchemas {
    pub(crate) fn parse(body: &[u8]) -> Result<ProvidedSchemas, HttpError> {
        if body.is_empty() {
            return Ok(ProvidedSchemas::default());
        }
        let texts = serde_json::from_slice::<BTreeMap<String, String>>(body).ok();
        let texts = texts
            .filter(|texts| texts.keys().all(|part| part == "key" || part == "value"))
            .ok_or_else(|| {
                Status::BAD_REQUEST
                    .with_message(r#"invalid request body; expected {"key": "SCHEMA", "value": "SCHEMA"}"#)
            })?;
        let parse = |(part, text): (String, String)| match Schema::parse(Format::Avro, &text, &[]) {
            Ok(schema) => Ok((part, schema)),
            Err(error) => Err(Status::BAD_REQUEST.with_message(format!("Invalid {part} schema: {error}"))),
        };
        texts.into_iter().map(parse).collect::<Result<_, _>>().map(ProvidedSchemas)
    }

    /// Returns `None` if there is no schema for `part`.
    pub(super) fn decode(&self, part: &str, data: &[u8]) -> Option<DecodeResult> {
        let schema = self.0.get(part)?;
        let after_prefix = match data {
            // Confluent's wire format, with a schema id.
            [0, rest @ ..] => rest.get(size_of::<i32>()..),
            // Avro's single-object encoding, with a fingerprint.
            [0xc3, 1, rest @ ..] => rest.get(size_of::<u64>()..),
            _ => None,
        };
        // Data without a prefix can start with the same bytes by chance.
        let decoded = after_prefix.and_then(|payload| decode_payload(schema, &[], payload).ok());
        Some(decoded.map_or_else(|| decode_payload(schema, &[], data), Ok))
    }
}
