//! Syncs directories to make file creations, renames and removals durable, where the file system supports it.

use std::fs::File;
use std::path::Path;

use parking_lot::Mutex;

use super::DiskError;
use super::error::is_directory_sync_unsupported;
use super::open_files::open_directory;
use super::platform::{is_out_of_descriptors, sync_file_system};

/// Syncs the directories under one root directory.
#[derive(Debug)]
pub(super) struct DirectorySyncer {
    is_supported: bool,
    /// Kept open so that the file system can still be synced when no file descriptor is available.
    root: Mutex<Option<File>>,
}

impl DirectorySyncer {
    /// Syncs the root directory, because a killed process may have left subdirectories whose creation is not
    /// yet durable. The result also shows whether the file system supports directory syncs.
    pub(super) fn open(root: &Path) -> Result<DirectorySyncer, DiskError> {
        let is_supported = match sync_directory(root) {
            Ok(()) => true,
            Err(error) if is_directory_sync_unsupported(&error) => false,
            Err(error) => return Err(error),
        };
        // No other code makes the root's own directory entry durable. Errors are ignored, because the parent
        // may be inaccessible or may not support syncs.
        if let Some(parent) = root.parent() {
            let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
            let _ = sync_directory(parent);
        }
        let root =
            open_directory(root).map_err(|source| DiskError::from_io("open directory", root, source))?;
        Ok(DirectorySyncer { is_supported, root: Mutex::new(Some(root)) })
    }

    pub(super) fn is_supported(&self) -> bool {
        self.is_supported
    }

    /// Syncs a directory, or does nothing if the file system does not support that. If no file descriptor is
    /// available, syncs the whole file system instead: that is slow, but a failed sync would stop the
    /// replica.
    pub(super) fn sync(&self, path: &Path) -> Result<(), DiskError> {
        if !self.is_supported {
            return Ok(());
        }
        match sync_directory(path) {
            Err(DiskError::Io { source, .. }) if is_out_of_descriptors(&source) => {
                let result = self.root.lock().as_ref().and_then(sync_file_system).unwrap_or(Err(source));
                result.map_err(|source| DiskError::from_sync_failure("sync directory", path, source))
            }
            result => result,
        }
    }

    /// Closes the descriptor of the root directory.
    pub(super) fn close(&self) {
        *self.root.lock() = None;
    }
}

fn sync_directory(path: &Path) -> Result<(), DiskError> {
    let directory =
        open_directory(path).map_err(|source| DiskError::from_io("open directory", path, source))?;
    directory.sync_all().map_err(|source| DiskError::from_sync_failure("sync directory", path, source))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn file_system_without_directory_sync_is_detected_by_its_error_code() {
        // procfs does not support directory syncs.
        let error = sync_directory(Path::new("/proc")).unwrap_err();
        assert!(is_directory_sync_unsupported(&error), "{error}");
        assert!(!DirectorySyncer::open(Path::new("/proc")).unwrap().is_supported());
        let folder = tempfile::tempdir().unwrap();
        assert!(DirectorySyncer::open(folder.path()).unwrap().is_supported());
        assert!(DirectorySyncer::open(&folder.path().join("missing")).is_err());
    }
}
