//! [`FileDisk`], the [`Disk`] on the operating system's files: positioned vectored writes, `fdatasync` and
//! directory syncs.
//!
//! In the crates from `chronik-wire` up to `chronik-broker`, only this module and its sibling modules use
//! `std::fs`. It has no policy: the log and the I/O layer decide when to sync and what an error means for the
//! replica.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::directory_syncs::DirectorySyncer;
use super::non_blocking::{self, ColdBytes};
use super::open_files::Descriptor;
use super::pins::Pins;
use super::read_only::ReadOnlyDisk;
use super::reading::{list_directories, list_names, read_file};
use super::removal::{BackgroundRemover, is_pending_removal};
use super::reserve::DiskReserve;
use super::{Disk, DiskError, DiskFile, LinkState, PinnedFile, platform, sharing, sync_each};
use crate::limits::{FILE_SYNC_THREADS_MAX, FILES_PER_SYNC_THREAD_MIN, LINK_CHECK_INTERVAL_MS};

/// A data directory on the file system, with one subdirectory per partition.
#[derive(Debug)]
pub struct FileDisk {
    root: PathBuf,
    /// Newly created directories whose entry in the root directory is not yet durable.
    unsynced_dirs: Mutex<BTreeSet<String>>,
    remover: BackgroundRemover,
    pins: Pins,
    reserve: DiskReserve,
    directory_syncer: DirectorySyncer,
}

impl FileDisk {
    /// Opens the data directory `root`, creating it if necessary, and resumes any interrupted directory
    /// removals.
    pub fn open(root: &Path) -> Result<FileDisk, DiskError> {
        fs::create_dir_all(root).map_err(|source| DiskError::from_io("create directory", root, source))?;
        platform::recover_interrupted_operations(root)
            .map_err(|source| DiskError::from_io("recover the files in", root, source))?;
        let disk = FileDisk {
            root: root.to_path_buf(),
            unsynced_dirs: Mutex::default(),
            remover: BackgroundRemover::default(),
            pins: Pins::open(root)?,
            reserve: DiskReserve::in_dir(root),
            directory_syncer: DirectorySyncer::open(root)?,
        };
        for name in list_names(root)?.iter().filter(|name| is_pending_removal(name)) {
            disk.remover.enqueue_dir(root.join(name));
        }
        Ok(disk)
    }

    /// Whether the file system supports directory syncs. If it does not, they are skipped, and a machine
    /// crash may lose new files.
    pub fn supports_directory_sync(&self) -> bool {
        self.directory_syncer.is_supported()
    }

    fn open_path(&self, options: &OpenOptions, path: PathBuf) -> Result<Arc<dyn DiskFile>, DiskError> {
        let descriptor = Descriptor::open(path.clone(), options)
            .map_err(|source| DiskError::from_io("open", &path, source))?;
        let file = descriptor.get_or_reopen().map_err(|source| DiskError::from_io("open", &path, source))?;
        let length = file.metadata().map_err(|source| DiskError::from_io("inspect", &path, source))?.len();
        Ok(Arc::new(OsFile::new(descriptor, length)))
    }

    fn volume_space(&self) -> Result<Option<platform::VolumeSpace>, DiskError> {
        platform::volume_space(&self.root)
            .map_err(|source| DiskError::from_io("inspect the file system of", &self.root, source))
    }
}

