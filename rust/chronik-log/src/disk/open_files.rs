//! Descriptors of log files, of which a process has a limited number: the file that was not used for longest gives its
//! own to the next one, and is opened again when it is needed.
//!
//! A file that was written is synced before it is closed: the error of a write that the system tries later would be
//! told to nobody. That holds up whoever wants its descriptor, which may be a shard, so other files go first.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use super::error::is_out_of_descriptors;

/// Files that are looked at to find one that can be closed.
const EVICTION_SCAN_MAX: usize = 1024;
/// Files that are closed one after the other while the system has no descriptor left.
const EVICTIONS_PER_OPEN_MAX: usize = 16;

/// The log files of this process, whoever's they are: descriptors are the process's.
static OPEN_FILES: OpenFiles = OpenFiles {
    max: AtomicUsize::new(usize::MAX),
    open: Mutex::new(OpenFileTable { files: BTreeMap::new(), last_slot: 0, clock_hand: 0 }),
};

/// Bounds the log files that this process keeps open. Those in use at one instant may exceed it.
pub fn limit_open_files(max: usize) {
    OPEN_FILES.max.store(max, Ordering::Relaxed);
}

struct OpenFiles {
    max: AtomicUsize,
    open: Mutex<OpenFileTable>,
}

struct OpenFileTable {
    /// In the order in which they were opened.
    files: BTreeMap<u64, Weak<DescriptorState>>,
    last_slot: u64,
    /// The last that was looked at.
    clock_hand: u64,
}

/// Opens a directory to sync it.
pub(super) fn open_directory(path: &Path) -> io::Result<File> {
    OPEN_FILES.open(OpenOptions::new().read(true), path)
}

/// Runs an operation that needs a descriptor, and closes idle log files while the process has none left.
pub(super) fn with_descriptor<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 0..EVICTIONS_PER_OPEN_MAX {
        match operation() {
            Err(error) if is_out_of_descriptors(&error) && OPEN_FILES.evict_one() => {}
            done => return done,
        }
    }
    operation()
}

/// A file that is open while it is used, and after that as long as there is room.
#[derive(Clone, Debug)]
pub(super) struct Descriptor(Arc<DescriptorState>);

#[derive(Debug)]
struct DescriptorState {
    path: PathBuf,
    /// With its place among the open ones.
    file: Mutex<Option<(u64, Arc<File>)>>,
    /// Since it was last looked at.
    recently_used: AtomicBool,
    /// Written since the last sync began.
    unsynced: AtomicBool,
    /// Else it may hold unsynced bytes of an earlier process, or unpromised ones.
    was_synced: AtomicBool,
    sync_failed: AtomicBool,
    /// How often the file was replaced by a copy.
    replacements: AtomicUsize,
    /// Of two syncs at a time the system tells only one that bytes were lost.
    syncing: Mutex<()>,
}

impl Descriptor {
    /// Opens a file, or creates it.
    pub(super) fn open(path: PathBuf, options: &OpenOptions) -> io::Result<Descriptor> {
        let inner = Arc::new(DescriptorState {
            path,
            file: Mutex::new(None),
            recently_used: AtomicBool::new(false),
            unsynced: AtomicBool::new(false),
            was_synced: AtomicBool::new(false),
            sync_failed: AtomicBool::new(false),
            replacements: AtomicUsize::new(0),
            syncing: Mutex::default(),
        });
        inner.open(options)?;
        Ok(Descriptor(inner))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0.path
    }

    /// The file, which stays open as long as the caller has it.
    pub(super) fn file(&self) -> io::Result<Arc<File>> {
        self.0.open(OpenOptions::new().read(true).write(true))
    }

    /// Lets `write` change the file.
    pub(super) fn write<T>(&self, write: impl FnOnce(&File) -> T) -> io::Result<T> {
        let file = self.file()?;
        let written = write(&file);
        // Noted behind the write, since a sync that began before covers nothing of it; a file in use is not closed.
        self.0.unsynced.store(true, Ordering::Release);
        Ok(written)
    }

    /// The same for a change that need not be synced before the file is closed.
    pub(super) fn write_best_effort<T>(&self, write: impl FnOnce(&File) -> T) -> io::Result<T> {
        let file = self.file()?;
        let written = write(&file);
        self.0.was_synced.store(false, Ordering::Release);
        Ok(written)
    }

    /// Continues with a synced copy that has taken the name of the file. The caller holds the [file](Self::file).
    pub(super) fn replace(&self, copy: File) {
        if let Some((_, file)) = &mut *lock(&self.0.file) {
            *file = Arc::new(copy);
        }
        self.0.replacements.fetch_add(1, Ordering::AcqRel);
    }

    /// Makes durable what the file holds. A failure sticks.
    pub(super) fn sync(&self) -> io::Result<()> {
        let replacements = self.0.replacements.load(Ordering::Acquire);
        self.sync_current()?;
        if self.0.replacements.load(Ordering::Acquire) == replacements {
            return Ok(());
        }
        // The sync of the original may have cleared the flags of a write to the copy.
        self.0.was_synced.store(false, Ordering::Release);
        self.sync()
    }

    fn sync_current(&self) -> io::Result<()> {
        let file = lock(&self.0.file).as_ref().map(|(_, file)| Arc::clone(file));
        match file {
            Some(file) => self.0.sync(&file),
            // Nobody has written since, or it would have been synced again before it was closed.
            None if self.0.was_synced.load(Ordering::Acquire) => Ok(()),
            None => self.0.sync(&*self.file()?),
        }
    }

