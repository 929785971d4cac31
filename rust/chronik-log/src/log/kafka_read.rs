//! What Kafka reads from files: batches by offset, and lookups by time.

use std::ops::ControlFlow;

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::dir::LogDir;
use super::walk::{EntryFiles, Met};
use crate::Term;
use crate::entry::{EntryHeader, EntryKind, NO_TIMESTAMP};
use crate::error::LogError;
use crate::limits::{LOOKUP_WINDOW_BYTES, SCAN_WINDOW_BYTES};
use crate::reader::ReadFault;
use crate::segment::Segment;

/// Batches that were read, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadResult {
    /// Whole record batches. The first may begin before the offset asked for.
    pub batches: Vec<Bytes>,
    /// Their total size.
    pub bytes: usize,
    /// Where to go on reading.
    pub next_offset: Offset,
}

/// A batch that a lookup found. The record within it is the caller's to find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchAt {
    /// Offset of the batch's first record.
    pub base_offset: Offset,
    /// Largest timestamp in the batch, wall-clock milliseconds.
    pub max_timestamp: i64,
    /// Term of its entry.
    pub term: Term,
    /// The batch.
    pub batch: Bytes,
}

/// Collects batches up to a size; answers whether there is room for more.
pub(super) struct Collector {
    pub(super) found: ReadResult,
    max_bytes: usize,
    at_least_one: bool,
}

impl Collector {
    pub(super) fn new(from: Offset, max_bytes: usize, at_least_one: bool) -> Collector {
        let found = ReadResult { batches: Vec::new(), bytes: 0, next_offset: from };
        Collector { found, max_bytes, at_least_one }
    }

    pub(super) fn takes(&self, bytes: usize) -> bool {
        (self.found.batches.is_empty() && self.at_least_one)
            || self.found.bytes.saturating_add(bytes) <= self.max_bytes
    }

    pub(super) fn push(&mut self, batch: Bytes, next_offset: Offset) {
        self.found.bytes += batch.len();
        self.found.batches.push(batch);
        self.found.next_offset = next_offset;
    }
}

/// Reads batches from the one that holds `from`, up to `end`, from where on the caller finds them elsewhere;
/// false if nothing more may follow.
pub(super) fn read_batches(
    files: &impl EntryFiles,
    from: Offset,
    up_to: Offset,
    end: Offset,
    collector: &mut Collector,
    dir: &LogDir,
) -> Result<bool, LogError> {
    let at = files.of_offset(from);
    let Some(known) = files.known(at) else { return Ok(true) };
    let window = collector.max_bytes.clamp(LOOKUP_WINDOW_BYTES, SCAN_WINDOW_BYTES);
    let more = files.walk(at, known.position_before_offset(from), window, dir, |met| {
        if met.header.base_offset >= end {
            return Ok(ControlFlow::Break(true));
        }
        if met.header.kind != EntryKind::Batch || met.header.next_offset() <= from {
            return Ok(ControlFlow::Continue(()));
        }
        if met.header.next_offset() > up_to || !collector.takes(met.header.data_length as usize) {
            return Ok(ControlFlow::Break(false));
        }
        let batch = met.data()?;
        collector.push(batch, met.header.next_offset());
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(more.unwrap_or(true))
}

/// The first batch, in the files from `at` on, that reaches beyond `from`, ends at or below `up_to`, and has
/// a timestamp of `timestamp_ms` or later.
pub(super) fn first_since(
    files: &impl EntryFiles,
    at: usize,
    timestamp_ms: i64,
    from: Offset,
    up_to: Offset,
    dir: &LogDir,
) -> Result<Option<BatchAt>, LogError> {
    for (at, known) in files.known_from(at).take_while(|(_, known)| known.base_offset < up_to) {
        let Some(position) = timestamp_search_start(known, timestamp_ms, from) else { continue };
        let visitor = lookup(timestamp_ms, known.end_offset, from, up_to);
        if let Some(batch) = files.walk(at, position, LOOKUP_WINDOW_BYTES, dir, visitor)?.flatten() {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}

/// The largest timestamp of all batches that reach beyond `from` and end at or below `up_to`, else
/// [`NO_TIMESTAMP`].
pub(super) fn max_timestamp(
    files: &impl EntryFiles,
    from: Offset,
    up_to: Offset,
    dir: &LogDir,
) -> Result<i64, LogError> {
    let mut largest = NO_TIMESTAMP;
    let reached = files.known_from(files.of_offset(from));
    for (at, known) in reached.take_while(|(_, known)| known.base_offset < up_to) {
        let within = known.base_offset >= from && known.end_offset <= up_to;
        let in_file = if within {
            known.max_timestamp
        } else {
            let (mut found, position) = known_before(known, from, up_to);
            files.walk(at, position, LOOKUP_WINDOW_BYTES, dir, |met| {
                Ok(gather(&met.header, &mut found, known.end_offset, from, up_to))
            })?;
            found
        };
        largest = largest.max(in_file);
    }
    Ok(largest)
}

/// Whether an entry is a batch with a timestamp that readers may still see.
fn counts(header: &EntryHeader, log_start: Offset) -> bool {
    header.kind == EntryKind::Batch
        && header.max_timestamp != NO_TIMESTAMP
        && header.next_offset() > log_start
}

/// A position in a segment at or before the first batch of that time; `None` if its largest timestamp rules it out.
fn timestamp_search_start(segment: &Segment, timestamp_ms: i64, from: Offset) -> Option<u64> {
    let holds = segment.end_offset > from
        && segment.max_timestamp != NO_TIMESTAMP
        && segment.max_timestamp >= timestamp_ms;
    holds.then(|| {
        let by_offset = segment.position_before_offset(from.max(segment.base_offset));
        segment.position_before_timestamp(timestamp_ms).max(by_offset)
    })
}

/// Finds the first batch behind `from` with a timestamp of `timestamp_ms` or later; breaks without one at `up_to` and
/// at `end`, where its segment ends.
fn lookup(
    timestamp_ms: i64,
    end: Offset,
    from: Offset,
    up_to: Offset,
) -> impl FnMut(&mut Met<'_>) -> Result<ControlFlow<Option<BatchAt>>, ReadFault> {
    move |met| {
        let header = met.header;
        if header.base_offset >= end || header.next_offset() > up_to {
            return Ok(ControlFlow::Break(None));
        }
        if !counts(&header, from) || header.max_timestamp < timestamp_ms {
            return Ok(ControlFlow::Continue(()));
        }
        Ok(ControlFlow::Break(Some(BatchAt {
            base_offset: header.base_offset,
            max_timestamp: header.max_timestamp,
            term: header.term,
            batch: met.data()?,
        })))
    }
}

/// Largest timestamp in the part of a segment that the index answers for, and where the rest begins.
fn known_before(segment: &Segment, from: Offset, up_to: Offset) -> (i64, u64) {
    if segment.base_offset >= from {
        segment.max_timestamp_before(segment.position_before_offset(up_to))
    } else {
        (NO_TIMESTAMP, segment.position_before_offset(from))
    }
}

/// Takes one entry of a segment that ends at `end` into account.
fn gather(
    header: &EntryHeader,
    largest: &mut i64,
    end: Offset,
    from: Offset,
    up_to: Offset,
) -> ControlFlow<()> {
    if header.base_offset >= end || header.next_offset() > up_to {
        return ControlFlow::Break(());
    }
    if counts(header, from) {
        *largest = header.max_timestamp.max(*largest);
    }
    ControlFlow::Continue(())
}
