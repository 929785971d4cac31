//! `/api/records`: the records of one partition, truncated for display. `/api/record`: one whole record, for an export.

use std::ops::ControlFlow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use chronik_wire::batch::{ControlMarker, Record};
use serde_json::{Value, json};

use super::decoder::{Decoder, ProvidedSchemas};
use super::log_reader::LogReader;
use crate::context::RequestContext;
use crate::limits;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// How much of a record a response contains.
struct Truncation {
    /// Of the key, and of the value.
    bytes: usize,
    headers: usize,
    /// Of each header's name, and of its value.
    header_bytes: usize,
}

const SHOWN: Truncation = Truncation {
    bytes: limits::SHOWN_BYTES_MAX,
    headers: limits::RECORD_HEADERS_MAX,
    header_bytes: limits::RECORD_HEADER_BYTES_MAX,
};
const WHOLE: Truncation = Truncation { bytes: usize::MAX, headers: usize::MAX, header_bytes: usize::MAX };

pub(super) async fn list(
    context: &RequestContext<'_>,
    request: &Request,
    provided: ProvidedSchemas,
) -> Result<Value, HttpError> {
    let topic = request.required_param("topic")?;
    let reader = LogReader::new(context, &topic, request.number_param("partition")?.unwrap_or(0))?;
    let offsets = reader.offset_range().await?;
    let requested_offset = match (request.number_param("offset")?, request.number_param("timestamp")?) {
        (Some(offset), _) => offset,
        (None, Some(timestamp)) => Some(reader.offset_for_timestamp(timestamp).await?)
            .filter(|found| *found >= 0)
            .unwrap_or(offsets.end),
        (None, None) => offsets.end - limits::RECORDS_MAX as i64,
    };
    let first = requested_offset.min(offsets.end).max(offsets.start);
    let (mut decoder, mut shown) = (Decoder::new(context, &topic, provided), Vec::new());
    let mut on_record = async |record: &Record, is_marker| {
        shown.push(record_json(record, is_marker, &mut decoder).await);
        if shown.len() < limits::RECORDS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let progress = reader.read(first..offsets.end, &mut on_record).await?;
    Ok(json!({
        "served_by": reader.leader.0,
        "start_offset": offsets.start,
        "end_offset": offsets.end,
        "offset": first,
        "next_offset": progress.next_offset,
        "note": progress.note,
        "records": shown,
    }))
}

/// Returns the record at one offset without truncation and without decoding it, and whether it is committed.
pub(super) async fn read_whole(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let topic = request.required_param("topic")?;
    let partition = request.number_param("partition")?.unwrap_or(0);
    let offset = (request.number_param("offset")?).ok_or_else(|| {
        Status::BAD_REQUEST.with_message("the query parameter offset is missing; add offset=N")
    })?;
    let reader = LogReader::new(context, &topic, partition)?;
    let name = format!("record at offset {offset} of partition {partition} of topic {topic}");
    let mut found = None;
    if reader.offset_range().await?.contains(&offset) {
        let mut on_record = async |record: &Record, is_marker| {
            found = Some((record.clone(), is_marker));
            ControlFlow::Break(())
        };
        if let Some(cause) = reader.read(offset..offset + 1, &mut on_record).await?.note {
            let message = format!("cannot read the {name}: {cause}; export it with `chronik consume --json`");
            return Err(Status::BAD_REQUEST.with_message(message));
        }
    }
    let (record, is_marker) = found.ok_or_else(|| {
        Status::NOT_FOUND.with_message(format!("there is no {name}; it may have been deleted or compacted"))
    })?;
    if data_bytes(&record) > limits::WHOLE_RECORD_BYTES_MAX
        || record.headers.iter().nth(limits::WHOLE_RECORD_HEADERS_MAX).is_some()
    {
        return Err(Status::BAD_REQUEST.with_message(format!(
            "the {name} has more than {} MiB or {} headers; export it with `chronik consume --json`",
            limits::WHOLE_RECORD_BYTES_MAX >> 20,
            limits::WHOLE_RECORD_HEADERS_MAX
        )));
    }
    let mut whole = fields_json(&record, is_marker, &WHOLE);
    whole["committed"] = reader.is_committed(offset).await?.into();
    Ok(whole)
}

/// A record that may appear on a page. Most candidates of a scan are displaced by others, so a small one is converted only
/// when it is shown. A large one is converted immediately, because that truncates it.
pub(super) enum Candidate {
    Small { record: Record, is_marker: bool },
    Converted(Value),
}

impl Candidate {
    pub(super) async fn new(record: Record, is_marker: bool, decoder: &mut Decoder<'_>) -> Candidate {
        if data_bytes(&record) <= limits::CANDIDATE_BYTES_MAX
            && record.headers.iter().nth(limits::RECORD_HEADERS_MAX).is_none()
        {
            return Candidate::Small { record, is_marker };
        }
        Candidate::Converted(record_json(&record, is_marker, decoder).await)
    }

    pub(super) async fn to_json(&self, decoder: &mut Decoder<'_>) -> Value {
        match self {
            Candidate::Small { record, is_marker } => record_json(record, *is_marker, decoder).await,
            Candidate::Converted(shown) => shown.clone(),
        }
    }
}

/// Returns a record for display: truncated, and decoded if it has a schema.
async fn record_json(record: &Record, is_marker: bool, decoder: &mut Decoder<'_>) -> Value {
    let mut shown = fields_json(record, is_marker, &SHOWN);
    if !is_marker {
        decoder.annotate(record, &mut shown).await;
    }
    shown
}

/// Returns the total size of a record's key, value and headers.
pub(super) fn data_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers: usize = record.headers.iter().map(|header| header.key.len() + length(&header.value)).sum();
    length(&record.key) + length(&record.value) + headers
}

fn fields_json(record: &Record, is_marker: bool, max: &Truncation) -> Value {
    let headers = record.headers.iter().take(max.headers).map(|header| {
        let name = String::from_utf8_lossy(truncate(&header.key, max.header_bytes));
        json!({ "name": name, "value": bytes_json(header.value.as_deref(), max.header_bytes) })
    });
    let exceeds = |bytes: Option<&[u8]>, bytes_max| bytes.is_some_and(|bytes| bytes.len() > bytes_max);
    let headers_left_out = record.headers.iter().skip(max.headers).count();
    let is_truncated = headers_left_out > 0
        || exceeds(record.key.as_deref(), max.bytes)
        || exceeds(record.value.as_deref(), max.bytes)
        || record.headers.iter().any(|header| {
            header.key.len() > max.header_bytes || exceeds(header.value.as_deref(), max.header_bytes)
        });
    let marker = record.key.as_deref().filter(|_| is_marker).and_then(ControlMarker::from_key);
    json!({
        "offset": record.offset.0,
        "timestamp": record.timestamp,
        "key": bytes_json(record.key.as_deref(), max.bytes),
        "value": bytes_json(record.value.as_deref(), max.bytes),
        "headers": headers.collect::<Value>(),
        "headers_left_out": headers_left_out,
        "truncated": is_truncated,
        "marker": marker.map(|marker| if marker == ControlMarker::Commit { "commit" } else { "abort" }),
    })
}

fn bytes_json(bytes: Option<&[u8]>, bytes_max: usize) -> Value {
    bytes.map_or(
        Value::Null,
        |bytes| json!({ "size": bytes.len(), "base64": STANDARD.encode(truncate(bytes, bytes_max)) }),
    )
}

fn truncate(bytes: &[u8], count: usize) -> &[u8] {
    bytes.get(..count).unwrap_or(bytes)
}
