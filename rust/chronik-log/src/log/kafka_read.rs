//! Kafka reads from segment files and compacted files: batches by offset, and lookups by timestamp.

use std::ops::ControlFlow;

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::dir::LogDir;
use super::walk::{EntryFiles, VisitedEntry};
use crate::Term;
use crate::entry::{EntryHeader, EntryKind, NO_TIMESTAMP};
use crate::error::LogError;
use crate::limits::LOOKUP_WINDOW_BYTES;
use crate::reader::ReadFault;
use crate::segment::Segment;

/// The record batches that a read returned, in offset order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadResult {
    /// Complete record batches. The first one may begin before the requested offset.
    pub batches: Vec<Bytes>,
    /// Total size of the batches.
    pub bytes: usize,
    /// The offset at which the next read continues.
    pub next_offset: Offset,
}

/// The batch that a timestamp lookup found. The caller searches it for the matching record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundBatch {
    /// Offset of the batch's first record.
    pub base_offset: Offset,
    /// Largest timestamp in the batch, wall-clock milliseconds.
    pub max_timestamp: i64,
    /// The Raft term of the batch's entry.
    pub term: Term,
    pub batch: Bytes,
}

/// Collects record batches up to a size limit.
pub(super) struct BatchCollector {
    pub(super) found: ReadResult,
    max_bytes: usize,
    at_least_one: bool,
}

impl BatchCollector {
    pub(super) fn new(from: Offset, max_bytes: usize, at_least_one: bool) -> BatchCollector {
        let found = ReadResult { batches: Vec::new(), bytes: 0, next_offset: from };
        BatchCollector { found, max_bytes, at_least_one }
    }

    pub(super) fn has_capacity_for(&self, bytes: usize) -> bool {
        (self.found.batches.is_empty() && self.at_least_one)
            || self.found.bytes.saturating_add(bytes) <= self.max_bytes
    }

    pub(super) fn push(&mut self, batch: Bytes, next_offset: Offset) {
        self.found.bytes += batch.len();
        self.found.batches.push(batch);
        self.found.next_offset = next_offset;
    }
}

