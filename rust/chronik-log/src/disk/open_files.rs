//! A process-wide cache of file descriptors for log files. When the limit is reached, a file that was not
//! used recently is closed (the clock algorithm), and it is reopened on its next use.
//!
//! A file with unsynced writes is synced before it is closed, because a later writeback error would otherwise
//! go unreported. That sync blocks the thread that needs the descriptor, which may be a shard, so files
//! without unsynced writes are evicted first.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::platform::{directory_options, is_out_of_descriptors};

/// The maximum number of files of one clock that are examined to find one to evict.
const EVICTION_SCAN_MAX: usize = 1024;
/// The maximum number of files evicted for one operation, to return below the limit or for lack of descriptors.
const EVICTIONS_PER_OPEN_MAX: usize = 16;

/// The open log files of all nodes in this process, because the descriptor limit applies per process.
static OPEN_FILES: OpenFiles = OpenFiles::new();

/// Limits the number of log files that this process keeps open. The limit may be exceeded while files are in
/// use.
pub fn limit_open_files(max: usize) {
    if OPEN_FILES.max.swap(max, Ordering::Relaxed) > max {
        OPEN_FILES.evict_to_below_limit();
    }
}

struct OpenFiles {
    max: AtomicUsize,
    open: Mutex<OpenFileTable>,
}

struct OpenFileTable {
    preferred: Clock,
    /// The files in which a scan has found unsynced writes. They can fill the table, and every scan would
    /// otherwise pass them again.
    deferred: Clock,
    last_slot: u64,
}

impl OpenFileTable {
    fn len(&self) -> usize {
        self.preferred.files.len() + self.deferred.files.len()
    }

    fn files(&self) -> impl Iterator<Item = &Weak<DescriptorState>> {
        self.preferred.files.values().chain(self.deferred.files.values())
    }
}

struct Clock {
    /// Keyed by slot number, which increases from 1 in the order of opening.
    files: BTreeMap<u64, Weak<DescriptorState>>,
    /// The slot that the eviction scan examined last.
    hand: u64,
}

impl Clock {
    const EMPTY: Clock = Clock { files: BTreeMap::new(), hand: 0 };

    fn advance(&mut self) -> Option<(u64, Weak<DescriptorState>)> {
        let after_hand = (Bound::Excluded(self.hand), Bound::Unbounded);
        let (slot, file) = self.files.range(after_hand).next().or_else(|| self.files.first_key_value())?;
        self.hand = *slot;
        Some((*slot, file.clone()))
    }
}

/// Opens a directory so that it can be synced.
pub(super) fn open_directory(path: &Path) -> io::Result<File> {
    OPEN_FILES.open(&directory_options(), path)
}

/// Runs an operation that needs a descriptor. If none is available, evicts an idle log file and retries.
pub(super) fn retry_if_out_of_descriptors<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 0..EVICTIONS_PER_OPEN_MAX {
        match operation() {
            Err(error) if is_out_of_descriptors(&error) && OPEN_FILES.evict_one() => {}
            done => return done,
        }
    }
    operation()
}

/// A handle to a file whose descriptor may be evicted while it is idle, and is reopened on demand.
#[derive(Clone, Debug)]
pub(super) struct Descriptor(Arc<DescriptorState>);

#[derive(Debug)]
struct DescriptorState {
    path: PathBuf,
    /// The slot in the open file table and the open file, or `None` while evicted.
    file: Mutex<Option<(u64, Arc<File>)>>,
    /// Whether the file was used since the eviction scan last examined it.
    recently_used: AtomicBool,
    /// Whether the file was written since the last sync began.
    unsynced: AtomicBool,
    /// The file's slot if it is in [`OpenFileTable::deferred`], or else 0.
    deferred_slot: AtomicU64,
    /// If false, the file may hold unsynced bytes from an earlier process or from a best-effort write.
    was_synced: AtomicBool,
    sync_failed: AtomicBool,
    /// The number of times that the file was replaced by a copy.
    replacements: AtomicUsize,
    /// Serializes syncs, because the kernel reports a writeback error to only one of two concurrent syncs.
    syncing: Mutex<()>,
}

