//! Makes the names of files durable, as far as the file system can.

use std::fs::File;
use std::io;
use std::path::Path;

use parking_lot::Mutex;

use super::DiskError;
use super::error::{is_directory_sync_unsupported, is_out_of_descriptors};
use super::open_files::open_directory;

/// Syncs the directories below one root.
#[derive(Debug)]
pub(super) struct DirectorySyncer {
    is_supported: bool,
    /// Kept open for the times when nothing can be opened.
    root: Mutex<Option<File>>,
}

impl DirectorySyncer {
    /// Syncs the root, which also shows whether that can be done there at all: a process that was killed may have left
    /// directories whose names are not durable, and does not remember which.
    pub(super) fn open(root: &Path) -> Result<DirectorySyncer, DiskError> {
        let is_supported = match sync_directory(root) {
            Ok(()) => true,
            Err(error) if is_directory_sync_unsupported(&error) => false,
            Err(error) => return Err(error),
        };
        // The root's own name is nobody else's to make durable, but its parent may be one that refuses.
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

    /// Does nothing where it is not possible. Without a descriptor for the directory the whole file system is synced:
    /// that is slow, but a sync that fails stops its replica.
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

    /// Keeps nothing open from now on.
    pub(super) fn close(&self) {
        *self.root.lock() = None;
    }
}

/// `None` where the system cannot.
fn sync_file_system(any_of_its_files: &File) -> Option<io::Result<()>> {
    #[cfg(target_os = "linux")]
    return Some(rustix::fs::syncfs(any_of_its_files).map_err(io::Error::from));
    #[cfg(not(target_os = "linux"))]
    {
        let _ = any_of_its_files;
        None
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
        // That of processes is one of them.
        let error = sync_directory(Path::new("/proc")).unwrap_err();
        assert!(is_directory_sync_unsupported(&error), "{error}");
        assert!(!DirectorySyncer::open(Path::new("/proc")).unwrap().is_supported());
        let folder = tempfile::tempdir().unwrap();
        assert!(DirectorySyncer::open(folder.path()).unwrap().is_supported());
        assert!(DirectorySyncer::open(&folder.path().join("missing")).is_err());
    }
}
