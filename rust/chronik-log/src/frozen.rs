//! A view of the files of one log as they were at one moment, taken while a node may be writing them.
//!
//! The view keeps the files open, so they stay readable after retention or compaction has deleted them. It is a
//! [`Disk`] whose changes exist only in memory. Opening a log on it therefore verifies every byte and shows what
//! recovery, truncation or salvage would leave, without changing the real files. Index files are left out, because
//! recovery would skip the bytes that they describe.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::compaction::{MANIFEST_FILE, Manifest, parse_segment_id};
use crate::dir_listing::DirListing;
use crate::disk::{Disk, DiskError, DiskFile, MemDisk};
use crate::error::LogError;
use crate::last_segment::RECORD_END;
use crate::limits::{FREEZE_ATTEMPTS_MAX, SCAN_WINDOW_BYTES};
use crate::state::{self, LogState, STATE_FILE};
use crate::{segment, snapshot};

/// Whether `name` is that of a file that a log needs: not an index, a temporary file or a foreign one. Such a name
/// contains no path separator.
pub fn is_log_file_name(name: &str) -> bool {
    [STATE_FILE, MANIFEST_FILE].contains(&name)
        || segment::parse_file_name(name).is_some()
        || snapshot::parse_file_name(name).is_some()
        || parse_segment_id(name).is_some()
}

/// The files of one log. Every directory name refers to that log.
#[derive(Debug)]
pub struct FrozenLog {
    pub(crate) dir: String,
    files: Mutex<BTreeMap<String, Arc<dyn DiskFile>>>,
    bytes_read: Arc<AtomicU64>,
}

impl FrozenLog {
    /// Captures the log in `dir`. Reads of its files are added to `bytes_read`. Corruption is reported only when
    /// the log is opened.
    ///
    /// # Errors
    /// The disk fails, or the log dropped files during every attempt.
    pub fn capture(disk: &dyn Disk, dir: &str, bytes_read: &Arc<AtomicU64>) -> Result<FrozenLog, LogError> {
        for attempt in 1..=FREEZE_ATTEMPTS_MAX {
            let frozen = FrozenLog {
                dir: dir.to_owned(),
                files: Mutex::default(),
                bytes_read: Arc::clone(bytes_read),
            };
            let has_all_files = frozen.open_files(disk)?;
            // A file that is missing in every attempt is corruption.
            if frozen.matches_layout(disk) && (has_all_files || attempt == FREEZE_ATTEMPTS_MAX) {
                return Ok(frozen);
            }
        }
        let cause = io::Error::other("its files keep changing; try again");
        Err(DiskError::from_io("capture", Path::new(dir), cause).into())
    }

    /// Like [`capture`](Self::capture), for files that no longer change.
    ///
    /// # Errors
    /// The state file cannot be read.
    pub fn from_files(
        dir: &str,
        files: impl IntoIterator<Item = (String, Arc<dyn DiskFile>)>,
        bytes_read: &Arc<AtomicU64>,
    ) -> Result<FrozenLog, LogError> {
        let frozen =
            FrozenLog { dir: dir.to_owned(), files: Mutex::default(), bytes_read: Arc::clone(bytes_read) };
        files.into_iter().for_each(|(name, file)| frozen.add_file(&name, file));
        frozen.copy_state_file()?;
        Ok(frozen)
    }

    /// Returns the name and content of each file that the log needs.
    pub fn files(&self) -> Vec<(String, Arc<dyn DiskFile>)> {
        let mut files = self.files.lock().clone();
        files.retain(|name, _| is_log_file_name(name));
        files.into_iter().collect()
    }

    /// Durably copies the files that the log needs to the existing directory `dir`.
    ///
    /// # Errors
    /// A disk fails.
    pub fn copy_to(&self, disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
        self.files().iter().try_for_each(|(name, file)| copy_file(&**file, disk, dir, name))?;
        disk.sync_dir(dir)
    }

    /// Opens each file before those that it refers to. Returns false if a segment or compacted file is missing.
    fn open_files(&self, disk: &dyn Disk) -> Result<bool, LogError> {
        self.open_file(disk, STATE_FILE)?;
        self.copy_state_file()?;
        self.open_file(disk, MANIFEST_FILE)?;
        let (state, manifest) = read_layout(self, &self.dir);
        // A listing can miss a segment that is created meanwhile and still show its successor. A second listing has
        // all segments up to the last one of the first.
        let last = DirListing::read(disk, &self.dir)?.segments.last().copied();
        let names = DirListing::read(disk, &self.dir)?;
        let segments = names.segments.into_iter().filter(|&(generation, first_index)| {
            Some((generation, first_index)) <= last
                && state.is_none_or(|state| state.has_segment(generation, first_index))
        });
        let segments = segments.map(|(generation, first_index)| segment::file_name(generation, first_index));
        let mut has_all_files = true;
        for name in manifest.iter().flat_map(Manifest::files).map(|(name, _)| name).chain(segments) {
            has_all_files &= self.open_file(disk, &name)?;
        }
        for name in names.compacted.iter().filter(|name| manifest.is_none() && is_log_file_name(name)) {
            // A merge can use these files with the manifest of another replica.
            self.open_file(disk, name)?;
        }
        for index in names.snapshots {
            // The only snapshot that the log needs is removed only after the layout has changed.
            self.open_file(disk, &snapshot::file_name(index))?;
        }
        Ok(has_all_files)
    }