impl Descriptor {
    /// Opens or creates a file, as `options` specifies.
    pub(super) fn open(path: PathBuf, options: &OpenOptions) -> io::Result<Descriptor> {
        let inner = Arc::new(DescriptorState {
            path,
            file: Mutex::new(None),
            recently_used: AtomicBool::new(false),
            unsynced: AtomicBool::new(false),
            deferred_slot: AtomicU64::new(0),
            was_synced: AtomicBool::new(false),
            sync_failed: AtomicBool::new(false),
            replacements: AtomicUsize::new(0),
            syncing: Mutex::default(),
        });
        inner.get_or_open(options)?;
        Ok(Descriptor(inner))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0.path
    }

    /// Returns the open file, reopening it if it was evicted. It is not evicted while the caller holds it.
    pub(super) fn get_or_reopen(&self) -> io::Result<Arc<File>> {
        self.0.get_or_open(OpenOptions::new().read(true).write(true))
    }

    /// Returns the open file, or `None` if it was evicted.
    pub(super) fn get_if_open(&self) -> Option<Arc<File>> {
        lock_ignoring_poison(&self.0.file).as_ref().map(|(_, file)| Arc::clone(file))
    }

    /// Runs `write` on the file and marks the file as unsynced.
    pub(super) fn write<T>(&self, write: impl FnOnce(&File) -> T) -> io::Result<T> {
        let file = self.get_or_reopen()?;
        let written = write(&file);
        // Set the flag after the write, because a sync that began earlier does not cover it. The file cannot
        // be evicted in between, because it is in use.
        self.0.unsynced.store(true, Ordering::Release);
        Ok(written)
    }

    /// Runs `write` on the file, for a change that need not be synced before an eviction.
    pub(super) fn write_best_effort<T>(&self, write: impl FnOnce(&File) -> T) -> io::Result<T> {
        let file = self.get_or_reopen()?;
        let written = write(&file);
        self.0.was_synced.store(false, Ordering::Release);
        Ok(written)
    }

    /// Switches to `copy`, which is synced and has taken over the file's name. The caller must hold the
    /// [file](Self::get_or_reopen), so that it is not evicted.
    pub(super) fn replace_file(&self, copy: File) {
        if let Some((_, file)) = &mut *lock_ignoring_poison(&self.0.file) {
            *file = Arc::new(copy);
        }
        self.0.replacements.fetch_add(1, Ordering::AcqRel);
    }

    /// Makes the file's content durable. After one failure, all later syncs fail.
    pub(super) fn sync(&self) -> io::Result<()> {
        let replacements = self.0.replacements.load(Ordering::Acquire);
        self.sync_current()?;
        if self.0.replacements.load(Ordering::Acquire) == replacements {
            return Ok(());
        }
        // The file was replaced during the sync, which may have cleared the flags set by a write to the copy.
        // Sync the copy too.
        self.0.was_synced.store(false, Ordering::Release);
        self.sync()
    }

    fn sync_current(&self) -> io::Result<()> {
        match self.get_if_open() {
            Some(file) => self.0.sync(&file),
            // The evicted file has no unsynced writes, because eviction syncs them.
            None if self.0.was_synced.load(Ordering::Acquire) => Ok(()),
            None => self.0.sync(&*self.get_or_reopen()?),
        }
    }

    pub(super) fn sync_has_failed(&self) -> bool {
        self.0.sync_failed.load(Ordering::Acquire)
    }
}

/// The handles in this process that had a file open when it was unlinked. No new handle can open it.
pub(super) struct RemainingHandles(Vec<Weak<DescriptorState>>);

impl RemainingHandles {
    pub(super) fn for_path(path: &Path) -> RemainingHandles {
        let files: Vec<Weak<DescriptorState>> =
            lock_ignoring_poison(&OPEN_FILES.open).files().cloned().collect();
        // Upgrade outside the lock: dropping the last reference to a file takes the lock to remove it from
        // the table.
        RemainingHandles(
            files.into_iter().filter(|file| file.upgrade().is_some_and(|file| file.path == path)).collect(),
        )
    }