    pub(super) fn sync_has_failed(&self) -> bool {
        self.0.sync_failed.load(Ordering::Acquire)
    }
}

/// Who had a file open when it lost its name. Nobody joins them.
pub(super) struct RemainingHandles(Vec<Weak<DescriptorState>>);

impl RemainingHandles {
    pub(super) fn for_path(path: &Path) -> RemainingHandles {
        let files: Vec<Weak<DescriptorState>> = lock(&OPEN_FILES.open).files.values().cloned().collect();
        // Outside the lock: the last to let go of a file takes it out of the list.
        RemainingHandles(
            files.into_iter().filter(|file| file.upgrade().is_some_and(|file| file.path == path)).collect(),
        )
    }

    pub(super) fn are_closed(&self) -> bool {
        self.0.iter().all(|file| file.strong_count() == 0)
    }
}

impl DescriptorState {
    fn open(self: &Arc<DescriptorState>, options: &OpenOptions) -> io::Result<Arc<File>> {
        self.recently_used.store(true, Ordering::Relaxed);
        let mut file = lock(&self.file);
        if let Some((_, file)) = &*file {
            return Ok(Arc::clone(file));
        }
        let opened = Arc::new(OPEN_FILES.open(options, &self.path)?);
        let slot = OPEN_FILES.add(Arc::downgrade(self));
        *file = Some((slot, Arc::clone(&opened)));
        Ok(opened)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        let _guard = lock(&self.syncing);
        if self.sync_failed.load(Ordering::Acquire) {
            return Err(io::Error::other("an earlier sync of this file failed"));
        }
        // What is written meanwhile is for the next sync.
        self.unsynced.store(false, Ordering::Release);
        self.was_synced.store(true, Ordering::Release);
        // The kernel may have dropped the dirty pages: a second fsync would succeed and lie.
        file.sync_data().inspect_err(|_| self.sync_failed.store(true, Ordering::Release))
    }

    /// Closes the file unless it is in use, and syncs it before if need be. False if it stays open.
    fn try_close(&self) -> bool {
        let Ok(mut file) = self.file.try_lock() else { return false };
        let Some((slot, open)) = &*file else { return false };
        if Arc::strong_count(open) > 1 || self.sync_failed.load(Ordering::Acquire) {
            return false;
        }
        if self.unsynced.load(Ordering::Acquire) && self.sync(open).is_err() {
            return false;
        }
        OPEN_FILES.remove(*slot);
        *file = None;
        true
    }
}

impl Drop for DescriptorState {
    fn drop(&mut self) {
        if let Some((slot, _)) = lock(&self.file).take() {
            OPEN_FILES.remove(slot);
        }
    }
}

impl OpenFiles {
    fn open(&self, options: &OpenOptions, path: &Path) -> io::Result<File> {
        if lock(&self.open).files.len() >= self.max.load(Ordering::Relaxed) {
            self.evict_one();
        }
        with_descriptor(|| options.open(path))
    }

    fn add(&self, file: Weak<DescriptorState>) -> u64 {
        let mut open = lock(&self.open);
        open.last_slot += 1;
        let slot = open.last_slot;
        open.files.insert(slot, file);
        slot
    }

    fn remove(&self, slot: u64) {
        lock(&self.open).files.remove(&slot);
    }

    /// Closes a file that was not used since it was last looked at, if possible one that needs no sync. False if there
    /// is none.
    fn evict_one(&self) -> bool {
        let next = || {
            let mut open = lock(&self.open);
            let after_hand = (Bound::Excluded(open.clock_hand), Bound::Unbounded);
            let (slot, file) =
                open.files.range(after_hand).next().or_else(|| open.files.first_key_value())?;
            let (slot, file) = (*slot, file.upgrade());
            open.clock_hand = slot;
            Some(file)
        };
        let mut unsynced = Vec::new();
        // A file is let go of outside the lock: the last to do so takes it out of the list.
        for file in std::iter::from_fn(next).take(EVICTION_SCAN_MAX).flatten() {
            if file.recently_used.swap(false, Ordering::Relaxed) {
                continue;
            }
            if file.unsynced.load(Ordering::Acquire) {
                unsynced.push(file);
            } else if file.try_close() {
                return true;
            }
        }
        unsynced.iter().any(|file| file.try_close())
    }
}

/// The child of a `fork` shares these locks' state. A `parking_lot` mutex could be handed to a waiting thread that
/// exists only in the parent, so this module uses the standard library's.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// A file whose every sync fails, and so shows.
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
        let files = [&written, &read].map(|file| Arc::downgrade(&file.0));
        let open = OpenFileTable { files: (1..).zip(files).collect(), last_slot: 2, clock_hand: 0 };
        let both = OpenFiles { max: AtomicUsize::new(2), open: Mutex::new(open) };
        assert!(both.evict_one());
        assert!(lock(&read.0.file).is_none() && !written.sync_has_failed());
        assert!(!both.evict_one() && written.sync_has_failed(), "the written file must be tried next");
    }

    #[test]
    fn first_sync_reopens_an_evicted_file() {
        let file = unsyncable_file();
        assert!(file.0.try_close());
        assert!(file.sync().is_err() && file.sync_has_failed());
    }
}
