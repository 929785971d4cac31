//! Finds the readable parts of a log that may be corrupt anywhere.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::types::Offset;

use crate::dir_listing::DirListing;
use crate::disk::{DerivedFile, Disk, DiskError, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::frozen::FrozenLog;
use crate::last_segment::LastSegment;
use crate::limits::{DIRECT_IO_ALIGNMENT_BYTES, SCAN_WINDOW_BYTES};
use crate::log::torn_write::may_be_torn;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::state::{self, LogState, STATE_FILE};
use crate::{Index, Term, search, segment, snapshot};

/// The position after an entry. The order is that of Raft's up-to-date check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    pub(super) term: Term,
    pub(super) index: Index,
    pub(super) offset: Offset,
}

impl Point {
    pub(super) const ORIGIN: Point = Point { term: Term::ZERO, index: Index::ZERO, offset: Offset::ZERO };

    pub(super) fn after(header: &EntryHeader) -> Point {
        Point { term: header.term, index: header.index, offset: header.next_offset() }
    }
}

/// Consecutive intact entries of one term in one segment.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) file: Arc<dyn DiskFile>,
    id: SegmentId,
    position: u64,
    pub(super) size_bytes: u64,
    pub(super) first: Index,
    pub(super) last: Point,
}

impl Run {
    /// Reads the entries again.
    pub(super) fn visit(
        &self,
        mut visit: impl FnMut(EntryHeader, Bytes) -> Result<(), DiskError>,
    ) -> Result<(), LogError> {
        let mut position = self.position;
        let mut reader = SegmentReader::new(
            Arc::clone(&self.file),
            self.id,
            position + self.size_bytes,
            SCAN_WINDOW_BYTES,
        );
        loop {
            let failed = move |fault| match fault {
                ReadFault::Corrupt(reason) => LogError::corrupt(format!("{:?}", self.file), position, reason),
                ReadFault::Disk(error) => error.into(),
            };
            let Some(header) = reader.read_header(position).map_err(failed)? else { return Ok(()) };
            visit(header, reader.read_data(position, &header).map_err(failed)?)?;
            position += header.stored_bytes();
        }
    }

    /// Returns the entries `first..=last` of the run, or `None` if it has none of them.
    pub(super) fn slice(&self, first: Index, last: Index) -> Result<Option<Run>, LogError> {
        let (first, last) = (first.max(self.first), last.min(self.last.index));
        if first > last || (first, last) == (self.first, self.last.index) {
            return Ok((first <= last).then(|| self.clone()));
        }
        let mut part = Run { first, size_bytes: 0, ..self.clone() };
        self.visit(|header, _| {
            if header.index < first {
                part.position += header.stored_bytes();
            } else if header.index <= last {
                part.size_bytes += header.stored_bytes();
                part.last = Point::after(&header);
            }
            Ok(())
        })?;
        Ok(Some(part))
    }
}

/// What is left of one replica. Its size grows with the number of segments, terms and faults, not of entries.
#[derive(Debug)]
pub(super) struct ScannedLog {
    pub(super) files: Arc<FrozenLog>,
    pub(super) state: Option<LogState>,
    pub(super) runs: Vec<Run>,
    pub(super) snapshots: Vec<Point>,
    /// The last entry of each term that the log is known to have had, even if its payload is corrupt.
    pub(super) terms: BTreeMap<Term, Point>,
    /// An index that the log is known to have reached.
    pub(super) synced_through: Index,
    /// An index, and the number of bytes after that entry in which no further entry can be identified.
    pub(super) unreadable_tail: Option<(Index, u64)>,
}

impl ScannedLog {
    pub(super) fn read(files: &Arc<FrozenLog>) -> Result<ScannedLog, LogError> {
        let (disk, dir) = (&**files, &files.dir);
        let (names, state) = (DirListing::read(disk, dir)?, if_intact(state::read(disk, dir))?.flatten());
        let mut log = ScannedLog {
            files: Arc::clone(files),
            state,
            runs: Vec::new(),
            snapshots: Vec::new(),
            terms: BTreeMap::new(),
            synced_through: Index::ZERO,
            unreadable_tail: None,
        };
        if let Some(state) = state {
            let record = if_intact(LastSegment::read(
                Some(&*disk.open(dir, STATE_FILE)?),
                STATE_FILE,
                crate::checksummed::BitErrors::Correct,
            ))?;
            let required = record.map_or(Index::ZERO, |record| record.required_index(state.generation));
            log.synced_through = state.synced_through.max(required);
        }
        for index in names.snapshots {
            let Some(found) = if_intact(snapshot::load(disk, dir, index))? else { continue };
            let point = Point { term: found.term, index, offset: found.next_offset };
            log.snapshots.push(point);
            // Any other snapshot may be from an interrupted installation, and then contradict the segments.
            if state.map_or(names.segments.is_empty(), |state| state.first_index == index.next()) {
                log.record(point);
            }
        }
        let Some(&(generation, last)) = names.segments.last() else { return Ok(log) };
        for &(_, first_index) in names.segments.iter().filter(|(found, _)| *found == generation) {
            log.scan_segment(SegmentId { generation, first_index }, first_index == last)?;
        }
        Ok(log)
    }

