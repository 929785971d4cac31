//! The list of segments that hold a log's entries on disk.
//!
//! The list also tracks the end of the log, as an index and as an offset. [`write`](mod@write) adds entries,
//! and [`remove`] removes them at either end. A segment's *ordinal* is its position in the list, where the
//! oldest is 0.

mod journaled;
mod remove;
mod write;

use std::sync::Arc;

use bytes::Bytes;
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
    /// The generation from the state file, which is part of every segment's file name.
    generation: u64,
    /// Oldest first, contiguous.
    segments: Vec<Segment>,
    /// Whether the last segment is open for appends.
    active: bool,
    next_index: Index,
    /// The base offset of the first entry.
    first_offset: Offset,
    end_offset: Offset,
    /// Counts truncations and snapshot installations. A sync or job that began before one of them is stale.
    truncations: u64,
    /// `None` if the next sync cannot use the journal.
    unsynced: Option<Box<UnsyncedAppends>>,
    /// A segment may reach this size even if the configured one is smaller.
    pub(super) bytes_min: u64,
}

/// All bytes of the last segment that no sync batch includes yet.
#[derive(Debug)]
struct UnsyncedAppends {
    first_index: Index,
    position: u64,
    bytes: usize,
    chunks: Vec<Bytes>,
}

/// The segments that recovery found.
pub(super) struct RecoveredSegments {
    pub(super) generation: u64,
    pub(super) segments: Vec<Segment>,
    pub(super) next_index: Index,
    pub(super) first_offset: Offset,
    pub(super) end_offset: Offset,
}

impl Segments {
    /// Takes over the recovered segments and opens the active one.
    pub(super) fn new(recovered: RecoveredSegments, dir: &LogDir) -> Result<Segments, LogError> {
        let RecoveredSegments { generation, segments, next_index, first_offset, end_offset } = recovered;
        // If the last segment's sparse index is not fully in memory, the segment stays closed. This happens
        // when recovery has removed the segment after it.
        let active = segments.last().is_some_and(|segment| !segment.index.is_backed_by_file());
        let mut segments = Segments {
            generation,
            segments,
            active,
            next_index,
            first_offset,
            end_offset,
            truncations: 0,
            unsynced: None,
            bytes_min: 0,
        };
        if let Some(ordinal) = segments.segments.len().checked_sub(1).filter(|_| active) {
            segments.segments[ordinal].file = Some(segments.open(ordinal, dir)?);
        }
        Ok(segments)
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the last index, which is the index before the first if the log is empty.
    pub(super) fn last_index(&self) -> Index {
        self.next_index.prev()
    }

    /// Returns the base offset of the first entry, or the log end offset if there is no entry.
    pub(super) fn first_offset(&self) -> Offset {
        self.first_offset
    }

    pub(super) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// Returns the number of truncations and snapshot installations since the log was opened.
    pub(super) fn truncation_count(&self) -> u64 {
        self.truncations
    }

    /// Returns all segments, oldest first.
    pub(super) fn all(&self) -> &[Segment] {
        &self.segments
    }

    /// Returns all segments except the active one.
    pub(super) fn closed(&self) -> &[Segment] {
        let closed = self.segments.len() - usize::from(self.active);
        self.segments.get(..closed).unwrap_or_default()
    }

    /// Returns the segment that is open for appends, if there is one.
    pub(super) fn active(&self) -> Option<&Segment> {
        self.segments.last().filter(|_| self.active)
    }

    /// Closes the active segment. The next append creates a new one.
    pub(super) fn close_active(&mut self) {
        self.active = false;
        if let Some(segment) = self.segments.last_mut().filter(|segment| !segment.needs_sync) {
            segment.file = None;
        }
    }

    /// Returns the ordinal of the segment that contains the entry at `index`.
    pub(super) fn ordinal_of_index(&self, index: Index) -> usize {
        self.segments.partition_point(|segment| segment.next_index <= index)
    }

    /// Returns the ordinal of the first segment that may have a batch with this or a later timestamp.
    /// Timestamps need not be ascending.
    pub(super) fn ordinal_of_timestamp(&self, timestamp_ms: i64) -> usize {
        self.segments.partition_point(|segment| segment.max_timestamp_so_far() < timestamp_ms)
    }

    /// Whether a segment ends with the entry at `index`.
    pub(super) fn is_boundary(&self, index: Index) -> bool {
        self.segments.binary_search_by_key(&index, Segment::last_index).is_ok()
    }

    /// Whether a segment has writes that no sync batch includes yet.
    pub(super) fn needs_sync(&self) -> bool {
        // The segments that need a sync are always the newest ones, so checking the last one is enough.
        self.segments.last().is_some_and(|segment| segment.needs_sync)
    }

    /// Returns the files of the segments that need a sync, and clears their `needs_sync`. Closed segments
    /// release their file handle.
    pub(super) fn take_files_to_sync(&mut self) -> Vec<Arc<dyn DiskFile>> {
        let mut files = Vec::new();
        let closed = self.closed().len();
        for (ordinal, segment) in
            self.segments.iter_mut().enumerate().rev().take_while(|(_, segment)| segment.needs_sync)
        {
            segment.needs_sync = false;
            files.extend(if ordinal < closed { segment.file.take() } else { segment.file.clone() });
        }
        files
    }

    /// Syncs every segment on the calling thread.
    pub(super) fn sync_all(&self, dir: &mut LogDir) -> Result<(), LogError> {
        for ordinal in 0..self.segments.len() {
            let file = self.open(ordinal, dir)?;
            dir.poison_unless_transient(file.sync())?;
        }
        Ok(())
    }

    /// Sets whether a job must verify the segment at `ordinal`.
    pub(super) fn set_unverified(&mut self, ordinal: usize, unverified: bool) {
        self.segments[ordinal].unverified = unverified;
    }

    /// Records that an index file describes the first `indexed_bytes` of a segment. If the segment is closed
    /// and fully described, most of its index points are released from memory.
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
