//! Frees the space of large files, and of many directories, on a background thread. Their names disappear
//! immediately. A file system can take seconds to free gigabytes, which would stall a thread that serves
//! clients.
//!
//! A file is truncated in steps only if it has no hard link left and no other open descriptor. Otherwise it
//! may belong to a backup, and its space is freed when the last link or descriptor is gone.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::DiskError;
use super::open_files::{RemainingHandles, retry_if_out_of_descriptors};
use super::platform::{self, is_open_elsewhere};

/// A file, or a set of directories, up to this size is removed on the calling thread.
const INLINE_REMOVAL_BYTES_MAX: u64 = 16 << 20;
/// The maximum number of directories that one call removes on the calling thread.
const INLINE_REMOVAL_DIRS_MAX: usize = 16;
/// The number of bytes truncated in one step.
const TRUNCATE_STEP_BYTES: u64 = 2 << 20;
/// The pause after each truncation step, and the polling interval while waiting for a file's handles to
/// close.
const TRUNCATE_STEP_PAUSE: Duration = Duration::from_millis(2);
/// In a removed directory, files up to this size are deleted without steps or pauses.
const UNTHROTTLED_BYTES_MAX: u64 = 256 << 10;
/// How long to wait for the remaining handles of a removed file. After that, its space is freed in one step
/// when the last handle closes.
const HANDLE_WAIT_MAX: Duration = Duration::from_secs(10);
/// The maximum number of queued files, each of which holds a descriptor. Further files are closed on the
/// calling thread, which frees their space in one step.
const QUEUED_FILES_MAX: usize = 64;
/// The suffix of a directory that was renamed for background removal.
const REMOVED_SUFFIX: &str = ".removed";

enum PendingRemoval {
    /// An unlinked file, whose space is freed when it is closed.
    File(File, RemainingHandles),
    Directory(PathBuf),
}

/// Owns the removal thread, which starts at the first large removal. If this is dropped, the thread finishes
/// its queue and exits.
#[derive(Debug, Default)]
pub(super) struct BackgroundRemover {
    thread: Mutex<Option<(Sender<PendingRemoval>, JoinHandle<()>)>>,
    queued_files: Arc<AtomicUsize>,
}

impl BackgroundRemover {
    /// Unlinks a file. The space of a large file is freed in the background.
    pub(super) fn remove_file(&self, path: &Path) -> io::Result<()> {
        let large = fs::metadata(path)?.len() > INLINE_REMOVAL_BYTES_MAX;
        // If the file cannot be opened, it is still removed, on this thread.
        let open = if large { OpenOptions::new().write(true).open(path).ok() } else { None };
        platform::remove_file(path)?;
        if let Some(file) = open {
            self.enqueue(PendingRemoval::File(file, RemainingHandles::for_path(path)));
        }
        Ok(())
    }

    /// Removes directories directly if they are few and small, and otherwise renames them for background
    /// removal. Returns the new paths and the first error; one failure does not stop the other removals. The
    /// caller makes the renames durable and then passes each path to [`enqueue_dir`](Self::enqueue_dir).
    pub(super) fn remove_dirs(&self, paths: &[PathBuf]) -> (Vec<PathBuf>, Option<DiskError>) {
        let is_small = paths.len() <= INLINE_REMOVAL_DIRS_MAX
            && paths.iter().map(|path| size_of_dir(path)).sum::<u64>() <= INLINE_REMOVAL_BYTES_MAX;
        let (mut renamed, mut failure) = (Vec::new(), None);
        for path in paths {
            let mut removed_path = path.as_os_str().to_owned();
            removed_path.push(REMOVED_SUFFIX);
            // Fall back to direct removal if the rename fails: the disk may be full, or an earlier directory
            // may still have the new name.
            if !is_small && fs::rename(path, &removed_path).is_ok() {
                renamed.push(removed_path.into());
            } else if let Err(source) = retry_if_out_of_descriptors(|| platform::remove_dir(path))
                && source.kind() != io::ErrorKind::NotFound
            {
                failure.get_or_insert(DiskError::from_io("remove directory", path, source));
            }
        }
        (renamed, failure)
    }

    /// Queues a directory that this or an earlier process has renamed for removal.
    pub(super) fn enqueue_dir(&self, path: PathBuf) {
        self.enqueue(PendingRemoval::Directory(path));
    }

