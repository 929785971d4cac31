//! Step 2 of recovery: scans the segments in order, up to the first invalid data.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use super::{InvalidData, Recovery};
use crate::Index;
use crate::disk::DiskFile;
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::index_file::{self, FOREIGN_SEGMENT, SegmentSummary};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::log::torn_write;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment::Segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::sparse_index::SparseIndex;

const UNREADABLE: &str = "the device cannot read it";

impl Recovery {
    /// Loads a segment's metadata from its index file, which may describe only the beginning of the segment.
    /// Returns `None` if the whole segment must be scanned, because the index file is missing or invalid. In that case,
    /// `rejected` receives the summary that the scan must not contradict.
    fn load_indexed_segment(
        &mut self,
        first_index: Index,
        file: &dyn DiskFile,
        rejected: &mut Option<SegmentSummary>,
    ) -> Result<Option<Segment>, LogError> {
        if !self.indexed.contains(&first_index) {
            return Ok(None);
        }
        let expected = self.expected_header(first_index);
        let name = index_file::file_name(self.state.generation, first_index);
        let may_grow = |summary: &SegmentSummary| {
            self.files.last() == Some(&first_index) || file.len() > summary.size_bytes
        };
        // The header of the next segment confirms the last term, and so by Log Matching the whole summary.
        let is_lost = |summary: &SegmentSummary| {
            self.accepts_corrupt_entries && file.is_empty() && self.files.contains(&summary.next_index)
        };
        let mut loaded = index_file::load(&self.disk, &self.dir, name, self.segment_id(first_index))?;
        if let Some((summary, ..)) = loaded.take_if(|(.., index_file)| index_file.has_another_owner())
            && summary.matches_start_of_file(file)?
        {
            return Err(LogError::corrupt(self.segment_path(first_index), 0, FOREIGN_SEGMENT));
        }
        *rejected = loaded.as_ref().map(|(summary, ..)| summary.clone());
        if let Some((summary, points, index_file)) = loaded
            && summary.header == expected
            && (is_injected(Mutant::IndexFileUnverified)
                || is_lost(&summary)
                || summary.matches_start_of_file(file)?)
            && let Some(index) = if may_grow(&summary) {
                SparseIndex::load_into_memory(&index_file)
            } else {
                Some(SparseIndex::backed_by_file(points, index_file))
            }
        {
            let segment = Segment::from_summary(&summary, index).with_previous_segment(self.segments.last());
            for start in &summary.terms {
                self.terms.record_entry(start.term, start.first_index, start.start_offset);
                self.last_term = start.term;
            }
            self.next_index = segment.next_index;
            self.end_offset = segment.end_offset;
            self.state.synced_through = self.state.synced_through.max(segment.last_index());
            self.known_synced = self.known_synced.max(segment.last_index());
            self.rewrite_from = self.rewrite_from.max(segment.next_index);
            self.report.skipped_segments += 1;
            *rejected = None;
            return Ok(Some(segment));
        }
        Ok(None)
    }

    fn expected_header(&self, first_index: Index) -> SegmentHeader {
        SegmentHeader {
            first_index,
            base_offset: self.end_offset,
            previous_term: self.last_term,
            generation: self.state.generation,
        }
    }

    /// Scans the segments in order and stops at the first invalid data.
    pub(super) fn scan_segments(&mut self) -> Result<Option<InvalidData>, LogError> {
        let mut scans = (0..self.files.len()).map(|ordinal| self.scan_segment(ordinal).transpose());
        let invalid = scans.find_map(std::convert::identity).transpose()?;
        for first_index in std::mem::take(&mut self.rejected_index_files) {
            self.report.rejected_index_files += 1;
            self.disk.remove(&self.dir, &index_file::file_name(self.state.generation, first_index))?;
        }
        Ok(invalid)
    }

