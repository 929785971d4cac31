//! The background job that removes a log's leftover files and writes its pending snapshots. It can run on any
//! thread, and `log/snapshot_jobs.rs` schedules it.

use std::collections::VecDeque;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use parking_lot::{RwLock, RwLockReadGuard};

use crate::disk::{Disk, DiskError, DiskFile};
use crate::error::LogError;
use crate::snapshot::{self, PendingSnapshot, SnapshotMetadata, SnapshotWriter};

/// A job that removes leftover files and writes snapshots for one log. It may be dropped at any time:
/// recovery removes the remaining files, and the snapshots are taken again when their entries are replayed.
#[derive(Debug)]
pub struct SnapshotJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    /// The sync that must precede all removals; `None` if it is done or not needed.
    pub(crate) sync: Option<SyncBeforeRemoval>,
    pub(crate) leftovers: VecDeque<String>,
    /// Removals stop when the log is closed, because a new log may reuse the directory and the file names.
    pub(crate) log_is_open: Arc<RwLock<bool>>,
    pub(crate) snapshots: VecDeque<PendingSnapshot>,
    pub(crate) synced_prefix: Option<u64>,
    pub(crate) stored: Vec<SnapshotMetadata>,
}

/// What must be durable before a file is removed: the state file, and the directory with the snapshot and
/// manifest that replace the removed data.
#[derive(Debug)]
pub(crate) struct SyncBeforeRemoval {
    /// The state file, which records where the log begins.
    pub(crate) state: Arc<dyn DiskFile>,
    /// The compacted prefix that this sync makes durable, if it was unsynced.
    pub(crate) prefix: Option<u64>,
}

/// The result of a job, to be passed to [`finish_snapshot_job`](crate::PartitionLog::finish_snapshot_job).
#[derive(Debug)]
pub struct SnapshotJobReport {
    pub(crate) synced_prefix: Option<u64>,
    /// The files that the job did not remove.
    pub(crate) leftovers: VecDeque<String>,
    pub(crate) stored: Vec<SnapshotMetadata>,
    pub(crate) result: Result<(), LogError>,
}

impl SnapshotJob {
    /// Runs one blocking step: the initial sync, one removal, or one snapshot write. Returns the report when
    /// the job has finished or failed.
    pub fn step(&mut self) -> Option<SnapshotJobReport> {
        let result = self.run_next_operation();
        if result.is_ok()
            && *self.lock_log_open_flag()
            && !(self.leftovers.is_empty() && self.snapshots.is_empty())
        {
            return None;
        }
        let (leftovers, stored) = (std::mem::take(&mut self.leftovers), std::mem::take(&mut self.stored));
        Some(SnapshotJobReport { synced_prefix: self.synced_prefix, leftovers, stored, result })
    }

    /// Runs the next operation. Removals precede snapshots, because they free the space that a snapshot needs
    /// on a full disk.
    fn run_next_operation(&mut self) -> Result<(), LogError> {
        if let Some(sync) = self.sync.take().filter(|_| !is_injected(Mutant::SegmentsDeletedEarly)) {
            self.disk.sync_dir(&self.dir)?;
            sync.state.sync()?;
            self.synced_prefix = sync.prefix;
        } else if let Some(name) = self.leftovers.front() {
            if self.remove_file_if_log_open(name)? {
                self.leftovers.pop_front();
            }
        } else if let Some(snapshot) = self.snapshots.pop_front().map(PendingSnapshot::complete) {
            snapshot::store(&*self.disk, &self.dir, &snapshot, SnapshotWriter::SnapshotJob)?;
            self.stored.push(SnapshotMetadata::from(&snapshot));
        }
        Ok(())
    }

    /// Takes the read lock on `log_is_open`. Closing the log blocks while the guard is held.
    fn lock_log_open_flag(&self) -> RwLockReadGuard<'_, bool> {
        self.log_is_open.read()
    }

    fn remove_file_if_log_open(&self, name: &str) -> Result<bool, DiskError> {
        let log_is_open = self.lock_log_open_flag();
        if !*log_is_open {
            return Ok(false);
        }
        match self.disk.remove(&self.dir, name) {
            // Not every segment has an index file.
            Err(DiskError::NotFound { .. }) => Ok(true),
            removed => removed.map(|()| true),
        }
    }
}
