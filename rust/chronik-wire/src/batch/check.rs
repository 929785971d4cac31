//! A look at each record of a producer's batch, before it is stored.

use std::ops::RangeInclusive;

use super::alike::{RecordLayout, count_alike};
use super::plain::PlainStream;
use super::records::walk_record;
use super::skim::{Skimmed, skim};
use super::varint::Cursor;
use super::{BatchError, BatchView, Compression};
use crate::limits::{MAX_DECOMPRESSED_BYTES, MAX_REJECTED_RECORDS, MAX_STREAMED_BYTES};
use crate::types::Offset;

/// The timestamp of a record that has none.
const NO_TIMESTAMP: i64 = -1;

/// What a topic asks of its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRules {
    /// Whether each needs a key, since the log is compacted.
    pub keys: bool,
    /// Timestamps a producer may give, in milliseconds. `None` where the broker writes its own.
    pub timestamps: Option<RangeInclusive<i64>>,
}

impl Default for RecordRules {
    /// Any well-formed record.
    fn default() -> Self {
        RecordRules { keys: false, timestamps: Some(i64::MIN..=i64::MAX) }
    }
}

/// Why a record does not suit its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsuitable {
    /// It has no key.
    NoKey,
    /// Its timestamp is outside of what the topic allows.
    Timestamp(i64),
    /// The producer claims that the timestamp is a broker's.
    NotTheBrokers,
}

/// What [`validate_records`] learned of a batch whose records can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordsSummary {
    /// Largest timestamp in milliseconds, -1 if no record has one.
    pub max_timestamp: i64,
    /// The records that break a rule, each by its place in the batch.
    pub rejected: Vec<(i32, Unsuitable)>,
}

/// Looks at every record of a producer's batch: each within its bounds, offsets counting from 0 without a gap, as many
/// as the header claims, and nothing behind the last. Compressed records are read as a stream, without room for values.
pub fn validate_records(batch: &BatchView, rules: &RecordRules) -> Result<RecordsSummary, BatchError> {
    let header = batch.header();
    if header.attributes.compression()? == Compression::None {
        let mut records = Uncompressed { plain: batch.payload(), last: None, next: 0 };
        let summary = walk(batch, rules, &mut records)?;
        return ended(batch, records.next == records.plain.len()).map(|()| summary);
    }
    // Compaction holds the plain records of a batch in memory, and keeps for ever what it cannot read.
    let limit = if rules.keys { MAX_DECOMPRESSED_BYTES } else { MAX_STREAMED_BYTES };
    let mut stream = PlainStream::new(batch, limit)?;
    let summary = walk(batch, rules, &mut stream)?;
    ended(batch, stream.is_at_end()?).map(|()| summary)
}

/// Offset and timestamp of the first record at or above `from` that is not older than `time`.
pub fn first_record_since(
    batch: &BatchView,
    from: Offset,
    time: i64,
) -> Result<Option<(Offset, i64)>, BatchError> {
    let header = batch.header();
    let mut stream = PlainStream::new(batch, MAX_STREAMED_BYTES)?;
    for index in 0..header.record_count {
        let raw = walk_record(&mut stream).map_err(|fault| stream.error(index, fault))?;
        let found = (raw.offset(header), raw.timestamp(header));
        if found.0 >= from && found.1 >= time {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn ended(batch: &BatchView, at_end: bool) -> Result<(), BatchError> {
    let index = batch.header().record_count;
    if at_end { Ok(()) } else { Err(BatchError::Record { index, reason: "bytes follow the last record" }) }
}

/// Where the records come from.
trait Records {
    /// The next record, the one with this place in its batch.
    fn next(&mut self, index: i32) -> Result<Skimmed, BatchError>;

    /// Passes over records that are the last one again, each with the next offset; at most `most`. How many.
    fn skip_alike(&mut self, _most: i32) -> i32 {
        0
    }
}

impl Records for PlainStream<'_> {
    fn next(&mut self, index: i32) -> Result<Skimmed, BatchError> {
        let record = walk_record(self).map_err(|fault| self.error(index, fault))?;
        Ok(record.skimmed())
    }
}

struct Uncompressed<'a> {
    plain: &'a [u8],
    /// Where the last record began, if it was an ordinary one.
    last: Option<(usize, RecordLayout)>,
    next: usize,
}

impl Records for Uncompressed<'_> {
    #[inline(always)]
    fn next(&mut self, index: i32) -> Result<Skimmed, BatchError> {
        let (record, last) = match skim(self.plain, self.next) {
            Some((record, layout)) => (record, Some((self.next, layout))),
            None => (scan_record_slow(self.plain, self.next, index)?, None),
        };
        self.last = last;
        self.next = record.end;
        Ok(record)
    }

    #[inline(always)]
    fn skip_alike(&mut self, most: i32) -> i32 {
        let Some((at, layout)) = self.last else { return 0 };
        let count = count_alike(self.plain, at, layout, most as usize);
        self.next += count * layout.end;
        count as i32
    }
}

/// Out of line: what is done for every record stays in registers.
#[inline(never)]
fn scan_record_slow(plain: &[u8], at: usize, index: i32) -> Result<Skimmed, BatchError> {
    let record = walk_record(&mut Cursor::new(plain, at));
    record
        .map(|record| record.skimmed())
        .map_err(|fault| BatchError::Record { index, reason: fault.reason() })
}

/// Holds each record against what the header claims and the topic asks.
fn walk(
    batch: &BatchView,
    rules: &RecordRules,
    records: &mut impl Records,
) -> Result<RecordsSummary, BatchError> {
    let header = batch.header();
    let claimed = header.attributes.is_log_append_time();
    let mut summary = RecordsSummary { max_timestamp: NO_TIMESTAMP, rejected: Vec::new() };
    // A record between these needs no second look; those of a batch with a broker's timestamps all do.
    let (least, most) = match &rules.timestamps {
        _ if claimed => (i64::MAX, i64::MIN),
        Some(allowed) => (*allowed.start(), *allowed.end()),
        None => (i64::MIN, i64::MAX),
    };
    let mut max_timestamp = NO_TIMESTAMP;
    let mut next = 0;
    while next < header.record_count {
        let index = next;
        next += 1;
        let record = records.next(index)?;
        if record.offset_delta != index {
            return Err(BatchError::Record { index, reason: "its offset is out of sequence" });
        }
        let timestamp = header.base_timestamp.saturating_add(record.timestamp_delta);
        max_timestamp = max_timestamp.max(timestamp);
        if least <= timestamp && timestamp <= most && (record.has_key || !rules.keys) {
            next += records.skip_alike(header.record_count - next);
            continue;
        }
        let unsuitable = match &rules.timestamps {
            _ if rules.keys && !record.has_key => Some(Unsuitable::NoKey),
            Some(allowed) if timestamp != NO_TIMESTAMP => {
                (!allowed.contains(&timestamp)).then_some(Unsuitable::Timestamp(timestamp))
            }
            _ => claimed.then_some(Unsuitable::NotTheBrokers),
        };
        if let Some(unsuitable) = unsuitable
            && summary.rejected.len() < MAX_REJECTED_RECORDS
        {
            summary.rejected.push((index, unsuitable));
        }
    }
    summary.max_timestamp = max_timestamp;
    Ok(summary)
}