    /// Waits until all queued removals are complete.
    pub(super) fn wait_for_removals(&self) {
        let thread = self.thread.lock().take();
        if let Some((sender, thread)) = thread {
            drop(sender);
            // The thread does not panic, so the result can be ignored.
            let _ = thread.join();
        }
    }

    fn enqueue(&self, removed: PendingRemoval) {
        if matches!(removed, PendingRemoval::File(..))
            && self.queued_files.fetch_add(1, Ordering::Relaxed) >= QUEUED_FILES_MAX
        {
            self.queued_files.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        let mut thread = self.thread.lock();
        if thread.is_none() {
            let (sender, queue) = channel();
            let queued_files = Arc::clone(&self.queued_files);
            let work = move || run_remover(queue, &queued_files);
            let spawned = thread::Builder::new().name("chronik-remove".to_owned()).spawn(work);
            *thread = spawned.ok().map(|spawned| (sender, spawned));
        }
        // If the thread could not be spawned, a renamed directory is removed at the next start.
        if let Some((sender, _)) = &*thread {
            let _ = sender.send(removed);
        }
    }
}

impl PendingRemoval {
    fn reclaim_space(self) {
        match self {
            PendingRemoval::File(file, handles) => {
                let since = Instant::now();
                while !handles.are_closed() && since.elapsed() < HANDLE_WAIT_MAX {
                    thread::sleep(TRUNCATE_STEP_PAUSE);
                }
                if handles.are_closed() {
                    // Any remaining space is freed when the file is closed.
                    let _ = truncate_in_steps(&file);
                }
            }
            PendingRemoval::Directory(path) => {
                // Anything that cannot be removed now is removed at the next start.
                let _ = truncate_large_files(&path).and_then(|()| platform::remove_dir(&path));
            }
        }
    }
}

fn size_of_dir(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    // On NTFS, the size in the directory entry of an open file can be outdated.
    entries.map(|entry| fs::symlink_metadata(entry.path()).map_or(0, |file| file.len())).sum()
}

/// Unlinks each large file in `dir` and truncates it in steps.
fn truncate_large_files(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.metadata()?.len() > UNTHROTTLED_BYTES_MAX {
            let file = OpenOptions::new().write(true).open(entry.path())?;
            platform::remove_file(&entry.path())?;
            truncate_in_steps(&file)?;
        }
    }
    Ok(())
}

/// Frees the space of an unlinked file in steps, as long as no other descriptor has it open. Each step is
/// synced, because otherwise the syncs of other files would wait for all the space that the file system has
/// yet to free.
fn truncate_in_steps(file: &File) -> io::Result<()> {
    let is_unlinked = platform::links_of_file(file)?.count == 0;
    let mut length = file.metadata()?.len();
    while length > 0 && is_unlinked && is_open_elsewhere(file) == Some(false) {
        length = length.saturating_sub(TRUNCATE_STEP_BYTES);
        file.set_len(length)?;
        file.sync_data()?;
        thread::sleep(TRUNCATE_STEP_PAUSE);
    }
    Ok(())
}

/// Whether `name` is a directory that was renamed for background removal.
pub(super) fn is_pending_removal(name: &str) -> bool {
    name.ends_with(REMOVED_SUFFIX)
}

fn run_remover(queue: Receiver<PendingRemoval>, queued_files: &AtomicUsize) {
    for removed in queue {
        if matches!(removed, PendingRemoval::File(..)) {
            queued_files.fetch_sub(1, Ordering::Relaxed);
        }
        removed.reclaim_space();
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::{Disk, FileDisk};

    /// Runs the steps of the removal thread directly, because no event shows that the thread has reached a file.
    #[test]
    fn removed_file_stays_intact_for_open_handles() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().canonicalize().unwrap();
        let disk = FileDisk::open(&path).unwrap();
        disk.create_dir("p").unwrap();
        let reader = disk.create("p", "a").unwrap();
        reader.append(&[bytes::Bytes::from_static(b"kept")]).unwrap();
        let file = OpenOptions::new().write(true).open(path.join("p/a")).unwrap();
        disk.remove("p", "a").unwrap();
        assert!(!RemainingHandles::for_path(&path.join("p/a")).are_closed());
        truncate_in_steps(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 4);
    }
}
