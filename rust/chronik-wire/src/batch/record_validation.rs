//! Validates each record of a produced batch before the batch is stored, and searches a batch by timestamp.

use std::ops::RangeInclusive;

use super::decompressed_stream::DecompressedStream;
use super::fast_path::{ScannedRecord, scan_simple_record};
use super::records::parse_record;
use super::uniform::{RecordLayout, count_uniform_records};
use super::varint::{ByteSource, Cursor};
use super::{BatchError, BatchView, Compression};
use crate::limits::{MAX_REJECTED_RECORDS, MAX_STREAMED_BYTES};
use crate::types::Offset;

/// The timestamp value of a record without a timestamp.
const NO_TIMESTAMP: i64 = -1;

/// The requirements that a topic's configuration imposes on produced records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRules {
    /// Whether every record must have a key, which is the case for compacted topics.
    pub requires_key: bool,
    /// The range of timestamps that a producer may set, in milliseconds. `None` if the topic uses
    /// LogAppendTime.
    pub allowed_timestamps: Option<RangeInclusive<i64>>,
    /// The maximum size of one record of a compressed batch.
    pub decompressed_record_bytes_max: usize,
}

impl Default for RecordRules {
    /// Returns rules that impose no key requirement and no timestamp bounds.
    fn default() -> Self {
        RecordRules {
            requires_key: false,
            allowed_timestamps: Some(i64::MIN..=i64::MAX),
            decompressed_record_bytes_max: usize::MAX,
        }
    }
}

/// The way in which a record violates the [`RecordRules`] of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordViolation {
    /// The record has no key, but the topic is compacted.
    MissingKey,
    /// The record's timestamp is outside the allowed range.
    TimestampOutOfRange(i64),
    /// The producer set the timestamp type to LogAppendTime, which only a broker may do.
    LogAppendTimeFromProducer,
}

/// The result of [`validate_records`] for a batch whose records are all well-formed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordsSummary {
    /// Largest timestamp in milliseconds, -1 if no record has one.
    pub max_timestamp: i64,
    /// The records that violate a rule, with their indexes in the batch. Holds at most
    /// [`MAX_REJECTED_RECORDS`] entries.
    pub rejected: Vec<(i32, RecordViolation)>,
}

/// Validates every record of a produced batch, and collects those that violate `rules`.
///
/// Each record must be well-formed, offset deltas must be consecutive from 0, the number of records must
/// match the header, and no bytes may follow the last record. Compressed records are read as a stream, so
/// values are not held in memory.
pub fn validate_records(batch: &BatchView, rules: &RecordRules) -> Result<RecordsSummary, BatchError> {
    validate_records_up_to(batch, rules, usize::MAX)
}

/// Like [`validate_records`], but fails with [`BatchError::DecompressionBomb`] beyond `decompressed_bytes`.
pub fn validate_records_up_to(
    batch: &BatchView,
    rules: &RecordRules,
    decompressed_bytes: usize,
) -> Result<RecordsSummary, BatchError> {
    let header = batch.header();
    if header.attributes.compression()? == Compression::None {
        let mut records = UncompressedScanner { payload: batch.payload(), last: None, next_position: 0 };
        let summary = validate_each_record(batch, rules, &mut records)?;
        return check_no_trailing_bytes(batch, records.next_position == records.payload.len())
            .map(|()| summary);
    }
    let stream = DecompressedStream::new(batch, MAX_STREAMED_BYTES.min(decompressed_bytes))?;
    let mut records = CompressedScanner { stream, record_bytes_max: rules.decompressed_record_bytes_max };
    let summary = validate_each_record(batch, rules, &mut records)?;
    check_no_trailing_bytes(batch, records.stream.is_at_end()?).map(|()| summary)
}

