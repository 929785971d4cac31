//! Record batches for the small client of `chronik.testing`: written and read as the broker does it.

use bytes::Bytes;
use chronik_wire::batch::{
    BatchBuilder, BatchError, BatchView, Compression, Record, RecordHeader, split_batches,
};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList};

use crate::error::BindingError;

/// A record: offset, key, value, timestamp, headers, leader epoch, and whether it is a marker of a transaction.
///
/// This is a tuple because Python unpacks one per record, which is faster than reading seven attributes.
type DecodedRecord = (i64, Option<Bytes>, Option<Bytes>, i64, Vec<(String, Option<Bytes>)>, i32, bool);

/// A record to be written: timestamp, key, value, headers.
type NewRecord = (i64, Option<Bytes>, Option<Bytes>, Vec<(String, Option<Bytes>)>);

/// One batch of records, compressed by the codec of this name.
#[pyfunction]
pub(crate) fn encode_records(
    records: Vec<NewRecord>,
    producer: (i64, i16, i32),
    compression: &str,
) -> Result<Bytes, BindingError> {
    let codec = match compression {
        "none" => Some(Compression::None),
        name => Compression::ALL.into_iter().find(|codec| codec.name() == name),
    };
    let codec = codec.ok_or_else(|| {
        BindingError::Request(format!(
            "unknown compression {compression:?}; expected none, gzip, snappy, lz4 or zstd"
        ))
    })?;
    let (id, epoch, base_sequence) = producer;
    let mut batch = BatchBuilder::new().producer(id, epoch, base_sequence).compression(codec);
    for (timestamp_ms, key, value, headers) in &records {
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        batch.push(*timestamp_ms, key.as_deref(), value.as_deref(), &headers);
    }
    Ok(batch.build()?)
}

/// One uncompressed batch from lists of keys and values, each `bytes` or `None`, with a common timestamp.
///
/// Allocates nothing per record, which matters when a test seeds a topic.
#[pyfunction]
pub(crate) fn encode_columns(
    keys: &Bound<'_, PyList>,
    values: &Bound<'_, PyList>,
    producer: (i64, i16, i32),
    timestamp_ms: i64,
) -> Result<Bytes, BindingError> {
    let (id, epoch, base_sequence) = producer;
    let mut batch = BatchBuilder::new().producer(id, epoch, base_sequence);
    for (key, value) in keys.iter().zip(values.iter()) {
        batch.push(timestamp_ms, nullable_bytes(&key)?, nullable_bytes(&value)?, &[]);
    }
    Ok(batch.build()?)
}

fn nullable_bytes<'a>(object: &'a Bound<'_, PyAny>) -> PyResult<Option<&'a [u8]>> {
    if object.is_none() {
        return Ok(None);
    }
    Ok(Some(object.cast::<PyBytes>()?.as_bytes()))
}

/// One uncompressed batch of values, all with the same key and timestamp.
#[pyfunction]
pub(crate) fn encode_batch(
    values: Vec<Bytes>,
    key: Option<Bytes>,
    producer: (i64, i16, i32),
    timestamp_ms: i64,
) -> Result<Bytes, BindingError> {
    let (id, epoch, base_sequence) = producer;
    let mut batch = BatchBuilder::new().producer(id, epoch, base_sequence);
    for value in &values {
        batch.push(timestamp_ms, key.as_deref(), Some(value), &[]);
    }
    Ok(batch.build()?)
}

/// The records of all whole batches; a part of a batch at the end is left out, as Kafka clients do.
#[pyfunction]
pub(crate) fn decode_records(data: Bytes) -> Result<Vec<DecodedRecord>, BindingError> {
    let mut records = Vec::new();
    for batch in complete_batches(data) {
        decode_batch_into(&batch?, &mut records)?;
    }
    Ok(records)
}

/// The offset after the last whole batch where all are markers of transactions; none where one has records.
#[pyfunction]
pub(crate) fn end_of_markers(data: Bytes) -> Option<i64> {
    let mut end = None;
    for batch in complete_batches(data) {
        let header = *batch.ok()?.header();
        if !header.attributes.is_control() {
            return None;
        }
        end = Some(header.base_offset.0 + i64::from(header.last_offset_delta) + 1);
    }
    end
}

fn complete_batches(data: Bytes) -> impl Iterator<Item = Result<BatchView, BatchError>> {
    split_batches(data).take_while(|batch| !matches!(batch, Err(BatchError::Truncated { .. })))
}

fn decode_batch_into(batch: &BatchView, records: &mut Vec<DecodedRecord>) -> Result<(), BatchError> {
    batch.verify_checksum()?;
    let (epoch, is_control) =
        (batch.header().partition_leader_epoch.0, batch.header().attributes.is_control());
    for record in batch.records()? {
        let Record { offset, timestamp, key, value, headers } = record?;
        let header = |header: RecordHeader| (String::from_utf8_lossy(&header.key).into_owned(), header.value);
        let headers = headers.iter().map(header).collect();
        records.push((offset.0, key, value, timestamp, headers, epoch, is_control));
    }
    Ok(())
}
