//! What keeps a log short and has to wait for the disk, beside the log and on any thread: files that it needs no more
//! are removed, and snapshots at the ends of its segments are stored.

use std::collections::VecDeque;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use parking_lot::{RwLock, RwLockReadGuard};

use crate::compaction::PrefixId;
use crate::disk::{Disk, DiskError, DiskFile};
use crate::error::LogError;
use crate::snapshot::{self, Snapshot, SnapshotMetadata, SnapshotWriter};

/// Work for one log. May be dropped at any time: opening the log removes what is left, and snapshots are taken again
/// when their entries are applied again.
#[derive(Debug)]
pub struct SnapshotJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    /// Until that is done.
    pub(crate) sync: Option<SyncBeforeRemoval>,
    pub(crate) leftovers: VecDeque<String>,
    /// Another log may have the directory once this one is closed, with files of the same names.
    pub(crate) log_is_open: Arc<RwLock<bool>>,
    pub(crate) snapshots: VecDeque<Snapshot>,
    pub(crate) synced_prefix: Option<PrefixId>,
    pub(crate) stored: Vec<SnapshotMetadata>,
}

/// What is synced before any file goes, with the directory: it names the snapshot and the manifest that take their
/// place.
#[derive(Debug)]
pub(crate) struct SyncBeforeRemoval {
    /// It says where the log begins.
    pub(crate) state: Arc<dyn DiskFile>,
    /// The compacted prefix that is durable then, if that is news.
    pub(crate) prefix: Option<PrefixId>,
}

/// What became of a job, for [`finish_snapshot_job`](crate::PartitionLog::finish_snapshot_job).
#[derive(Debug)]
pub struct SnapshotJobReport {
    pub(crate) synced_prefix: Option<PrefixId>,
    /// Files that are still there.
    pub(crate) leftovers: VecDeque<String>,
    pub(crate) stored: Vec<SnapshotMetadata>,
    pub(crate) result: Result<(), LogError>,
}

impl SnapshotJob {
    /// Syncs, or removes or stores one file; blocks on the disk. The report, once it is over.
    pub fn step(&mut self) -> Option<SnapshotJobReport> {
        let result = self.run_next_operation();
        if result.is_ok() && *self.log_is_open() && !(self.leftovers.is_empty() && self.snapshots.is_empty())
        {
            return None;
        }
        let (leftovers, stored) = (std::mem::take(&mut self.leftovers), std::mem::take(&mut self.stored));
        Some(SnapshotJobReport { synced_prefix: self.synced_prefix, leftovers, stored, result })
    }

    /// Removals come first: a full disk has no room for a snapshot before.
    fn run_next_operation(&mut self) -> Result<(), LogError> {
        if let Some(sync) = self.sync.take().filter(|_| !is_injected(Mutant::SegmentsDeletedEarly)) {
            self.disk.sync_dir(&self.dir)?;
            sync.state.sync()?;
            self.synced_prefix = sync.prefix;
        } else if let Some(name) = self.leftovers.front() {
            self.remove(name)?;
            self.leftovers.pop_front();
        } else if let Some(snapshot) = self.snapshots.pop_front() {
            snapshot::store(&*self.disk, &self.dir, &snapshot, SnapshotWriter::SnapshotJob)?;
            self.stored.push(SnapshotMetadata::from(&snapshot));
        }
        Ok(())
    }

    /// The log is not closed while the answer is kept.
    fn log_is_open(&self) -> RwLockReadGuard<'_, bool> {
        self.log_is_open.read()
    }

    fn remove(&self, name: &str) -> Result<(), DiskError> {
        let log_is_open = self.log_is_open();
        if !*log_is_open {
            return Ok(());
        }
        match self.disk.remove(&self.dir, name) {
            // Not every segment has an index file.
            Err(DiskError::NotFound { .. }) => Ok(()),
            removed => removed,
        }
    }
}
