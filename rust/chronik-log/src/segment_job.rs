//! What is to be done about a closed segment, beside the log and on any thread: its index file is written, or the
//! entries that opening the log passed over are read and checked. Files of the compacted prefix are checked, too.

use std::sync::Arc;

use crate::Index;
use crate::compaction::PrefixCheck;
use crate::disk::Disk;
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::index_file::{self, IndexFile, IndexPoint, SegmentSummary};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::snapshot::{self, Snapshot, SnapshotMetadata, SnapshotWriter, TEMPORARY_SUFFIX};

/// Work on one closed segment. May be dropped at any time; what it wrote is then removed when the log is next opened.
#[derive(Debug)]
pub struct SegmentJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    /// Truncations that the log had seen.
    pub(crate) truncations: u64,
    pub(crate) work: SegmentWork,
    /// Whether the index file is that of the active segment.
    pub(crate) indexes_active_segment: bool,
    /// The replica's state, which is stored with it.
    pub(crate) replica_snapshot: Option<Box<Snapshot>>,
    pub(crate) io_bytes: u64,
}

#[derive(Debug)]
pub(crate) enum SegmentWork {
    /// Write the index file.
    Index {
        /// What the log says of the segment. The job adds the header of the last entry.
        summary: SegmentSummary,
        points: Vec<IndexPoint>,
        /// Nobody has synced the segment: the log does not sync.
        needs_sync: bool,
    },
    /// Read every entry.
    Verify { summary: SegmentSummary, progress: Option<Box<VerifyProgress>> },
    /// Read a file of the compacted prefix.
    VerifyPrefix(Box<PrefixCheck>),
}

/// How far a check is.
#[derive(Debug)]
pub(crate) struct VerifyProgress {
    reader: SegmentReader,
    position: u64,
    last: Option<EntryHeader>,
}

/// What became of a job, for [`finish_segment_job`](crate::PartitionLog::finish_segment_job).
#[derive(Debug)]
pub struct SegmentJobReport {
    pub(crate) id: SegmentId,
    pub(crate) truncations: u64,
    /// What was stored of the replica's state.
    pub(crate) replica_snapshot: Option<SnapshotMetadata>,
    pub(crate) result: Result<SegmentOutcome, LogError>,
}

impl SegmentJobReport {
    /// Whether the job did what it was to do.
    pub fn is_ok(&self) -> bool {
        self.result.is_ok()
    }

    /// Whether the segment was read to the end and is whole.
    pub fn is_verified(&self) -> bool {
        matches!(self.result, Ok(SegmentOutcome::Verified))
    }
}

#[derive(Debug)]
pub(crate) enum SegmentOutcome {
    /// The index file is written, under its temporary name; it describes so many bytes of the segment.
    Indexed(IndexFile, u64),
    Verified,
}

impl SegmentJob {
    /// Whether it only reads what was written long ago.
    pub fn is_verification(&self) -> bool {
        !matches!(self.work, SegmentWork::Index { .. })
    }

    /// Whether the replica's state should be stored, too: then the next start has little to read and little to apply.
    pub fn needs_snapshot(&self) -> bool {
        self.indexes_active_segment
    }

    /// Has the replica's state as of an applied entry stored.
    pub fn set_snapshot(&mut self, replica_snapshot: Snapshot) {
        self.replica_snapshot = Some(Box::new(replica_snapshot));
    }

    /// Bytes that it has read and written so far.
    pub fn io_bytes(&self) -> u64 {
        self.io_bytes
    }