/// Collects the batches from the one that contains `from`, as long as they end at or below `up_to`. Stops at
/// `end`, where the caller's next source (segments or tail cache) takes over.
///
/// Returns false if the read is finished because it reached `up_to` or the size limit.
pub(super) fn read_batches(
    files: &impl EntryFiles,
    from: Offset,
    up_to: Offset,
    end: Offset,
    collector: &mut BatchCollector,
    dir: &LogDir,
) -> Result<bool, LogError> {
    let ordinal = files.ordinal_of_offset(from);
    let Some(segment) = files.segment(ordinal) else { return Ok(true) };
    let (position, stop) = (segment.position_before_offset(from), up_to.min(end));
    let mut expected_bytes = collector.max_bytes.saturating_sub(collector.found.bytes);
    if stop < segment.end_offset {
        expected_bytes =
            expected_bytes.min(segment.position_before_offset(stop).saturating_sub(position) as usize);
    }
    let more = files.walk(ordinal, position, expected_bytes, dir, |entry| {
        if entry.header.base_offset >= end {
            return Ok(ControlFlow::Break(true));
        }
        if entry.header.kind != EntryKind::Batch || entry.header.next_offset() <= from {
            return Ok(ControlFlow::Continue(()));
        }
        if entry.header.next_offset() > up_to
            || !collector.has_capacity_for(entry.header.data_length as usize)
        {
            return Ok(ControlFlow::Break(false));
        }
        let batch = entry.read_data()?;
        collector.push(batch, entry.header.next_offset());
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(more.unwrap_or(true))
}

/// Finds the first batch that ends after `from`, ends at or below `up_to`, and has a timestamp of
/// `timestamp_ms` or later. The search starts in the file at `ordinal`.
pub(super) fn find_batch_by_timestamp(
    files: &impl EntryFiles,
    ordinal: usize,
    timestamp_ms: i64,
    from: Offset,
    up_to: Offset,
    dir: &LogDir,
) -> Result<Option<FoundBatch>, LogError> {
    for (ordinal, segment) in
        files.segments_from(ordinal).take_while(|(_, segment)| segment.base_offset < up_to)
    {
        let Some(position) = timestamp_search_start(segment, timestamp_ms, from) else { continue };
        let visitor = timestamp_visitor(timestamp_ms, segment.end_offset, from, up_to);
        if let Some(batch) = files.walk(ordinal, position, LOOKUP_WINDOW_BYTES, dir, visitor)?.flatten() {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}

/// Returns the largest timestamp of the batches that end after `from` and at or below `up_to`, or
/// [`NO_TIMESTAMP`] if there is none.
pub(super) fn max_timestamp(
    files: &impl EntryFiles,
    from: Offset,
    up_to: Offset,
    dir: &LogDir,
) -> Result<i64, LogError> {
    let mut largest = NO_TIMESTAMP;
    let reached = files.segments_from(files.ordinal_of_offset(from));
    for (ordinal, segment) in reached.take_while(|(_, segment)| segment.base_offset < up_to) {
        let within = segment.base_offset >= from && segment.end_offset <= up_to;
        let in_file = if within {
            segment.max_timestamp
        } else {
            let (mut found, position) = indexed_max_timestamp(segment, from, up_to);
            files.walk(ordinal, position, LOOKUP_WINDOW_BYTES, dir, |entry| {
                Ok(update_max_timestamp(&entry.header, &mut found, segment.end_offset, from, up_to))
            })?;
            found
        };
        largest = largest.max(in_file);
    }
    Ok(largest)
}

/// Whether an entry is a batch that has a timestamp and ends after `log_start`.
fn is_readable_timestamped_batch(header: &EntryHeader, log_start: Offset) -> bool {
    header.kind == EntryKind::Batch
        && header.max_timestamp != NO_TIMESTAMP
        && header.next_offset() > log_start
}

/// Returns the byte position from which to search a segment for `timestamp_ms`, or `None` if the segment
/// cannot contain a match.
fn timestamp_search_start(segment: &Segment, timestamp_ms: i64, from: Offset) -> Option<u64> {
    let may_match = segment.end_offset > from
        && segment.max_timestamp != NO_TIMESTAMP
        && segment.max_timestamp >= timestamp_ms;
    may_match.then(|| {
        let by_offset = segment.position_before_offset(from.max(segment.base_offset));
        segment.position_before_timestamp(timestamp_ms).max(by_offset)
    })
}

/// Returns a visitor that stops at the first batch that ends after `from` and has a timestamp of
/// `timestamp_ms` or later. It stops with `None` at `up_to` or at `end`, the segment's end offset.
fn timestamp_visitor(
    timestamp_ms: i64,
    end: Offset,
    from: Offset,
    up_to: Offset,
) -> impl FnMut(&mut VisitedEntry<'_>) -> Result<ControlFlow<Option<FoundBatch>>, ReadFault> {
    move |entry| {
        let header = entry.header;
        if header.base_offset >= end || header.next_offset() > up_to {
            return Ok(ControlFlow::Break(None));
        }
        if !is_readable_timestamped_batch(&header, from) || header.max_timestamp < timestamp_ms {
            return Ok(ControlFlow::Continue(()));
        }
        Ok(ControlFlow::Break(Some(FoundBatch {
            base_offset: header.base_offset,
            max_timestamp: header.max_timestamp,
            term: header.term,
            batch: entry.read_data()?,
        })))
    }
}

/// Returns the largest timestamp in `from..up_to` that the sparse index can supply, and the byte position
/// from which the rest of the segment must be scanned.
fn indexed_max_timestamp(segment: &Segment, from: Offset, up_to: Offset) -> (i64, u64) {
    if segment.base_offset >= from {
        segment.max_timestamp_before(segment.position_before_offset(up_to))
    } else {
        (NO_TIMESTAMP, segment.position_before_offset(from))
    }
}

/// Raises `largest` to the entry's timestamp if the entry is in range. Breaks at `up_to` or at `end`, the
/// segment's end offset.
fn update_max_timestamp(
    header: &EntryHeader,
    largest: &mut i64,
    end: Offset,
    from: Offset,
    up_to: Offset,
) -> ControlFlow<()> {
    if header.base_offset >= end || header.next_offset() > up_to {
        return ControlFlow::Break(());
    }
    if is_readable_timestamped_batch(header, from) {
        *largest = header.max_timestamp.max(*largest);
    }
    ControlFlow::Continue(())
}
