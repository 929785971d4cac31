//! The background job for one segment, which can run on any thread. It either writes the segment's index
//! file, or verifies entries that recovery skipped. It also verifies files of the compacted prefix.
//! `log/segment_jobs.rs` schedules these jobs.

use std::sync::Arc;

use crate::compaction::PrefixCheck;
use crate::disk::{Disk, TEMPORARY_SUFFIX};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::index_file::{self, IndexFile, IndexPoint, SegmentSummary};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::snapshot::{self, PendingSnapshot, SnapshotMetadata, SnapshotWriter};
use crate::{CorruptPart, Index};

/// A job that indexes or verifies one file. It may be dropped at any time; recovery then removes its
/// temporary files.
#[derive(Debug)]
pub struct SegmentJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    /// The log's truncation count when the job began. If it has changed by the end, the result is discarded.
    pub(crate) truncations: u64,
    pub(crate) work: SegmentWork,
    pub(crate) indexes_active_segment: bool,
    /// A snapshot of the replica's state, to be stored after the index file.
    pub(crate) replica_snapshot: Option<Box<PendingSnapshot>>,
}

#[derive(Debug)]
pub(crate) enum SegmentWork {
    /// Write the index file.
    Index {
        /// The segment's metadata. The job fills in the header of the last entry.
        summary: SegmentSummary,
        points: Vec<IndexPoint>,
        /// Whether the job must sync the segment first, because the log runs without fsync.
        needs_sync: bool,
    },
    /// Read and verify every entry of a segment.
    Verify { summary: SegmentSummary, progress: Option<Box<VerifyProgress>> },
    /// Read and verify a file of the compacted prefix.
    VerifyPrefix(Box<PrefixCheck>),
}

/// The progress of a segment's verification between steps.
#[derive(Debug)]
pub(crate) struct VerifyProgress {
    reader: SegmentReader,
    position: u64,
    last: Option<EntryHeader>,
    /// Whether the file was overwritten after the reader had opened it.
    is_reader_stale: bool,
}

/// The result of a job, to be passed to [`finish_segment_job`](crate::PartitionLog::finish_segment_job).
#[derive(Debug)]
pub struct SegmentJobReport {
    pub(crate) id: SegmentId,
    pub(crate) truncations: u64,
    /// The snapshot that the job stored, if any.
    pub(crate) replica_snapshot: Option<SnapshotMetadata>,
    pub(crate) result: Result<SegmentOutcome, LogError>,
}

impl SegmentJobReport {
    /// Whether the job succeeded.
    pub fn is_ok(&self) -> bool {
        self.result.is_ok()
    }

    /// Whether the job verified a file and found no corruption.
    pub fn is_verified(&self) -> bool {
        matches!(self.result, Ok(SegmentOutcome::Verified))
    }
}

#[derive(Debug)]
pub(crate) enum SegmentOutcome {
    /// The index file, still under its temporary name, and the number of segment bytes that it describes.
    Indexed(IndexFile, u64),
    Verified,
}

impl SegmentJob {
    /// Whether the job only verifies existing data and writes nothing.
    pub fn is_verification(&self) -> bool {
        !matches!(self.work, SegmentWork::Index { .. })
    }

    /// Whether the caller should attach a snapshot with [`set_snapshot`](Self::set_snapshot). The index file
    /// shortens the scan at the next start, and the snapshot shortens the replay.
    pub fn needs_snapshot(&self) -> bool {
        self.indexes_active_segment
    }

    /// Attaches a snapshot of the replica's applied state, which the job stores.
    pub fn set_snapshot(&mut self, replica_snapshot: PendingSnapshot) {
        self.replica_snapshot = Some(Box::new(replica_snapshot));
    }

    /// Runs one blocking step, and returns the report when the job has finished. A verification step reads
    /// `bytes`, rounded up to a whole entry. An index file is written in a single step.
    pub fn step(&mut self, bytes: u64) -> Option<SegmentJobReport> {
        let (disk, dir) = (&self.disk, &*self.dir);
        let (id, stepped) = match &mut self.work {
            SegmentWork::Index { summary, points, needs_sync } => {
                let written = write_index(disk, dir, summary, points, *needs_sync);
                (summary.id(), written.map(|file| Some(SegmentOutcome::Indexed(file, summary.size_bytes))))
            }
            SegmentWork::Verify { summary, progress } => (
                summary.id(),
                verify_segment(&**disk, dir, summary, progress, bytes).map(|(_, outcome)| outcome),
            ),
            SegmentWork::VerifyPrefix(check) => {
                let stepped = check.step(&**disk, dir, bytes);
                (check.id, stepped.map(|(_, is_complete)| is_complete.then_some(SegmentOutcome::Verified)))
            }
        };
        let (mut result, mut replica_snapshot) = match stepped {
            Ok(done) => (Ok(done?), self.replica_snapshot.take().map(|pending| pending.complete())),
            Err(error) => (Err(error), None),
        };
        if let Some(stored) = &replica_snapshot
            && let Err(error) = snapshot::store(&**disk, dir, stored, SnapshotWriter::SegmentJob)
        {
            (result, replica_snapshot) = (Err(error), None);
        }
        let replica_snapshot = replica_snapshot.as_ref().map(SnapshotMetadata::from);
        Some(SegmentJobReport { id, truncations: self.truncations, replica_snapshot, result })
    }
}

