//! Gives the space of large files, and of many, back on a thread of its own. Their names go at once; the file system
//! takes seconds for gigabytes, in which a serving thread would serve nobody.
//!
//! A file is truncated in steps only if it has no name left and no process has it open. Otherwise it belongs to a
//! backup, whose last link or descriptor frees the space.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::DiskError;
use super::open_files::{RemainingHandles, with_descriptor};
use super::sharing::is_open_elsewhere;

/// Bytes up to which removing does not take long.
const INLINE_REMOVAL_BYTES_MAX: u64 = 16 << 20;
/// The same for directories that go together.
const INLINE_REMOVAL_DIRS_MAX: usize = 16;
/// What is taken from a file at a time, and the pause after it.
const TRUNCATE_STEP_BYTES: u64 = 2 << 20;
const TRUNCATE_STEP_PAUSE: Duration = Duration::from_millis(2);
/// Files up to this size go without either.
const UNTHROTTLED_BYTES_MAX: u64 = 256 << 10;
/// How long a file waits for those who still read it, before it is given back in one piece behind them.
const HANDLE_WAIT_MAX: Duration = Duration::from_secs(10);
/// Files that wait for the thread, each with a descriptor. The next one is closed where it is removed, in one piece.
const QUEUED_FILES_MAX: usize = 64;
/// What the name of a directory ends with whose files go.
const REMOVED_SUFFIX: &str = ".removed";

enum PendingRemoval {
    /// Has no name any more. Closing it gives its space back.
    File(File, RemainingHandles),
    Directory(PathBuf),
}

/// The thread, from the first large removal on. Without its owner it ends when it is done.
#[derive(Debug, Default)]
pub(super) struct BackgroundRemover {
    thread: Mutex<Option<(Sender<PendingRemoval>, JoinHandle<()>)>>,
    queued_files: Arc<AtomicUsize>,
}

impl BackgroundRemover {
    /// Removes a file.
    pub(super) fn remove_file(&self, path: &Path) -> io::Result<()> {
        let large = fs::metadata(path)?.len() > INLINE_REMOVAL_BYTES_MAX;
        // One that cannot be opened is removed all the same.
        let open = if large { OpenOptions::new().write(true).open(path).ok() } else { None };
        fs::remove_file(path)?;
        if let Some(file) = open {
            self.enqueue(PendingRemoval::File(file, RemainingHandles::for_path(path)));
        }
        Ok(())
    }

    /// Takes the names of directories away, and small ones with their files. Once that is durable the others, which are
    /// returned, go to [`enqueue_dir`](Self::enqueue_dir). One that fails keeps no other; its error comes with them.
    pub(super) fn remove_dirs(&self, paths: &[PathBuf]) -> (Vec<PathBuf>, Option<DiskError>) {
        let is_small = paths.len() <= INLINE_REMOVAL_DIRS_MAX
            && paths.iter().map(|path| size_of_dir(path)).sum::<u64>() <= INLINE_REMOVAL_BYTES_MAX;
        let (mut renamed, mut failure) = (Vec::new(), None);
        for path in paths {
            let mut removed_path = path.as_os_str().to_owned();
            removed_path.push(REMOVED_SUFFIX);
            // A full disk may have no room for the new name, and an earlier directory of that name may still have it.
            if !is_small && fs::rename(path, &removed_path).is_ok() {
                renamed.push(removed_path.into());
            } else if let Err(source) = with_descriptor(|| fs::remove_dir_all(path))
                && source.kind() != io::ErrorKind::NotFound
            {
                failure.get_or_insert(DiskError::from_io("remove directory", path, source));
            }
        }
        (renamed, failure)
    }

    /// Goes on with a directory that has lost its name, here or in an earlier process.
    pub(super) fn enqueue_dir(&self, path: PathBuf) {
        self.enqueue(PendingRemoval::Directory(path));
    }

    /// Waits until all space is given back.
    pub(super) fn finish(&self) {
        let thread = self.thread.lock().take();
        if let Some((sender, thread)) = thread {
            drop(sender);
            // It does nothing that panics.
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
        // Without a thread, what is left of a directory is removed at the next start.
        if let Some((sender, _)) = &*thread {
            let _ = sender.send(removed);
        }
    }
}

impl PendingRemoval {
    fn free_space(self) {
        match self {
            PendingRemoval::File(file, handles) => {
                let since = Instant::now();
                while !handles.are_closed() && since.elapsed() < HANDLE_WAIT_MAX {
                    thread::sleep(TRUNCATE_STEP_PAUSE);
                }
                if handles.are_closed() {
                    // What is left goes when the file is closed.
                    let _ = truncate_in_steps(&file);
                }
            }
            PendingRemoval::Directory(path) => {
                // What cannot be removed now is removed at the next start.
                let _ = truncate_large_files(&path).and_then(|()| fs::remove_dir_all(&path));
            }
        }
    }
}

fn size_of_dir(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.map(|entry| entry.metadata().map_or(0, |file| file.len())).sum()
}

/// Those that are worth a pause.
fn truncate_large_files(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.metadata()?.len() > UNTHROTTLED_BYTES_MAX {
            let file = OpenOptions::new().write(true).open(entry.path())?;
            fs::remove_file(entry.path())?;
            truncate_in_steps(&file)?;
        }
    }
    Ok(())
}

/// Takes the space of a file a piece at a time. Each is synced, since others who sync wait for all that a file system
/// has to give back at that moment.
fn truncate_in_steps(file: &File) -> io::Result<()> {
    let metadata = file.metadata()?;
    let mut length = metadata.len();
    while length > 0 && metadata.nlink() == 0 && is_open_elsewhere(file) == Some(false) {
        length = length.saturating_sub(TRUNCATE_STEP_BYTES);
        file.set_len(length)?;
        file.sync_data()?;
        thread::sleep(TRUNCATE_STEP_PAUSE);
    }
    Ok(())
}

/// Whether a directory is one whose files go.
pub(super) fn is_pending_removal(name: &str) -> bool {
    name.ends_with(REMOVED_SUFFIX)
}

fn run_remover(queue: Receiver<PendingRemoval>, queued_files: &AtomicUsize) {
    for removed in queue {
        if matches!(removed, PendingRemoval::File(..)) {
            queued_files.fetch_sub(1, Ordering::Relaxed);
        }
        removed.free_space();
    }
}
