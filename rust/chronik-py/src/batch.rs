//! Encodes and decodes record batches for the Kafka client of `chronik.testing`, with the same code as the
//! broker.

use bytes::Bytes;
use chronik_wire::batch::{
    BatchBuilder, BatchError, BatchView, Compression, Record, RecordHeader, split_batches,
};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyTuple};

use crate::error::BindingError;
use crate::records::{Fields, RecordFactory};

/// A record to encode: timestamp in milliseconds, key, value and headers.
type NewRecord = (i64, Option<Bytes>, Option<Bytes>, Vec<(String, Option<Bytes>)>);

/// Returns the hash with which Kafka's Java producer chooses the partition of a key, without its sign bit.
#[pyfunction]
pub(crate) fn murmur2(key: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_B28C;
    let multiply = |value: u32| value.wrapping_mul(0x5BD1_E995);
    let (words, rest) = key.as_chunks();
    let mut state = SEED ^ key.len() as u32;
    for word in words {
        let mixed = multiply(u32::from_le_bytes(*word));
        state = multiply(state) ^ multiply(mixed ^ (mixed >> 24));
    }
    if !rest.is_empty() {
        state = multiply(state ^ rest.iter().rev().fold(0, |word, byte| (word << 8) | u32::from(*byte)));
    }
    state = multiply(state ^ (state >> 13));
    (state ^ (state >> 15)) & 0x7FFF_FFFF
}

/// Encodes the records as one batch with the named compression codec. `producer` is the producer ID, the
/// producer epoch and the base sequence.
#[pyfunction]
#[pyo3(signature = (records, producer, compression, is_transactional=false))]
pub(crate) fn encode_records(
    records: Vec<NewRecord>,
    producer: (i64, i16, i32),
    compression: &str,
    is_transactional: bool,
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
    if is_transactional {
        batch = batch.transactional();
    }
    for (timestamp_ms, key, value, headers) in &records {
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        batch.push(*timestamp_ms, key.as_deref(), value.as_deref(), &headers);
    }
    Ok(batch.build()?)
}

/// Encodes one uncompressed batch from lists of keys and values, each `bytes` or `None`, with a common
/// timestamp.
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

/// Encodes the values as one uncompressed batch in which all records have the same key and timestamp.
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

/// Decodes the records of all complete batches. A truncated batch at the end is ignored, as Kafka clients do.
#[pyfunction]
pub(crate) fn decode_records<'py>(
    data: Bytes,
    topic: Bound<'py, PyAny>,
    partition: Bound<'py, PyAny>,
) -> Result<Bound<'py, PyList>, BindingError> {
    let records = PyList::empty(topic.py());
    let factory = RecordFactory::new(topic, partition)?;
    for batch in complete_batches(data) {
        decode_batch_into(&batch?, &factory, &records)?;
    }
    Ok(records)
}

fn complete_batches(data: Bytes) -> impl Iterator<Item = Result<BatchView, BatchError>> {
    split_batches(data).take_while(|batch| !matches!(batch, Err(BatchError::Truncated { .. })))
}

fn decode_batch_into<'py>(
    batch: &BatchView,
    factory: &RecordFactory<'py>,
    records: &Bound<'py, PyList>,
) -> Result<(), BindingError> {
    batch.verify_checksum()?;
    let py = records.py();
    for record in batch.records()? {
        let Record { offset, timestamp, key, value, headers } = record?;
        let header = |header: RecordHeader| (String::from_utf8_lossy(&header.key).into_owned(), header.value);
        let headers: Vec<_> = headers.iter().map(header).collect();
        records.append(factory.create(&Fields {
            offset: offset.0,
            key: &key.into_bound_py_any(py)?,
            value: &value.into_bound_py_any(py)?,
            timestamp_ms: &timestamp.into_bound_py_any(py)?,
            headers: &PyTuple::new(py, headers)?,
            leader_epoch: batch.header().partition_leader_epoch.0,
            is_control: batch.header().attributes.is_control(),
        })?)?;
    }
    Ok(())
}