fn segment_name(summary: &SegmentSummary) -> String {
    segment::file_name(summary.header.generation, summary.header.first_index)
}

/// Writes an index file under its temporary name. Returns a handle for its final name.
fn write_index(
    disk: &Arc<dyn Disk>,
    dir: &str,
    summary: &mut SegmentSummary,
    points: &[IndexPoint],
    needs_sync: bool,
) -> Result<IndexFile, LogError> {
    let segment = disk.open(dir, &segment_name(summary))?;
    if needs_sync {
        segment.sync()?;
    }
    let last = segment.read_at(summary.last_entry_position, ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES)?;
    summary.last_entry_header.copy_from_slice(&last[..ENTRY_HEADER_BYTES]);
    let encoded = index_file::encode(summary, points);
    let owner = index_file::encode_owner(dir);
    let SegmentId { generation, first_index } = summary.id();
    let temporary = temporary_index_file_name(generation, first_index);
    let file = disk.create_or_replace(dir, &temporary)?;
    // The file is not synced, because its CRCs reveal a torn write and it can be rebuilt.
    if let Err(error) = file.append(&[encoded, owner]) {
        // If the removal fails, recovery removes the file when the log is next opened.
        let _ = disk.remove(dir, &temporary);
        return Err(error.into());
    }
    let name = index_file::file_name(generation, first_index);
    Ok(IndexFile::new(Arc::clone(disk), dir, name, summary, points.len()))
}

/// Verifies about `bytes` more of a segment. Returns the number of bytes read, and an outcome once the whole
/// segment has been found to match `summary`.
pub(crate) fn verify_segment(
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
            none.insert(Box::new(VerifyProgress { reader, position: 0, last: None, is_reader_stale: false }))
        }
    };
    if progress.is_reader_stale {
        progress.reader.replace_file(disk.open(dir, &name)?);
        progress.is_reader_stale = false;
    }
    let before = progress.position;
    let stop_position = before.saturating_add(bytes);
    let mut is_complete = false;
    while !is_complete && progress.position < stop_position {
        let position = progress.position;
        is_complete = progress.verify_next(summary).map_err(|fault| match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => LogError::corrupt(format!("{dir}/{name}"), position, reason),
        })?;
    }
    Ok((progress.position - before, is_complete.then_some(SegmentOutcome::Verified)))
}

impl VerifyProgress {
    /// Returns the number of bytes read from the file so far.
    pub(crate) fn io_bytes(&self) -> u64 {
        self.reader.io_bytes()
    }

    pub(crate) fn reopen_at_next_step(&mut self) {
        self.is_reader_stale = true;
    }

    /// Returns the first part of the segment that is not verified.
    pub(crate) fn next_part(&self, summary: &SegmentSummary) -> CorruptPart {
        let (index, base_offset) = match &self.last {
            Some(last) => (last.index.next(), last.next_offset()),
            None if self.position == 0 => return CorruptPart::FileHeader(summary.header.encode()),
            None => (summary.header.first_index, summary.header.base_offset),
        };
        CorruptPart::Entry { position: self.position, index, base_offset }
    }

    /// Verifies the segment header or the next entry. Returns true at the end of the segment.
    fn verify_next(&mut self, summary: &SegmentSummary) -> Result<bool, ReadFault> {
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
        let Some(header) = self.reader.read_header(self.position)? else {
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
        self.reader.verify_data(self.position, &header)?;
        self.position += header.stored_bytes();
        self.last = Some(header);
        Ok(false)
    }
}

/// Returns the temporary name of an index file. Recovery removes files with such names.
pub(crate) fn temporary_index_file_name(generation: u64, first_index: Index) -> String {
    format!("{}{TEMPORARY_SUFFIX}", index_file::file_name(generation, first_index))
}
