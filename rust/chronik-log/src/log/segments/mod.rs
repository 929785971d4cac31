//! The segments of a log, which hold its entries on the disk.
//!
//! They know where the log ends, as index and as offset. [`write`](mod@write) adds entries, and [`remove`] takes
//! them away, at either end.

mod remove;
mod write;

use std::sync::Arc;

use chronik_wire::types::Offset;

use super::dir::LogDir;
use super::walk::EntryFiles;
use crate::Index;
use crate::disk::DiskFile;
use crate::error::LogError;
use crate::index_file::IndexFile;
use crate::segment::{self, Segment};
use crate::segment_header::SegmentId;

/// The segments of one log.
#[derive(Debug)]
pub(super) struct Segments {
    /// Part of their names, as the state file has it.
    generation: u64,
    /// Oldest first, contiguous.
    segments: Vec<Segment>,
    /// Whether the last segment takes more entries.
    active: bool,
    next_index: Index,
    /// Log end before the first entry.
    first_offset: Offset,
    end_offset: Offset,
    /// Counts truncations, so that a sync begun before one proves nothing after it.
    truncations: u64,
}

/// What opening a log finds of its segments.
pub(super) struct RecoveredSegments {
    pub(super) generation: u64,
    pub(super) segments: Vec<Segment>,
    pub(super) next_index: Index,
    pub(super) first_offset: Offset,
    pub(super) end_offset: Offset,
}

impl Segments {
    /// Takes what was found, and opens the active one.
    pub(super) fn new(recovered: RecoveredSegments, dir: &LogDir) -> Result<Segments, LogError> {
        let RecoveredSegments { generation, segments, next_index, first_offset, end_offset } = recovered;
        // One whose index is not in memory stays closed, as it is after the segment behind it was cut.
        let active = segments.last().is_some_and(|segment| !segment.index.is_backed_by_file());
        let mut segments =
            Segments { generation, segments, active, next_index, first_offset, end_offset, truncations: 0 };
        if let Some(ordinal) = segments.segments.len().checked_sub(1).filter(|_| active) {
            segments.segments[ordinal].file = Some(segments.open(ordinal, dir)?);
        }
        Ok(segments)
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// Last index of the log; the one before its first if it is empty.
    pub(super) fn last_index(&self) -> Index {
        self.next_index.prev()
    }

    /// Log end before the first entry.
    pub(super) fn first_offset(&self) -> Offset {
        self.first_offset
    }

    /// Offset that follows the last entry.
    pub(super) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// How often entries were taken away at the end.
    pub(super) fn truncations(&self) -> u64 {
        self.truncations
    }

    /// All of them, oldest first.
    pub(super) fn all(&self) -> &[Segment] {
        &self.segments
    }

    /// Those that take no more entries.
    pub(super) fn closed(&self) -> &[Segment] {
        let closed = self.segments.len() - usize::from(self.active);
        self.segments.get(..closed).unwrap_or_default()
    }

    /// The one that takes more entries.
    pub(super) fn active(&self) -> Option<&Segment> {
        self.segments.last().filter(|_| self.active)
    }

    /// Closes the active segment; the next append begins another.
    pub(super) fn close_active(&mut self) {
        self.active = false;
        if let Some(segment) = self.segments.last_mut().filter(|segment| !segment.dirty) {
            segment.file = None;
        }
    }

    /// Segment that holds the entry at `index`.
    pub(super) fn ordinal_of_index(&self, index: Index) -> usize {
        self.segments.partition_point(|segment| segment.next_index <= index)
    }

    /// The first segment that may have a batch of that time or later, whatever the order in which the times
    /// came.
    pub(super) fn ordinal_of_timestamp(&self, timestamp_ms: i64) -> usize {
        self.segments.partition_point(|segment| segment.max_timestamp_so_far() < timestamp_ms)
    }

    /// Whether a segment ends with the entry at `index`.
    pub(super) fn is_boundary(&self, index: Index) -> bool {
        self.segments.binary_search_by_key(&index, Segment::last_index).is_ok()
    }

    /// Whether there are bytes that were not handed to a sync.
    pub(super) fn is_dirty(&self) -> bool {
        // Dirty segments are always the newest ones, so the last one answers for all.
        self.segments.last().is_some_and(|segment| segment.dirty)
    }

    /// The files that must be synced.
    pub(super) fn take_sync(&mut self) -> Vec<Arc<dyn DiskFile>> {
        let mut files = Vec::with_capacity(2);
        let closed = self.closed().len();
        for (ordinal, segment) in
            self.segments.iter_mut().enumerate().rev().take_while(|(_, segment)| segment.dirty)
        {
            segment.dirty = false;
            files.extend(if ordinal < closed { segment.file.take() } else { segment.file.clone() });
        }
        files
    }

    /// Syncs all files at once.
    pub(super) fn sync_all(&self, dir: &mut LogDir) -> Result<(), LogError> {
        for ordinal in 0..self.segments.len() {
            let file = self.open(ordinal, dir)?;
            dir.poison_on_error(file.sync())?;
        }
        Ok(())
    }

    /// Notes whether the entries of a segment have yet to be checked.
    pub(super) fn set_unverified(&mut self, ordinal: usize, unverified: bool) {
        self.segments[ordinal].unverified = unverified;
    }

    /// An index file now describes the first bytes of a segment. If those are all it will ever have, its
    /// index need not be in memory.
    pub(super) fn mark_indexed(&mut self, ordinal: usize, indexed_bytes: u64, file: IndexFile) {
        let is_closed = ordinal < self.closed().len();
        let segment = &mut self.segments[ordinal];
        segment.indexed_bytes = indexed_bytes;
        if is_closed && indexed_bytes == segment.size_bytes {
            segment.index.offload_to(file);
        }
    }
}

impl EntryFiles for Segments {
    fn segment(&self, ordinal: usize) -> Option<&Segment> {
        self.segments.get(ordinal)
    }

    fn id(&self, ordinal: usize) -> SegmentId {
        SegmentId { generation: self.generation, first_index: self.segments[ordinal].first_index }
    }

    fn name(&self, ordinal: usize) -> String {
        segment::file_name(self.generation, self.segments[ordinal].first_index)
    }

    fn ordinal_of_offset(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.end_offset <= offset)
    }
}