    /// Returns the last entry that the log is known to have had.
    pub(super) fn last(&self) -> Point {
        self.terms.last_key_value().map_or(Point::ORIGIN, |(_, point)| *point)
    }

    fn record(&mut self, point: Point) {
        self.terms.insert(point.term, point);
    }

    fn scan_segment(&mut self, id: SegmentId, is_last: bool) -> Result<(), LogError> {
        let file = open_tolerantly(&self.files, &segment::file_name(id.generation, id.first_index))?;
        let mut reader = SegmentReader::new(Arc::clone(&file), id, file.len(), SCAN_WINDOW_BYTES);
        let (mut position, mut index) = (SEGMENT_HEADER_BYTES as u64, id.first_index.prev());
        if let Some(Ok(header)) =
            if_valid(reader.read_bytes(0, SEGMENT_HEADER_BYTES))?.as_deref().map(SegmentHeader::decode)
            && (header.generation, header.first_index) == (id.generation, id.first_index)
        {
            self.record(Point { term: header.previous_term, index, offset: header.base_offset });
        }
        while position < file.len() {
            let header = if_valid(reader.read_header(position))?.flatten();
            if let Some(header) = header
                && if_valid(reader.read_data(position, &header))?.is_some()
            {
                let (size_bytes, last) = (header.stored_bytes(), Point::after(&header));
                self.add(Run {
                    file: Arc::clone(&file),
                    id,
                    position,
                    size_bytes,
                    first: header.index,
                    last,
                });
                (position, index) = (position + size_bytes, header.index);
                continue;
            }
            let next = search::visit_headers(&*file, id, position + 1, |next, _| ControlFlow::Break(next))?;
            let length = header.map_or(ENTRY_HEADER_BYTES as u64, |header| header.stored_bytes());
            if is_last && next.is_none() && may_be_torn(&*file, position, length)? {
                break;
            }
            if let Some(header) = header {
                self.record(Point::after(&header));
                (position, index) = (position + length, header.index);
            } else {
                self.unreadable_tail = next.is_none().then_some((index, file.len() - position));
                position = next.unwrap_or(file.len());
            }
        }
        Ok(())
    }

    fn add(&mut self, entry: Run) {
        self.record(entry.last);
        self.unreadable_tail = None;
        match self.runs.last_mut() {
            Some(run)
                if (run.id, run.last.term, run.last.index.next())
                    == (entry.id, entry.last.term, entry.first) =>
            {
                run.size_bytes += entry.size_bytes;
                run.last = entry.last;
            }
            _ => self.runs.push(entry),
        }
    }
}

/// Opens a file so that an unreadable block costs only the entries in it. Such a block reads as ones, because zeros
/// would look like a torn write.
pub(super) fn open_tolerantly(log: &FrozenLog, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
    const BLOCK_BYTES: u64 = DIRECT_IO_ALIGNMENT_BYTES as u64;
    let file = log.open(&log.dir, name)?;
    let length = file.len();
    let try_read = move |position, length| match file.read_at(position, length, length) {
        Err(error) if error.is_unreadable() => Ok(None),
        read => read.map(Some),
    };
    let read = move |from: u64, length: usize| {
        if let Some(bytes) = try_read(from, length)? {
            return Ok(bytes);
        }
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            let position = from + bytes.len() as u64;
            let count = (length - bytes.len()).min((BLOCK_BYTES - position % BLOCK_BYTES) as usize);
            bytes.extend_from_slice(
                &try_read(position, count)?.unwrap_or_else(|| vec![u8::MAX; count].into()),
            );
        }
        Ok(bytes.into())
    };
    Ok(Arc::new(DerivedFile { path: format!("{}/{name}", log.dir), length, read }))
}

pub(super) fn if_intact<T>(result: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match result {
        Err(error) if error.corrupt_file().is_some() => Ok(None),
        result => result.map(Some),
    }
}

pub(super) fn if_valid<T>(result: Result<T, ReadFault>) -> Result<Option<T>, DiskError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ReadFault::Corrupt(_)) => Ok(None),
        Err(ReadFault::Disk(error)) => Err(error),
    }
}