    /// Scans one segment and stops at the first invalid data.
    fn scan_segment(&mut self, ordinal: usize) -> Result<Option<InvalidData>, LogError> {
        let first_index = self.files[ordinal];
        let invalid_at =
            |position, reason, may_be_torn| Ok(Some(InvalidData { ordinal, position, reason, may_be_torn }));
        if first_index != self.next_index {
            return invalid_at(0, "segment is not contiguous with the previous segment", true);
        }
        let file = self.open_file(first_index)?;
        let mut reader = SegmentReader::new(
            Arc::clone(&file),
            self.segment_id(first_index),
            file.len(),
            SCAN_WINDOW_BYTES,
        );
        let mut rejected = None;
        let described = self.load_indexed_segment(first_index, &*file, &mut rejected)?;
        if described.is_none() && self.indexed.remove(&first_index) {
            self.rejected_index_files.push(first_index);
        }
        let mut segment = match described {
            Some(described) => described,
            None => {
                let header = match reader.read_bytes(0, SEGMENT_HEADER_BYTES) {
                    Ok(bytes) => SegmentHeader::decode(&bytes),
                    Err(ReadFault::Disk(error)) if error.is_unreadable() => {
                        return invalid_at(0, UNREADABLE, false);
                    }
                    Err(fault) => Err(self.invalid_data_reason(fault)?),
                };
                match header {
                    Err(reason) => {
                        return invalid_at(
                            0,
                            reason,
                            torn_write::may_be_torn(&*file, 0, SEGMENT_HEADER_BYTES as u64)?,
                        );
                    }
                    Ok(header) if header != self.expected_header(first_index) => {
                        return invalid_at(0, "header belongs to a different segment", false);
                    }
                    Ok(_) => {
                        Segment::new(first_index, self.end_offset).with_previous_segment(self.segments.last())
                    }
                }
            }
        };
        let mut invalid = None;
        loop {
            let position = segment.size_bytes;
            match self.scan_entry(&*file, &mut reader, position) {
                Ok(None) => break,
                Ok(Some((header, _)))
                    if rejected.as_ref().is_some_and(|known| known.contradicts(&header, position)) =>
                {
                    return Err(LogError::corrupt(self.segment_path(first_index), position, FOREIGN_SEGMENT));
                }
                Ok(Some((header, is_intact))) => {
                    segment.unverified |= !is_intact;
                    self.corrupt_entries.extend((!is_intact).then_some(header.index));
                    segment.record_entry(&header, self.config.index_interval_bytes);
                    self.terms.record_entry(header.term, header.index, header.base_offset);
                    self.next_index = segment.next_index;
                    self.end_offset = segment.end_offset;
                    self.last_term = header.term;
                    self.known_synced = self.known_synced.max(header.synced_through);
                    // An entry that was written without fsync was not part of a failed fsync, so it needs no
                    // rewrite.
                    let skip_through =
                        if header.written_with_fsync { header.synced_through } else { header.index };
                    self.rewrite_from = self.rewrite_from.max(skip_through.next());
                }
                Err(ReadFault::Disk(error)) if error.is_unreadable() => {
                    invalid = invalid_at(position, UNREADABLE, false)?;
                    break;
                }
                Err(fault) => {
                    let reason = self.invalid_data_reason(fault)?;
                    let stored_bytes = match reader.read_header(position) {
                        Ok(Some(header)) => header.stored_bytes(),
                        _ => ENTRY_HEADER_BYTES as u64,
                    };
                    invalid = invalid_at(
                        position,
                        reason,
                        torn_write::may_be_torn(&*file, position, stored_bytes)?,
                    )?;
                    break;
                }
            }
        }
        if segment.next_index == first_index && invalid.is_none() {
            invalid = invalid_at(segment.size_bytes, "segment has no entries", true)?;
        }
        self.segments.push(segment);
        Ok(invalid)
    }

    /// Reads the entry at `position`, verifies its CRCs and checks that it continues the log. Returns its header
    /// and whether it is intact, or `None` at the end of the file.
    fn scan_entry(
        &self,
        file: &dyn DiskFile,
        reader: &mut SegmentReader,
        position: u64,
    ) -> Result<Option<(EntryHeader, bool)>, ReadFault> {
        let (header, header_check) = match reader.read_header(position) {
            Ok(None) => return Ok(None),
            Ok(Some(header)) => (header, Ok(())),
            Err(fault) => match reader.correct_header(position) {
                Some(header) => (header, Err(fault)),
                None => return Err(fault),
            },
        };
        let follows = header.index == self.next_index
            && header.base_offset == self.end_offset
            && header.term >= self.last_term
            && header.synced_through < header.index;
        if !follows {
            return Err(ReadFault::Corrupt("entry is not contiguous with the previous entry"));
        }
        match header_check.and_then(|()| reader.verify_data(position, &header)) {
            Err(ReadFault::Corrupt(_))
                if self.accepts_corrupt_entries
                    && position + header.stored_bytes() <= file.len()
                    && (header.index <= self.known_synced
                        || !torn_write::may_be_torn(file, position, header.stored_bytes())?) =>
            {
                Ok(Some((header, false)))
            }
            read => read.map(|()| Some((header, true))),
        }
    }

    fn invalid_data_reason(&self, fault: ReadFault) -> Result<&'static str, LogError> {
        match fault {
            ReadFault::Corrupt(reason) => Ok(reason),
            ReadFault::Disk(error) => Err(error.into()),
        }
    }
}
