//! The log's directory on the disk, and whether anything may be written there still.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use crate::disk::{Disk, DiskError, DiskFile};
use crate::error::LogError;
use crate::sync::{SyncBatch, SyncDone};

/// The directory of one log. After a failed write or sync, a full disk apart, it is poisoned.
#[derive(Debug)]
pub(super) struct LogDir {
    disk: Arc<dyn Disk>,
    name: Box<str>,
    /// Names were made or removed since the directory was handed to a sync.
    dirty: bool,
    poisoned: bool,
}

impl LogDir {
    pub(super) fn new(disk: Arc<dyn Disk>, name: Box<str>) -> LogDir {
        LogDir { disk, name, dirty: false, poisoned: false }
    }

    pub(super) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// How errors name a file of the directory.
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

    /// Passes a result on; any error but a full disk poisons the log.
    pub(super) fn poison_on_error<T>(
        &mut self,
        result: Result<T, impl Into<LogError>>,
    ) -> Result<T, LogError> {
        result.map_err(|error| {
            let error = error.into();
            self.poisoned |= !matches!(error, LogError::DiskFull { .. });
            error
        })
    }

    /// As [`poison_on_error`](Self::poison_on_error), for a write before which nothing was changed: it may be tried again when the
    /// process has descriptors, too.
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

    /// Whether the directory must be synced for the names in it.
    pub(super) fn is_dirty(&self) -> bool {
        self.dirty
    }

    /// The next sync includes the directory.
    pub(super) fn mark_dirty(&mut self) {
        self.dirty = true;
    }

    /// The directory was synced, and all names in it.
    pub(super) fn mark_synced(&mut self) {
        self.dirty = false;
    }

    /// What a sync needs: these files, and the directory if that is dirty.
    pub(super) fn take_sync(&mut self, files: Vec<Arc<dyn DiskFile>>, done: SyncDone) -> SyncBatch {
        SyncBatch {
            disk: Arc::clone(&self.disk),
            dir: self.name.clone(),
            files,
            with_dir: std::mem::take(&mut self.dirty),
            last_segment: None,
            poisoned: self.poisoned,
            done,
        }
    }

    /// Syncs the directory at once.
    pub(super) fn sync(&mut self) -> Result<(), LogError> {
        let synced = self.disk.sync_dir(&self.name);
        self.poison_on_error(synced)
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
        self.poison_on_error(renamed)
    }

    pub(super) fn remove(&mut self, file: &str) -> Result<(), LogError> {
        let removed = self.disk.remove(&self.name, file);
        self.poison_on_error(removed)
    }

    pub(super) fn remove_if_exists(&mut self, file: &str) -> Result<(), LogError> {
        match self.disk.remove(&self.name, file) {
            Err(DiskError::NotFound { .. }) => Ok(()),
            removed => self.poison_on_error(removed),
        }
    }

    /// Removes the directory with all that is in it, durably.
    pub(super) fn destroy(self) -> Result<(), LogError> {
        Ok(self.disk.remove_dir(&self.name)?)
    }
}

/// Whether a write that failed before it changed anything may be tried again.
fn is_retriable(error: &LogError) -> bool {
    let stops = is_injected(Mutant::TransientErrorStops) && !matches!(error, LogError::DiskFull { .. });
    error.is_transient() && !stops
}