impl Disk for FileDisk {
    fn list_dirs(&self) -> Result<Vec<String>, DiskError> {
        list_directories(&self.root)
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError> {
        list_names(&self.root.join(dir))
    }

    fn create_dir(&self, dir: &str) -> Result<(), DiskError> {
        let path = self.root.join(dir);
        match platform::create_private_dir(&path) {
            Ok(()) => {
                let mut unsynced = self.unsynced_dirs.lock();
                unsynced.insert(dir.to_string());
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            Err(source) => Err(DiskError::from_io("create directory", &path, source)),
        }
    }

    fn remove_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.remove_dirs(&[dir.to_owned()])
    }

    fn remove_dirs(&self, dirs: &[String]) -> Result<(), DiskError> {
        let paths: Vec<PathBuf> = dirs.iter().map(|dir| self.root.join(dir)).collect();
        paths.iter().for_each(|path| self.pins.keep(path));
        let (renamed, failure) = self.remover.remove_dirs(&paths);
        self.directory_syncer.sync(&self.root)?;
        renamed.into_iter().for_each(|path| self.remover.enqueue_dir(path));
        failure.map_or(Ok(()), Err)
    }

    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.open_path(
            platform::private_file_options().read(true).write(true).create_new(true),
            self.root.join(dir).join(name),
        )
    }

    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        self.open_path(OpenOptions::new().read(true).write(true), self.root.join(dir).join(name))
    }

    fn pin(&self, dir: &str, name: &str) -> PinnedFile {
        self.pins.pin(self.root.join(dir).join(name))
    }

    fn pinned_bytes(&self) -> u64 {
        self.pins.linked_bytes()
    }

    fn uncached_view(&self) -> Option<Arc<dyn Disk>> {
        Some(Arc::new(ReadOnlyDisk::uncached(&self.root)))
    }

    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError> {
        let path = self.root.join(dir).join(name);
        self.pins.keep(&path);
        self.remover.remove_file(&path).map_err(|source| DiskError::from_io("remove", &path, source))
    }

    fn rename(&self, dir: &str, from: &str, to: &str) -> Result<(), DiskError> {
        let (path, target) = (self.root.join(dir).join(from), self.root.join(dir).join(to));
        self.pins.keep(&path);
        self.pins.keep(&target);
        platform::rename(&path, &target).map_err(|source| DiskError::from_io("rename", &path, source))
    }

    fn duplicate(&self, dir: &str, name: &str, to_dir: &str) -> Result<(), DiskError> {
        fs::hard_link(self.root.join(dir).join(name), self.root.join(to_dir).join(name))
            .or_else(|_| super::copy_readable(&*self.open(dir, name)?, &*self.create(to_dir, name)?))
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.directory_syncer.sync(&self.root.join(dir))?;
        // One sync of the root covers every directory that was created before the sync.
        let covered = {
            let unsynced = self.unsynced_dirs.lock();
            unsynced.contains(dir).then(|| unsynced.clone())
        };
        if let Some(covered) = covered {
            self.directory_syncer.sync(&self.root)?;
            let mut unsynced = self.unsynced_dirs.lock();
            unsynced.retain(|dir| !covered.contains(dir));
        }
        Ok(())
    }

    /// Concurrent syncs share the file system's journal commits and the device's cache flushes.
    fn sync_files(&self, files: &[Arc<dyn DiskFile>]) -> Result<(), DiskError> {
        files.iter().for_each(|file| file.start_writeback());
        let mut parts =
            files.chunks(files.len().div_ceil(FILE_SYNC_THREADS_MAX).max(FILES_PER_SYNC_THREAD_MIN));
        let own = parts.next().unwrap_or_default();
        std::thread::scope(|scope| {
            let start =
                |part| (part, std::thread::Builder::new().spawn_scoped(scope, move || sync_each(part)));
            let helpers: Vec<_> = parts.map(start).collect();
            let mut result = sync_each(own);
            for (part, helper) in helpers {
                // If a thread could not be started, this one does its part.
                let synced = helper.ok().and_then(|helper| helper.join().ok());
                result = result.and(synced.unwrap_or_else(|| sync_each(part)));
            }
            result
        })
    }

    fn wait_for_removals(&self) {
        self.remover.wait_for_removals();
    }

    fn close(&self) {
        self.directory_syncer.close();
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(self.volume_space()?.map(|space| space.available_bytes))
    }

    fn grow_reserve(&self, bytes: u64) -> Result<(), DiskError> {
        self.reserve.grow_to(bytes)
    }

    fn reserved_bytes(&self) -> u64 {
        self.reserve.bytes()
    }

    fn release_reserved(&self, bytes: u64) -> bool {
        self.reserve.release(bytes)
    }

    fn volume_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(self.volume_space()?.map(|space| space.total_bytes))
    }
}

