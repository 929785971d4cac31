//! The job that scrubs one file of a log: it reads the file from the device and verifies its checksums. It
//! can run on any thread while the log is in use, and `log/scrub.rs` creates it.

use std::sync::Arc;

use chronik_wire::types::Offset;

use crate::compaction::{MANIFEST_FILE, Manifest, PrefixCheck};
use crate::disk::Disk;
use crate::error::LogError;
use crate::index_file::{self, FOREIGN_SEGMENT, SegmentSummary};
use crate::segment_job::{VerifyProgress, verify_segment};
use crate::{CorruptPart, Index, segment, snapshot, state};

/// Identifies a file that recovery reads. Index files are omitted, because a log can be opened without them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ScrubFile {
    State,
    Manifest,
    Compacted { prefix: (Offset, Offset), number: u32 },
    Snapshot(Index),
    Segment { generation: u64, first_index: Index },
}

/// A job that verifies one file. It writes nothing and may be dropped at any time.
#[derive(Debug)]
pub struct ScrubJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    pub(crate) file: ScrubFile,
    /// The log's truncation count when the job began.
    pub(crate) truncations: u64,
    pub(crate) work: ScrubWork,
}

#[derive(Debug)]
pub(crate) enum ScrubWork {
    /// `sequence` is the sequence number of the last write before the job began.
    State {
        sequence: u64,
    },
    Manifest,
    Compacted(PrefixCheck),
    Snapshot(Index),
    Segment {
        summary: Box<SegmentSummary>,
        progress: Option<Box<VerifyProgress>>,
    },
}

/// The result of a step that found no fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubStep {
    /// The bytes that the step read from the disk, including read-ahead.
    pub read_bytes: u64,
    /// The verified bytes that count toward the [size of the log](crate::PartitionLog::size_bytes).
    pub log_bytes: u64,
    /// Whether the whole file is verified.
    pub is_complete: bool,
}

impl ScrubJob {
    /// Returns the part of the file at which the last step has failed, if it can be overwritten. Blocks on the disk.
    pub fn find_corrupt_part(&self) -> Option<CorruptPart> {
        match &self.work {
            ScrubWork::Segment { summary, progress } => Some(progress.as_ref()?.next_part(summary)),
            ScrubWork::Compacted(check) => check.find_corrupt_part(&*self.disk, &self.dir),
            ScrubWork::State { .. } | ScrubWork::Manifest | ScrubWork::Snapshot(_) => None,
        }
    }

    /// Lets the next step verify the part that has been overwritten, and then the rest of the file.
    pub fn resume(&mut self) {
        match &mut self.work {
            ScrubWork::Segment { progress: Some(progress), .. } => progress.reopen_at_next_step(),
            ScrubWork::Compacted(check) => check.restart(),
            _ => {}
        }
    }

    /// Verifies about `bytes` more bytes of a file with records, or the whole of any other file. Blocks on
    /// the disk.
    ///
    /// # Errors
    /// The file is corrupt or unreadable, or the log has changed it; see
    /// [`is_scrub_current`](crate::PartitionLog::is_scrub_current).
    pub fn step(&mut self, bytes: u64) -> Result<ScrubStep, LogError> {
        let (disk, dir) = (&*self.disk, &*self.dir);
        let whole_file = |name: &str| {
            Ok(ScrubStep { read_bytes: disk.open(dir, name)?.len(), log_bytes: 0, is_complete: true })
        };
        match &mut self.work {
            ScrubWork::State { sequence } => {
                state::verify(disk, dir, *sequence)?;
                whole_file(state::STATE_FILE)
            }
            ScrubWork::Manifest => {
                Manifest::read(disk, dir)?;
                whole_file(MANIFEST_FILE)
            }
            ScrubWork::Snapshot(index) => {
                snapshot::load(disk, dir, *index)?;
                whole_file(&snapshot::file_name(*index))
            }
            ScrubWork::Compacted(check) => {
                let (read_bytes, is_complete) = check.step(disk, dir, bytes)?;
                Ok(ScrubStep { read_bytes, log_bytes: read_bytes, is_complete })
            }
            ScrubWork::Segment { summary, progress } => {
                let before = progress.as_deref().map_or(0, VerifyProgress::io_bytes);
                let (log_bytes, outcome) = verify_segment(disk, dir, summary, progress, bytes)?;
                let read_bytes = progress.as_deref().map_or(0, VerifyProgress::io_bytes) - before;
                if outcome.is_some() {
                    let name = segment::file_name(summary.header.generation, summary.header.first_index);
                    if index_file::reveals_foreign_segment(
                        &self.disk,
                        dir,
                        summary.id(),
                        &*disk.open(dir, &name)?,
                    )? {
                        return Err(LogError::corrupt(format!("{dir}/{name}"), 0, FOREIGN_SEGMENT));
                    }
                }
                Ok(ScrubStep { read_bytes, log_bytes, is_complete: outcome.is_some() })
            }
        }
    }
}