/// Returns the offset and timestamp of the first record with an offset of at least `from` and a timestamp of
/// at least `time`.
pub fn find_first_record_since(
    batch: &BatchView,
    from: Offset,
    time: i64,
) -> Result<Option<(Offset, i64)>, BatchError> {
    let header = batch.header();
    let mut stream = DecompressedStream::new(batch, MAX_STREAMED_BYTES)?;
    for index in 0..header.record_count {
        let raw = parse_record(&mut stream).map_err(|error| stream.take_error(index, error))?;
        let found = (raw.offset(header), raw.timestamp(header));
        if found.0 >= from && found.1 >= time {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn check_no_trailing_bytes(batch: &BatchView, at_end: bool) -> Result<(), BatchError> {
    let index = batch.header().record_count;
    if at_end { Ok(()) } else { Err(BatchError::Record { index, reason: "bytes follow the last record" }) }
}

/// Reads the records of a batch one by one for validation.
trait RecordScanner {
    /// Reads the next record. `index` is its index in the batch, for error messages.
    fn next_record(&mut self, index: i32) -> Result<ScannedRecord, BatchError>;

    /// Skips up to the given number of records that differ from the last one read only in offset, key bytes
    /// and value bytes (see `uniform.rs`). Returns how many it skipped. The default skips none.
    fn skip_uniform_records(&mut self, _max_count: i32) -> i32 {
        0
    }
}

struct CompressedScanner {
    stream: DecompressedStream,
    record_bytes_max: usize,
}

impl RecordScanner for CompressedScanner {
    fn next_record(&mut self, index: i32) -> Result<ScannedRecord, BatchError> {
        let stream = &mut self.stream;
        let start = stream.position();
        let record = match stream.scan_simple_record()? {
            Some(record) => record,
            None => parse_record(stream).map_err(|error| stream.take_error(index, error))?.to_scanned(),
        };
        if stream.position() - start > self.record_bytes_max {
            return Err(BatchError::Record {
                index,
                reason: "it exceeds the configured maximum record size, max.decompressed.message.bytes",
            });
        }
        Ok(record)
    }
}

struct UncompressedScanner<'a> {
    payload: &'a [u8],
    /// The position and layout of the last record, if the fast path parsed it.
    last: Option<(usize, RecordLayout)>,
    next_position: usize,
}

impl RecordScanner for UncompressedScanner<'_> {
    #[inline(always)]
    fn next_record(&mut self, index: i32) -> Result<ScannedRecord, BatchError> {
        let (record, last) = match scan_simple_record(self.payload, self.next_position) {
            Some((record, layout)) => (record, Some((self.next_position, layout))),
            None => (scan_record_slow(self.payload, self.next_position, index)?, None),
        };
        self.last = last;
        self.next_position = record.end;
        Ok(record)
    }

    #[inline(always)]
    fn skip_uniform_records(&mut self, max_count: i32) -> i32 {
        let Some((at, layout)) = self.last else { return 0 };
        let count = count_uniform_records(self.payload, at, layout, max_count as usize);
        self.next_position += count * layout.end;
        count as i32
    }
}

/// Reads a record with the general parser. Not inlined, so that the state of the per-record loop stays in
/// registers.
#[inline(never)]
fn scan_record_slow(payload: &[u8], at: usize, index: i32) -> Result<ScannedRecord, BatchError> {
    let record = parse_record(&mut Cursor::new(payload, at));
    record
        .map(|record| record.to_scanned())
        .map_err(|error| BatchError::Record { index, reason: error.reason() })
}

/// Checks each record against the batch header and the topic's rules.
fn validate_each_record(
    batch: &BatchView,
    rules: &RecordRules,
    records: &mut impl RecordScanner,
) -> Result<RecordsSummary, BatchError> {
    let header = batch.header();
    let is_log_append_time = header.attributes.is_log_append_time();
    let mut summary = RecordsSummary { max_timestamp: NO_TIMESTAMP, rejected: Vec::new() };
    // A timestamp in this range needs no further check. The range is empty for a batch marked LogAppendTime,
    // so that all its records are checked.
    let (min_allowed, max_allowed) = match &rules.allowed_timestamps {
        _ if is_log_append_time => (i64::MAX, i64::MIN),
        Some(allowed) => (*allowed.start(), *allowed.end()),
        None => (i64::MIN, i64::MAX),
    };
    let mut max_timestamp = NO_TIMESTAMP;
    let mut next = 0;
    while next < header.record_count {
        let index = next;
        next += 1;
        let record = records.next_record(index)?;
        if record.offset_delta != index {
            return Err(BatchError::Record { index, reason: "its offset is out of sequence" });
        }
        let timestamp = header.base_timestamp.saturating_add(record.timestamp_delta);
        max_timestamp = max_timestamp.max(timestamp);
        if min_allowed <= timestamp && timestamp <= max_allowed && (record.has_key || !rules.requires_key) {
            next += records.skip_uniform_records(header.record_count - next);
            continue;
        }
        let violation = match &rules.allowed_timestamps {
            _ if rules.requires_key && !record.has_key => Some(RecordViolation::MissingKey),
            Some(allowed) if timestamp != NO_TIMESTAMP => {
                (!allowed.contains(&timestamp)).then_some(RecordViolation::TimestampOutOfRange(timestamp))
            }
            _ => is_log_append_time.then_some(RecordViolation::LogAppendTimeFromProducer),
        };
        if let Some(violation) = violation
            && summary.rejected.len() < MAX_REJECTED_RECORDS
        {
            summary.rejected.push((index, violation));
        }
    }
    summary.max_timestamp = max_timestamp;
    Ok(summary)
}