    pub(super) fn are_closed(&self) -> bool {
        self.0.iter().all(|file| file.strong_count() == 0)
    }
}

impl DescriptorState {
    fn get_or_open(self: &Arc<DescriptorState>, options: &OpenOptions) -> io::Result<Arc<File>> {
        self.recently_used.store(true, Ordering::Relaxed);
        let mut file = lock_ignoring_poison(&self.file);
        if let Some((_, file)) = &*file {
            return Ok(Arc::clone(file));
        }
        let opened = Arc::new(OPEN_FILES.open(options, &self.path)?);
        let slot = OPEN_FILES.add(Arc::downgrade(self));
        *file = Some((slot, Arc::clone(&opened)));
        Ok(opened)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        let _guard = lock_ignoring_poison(&self.syncing);
        if self.sync_failed.load(Ordering::Acquire) {
            return Err(io::Error::other("an earlier sync of this file failed"));
        }
        // Update the flags first, so that a concurrent write is left for the next sync.
        self.unsynced.store(false, Ordering::Release);
        self.was_synced.store(true, Ordering::Release);
        OPEN_FILES.end_deferral(self);
        // A failure is permanent: the kernel may have dropped the dirty pages, so a second fsync would
        // falsely succeed.
        file.sync_data().inspect_err(|_| self.sync_failed.store(true, Ordering::Release))
    }

    /// Closes the file, syncing it first if necessary. Returns false if it is in use, is already closed, or
    /// has had a failed sync.
    fn try_close(&self) -> bool {
        let Ok(mut file) = self.file.try_lock() else { return false };
        let Some((slot, open)) = &*file else { return false };
        if Arc::strong_count(open) > 1 || self.sync_failed.load(Ordering::Acquire) {
            return false;
        }
        if self.unsynced.load(Ordering::Acquire) && self.sync(open).is_err() {
            return false;
        }
        // Close the file before freeing its slot, or another thread could use the slot while it is still open.
        let slot = *slot;
        *file = None;
        OPEN_FILES.remove(slot);
        true
    }
}

impl Drop for DescriptorState {
    fn drop(&mut self) {
        if let Some((slot, _)) = lock_ignoring_poison(&self.file).take() {
            OPEN_FILES.remove(slot);
        }
    }
}

impl OpenFiles {
    const fn new() -> OpenFiles {
        let table = OpenFileTable { preferred: Clock::EMPTY, deferred: Clock::EMPTY, last_slot: 0 };
        OpenFiles { max: AtomicUsize::new(usize::MAX), open: Mutex::new(table) }
    }

    fn open(&self, options: &OpenOptions, path: &Path) -> io::Result<File> {
        self.evict_to_below_limit();
        retry_if_out_of_descriptors(|| options.open(path))
    }

    /// Evicts files until there is capacity for one more. The table can be above the limit, because threads
    /// open files concurrently and a file in use cannot be evicted.
    fn evict_to_below_limit(&self) {
        let is_full = || lock_ignoring_poison(&self.open).len() >= self.max.load(Ordering::Relaxed);
        for _ in 0..EVICTIONS_PER_OPEN_MAX {
            if !is_full() || !self.evict_one() {
                break;
            }
        }
    }

    fn add(&self, file: Weak<DescriptorState>) -> u64 {
        let mut open = lock_ignoring_poison(&self.open);
        open.last_slot += 1;
        let slot = open.last_slot;
        open.preferred.files.insert(slot, file);
        slot
    }

    fn remove(&self, slot: u64) {
        let mut open = lock_ignoring_poison(&self.open);
        open.preferred.files.remove(&slot);
        open.deferred.files.remove(&slot);
    }

    /// A concurrent sync can leave the file deferred without need, which only delays its eviction.
    fn defer(&self, slot: u64, file: &DescriptorState) {
        let open = &mut *lock_ignoring_poison(&self.open);
        open.deferred.files.extend(open.preferred.files.remove_entry(&slot));
        file.deferred_slot.store(slot, Ordering::Relaxed);
    }

    fn end_deferral(&self, file: &DescriptorState) {
        let slot = file.deferred_slot.swap(0, Ordering::Relaxed);
        if slot != 0 {
            let open = &mut *lock_ignoring_poison(&self.open);
            open.preferred.files.extend(open.deferred.files.remove_entry(&slot));
        }
    }