/// An open file. The shard that owns the log appends to it, while the disk thread may sync it or overwrite
/// part of it.
#[derive(Debug)]
struct OsFile {
    descriptor: Descriptor,
    length: AtomicU64,
    /// When the file was last found to have no other hard link.
    exclusive_at: Mutex<Option<Instant>>,
    /// Held during an in-place change, so that another thread that copies the file does not miss the change.
    in_place_change_lock: Mutex<DurableDescriptor>,
}

/// A second descriptor, through which a write needs no sync. The inner `None` means that the file system has rejected it.
type DurableDescriptor = Option<Option<File>>;

impl OsFile {
    fn new(descriptor: Descriptor, length: u64) -> OsFile {
        OsFile {
            descriptor,
            length: length.into(),
            exclusive_at: Mutex::default(),
            in_place_change_lock: Mutex::default(),
        }
    }

    /// Locks the file for an in-place change. First switches to a private copy if the file has other hard
    /// links or, for a truncation, other readers. The bytes to be truncated are not copied, because they may be unreadable.
    fn begin_in_place_change(
        &self,
        truncate_to: Option<u64>,
    ) -> Result<MutexGuard<'_, DurableDescriptor>, DiskError> {
        self.check_writable()?;
        let mut guard = self.in_place_change_lock.lock();
        let file = self.descriptor.get_or_reopen().map_err(|source| self.io_error("open", source))?;
        if self.has_other_links(&file)?
            || (truncate_to.is_some() && platform::is_open_elsewhere(&file) == Some(true))
        {
            *guard = None;
            sharing::replace_by_copy(&self.descriptor, &file, truncate_to.unwrap_or(u64::MAX))?;
        }
        Ok(guard)
    }

    /// Whether the file currently has another hard link. Fails if it was deleted.
    fn has_other_links(&self, file: &File) -> Result<bool, DiskError> {
        let path = self.descriptor.path();
        match sharing::hard_link_state(file, path).map_err(|source| self.io_error("inspect", source))? {
            LinkState::Deleted => Err(DiskError::NotFound { file: path.display().to_string() }),
            LinkState::Shared => Ok(true),
            LinkState::Exclusive => Ok(false),
        }
    }

    fn io_error(&self, action: &'static str, source: io::Error) -> DiskError {
        DiskError::from_io(action, self.descriptor.path(), source)
    }

    fn check_writable(&self) -> Result<(), DiskError> {
        if self.descriptor.sync_has_failed() {
            return Err(DiskError::SyncFailed { file: self.descriptor.path().display().to_string() });
        }
        Ok(())
    }

    fn modify<T>(&self, change: impl FnOnce(&File) -> Result<T, DiskError>) -> Result<T, DiskError> {
        self.check_writable()?;
        self.descriptor.write(change).map_err(|source| self.io_error("open", source))?
    }

    /// Serves a read from the page cache if this thread is in non-blocking mode. Returns `None` if the caller
    /// should use a normal read: the thread may block, the read extends past the end, or the system does not
    /// support non-blocking reads.
    fn try_read_non_blocking(
        &self,
        file: &File,
        position: u64,
        at_least: usize,
        at_most: usize,
    ) -> Option<Result<Bytes, DiskError>> {
        let remaining = usize::try_from(self.len().saturating_sub(position)).unwrap_or(usize::MAX);
        if !non_blocking::is_enabled() || remaining < at_least {
            return None;
        }
        let mut buffer = Vec::with_capacity(at_most.max(at_least).min(remaining));
        let read = platform::read_from_page_cache(file, &mut buffer, position)?;
        if read >= at_least {
            return Some(Ok(Bytes::from(buffer)));
        }
        let file = Arc::new(OsFile::new(self.descriptor.clone(), self.len()));
        let bytes = ColdBytes { file, position, length: buffer.capacity() };
        Some(Err(non_blocking::record_miss(&self.descriptor.path().display().to_string(), bytes)))
    }

    fn overwrite(&self, file: &File, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        platform::write_all_at(file, bytes, position).map_err(|source| self.io_error("write", source))?;
        self.length.fetch_max(position + bytes.len() as u64, Ordering::AcqRel);
        Ok(())
    }
}