    /// Reads or writes `bytes`, and to the end of the entry at hand; blocks on the disk. The report, once it is over.
    pub fn step(&mut self, bytes: u64) -> Option<SegmentJobReport> {
        let (disk, dir) = (&self.disk, &*self.dir);
        let (id, stepped) = match &mut self.work {
            SegmentWork::Index { summary, points, needs_sync } => {
                let written = write_index(disk, dir, summary, points, *needs_sync);
                (
                    summary.id(),
                    written.map(|(bytes, file)| {
                        (bytes, Some(SegmentOutcome::Indexed(file, summary.size_bytes)))
                    }),
                )
            }
            SegmentWork::Verify { summary, progress } => {
                (summary.id(), verify_segment(&**disk, dir, summary, progress, bytes))
            }
            SegmentWork::VerifyPrefix(check) => {
                let stepped = check.step(&**disk, dir, bytes);
                (
                    check.id,
                    stepped
                        .map(|(bytes, is_complete)| (bytes, is_complete.then_some(SegmentOutcome::Verified))),
                )
            }
        };
        let (mut result, mut replica_snapshot) = match stepped {
            Ok((step_bytes, done)) => {
                self.io_bytes += step_bytes;
                (Ok(done?), self.replica_snapshot.take())
            }
            Err(error) => (Err(error), None),
        };
        if let Some(stored) = &replica_snapshot
            && let Err(error) = snapshot::store(&**disk, dir, stored, SnapshotWriter::SegmentJob)
        {
            (result, replica_snapshot) = (Err(error), None);
        }
        let replica_snapshot = replica_snapshot.as_deref().map(SnapshotMetadata::from);
        Some(SegmentJobReport { id, truncations: self.truncations, replica_snapshot, result })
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
    points: &[IndexPoint],
    needs_sync: bool,
) -> Result<(u64, IndexFile), LogError> {
    let segment = disk.open(dir, &segment_name(summary))?;
    if needs_sync {
        segment.sync()?;
    }
    let last = segment.read_at(summary.last_entry_position, ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES)?;
    summary.last_entry_header.copy_from_slice(&last[..ENTRY_HEADER_BYTES]);
    let encoded = index_file::encode(summary, points);
    let bytes = encoded.len() as u64;
    let SegmentId { generation, first_index } = summary.id();
    let temporary = temporary_name(generation, first_index);
    let file = disk.create_or_replace(dir, &temporary)?;
    // Not synced: a torn one is found out.
    if let Err(error) = file.append(&[encoded]) {
        // What cannot be removed now is removed when the log is opened.
        let _ = disk.remove(dir, &temporary);
        return Err(error.into());
    }
    let name = index_file::file_name(generation, first_index);
    Ok((bytes, IndexFile::new(Arc::clone(disk), dir, name, summary, points.len())))
}

/// Reads on for `bytes`; how many it read, and that all is checked once the whole segment was found to be what its
/// index file says.
fn verify_segment(
    disk: &dyn Disk,
    dir: &str,
    summary: &SegmentSummary,
    progress: &mut Option<Box<VerifyProgress>>,
    bytes: u64,
) -> Result<(u64, Option<SegmentOutcome>), LogError> {
    let name = segment_name(summary);
    let progress = match progress {
        Some(progress) => progress,
        none => {
            let file = disk.open(dir, &name)?;
            let reader = SegmentReader::new(file, summary.id(), summary.size_bytes, SCAN_WINDOW_BYTES);
            none.insert(Box::new(VerifyProgress { reader, position: 0, last: None }))
        }
    };
    let before = progress.position;
    let stop_position = before.saturating_add(bytes);
    let mut is_complete = false;
    while !is_complete && progress.position < stop_position {
        let position = progress.position;
        is_complete = progress.read_next(summary).map_err(|fault| match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => LogError::corrupt(format!("{dir}/{name}"), position, reason),
        })?;
    }
    Ok((progress.position - before, is_complete.then_some(SegmentOutcome::Verified)))
}

impl VerifyProgress {
    /// Reads the segment's header, or an entry; true behind the last one.
    fn read_next(&mut self, summary: &SegmentSummary) -> Result<bool, ReadFault> {
        if self.position == 0 {
            let header = SegmentHeader::decode(&self.reader.read_bytes(0, SEGMENT_HEADER_BYTES)?);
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
            let ends_as_expected = (next_index, end_offset) == (summary.next_index, summary.end_offset);
            return if ends_as_expected {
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
