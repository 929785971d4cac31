//! Makes the names of files durable, as far as the file system can.

use std::fs::File;
use std::io;
use std::path::Path;

use parking_lot::Mutex;

use super::DiskError;
use super::error::{cannot_sync_directories, lacks_descriptors};
use super::open_files::open_directory;

/// Syncs the directories below one root.
#[derive(Debug)]
pub(super) struct DirectorySyncs {
    are_possible: bool,
    /// Kept open for the times when nothing can be opened.
    root: Mutex<Option<File>>,
}

impl DirectorySyncs {
    /// Syncs the root, which also shows whether that can be done there at all: a process that was killed may have left
    /// directories whose names are not durable, and does not remember which.
    pub(super) fn open(root: &Path) -> Result<DirectorySyncs, DiskError> {
        let are_possible = match sync_directory(root) {
            Ok(()) => true,
            Err(error) if cannot_sync_directories(&error) => false,
            Err(error) => return Err(error),
        };
        // The root's own name is nobody else's to make durable, but its parent may be one that refuses.
        if let Some(parent) = root.parent() {
            let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
            let _ = sync_directory(parent);
        }
        let root =
            open_directory(root).map_err(|source| DiskError::of_system("open directory", root, source))?;
        Ok(DirectorySyncs { are_possible, root: Mutex::new(Some(root)) })
    }

    pub(super) fn are_possible(&self) -> bool {
        self.are_possible
    }

    /// Does nothing where it is not possible. Without a descriptor for the directory the whole file system is synced:
    /// that is slow, but a sync that fails stops its replica.
    pub(super) fn sync(&self, path: &Path) -> Result<(), DiskError> {
        if !self.are_possible {
            return Ok(());
        }
        match sync_directory(path) {
            Err(DiskError::Io { source, .. }) if lacks_descriptors(&source) => {
                let synced = self.root.lock().as_ref().and_then(sync_file_system).unwrap_or(Err(source));
                synced.map_err(|source| DiskError::of_sync("sync directory", path, source))
            }
            synced => synced,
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
        open_directory(path).map_err(|source| DiskError::of_system("open directory", path, source))?;
    directory.sync_all().map_err(|source| DiskError::of_sync("sync directory", path, source))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_that_cannot_sync_directories_is_known_by_its_answer() {
        // That of processes is one of them.
        let error = sync_directory(Path::new("/proc")).unwrap_err();
        assert!(cannot_sync_directories(&error), "{error}");
        assert!(!DirectorySyncs::open(Path::new("/proc")).unwrap().are_possible());
        let folder = tempfile::tempdir().unwrap();
        assert!(DirectorySyncs::open(folder.path()).unwrap().are_possible());
        assert!(DirectorySyncs::open(&folder.path().join("missing")).is_err());
    }
}
