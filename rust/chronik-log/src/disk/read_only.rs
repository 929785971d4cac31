//! Read-only access to a data directory on which a node may be running. Nothing is created, changed, locked
//! or repaired.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::open_files::retry_if_out_of_descriptors;
use super::reading::{list_directories, list_names, read_file};
use super::{Disk, DiskError, DiskFile, platform, uncached};

/// A [`Disk`] on the operating system's files on which every mutating operation fails.
#[derive(Debug)]
pub struct ReadOnlyDisk {
    root: PathBuf,
    bypasses_cache: bool,
}

impl ReadOnlyDisk {
    /// Creates a read-only view of `root`, which need not exist.
    pub fn new(root: &Path) -> ReadOnlyDisk {
        ReadOnlyDisk { root: root.to_path_buf(), bypasses_cache: false }
    }

    /// Creates a view whose reads bypass the page cache. Each read opens its file by name.
    pub fn uncached(root: &Path) -> ReadOnlyDisk {
        ReadOnlyDisk { bypasses_cache: true, ..ReadOnlyDisk::new(root) }
    }

    /// Returns the free space of the directory's volume, or `None` if it is unknown.
    pub fn volume_free_bytes(&self) -> Option<u64> {
        Some(platform::volume_space(&self.root).ok()??.available_bytes)
    }

    fn reject<T>(&self, action: &'static str, dir: &str, name: &str) -> Result<T, DiskError> {
        Err(read_only_error(action, &self.root.join(dir).join(name)))
    }
}

impl Disk for ReadOnlyDisk {
    fn list_dirs(&self) -> Result<Vec<String>, DiskError> {
        list_directories(&self.root)
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError> {
        list_names(&self.root.join(dir))
    }

    fn create_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.reject("create directory", dir, "")
    }

    fn remove_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.reject("remove directory", dir, "")
    }

    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.reject("create", dir, name)
    }

    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let opened = ReadOnlyFile::open(&self.root.join(dir).join(name))?;
        Ok(Arc::new(if self.bypasses_cache { ReadOnlyFile { file: None, ..opened } } else { opened }))
    }

    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError> {
        self.reject("remove", dir, name)
    }

    fn rename(&self, dir: &str, from: &str, _to: &str) -> Result<(), DiskError> {
        self.reject("rename", dir, from)
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.reject("sync directory", dir, "")
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(Some(0))
    }
}

/// A file whose length is fixed when it is opened, so later appends are not visible.
#[derive(Debug)]
struct ReadOnlyFile {
    /// `None` if reads bypass the page cache.
    file: Option<File>,
    path: PathBuf,
    length: u64,
}

impl ReadOnlyFile {
    fn open(path: &Path) -> Result<ReadOnlyFile, DiskError> {
        let file = retry_if_out_of_descriptors(|| File::open(path));
        let file = file.map_err(|source| DiskError::from_io("open", path, source))?;
        let length = file.metadata().map_err(|source| DiskError::from_io("inspect", path, source))?.len();
        Ok(ReadOnlyFile { file: Some(file), path: path.to_path_buf(), length })
    }
}

/// Opens a file, which stays readable after it has lost its name.
pub(super) fn open_read_only(path: &Path) -> Result<Arc<dyn DiskFile>, DiskError> {
    Ok(Arc::new(ReadOnlyFile::open(path)?))
}

impl DiskFile for ReadOnlyFile {
    fn len(&self) -> u64 {
        self.length
    }

    fn append(&self, _buffers: &[Bytes]) -> Result<u64, DiskError> {
        Err(read_only_error("append to", &self.path))
    }

    fn write_at(&self, _position: u64, _bytes: &[u8]) -> Result<(), DiskError> {
        Err(read_only_error("write", &self.path))
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        match &self.file {
            Some(file) => read_file(file, &self.path, self.length, position, at_least..=at_most),
            None => uncached::read(&self.path, self.length, position, at_least..=at_most),
        }
    }

    fn truncate(&self, _length: u64) -> Result<(), DiskError> {
        Err(read_only_error("truncate", &self.path))
    }

    fn sync(&self) -> Result<(), DiskError> {
        Err(read_only_error("sync", &self.path))
    }
}

fn read_only_error(action: &'static str, path: &Path) -> DiskError {
    DiskError::from_io(action, path, io::Error::from(ErrorKind::ReadOnlyFilesystem))
}
