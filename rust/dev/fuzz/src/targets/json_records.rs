//! Fuzzes the validation of records against a JSON Schema. The input is a schema, a zero byte and a record.

use chronik_schema::{Format, Schema};

use super::json_schemas::EXAMPLES;
use crate::FuzzOutcome;

/// Checks that `validate` and `decode` agree, and that a decoded record survives encoding.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    let (text, record) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let Ok(schema) = Schema::parse(Format::Json, &String::from_utf8_lossy(text), &[]) else {
        return FuzzOutcome::Rejected;
    };
    let decoded = schema.decode(&[], record);
    assert_eq!(schema.validate(&[], record).as_ref().err(), decoded.as_ref().err());
    let Ok(value) = decoded else { return FuzzOutcome::Rejected };
    match schema.encode(None, &value) {
        Ok((_, encoded)) => assert_eq!(schema.decode(&[], &encoded), Ok(value)),
        // Without its whitespace, the record is allowed fewer steps.
        Err(error) => assert!(error.message.contains("steps"), "{error}"),
    }
    FuzzOutcome::Accepted
}

/// Returns each example schema with its record.
pub fn seeds() -> Vec<Vec<u8>> {
    EXAMPLES.map(|(schema, record)| format!("{schema}\0{record}").into_bytes()).into()
}
