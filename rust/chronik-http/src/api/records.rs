//! Records as they are stored, cut to a size that a page can show. What they mean is for the page to find out.

use std::ops::ControlFlow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chronik_wire::batch::{ControlMarker, Record};
use serde_json::{Value, json};

use super::log_reader::LogReader;
use crate::context::RequestContext;
use crate::limits;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// The topic in which an external Confluent-compatible schema registry stores its schemas.
const SCHEMAS_TOPIC: &str = "_schemas";

pub(super) async fn list(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let topic = request.required("topic")?;
    let reader = LogReader::new(context, &topic, request.number("partition")?.unwrap_or(0))?;
    let offsets = reader.offsets().await?;
    let requested_offset = match (request.number("offset")?, request.number("timestamp")?) {
        (Some(offset), _) => offset,
        (None, Some(timestamp)) => {
            Some(reader.offset_at(timestamp).await?).filter(|found| *found >= 0).unwrap_or(offsets.end)
        }
        (None, None) => offsets.end - limits::RECORDS_MAX as i64,
    };
    let first = requested_offset.min(offsets.end).max(offsets.start);
    let mut records = Vec::new();
    let mut take = |record: &Record, is_marker| {
        records.push(shown(record, is_marker));
        if records.len() < limits::RECORDS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let reached = reader.read(first..offsets.end, &mut take).await?;
    Ok(json!({
        "served_by": reader.leader.0,
        "start_offset": offsets.start,
        "end_offset": offsets.end,
        "offset": first,
        "next_offset": reached.next_offset,
        "note": reached.note,
        "records": records,
    }))
}

pub(super) fn shown(record: &Record, is_marker: bool) -> Value {
    let headers = record.headers.iter().take(limits::RECORD_HEADERS_MAX).map(|header| {
        let name = String::from_utf8_lossy(first(&header.key, limits::RECORD_HEADER_BYTES_MAX));
        json!({ "name": name, "value": encoded(header.value.as_deref(), limits::RECORD_HEADER_BYTES_MAX) })
    });
    let marker = record.key.as_deref().filter(|_| is_marker).and_then(ControlMarker::from_key);
    json!({
        "offset": record.offset.0,
        "timestamp": record.timestamp,
        "key": encoded(record.key.as_deref(), limits::SHOWN_BYTES_MAX),
        "value": encoded(record.value.as_deref(), limits::SHOWN_BYTES_MAX),
        "headers": headers.collect::<Value>(),
        "headers_left_out": record.headers.iter().skip(limits::RECORD_HEADERS_MAX).count(),
        "marker": marker.map(|marker| if marker == ControlMarker::Commit { "commit" } else { "abort" }),
    })
}

fn encoded(bytes: Option<&[u8]>, bytes_max: usize) -> Value {
    bytes.map_or(
        Value::Null,
        |bytes| json!({ "size": bytes.len(), "base64": STANDARD.encode(first(bytes, bytes_max)) }),
    )
}

fn first(bytes: &[u8], count: usize) -> &[u8] {
    bytes.get(..count).unwrap_or(bytes)
}

/// The Avro schema that records name by this id.
pub(super) async fn schema(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let id = request.number("id")?.unwrap_or_default();
    let reader = LogReader::new(context, SCHEMAS_TOPIC, 0)?;
    let mut found = None;
    let mut take = |record: &Record, _| {
        let text = record.value.as_deref().filter(|text| text.len() <= limits::SCHEMA_BYTES_MAX);
        let entry: Value = text.and_then(|text| serde_json::from_slice(text).ok()).unwrap_or_default();
        let is_avro = entry["schemaType"].as_str().is_none_or(|kind| kind == "AVRO");
        found = entry["schema"].as_str().filter(|_| entry["id"] == id && is_avro).map(str::to_owned);
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    reader.read(reader.offsets().await?, &mut take).await?;
    let missing = || {
        Status::NOT_FOUND.because(format!(
            "Avro schema {id} not found in topic {SCHEMAS_TOPIC}; enter the schema in the web UI"
        ))
    };
    Ok(json!({ "schema": found.ok_or_else(missing)? }))
}
