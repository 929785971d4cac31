//! What is to be done about a closed segment, beside the log and on any thread: its index file is written, or the
//! entries that opening the log passed over are read and checked. Files of the compacted prefix are checked, too.

use std::sync::Arc;

use crate::Index;
use crate::compaction::PrefixCheck;
use crate::disk::Disk;
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::index_file::{self, IndexFile, Point, SegmentSummary};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::snapshot::{self, Snapshot, SnapshotMark, TEMPORARY_SUFFIX, Writer};

/// Work on one closed segment. May be dropped at any time; what it wrote is then removed when the log is next opened.
#[derive(Debug)]
pub struct SegmentJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    /// Truncations that the log had seen.
    pub(crate) truncations: u64,
    pub(crate) work: Work,
    /// Whether the index file is that of the active segment.
    pub(crate) is_of_active: bool,
    /// The replica's state, which is stored with it.
    pub(crate) state: Option<Box<Snapshot>>,
    pub(crate) moved_bytes: u64,
}

#[derive(Debug)]
pub(crate) enum Work {
    /// Write the index file.
    Index {
        /// What the log says of the segment. The job adds the header of the last entry.
        summary: SegmentSummary,
        points: Vec<Point>,
        /// Nobody has synced the segment: the log does not sync.
        unsynced: bool,
    },
    /// Read every entry.
    Check { summary: SegmentSummary, checked: Option<Box<Checked>> },
    /// Read a file of the compacted prefix.
    CheckPrefix(Box<PrefixCheck>),
}

/// How far a check is.
#[derive(Debug)]
pub(crate) struct Checked {
    reader: SegmentReader,
    position: u64,
    last: Option<EntryHeader>,
}

/// What became of a job, for [`finish_segment_job`](crate::PartitionLog::finish_segment_job).
#[derive(Debug)]
pub struct SegmentReport {
    pub(crate) id: SegmentId,
    pub(crate) truncations: u64,
    /// What was stored of the replica's state.
    pub(crate) state: Option<SnapshotMark>,
    pub(crate) result: Result<SegmentDone, LogError>,
}

impl SegmentReport {
    /// Whether the job did what it was to do.
    pub fn is_done(&self) -> bool {
        self.result.is_ok()
    }

    /// Whether the segment was read to the end and is whole.
    pub fn is_checked(&self) -> bool {
        matches!(self.result, Ok(SegmentDone::Checked))
    }
}

#[derive(Debug)]
pub(crate) enum SegmentDone {
    /// The index file is written, under its temporary name; it describes so many bytes of the segment.
    Indexed(IndexFile, u64),
    Checked,
}

impl SegmentJob {
    /// Whether it only reads what was written long ago.
    pub fn is_verification(&self) -> bool {
        !matches!(self.work, Work::Index { .. })
    }

    /// Whether the replica's state should be stored, too: then the next start has little to read and little to apply.
    pub fn needs_snapshot(&self) -> bool {
        self.is_of_active
    }

    /// Has the replica's state as of an applied entry stored.
    pub fn store_state(&mut self, state: Snapshot) {
        self.state = Some(Box::new(state));
    }

    /// Bytes that it has read and written so far.
    pub fn moved_bytes(&self) -> u64 {
        self.moved_bytes
    }

    /// Reads or writes `bytes`, and to the end of the entry at hand; blocks on the disk. The report, once it is over.
    pub fn step(&mut self, bytes: u64) -> Option<SegmentReport> {
        let (disk, dir) = (&self.disk, &*self.dir);
        let (id, stepped) = match &mut self.work {
            Work::Index { summary, points, unsynced } => {
                let written = write_index(disk, dir, summary, points, *unsynced);
                (
                    summary.id(),
                    written
                        .map(|(bytes, file)| (bytes, Some(SegmentDone::Indexed(file, summary.size_bytes)))),
                )
            }
            Work::Check { summary, checked } => (summary.id(), check(&**disk, dir, summary, checked, bytes)),
            Work::CheckPrefix(check) => {
                let stepped = check.step(&**disk, dir, bytes);
                (check.id, stepped.map(|(bytes, whole)| (bytes, whole.then_some(SegmentDone::Checked))))
            }
        };
        let (mut result, mut state) = match stepped {
            Ok((moved, done)) => {
                self.moved_bytes += moved;
                (Ok(done?), self.state.take())
            }
            Err(error) => (Err(error), None),
        };
        if let Some(stored) = &state
            && let Err(error) = snapshot::store(&**disk, dir, stored, Writer::SegmentJob)
        {
            (result, state) = (Err(error), None);
        }
        let state = state.as_deref().map(SnapshotMark::from);
        Some(SegmentReport { id, truncations: self.truncations, state, result })
    }
}