impl DiskFile for OsFile {
    fn len(&self) -> u64 {
        self.length.load(Ordering::Acquire)
    }

    fn append(&self, buffers: &[Bytes]) -> Result<u64, DiskError> {
        self.modify(|file| {
            let start = self.len();
            match platform::write_buffers_at(file, buffers, start) {
                Ok(end) => {
                    self.length.store(end, Ordering::Release);
                    Ok(start)
                }
                Err(error) => {
                    // A failed write, for example on a full disk, may have stored some bytes. Remove them, so
                    // that the append is all or nothing.
                    file.set_len(start).map_err(|source| self.io_error("truncate", source))?;
                    Err(self.io_error("append to", error))
                }
            }
        })
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let _guard = self.begin_in_place_change(None)?;
        self.modify(|file| self.overwrite(file, position, bytes))
    }

    fn write_uncached_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let _guard = self.begin_in_place_change(None)?;
        self.modify(|file| {
            let written = platform::write_direct(file, bytes, position)
                .map_err(|source| self.io_error("write", source))?;
            self.overwrite(file, position + written as u64, &bytes[written..])
        })
    }

    fn write_durably_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let (mut guard, path) = (self.begin_in_place_change(None)?, self.descriptor.path());
        let durable = guard.get_or_insert_with(|| platform::open_for_durable_writes(path));
        if let Some(file) = durable {
            match platform::write_all_at(file, bytes, position) {
                // The device needs a larger alignment.
                Err(error) if error.kind() == ErrorKind::InvalidInput => *durable = None,
                written => {
                    return written.map_err(|source| DiskError::from_sync_failure("write", path, source));
                }
            }
        }
        self.modify(|file| self.overwrite(file, position, bytes))?;
        self.sync()
    }

    fn write_best_effort_at(&self, position: u64, bytes: &[u8]) -> Result<bool, DiskError> {
        self.check_writable()?;
        let _guard = self.in_place_change_lock.lock();
        let file = self.descriptor.get_or_reopen().map_err(|source| self.io_error("open", source))?;
        if self.has_other_links(&file)? {
            return Ok(false);
        }
        let written = self.descriptor.write_best_effort(|file| self.overwrite(file, position, bytes));
        written.map_err(|source| self.io_error("open", source))?.map(|()| true)
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        let file = self.descriptor.get_or_reopen().map_err(|source| self.io_error("open", source))?;
        if let Some(read) = self.try_read_non_blocking(&file, position, at_least, at_most) {
            return read;
        }
        read_file(&file, self.descriptor.path(), self.len(), position, at_least..=at_most)
    }

    fn hard_link_state(&self) -> LinkState {
        let mut exclusive_at = self.exclusive_at.lock();
        let now = Instant::now();
        if exclusive_at.is_some_and(|at| now - at < Duration::from_millis(LINK_CHECK_INTERVAL_MS)) {
            return LinkState::Exclusive;
        }
        // Ignore errors here, because the write that follows reports them.
        let links = self
            .descriptor
            .get_or_reopen()
            .and_then(|file| sharing::hard_link_state(&file, self.descriptor.path()));
        *exclusive_at = matches!(links, Ok(LinkState::Exclusive)).then_some(now);
        links.unwrap_or(LinkState::Exclusive)
    }

    fn copy_if_shared(&self) -> Result<(), DiskError> {
        self.begin_in_place_change(Some(u64::MAX)).map(drop)
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        let _guard = self.begin_in_place_change(Some(length))?;
        self.modify(|file| {
            file.set_len(length).map_err(|source| self.io_error("truncate", source))?;
            self.length.store(length, Ordering::Release);
            Ok(())
        })
    }

    fn start_writeback(&self) {
        if let Some(file) = self.descriptor.get_if_open() {
            platform::start_writeback(&file);
        }
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.check_writable()?;
        self.descriptor
            .sync()
            .map_err(|source| DiskError::from_sync_failure("sync", self.descriptor.path(), source))
    }
}
