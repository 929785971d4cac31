//! Appends entries to the segments, with one vectored write per segment.
//!
//! Entries are added to the in-memory state only after the file has accepted their bytes.

use bytes::{Bytes, BytesMut};
use chronik_mutants::{Mutant, is_injected};

use super::Segments;
use crate::config::LogConfig;
use crate::disk::LinkState;
use crate::entry::{ENTRY_HEADER_BYTES, Entry, EntryHeader};
use crate::error::LogError;
use crate::log::dir::LogDir;
use crate::log::walk::EntryFiles;
use crate::segment::{self, Segment};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::{Index, Term};

impl Segments {
    /// Closes the active segment if it has another hard link, so that the linked backup stops growing. If the
    /// file was deleted, poisons the log, because appended entries would be lost when the file is closed.
    pub(in crate::log) fn handle_linked_or_deleted_file(&mut self, dir: &mut LogDir) -> Result<(), LogError> {
        match self.active().and_then(|segment| segment.file.as_ref()).map(|file| file.hard_link_state()) {
            None | Some(LinkState::Exclusive) => {}
            Some(LinkState::Shared) => self.close_active(),
            Some(LinkState::Deleted) => {
                dir.poison();
                let file = dir.path_of(&self.name(self.segments.len() - 1));
                return Err(LogError::corrupt(file, 0, "the file was deleted while the node was running"));
            }
        }
        Ok(())
    }

    /// Closes the active segment if the first entry does not fit into it, and returns how many of the entries
    /// the next [`append`](Self::append) may write.
    pub(in crate::log) fn roll_and_count_fitting(
        &mut self,
        headers: &[EntryHeader],
        config: &LogConfig,
    ) -> usize {
        let Some(first) = headers.first() else { return 0 };
        let limit_bytes = config.clamped_segment_bytes().max(self.bytes_min);
        let limit_ms = |header: &EntryHeader| {
            config.segment_ms.filter(|age_ms| config.can_reach_age(*age_ms, header.max_timestamp))
        };
        if self.active().is_some_and(|segment| {
            !segment.can_append(first, segment.size_bytes, limit_bytes, limit_ms(first))
        }) {
            self.close_active();
        }
        let empty_segment = Segment::new(first.index, first.base_offset);
        let segment = self.active().unwrap_or(&empty_segment);
        let mut size_bytes = segment.size_bytes;
        let mut fitting = 0;
        for header in headers {
            if !segment.can_append(header, size_bytes, limit_bytes, limit_ms(header)) {
                break;
            }
            size_bytes += header.stored_bytes();
            fitting += 1;
        }
        fitting
    }

    /// Writes entries that fit into one segment with a single vectored write, and creates that segment if
    /// none is active. `previous_term` is the term of the entry before the first.
    pub(in crate::log) fn append(
        &mut self,
        headers: &[EntryHeader],
        entries: &[Entry],
        previous_term: Term,
        dir: &mut LogDir,
        config: &LogConfig,
    ) -> Result<(), LogError> {
        let Some(first) = headers.first() else { return Ok(()) };
        let mut chunks = Vec::with_capacity(entries.len() * 2 + 1);
        let created =
            if self.active { None } else { Some(self.create_segment(first.index, previous_term, dir)?) };
        if let Some((_, header)) = &created {
            chunks.push(header.clone());
        }
        let segment = match &created {
            Some((segment, _)) => Some(segment),
            None => self.segments.last(),
        };
        let segment = segment.expect("an active log has a segment");
        let file = segment.file.clone().expect("an active segment keeps its file open");
        let id = SegmentId { generation: self.generation, first_index: segment.first_index };
        let mut position = segment.size_bytes;
        let mut encoded = BytesMut::with_capacity(headers.len() * ENTRY_HEADER_BYTES);
        for (header, entry) in headers.iter().zip(entries) {
            header.encode(id.location(position), &mut encoded);
            position += header.stored_bytes();
            chunks.push(encoded.split().freeze());
            if !entry.data.is_empty() {
                chunks.push(entry.data.clone());
            }
        }

        let is_journaled = created.is_none() && config.fsync && dir.disk().journal().is_some();
        let appended = if is_journaled { file.append_buffered(&chunks) } else { file.append(&chunks) };
        if appended.is_err() && created.is_some() {
            // Remove the new file so that the append can be retried. If that fails too, recovery removes the
            // empty file.
            dir.remove(&segment::file_name(self.generation, first.index))?;
        }
        let position = dir.poison_unless_transient(appended)?;

        if is_journaled {
            self.collect_for_journal(position, chunks);
        } else {
            self.unsynced = None;
        }
        if let Some((segment, _)) = created {
            // An idle partition has one segment, but the first `push` would allocate space for four.
            self.segments.reserve_exact(usize::from(self.segments.is_empty()));
            self.segments.push(segment);
            self.active = true;
            if config.fsync && !is_injected(Mutant::SegmentNamesNotSynced) {
                dir.mark_for_sync();
            }
        }
        self.record_written(position, headers, dir, config);
        Ok(())
    }

    /// Creates an empty segment file. Returns the segment and its encoded header, which the caller writes
    /// first.
    fn create_segment(
        &self,
        first_index: Index,
        previous_term: Term,
        dir: &mut LogDir,
    ) -> Result<(Segment, Bytes), LogError> {
        let file = dir.create(&segment::file_name(self.generation, first_index))?;
        let header = SegmentHeader {
            first_index,
            base_offset: self.end_offset,
            previous_term,
            generation: self.generation,
        };
        let mut segment =
            Segment::new(first_index, self.end_offset).with_previous_segment(self.segments.last());
        segment.file = Some(file);
        Ok((segment, header.encode()))
    }

    /// Adds the entries that were just written at `position` to the last segment's in-memory state.
    fn record_written(&mut self, position: u64, headers: &[EntryHeader], dir: &LogDir, config: &LogConfig) {
        let segment = self.segments.last_mut().expect("entries were written to the last segment");
        let expected_size = if position == 0 { SEGMENT_HEADER_BYTES as u64 } else { position };
        assert!(
            segment.size_bytes == expected_size,
            "segment and file disagree about where {} ends",
            dir.name()
        );
        for header in headers {
            segment.record_entry(header, config.index_interval_bytes);
        }
        segment.needs_sync = config.fsync;
        self.next_index = segment.next_index;
        self.end_offset = segment.end_offset;
    }
}