    /// Closes a file that was not used since the scan last examined it, preferring one that needs no sync.
    /// Returns false if no file could be closed.
    fn evict_one(&self) -> bool {
        for (slot, file) in self.scan_for_idle_files(|open| &mut open.preferred) {
            if file.unsynced.load(Ordering::Acquire) {
                self.defer(slot, &file);
            } else if file.try_close() {
                return true;
            }
        }
        self.scan_for_idle_files(|open| &mut open.deferred).any(|(_, file)| file.try_close())
    }

    /// Goes around a clock at most twice, because the first round may only clear the marks of recent use.
    fn scan_for_idle_files(
        &self,
        clock: fn(&mut OpenFileTable) -> &mut Clock,
    ) -> impl Iterator<Item = (u64, Arc<DescriptorState>)> {
        let steps = 2 * clock(&mut lock_ignoring_poison(&self.open)).files.len();
        // Upgrade outside the lock: dropping the last reference takes the lock to remove the file from the table.
        std::iter::from_fn(move || clock(&mut lock_ignoring_poison(&self.open)).advance())
            .take(steps.min(EVICTION_SCAN_MAX))
            .filter_map(|(slot, file)| Some((slot, file.upgrade()?)))
            .filter(|(_, file)| !file.recently_used.swap(false, Ordering::Relaxed))
    }
}

/// Locks `mutex`, ignoring poisoning. This module uses the standard library's mutex because the child of a
/// `fork` inherits these locks, and `parking_lot` could hand one to a waiting thread that exists only in the
/// parent.
fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// Returns a file on which every sync fails, which makes syncs observable.
    fn unsyncable_file() -> Descriptor {
        Descriptor::open("/dev/null".into(), OpenOptions::new().read(true).write(true))
            .expect("/dev/null exists")
    }

    #[test]
    fn a_file_is_synced_before_it_is_closed_only_if_it_was_written() {
        let (read, written) = (unsyncable_file(), unsyncable_file());
        assert!(written.write(|_| ()).is_ok());
        assert!(read.0.try_close() && !read.sync_has_failed());
        assert!(!written.0.try_close() && written.sync_has_failed());
    }

    #[test]
    fn best_effort_write_is_synced_on_request_but_not_on_close() {
        let file = unsyncable_file();
        file.0.was_synced.store(true, Ordering::Release);
        assert!(file.write_best_effort(|_| ()).is_ok());
        assert!(file.0.try_close() && !file.sync_has_failed());
        assert!(file.sync().is_err());
    }

    #[test]
    fn file_that_needs_a_sync_is_evicted_last() {
        let (written, read) = (unsyncable_file(), unsyncable_file());
        assert!(written.write(|_| ()).is_ok());
        let both = OpenFiles::new();
        both.add(Arc::downgrade(&written.0));
        both.add(Arc::downgrade(&read.0));
        assert!(both.evict_one());
        assert!(lock_ignoring_poison(&read.0.file).is_none() && !written.sync_has_failed());
        assert!(!both.evict_one() && written.sync_has_failed(), "the written file must be tried next");
    }

    #[test]
    fn scans_pass_an_unsynced_file_again_only_after_its_sync() {
        let (table, written) = (OpenFiles::new(), unsyncable_file());
        table.add(Arc::downgrade(&written.0));
        let scan_passes_written_file = || {
            let read = unsyncable_file();
            let slot = table.add(Arc::downgrade(&read.0));
            assert!(written.write(|_| ()).is_ok() && table.evict_one());
            table.remove(slot);
            !written.0.recently_used.load(Ordering::Relaxed)
        };
        assert!(scan_passes_written_file());
        assert!(!scan_passes_written_file());
        table.end_deferral(&written.0);
        assert!(scan_passes_written_file());
    }

    #[test]
    fn first_sync_reopens_an_evicted_file() {
        let file = unsyncable_file();
        assert!(file.0.try_close());
        assert!(file.sync().is_err() && file.sync_has_failed());
    }
}