fn segment_name(summary: &SegmentSummary) -> String {
    segment::file_name(summary.header.generation, summary.header.first_index)
}

/// Writes an index file under its temporary name; how many bytes that took.
fn write_index(
    disk: &Arc<dyn Disk>,
    dir: &str,
    summary: &mut SegmentSummary,
    points: &[Point],
    unsynced: bool,
) -> Result<(u64, IndexFile), LogError> {
    let segment = disk.open(dir, &segment_name(summary))?;
    if unsynced {
        segment.sync()?;
    }
    let last = segment.read_at(summary.last_entry_at, ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES)?;
    summary.last_entry.copy_from_slice(&last[..ENTRY_HEADER_BYTES]);
    let encoded = index_file::encode(summary, points);
    let bytes = encoded.len() as u64;
    let SegmentId { generation, first_index } = summary.id();
    let temporary = temporary_name(generation, first_index);
    let file = disk.create_anew(dir, &temporary)?;
    // Not synced: a torn one is found out.
    if let Err(error) = file.append(&[encoded]) {
        // What cannot be removed now is removed when the log is opened.
        let _ = disk.remove(dir, &temporary);
        return Err(error.into());
    }
    let name = index_file::file_name(generation, first_index);
    Ok((bytes, IndexFile::of(Arc::clone(disk), dir, name, summary, points.len())))
}

/// Reads on for `bytes`; how many it read, and that all is checked once the whole segment was found to be what its
/// index file says.
fn check(
    disk: &dyn Disk,
    dir: &str,
    summary: &SegmentSummary,
    checked: &mut Option<Box<Checked>>,
    bytes: u64,
) -> Result<(u64, Option<SegmentDone>), LogError> {
    let name = segment_name(summary);
    let checked = match checked {
        Some(checked) => checked,
        none => {
            let file = disk.open(dir, &name)?;
            let reader = SegmentReader::new(file, summary.id(), summary.size_bytes, SCAN_WINDOW_BYTES);
            none.insert(Box::new(Checked { reader, position: 0, last: None }))
        }
    };
    let before = checked.position;
    let enough = before.saturating_add(bytes);
    let mut whole = false;
    while !whole && checked.position < enough {
        let position = checked.position;
        whole = checked.read_next(summary).map_err(|fault| match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => LogError::corrupt(format!("{dir}/{name}"), position, reason),
        })?;
    }
    Ok((checked.position - before, whole.then_some(SegmentDone::Checked)))
}

impl Checked {
    /// Reads the segment's header, or an entry; true behind the last one.
    fn read_next(&mut self, summary: &SegmentSummary) -> Result<bool, ReadFault> {
        if self.position == 0 {
            let header = SegmentHeader::decode(&self.reader.take(0, SEGMENT_HEADER_BYTES)?);
            if header.map_err(ReadFault::Corrupt)? != summary.header {
                return Err(ReadFault::Corrupt("header belongs to a different segment"));
            }
            self.position = SEGMENT_HEADER_BYTES as u64;
            return Ok(false);
        }
        let (next_index, end_offset, term) = match &self.last {
            Some(last) => (last.index.next(), last.next_offset(), last.term),
            None => (summary.header.first_index, summary.header.base_offset, summary.header.previous_term),
        };
        let Some(header) = self.reader.header(self.position)? else {
            let ends = (next_index, end_offset) == (summary.next_index, summary.end_offset);
            return if ends {
                Ok(true)
            } else {
                Err(ReadFault::Corrupt("segment ends with an unexpected entry"))
            };
        };
        if (header.index, header.base_offset) != (next_index, end_offset) || header.term < term {
            return Err(ReadFault::Corrupt("entry is not contiguous with the previous entry"));
        }
        self.reader.data(self.position, &header)?;
        self.position += header.stored_bytes();
        self.last = Some(header);
        Ok(false)
    }
}

/// The name of an index file that does not count yet. Opening a log removes it.
pub(crate) fn temporary_name(generation: u64, first_index: Index) -> String {
    format!("{}{TEMPORARY_SUFFIX}", index_file::file_name(generation, first_index))
}
