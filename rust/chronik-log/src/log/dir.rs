//! File operations in a log's directory, and the poisoned flag, which blocks all writes after a storage
//! error.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use crate::disk::{Disk, DiskError, DiskFile};
use crate::error::LogError;
use crate::sync::{SyncBatch, SyncDone};

/// The directory of one log. A failed write or sync poisons it, unless the operation can safely be retried.
#[derive(Debug)]
pub(super) struct LogDir {
    disk: Arc<dyn Disk>,
    name: Box<str>,
    /// Whether the next sync must include the directory, because files were created in it.
    needs_sync: bool,
    poisoned: bool,
}

impl LogDir {
    pub(super) fn new(disk: Arc<dyn Disk>, name: Box<str>) -> LogDir {
        LogDir { disk, name, needs_sync: false, poisoned: false }
    }

    pub(super) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the path of `file` as it appears in error messages.
    pub(super) fn path_of(&self, file: &str) -> String {
        format!("{}/{file}", self.name)
    }

    pub(super) fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    pub(super) fn poison(&mut self) {
        self.poisoned = true;
    }

    pub(super) fn check_writable(&self) -> Result<(), LogError> {
        if self.poisoned {
            return Err(LogError::Poisoned { dir: self.name.to_string() });
        }
        Ok(())
    }

    /// Returns `result`, and poisons the log if it is any error other than a full disk.
    pub(super) fn poison_unless_disk_full<T>(
        &mut self,
        result: Result<T, impl Into<LogError>>,
    ) -> Result<T, LogError> {
        result.map_err(|error| {
            let error = error.into();
            self.poisoned |= !matches!(error, LogError::DiskFull { .. });
            error
        })
    }

    /// Like [`poison_unless_disk_full`](Self::poison_unless_disk_full), but tolerates every transient error,
    /// including a lack of file descriptors. Use it only where nothing has been changed yet, so that the
    /// operation can be retried.
    pub(super) fn poison_unless_transient<T>(
        &mut self,
        result: Result<T, impl Into<LogError>>,
    ) -> Result<T, LogError> {
        result.map_err(|error| {
            let error = error.into();
            self.poisoned |= !is_retriable(&error);
            error
        })
    }

    /// Whether the next sync must include the directory.
    pub(super) fn needs_sync(&self) -> bool {
        self.needs_sync
    }

    /// Includes the directory in the next sync.
    pub(super) fn mark_for_sync(&mut self) {
        self.needs_sync = true;
    }

    /// Records that the directory has just been synced.
    pub(super) fn mark_synced(&mut self) {
        self.needs_sync = false;
    }

    /// Builds a sync batch from `files` and, if it needs a sync, the directory. Clears `needs_sync`.
    pub(super) fn take_sync_batch(&mut self, files: Vec<Arc<dyn DiskFile>>, done: SyncDone) -> SyncBatch {
        SyncBatch {
            disk: Arc::clone(&self.disk),
            dir: self.name.clone(),
            commits: Vec::new(),
            files,
            with_dir: std::mem::take(&mut self.needs_sync),
            last_segment: None,
            poisoned: self.poisoned,
            done,
        }
    }

    /// Syncs the directory, blocking until it is durable.
    pub(super) fn sync(&mut self) -> Result<(), LogError> {
        let synced = self.disk.sync_dir(&self.name);
        self.poison_unless_disk_full(synced)
    }

    /// Writes the appends that are only in memory. After an error they stay there, and the next append reports it.
    pub(super) fn flush(&self) -> Result<(), DiskError> {
        self.disk.journal().map_or(Ok(()), |journal| journal.flush_dir(&self.name))
    }

    /// Makes the log independent of the disk's journal, so that its entries can be replaced.
    pub(super) fn revoke_journal_records(&mut self) -> Result<(), LogError> {
        let revoked = self.disk.journal().map_or(Ok(()), |journal| journal.revoke(&self.name));
        self.poison_unless_transient(revoked)
    }

    pub(super) fn open(&self, file: &str) -> Result<Arc<dyn DiskFile>, LogError> {
        Ok(self.disk.open(&self.name, file)?)
    }

    pub(super) fn create(&mut self, file: &str) -> Result<Arc<dyn DiskFile>, LogError> {
        let created = self.disk.create(&self.name, file);
        self.poison_unless_transient(created)
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), LogError> {
        let renamed = self.disk.rename(&self.name, from, to);
        self.poison_unless_disk_full(renamed)
    }

    pub(super) fn remove(&mut self, file: &str) -> Result<(), LogError> {
        let removed = self.disk.remove(&self.name, file);
        self.poison_unless_disk_full(removed)
    }

    pub(super) fn remove_if_exists(&mut self, file: &str) -> Result<(), LogError> {
        match self.disk.remove(&self.name, file) {
            Err(DiskError::NotFound { .. }) => Ok(()),
            removed => self.poison_unless_disk_full(removed),
        }
    }

    /// Durably removes the directory and its contents.
    pub(super) fn destroy(self) -> Result<(), LogError> {
        Ok(self.disk.remove_dir(&self.name)?)
    }
}

/// Whether a write that failed before it changed anything may be retried.
fn is_retriable(error: &LogError) -> bool {
    let stops = is_injected(Mutant::TransientErrorStops) && !matches!(error, LogError::DiskFull { .. });
    error.is_transient() && !stops
}