    /// Adds a file to the view. Returns false if it does not exist or is unreadable.
    fn open_file(&self, disk: &dyn Disk, name: &str) -> Result<bool, DiskError> {
        match disk.open(&self.dir, name) {
            Err(DiskError::NotFound { .. }) => return Ok(false),
            Err(error) if error.is_unreadable() => return Ok(false),
            opened => self.add_file(name, opened?),
        }
        Ok(true)
    }

    /// Moves the state file to memory, because a node overwrites it in place, and so does opening the log.
    fn copy_state_file(&self) -> Result<(), DiskError> {
        let Ok(file) = self.open(&self.dir, STATE_FILE) else { return Ok(()) };
        let length = file.len().min(RECORD_END) as usize;
        match file.read_at(0, length, length) {
            // Opening the log reports it.
            Err(error) if error.is_unreadable() => Ok(()),
            bytes => self.create_or_replace(&self.dir, STATE_FILE)?.write_at(0, &bytes?),
        }
    }

    fn add_file(&self, name: &str, file: Arc<dyn DiskFile>) {
        let frozen = FrozenFile {
            path: format!("{}/{name}", self.dir),
            length: file.len().into(),
            file,
            bytes_read: Arc::clone(&self.bytes_read),
        };
        self.files.lock().insert(name.to_owned(), Arc::new(frozen));
    }

    /// Whether the real log has only grown since its state and manifest were captured.
    fn matches_layout(&self, disk: &dyn Disk) -> bool {
        let (before, manifest_before) = read_layout(self, &self.dir);
        let (now, manifest_now) = read_layout(disk, &self.dir);
        let start = |state: LogState| (state.hard.term, state.generation, state.first_index, state.log_start);
        let synced = |state: LogState| state.synced_through;
        manifest_before == manifest_now
            && before.map(start) == now.map(start)
            && before.map(synced) <= now.map(synced)
    }

    fn not_found(&self, name: &str) -> DiskError {
        DiskError::NotFound { file: format!("{}/{name}", self.dir) }
    }
}

/// Reads the two files that determine which other files belong to a log. An unreadable one yields `None`.
fn read_layout(disk: &dyn Disk, dir: &str) -> (Option<LogState>, Option<Manifest>) {
    (state::read(disk, dir).ok().flatten(), Manifest::read(disk, dir).ok())
}

/// Copies `file` and syncs the copy, but not its directory.
pub(crate) fn copy_file(
    file: &dyn DiskFile,
    disk: &dyn Disk,
    dir: &str,
    name: &str,
) -> Result<(), DiskError> {
    let copy = disk.create(dir, name)?;
    while copy.len() < file.len() {
        let length = (file.len() - copy.len()).min(SCAN_WINDOW_BYTES as u64) as usize;
        copy.append(&[file.read_at(copy.len(), length, length)?])?;
    }
    copy.sync()
}

impl Disk for FrozenLog {
    fn list_dirs(&self) -> Result<Vec<String>, DiskError> {
        Ok(vec![self.dir.clone()])
    }

    fn list(&self, _dir: &str) -> Result<Vec<String>, DiskError> {
        Ok(self.files.lock().keys().cloned().collect())
    }

    fn create_dir(&self, _dir: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn remove_dir(&self, _dir: &str) -> Result<(), DiskError> {
        self.files.lock().clear();
        Ok(())
    }

    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let mut files = self.files.lock();
        if files.contains_key(name) {
            return Err(DiskError::AlreadyExists { file: format!("{dir}/{name}") });
        }
        let memory = MemDisk::new();
        memory.create_dir(dir)?;
        let file = memory.create(dir, name)?;
        files.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn open(&self, _dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.files.lock().get(name).cloned().ok_or_else(|| self.not_found(name))
    }

    fn remove(&self, _dir: &str, name: &str) -> Result<(), DiskError> {
        self.files.lock().remove(name).map(drop).ok_or_else(|| self.not_found(name))
    }

    fn rename(&self, _dir: &str, from: &str, to: &str) -> Result<(), DiskError> {
        let mut files = self.files.lock();
        let file = files.remove(from).ok_or_else(|| self.not_found(from))?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn sync_dir(&self, _dir: &str) -> Result<(), DiskError> {
        Ok(())
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(None)
    }
}

/// The first `length` bytes of a real file. It can be truncated, but not written.
#[derive(Debug)]
struct FrozenFile {
    path: String,
    file: Arc<dyn DiskFile>,
    length: AtomicU64,
    bytes_read: Arc<AtomicU64>,
}

impl FrozenFile {
    fn read_only_error(&self) -> DiskError {
        DiskError::from_io("write", Path::new(&self.path), ErrorKind::ReadOnlyFilesystem.into())
    }
}

impl DiskFile for FrozenFile {
    fn len(&self) -> u64 {
        self.length.load(Ordering::Relaxed)
    }

    fn append(&self, _buffers: &[Bytes]) -> Result<u64, DiskError> {
        Err(self.read_only_error())
    }

    fn write_at(&self, _position: u64, _bytes: &[u8]) -> Result<(), DiskError> {
        Err(self.read_only_error())
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        let length = self.len();
        let available = usize::try_from(length.saturating_sub(position)).unwrap_or(usize::MAX);
        if at_least > available {
            return Err(DiskError::PastEnd {
                file: self.path.clone(),
                length,
                position,
                requested: at_least,
            });
        }
        let bytes = self.file.read_at(position, at_least, at_most.min(available))?;
        self.bytes_read.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(bytes)
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        self.length.fetch_min(length, Ordering::Relaxed);
        Ok(())
    }

    fn sync(&self) -> Result<(), DiskError> {
        Ok(())
    }
}
