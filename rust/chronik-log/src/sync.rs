//! The pending sync of one partition, detached from the log so that a disk thread can run it.
//!
//! The I/O layer collects the batches of all partitions that a turn has written to and syncs them. Only then
//! does it send the votes and acknowledgements that depend on those writes.

use std::fmt;
use std::sync::Arc;

use crate::Index;
use crate::disk::{Disk, DiskFile, PendingCommit};
use crate::error::LogError;
use crate::last_segment::LastSegmentUpdate;

/// The files of one partition that must be synced, and its directory if files were created in it.
#[must_use = "nothing is persisted until the batch is synced"]
pub struct SyncBatch {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    /// The journal's commits of the new vote and the new entries. A file that one of them covers is not among `files`.
    pub(crate) commits: Vec<PendingCommit>,
    pub(crate) files: Vec<Arc<dyn DiskFile>>,
    pub(crate) with_dir: bool,
    /// Set if the last segment is not yet recorded in the state file.
    pub(crate) last_segment: Option<LastSegmentUpdate>,
    /// Whether the log was poisoned when the batch was taken, in which case the sync fails.
    pub(crate) poisoned: bool,
    pub(crate) done: SyncDone,
}

/// The result of a successful sync, to be passed to [`on_synced`](crate::PartitionLog::on_synced).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncDone {
    pub(crate) through: Index,
    pub(crate) truncations: u64,
}

/// The result of [`SyncBatch::sync_in_steps`].
#[derive(Debug)]
pub enum SyncOutcome {
    /// Everything in the batch is durable.
    Done(SyncDone),
    /// A step before an fsync had a [transient](LogError::is_transient) error, such as the write of buffered appends to a
    /// full disk. Nothing is lost. Pass the batch to [`postpone_sync`](crate::PartitionLog::postpone_sync).
    Postponed(Box<SyncBatch>, LogError),
    /// The data may be lost, as after an error of [`SyncBatch::sync`].
    Failed(LogError),
}

impl SyncBatch {
    /// Syncs the files and the directory, blocking until they are durable. After an error, call
    /// [`poison`](crate::PartitionLog::poison) and stop the replica. A failed fsync must not be retried,
    /// because the retry can succeed although the data is lost.
    pub fn sync(self) -> Result<SyncDone, LogError> {
        self.run(|| ())
    }

    /// Works like [`sync`](Self::sync), but returns a batch that can be repeated, and calls `on_step` after each operation
    /// that waits for the disk.
    pub fn sync_in_steps(self, on_step: impl Fn()) -> SyncOutcome {
        match self.run(on_step) {
            Ok(done) => SyncOutcome::Done(done),
            Err(error) if error.is_transient() => SyncOutcome::Postponed(Box::new(self), error),
            Err(error) => SyncOutcome::Failed(error),
        }
    }

    /// Adds the work of an earlier batch of the same log. This batch has its own update of the last segment.
    pub(crate) fn include(&mut self, earlier: SyncBatch) {
        self.commits.splice(..0, earlier.commits);
        self.files.extend(earlier.files);
        self.with_dir |= earlier.with_dir;
    }

    fn run(&self, on_step: impl Fn()) -> Result<SyncDone, LogError> {
        if self.poisoned {
            return Err(LogError::Poisoned { dir: self.dir.to_string() });
        }
        self.commits.iter().try_for_each(|commit| commit().inspect(|()| on_step()))?;
        for file in &self.files {
            file.sync()?;
            on_step();
        }
        if self.with_dir {
            self.disk.sync_dir(&self.dir)?;
            on_step();
        }
        self.last_segment.as_ref().map_or(Ok(()), |update| update.run().inspect(|()| on_step()))?;
        Ok(self.done)
    }

    /// Whether the batch needs only a commit of the journal, which it shares with other batches.
    pub fn is_journaled(&self) -> bool {
        self.files.is_empty() && !self.with_dir && self.last_segment.is_none()
    }

    /// Starts to write the files to the device without waiting.
    pub fn start_writeback(&self) {
        self.files.iter().for_each(|file| file.start_writeback());
    }

    /// Returns the name of the partition's directory.
    pub fn dir(&self) -> &str {
        &self.dir
    }

    /// Returns the number of files to sync, not counting the directory.
    pub fn file_count(&self) -> usize {
        self.files.len()
    }
}

impl fmt::Debug for SyncBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SyncBatch { dir, files, with_dir, done, .. } = self;
        write!(f, "SyncBatch({dir}: {} files, directory {with_dir}, through {})", files.len(), done.through)
    }
}
