//! The storage abstraction of the log: directories of files that are appended to or, in a few cases,
//! overwritten in place.
//!
//! The log holds an `Arc<dyn Disk>`. [`FileDisk`] uses the operating system's files. [`MemDisk`] is in
//! memory, tracks which bytes are synced, and supports fault injection. [`ReadOnlyDisk`] is for inspection
//! tools and scrubbing.
//!
//! The log relies on these guarantees, which both writable implementations provide:
//! - An append to a full disk is all or nothing.
//! - `sync` makes a file's bytes durable, and `sync_dir` makes its name durable.
//! - The operations on one directory become durable in order, as on journaling file systems.
//! - A write within one 512-byte sector is never torn.
//! - Bytes that never reached the disk read as zeros, never as the data of another file.

mod derived_file;
mod directory_syncs;
mod error;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod file;
mod mem;
mod non_blocking;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod open_files;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod pins;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod platform;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod read_only;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod reading;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod removal;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod reserve;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod sharing;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod uncached;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

pub(crate) use derived_file::{DerivedFile, reject_change};
pub use error::{DiskError, DiskFullCause};
pub use file::FileDisk;
pub use mem::{BitFlip, DiskFault, DiskImage, FaultPlan, FileScope, MemDisk, UnsyncedPolicy};
pub use non_blocking::{ColdBytes, read_non_blocking};
pub use open_files::limit_open_files;
pub(crate) use platform::is_out_of_descriptors;
pub use read_only::ReadOnlyDisk;

/// The suffix of files that are still being written. Recovery removes such files.
pub(crate) const TEMPORARY_SUFFIX: &str = ".tmp";

/// The hard link state of an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// The file has only the name under which it was opened.
    Exclusive,
    /// The file has other hard links too, for example in a backup.
    Shared,
    /// The file no longer has the name under which it was opened.
    Deleted,
}

/// An open file. It is shared with the disk thread, which syncs it and, if it is a log's state file, writes
/// to it which segment is the newest.
///
/// Overwriting and truncating never change the content seen through other hard links. Appending does, so a
/// caller that appends checks [`hard_link_state`](DiskFile::hard_link_state) first.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Returns the current length in bytes.
    fn len(&self) -> u64;

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends the buffers as one write and returns the position of its first byte. After
    /// [`DiskError::Full`], the file is unchanged.
    fn append(&self, buffers: &[Bytes]) -> Result<u64, DiskError>;

    /// Works like [`append`](DiskFile::append), but the bytes may stay in memory until a later write or the next sync. Until
    /// then, the death of the process loses them, and only handles from the same [`Disk`] can read them.
    fn append_buffered(&self, buffers: &[Bytes]) -> Result<u64, DiskError> {
        self.append(buffers)
    }

    /// Returns the size of the buffered appends that are still in memory.
    fn unwritten_bytes(&self) -> usize {
        0
    }

    /// Overwrites bytes in place, extending the file if necessary. A gap reads as zeros.
    fn write_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError>;

    /// Works like [`write_at`](DiskFile::write_at), for bytes that need not become durable: a later writeback
    /// error may go unreported. Returns false without writing if the file has another hard link, because such
    /// bytes are not worth copying the file.
    fn write_best_effort_at(&self, position: u64, bytes: &[u8]) -> Result<bool, DiskError> {
        self.write_at(position, bytes).map(|()| true)
    }

    /// Works like [`write_at`](DiskFile::write_at), but bypasses the page cache where that is supported and the
    /// position, the length and the buffer are aligned to blocks. It must not run concurrently with a read.
    fn write_uncached_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.write_at(position, bytes)
    }

    /// Works like [`write_uncached_at`](DiskFile::write_uncached_at) within the file, and blocks until those bytes are
    /// durable. Earlier writes need not become durable.
    fn write_durably_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.write_uncached_at(position, bytes)?;
        self.sync()
    }

    /// Reads at least `at_least` bytes, and up to `at_most` if that needs no extra copy or I/O request. Fails
    /// if the file ends before `at_least` bytes.
    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError>;

    /// Truncates the file to `length` bytes.
    fn truncate(&self, length: u64) -> Result<(), DiskError>;

    /// Returns the file's hard link state. The result may be up to a second old, which makes the call cheap
    /// enough for every append.
    fn hard_link_state(&self) -> LinkState {
        LinkState::Exclusive
    }

    /// Switches to a private copy if the file has other hard links or readers, so that a following truncation
    /// needs no free space.
    fn copy_if_shared(&self) -> Result<(), DiskError> {
        Ok(())
    }

    /// Starts to write the file's modified bytes to the device without waiting, so that a following
    /// [`sync`](DiskFile::sync) has less to wait for. That sync reports any error.
    fn start_writeback(&self) {}

    /// Makes the file's bytes durable. After one failure, all later writes and syncs fail too, because the
    /// operating system may no longer know which bytes it failed to write.
    fn sync(&self) -> Result<(), DiskError>;
}

/// Makes appends and votes durable without syncing their files. The `journal` module implements it.
pub trait AppendJournal {
    /// Queues a copy of the bytes that were appended at `position` to `file`, whose path is `DIRECTORY/NAME`. The file's
    /// name and all its earlier bytes must be durable. Returns `None` if the caller must sync the file instead.
    fn queue(
        &self,
        path: String,
        file: &Arc<dyn DiskFile>,
        position: u64,
        chunks: Vec<Bytes>,
    ) -> Option<PendingCommit>;

    /// Queues the term and the vote that were written to `file`, the state file of `dir`. An earlier state must be durable
    /// in it. Returns `None` if the caller must sync the file instead.
    fn queue_vote(
        &self,
        dir: &str,
        file: &Arc<dyn DiskFile>,
        term: crate::Term,
        vote: u64,
    ) -> Option<PendingCommit>;

    /// Writes the [buffered](DiskFile::append_buffered) appends of the files in `dir`.
    fn flush_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Blocks until the files in `dir` are durable without the journal, and no replay can change them. It must be called
    /// before queued bytes are replaced.
    fn revoke(&self, dir: &str) -> Result<(), DiskError>;
}

/// A call that blocks until queued appends are durable. It can be repeated after an error.
pub type PendingCommit = Box<dyn Fn() -> Result<(), DiskError> + Send + Sync>;

/// A call that opens a [pinned](Disk::pin) file for reading.
pub type PinnedFile = Arc<dyn Fn() -> Result<Arc<dyn DiskFile>, DiskError> + Send + Sync>;

/// A set of directories, one per partition, that contain named files.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Returns the sorted names of all directories.
    fn list_dirs(&self) -> Result<Vec<String>, DiskError>;

    /// Returns the sorted names of the files in `dir`, or an empty list if `dir` does not exist.
    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError>;

    /// Creates a directory unless it exists.
    fn create_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Durably removes a directory and its files. A missing directory is not an error.
    fn remove_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Durably removes several directories with a single sync.
    fn remove_dirs(&self, dirs: &[String]) -> Result<(), DiskError> {
        dirs.iter().try_for_each(|dir| self.remove_dir(dir))
    }

    /// Creates an empty file. Fails if it exists.
    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// Creates an empty file, replacing any file of that name that an interrupted write left.
    fn create_or_replace(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        match self.create(dir, name) {
            Err(DiskError::AlreadyExists { .. }) => {
                self.remove(dir, name)?;
                self.create(dir, name)
            }
            created => created,
        }
    }

    /// Opens an existing file.
    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// Keeps a file readable until the result is dropped, even if the file is removed or replaced meanwhile. Errors
    /// are reported when the file is opened.
    fn pin(&self, dir: &str, name: &str) -> PinnedFile {
        pin_opened(self, dir, name)
    }

    /// Returns the size of the removed files that pins keep on the volume.
    fn pinned_bytes(&self) -> u64 {
        0
    }

    /// Returns a read-only view whose reads bypass the page cache, or `None` if the disk has no such cache.
    fn uncached_view(&self) -> Option<Arc<dyn Disk>> {
        None
    }

    /// Returns the journal that the logs on this disk share, if they do.
    fn journal(&self) -> Option<&dyn AppendJournal> {
        None
    }

    /// Removes a file.
    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError>;

    /// Renames a file, replacing `to` if it exists.
    fn rename(&self, dir: &str, from: &str, to: &str) -> Result<(), DiskError>;

    /// Puts a file into the directory `to_dir` too, where later changes to the original do not affect it. A disk
    /// without hard links copies the file.
    fn duplicate(&self, dir: &str, name: &str, to_dir: &str) -> Result<(), DiskError> {
        copy_readable(&*self.open(dir, name)?, &*self.create(to_dir, name)?)
    }

    /// Makes the directory itself durable, along with all file creations, renames and removals in it.
    fn sync_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Syncs files of this disk, even if some of them fail.
    fn sync_files(&self, files: &[Arc<dyn DiskFile>]) -> Result<(), DiskError> {
        sync_each(files)
    }

    /// Waits until the space of all removed files is freed, which may happen in the background.
    fn wait_for_removals(&self) {}

    /// Closes the descriptors that the disk holds for its own use. Call it when no log uses the disk any
    /// more.
    fn close(&self) {}

    /// Returns the free space in bytes, or `None` if it is unlimited.
    fn available_bytes(&self) -> Result<Option<u64>, DiskError>;

    /// Grows the disk reserve to the given total size. The reserve is space that other programs on the volume
    /// cannot use up.
    fn grow_reserve(&self, _bytes: u64) -> Result<(), DiskError> {
        Ok(())
    }

    /// Returns the size of the disk reserve, which is not included in the available bytes.
    fn reserved_bytes(&self) -> u64 {
        0
    }

    /// Releases up to the given number of bytes from the reserve. Returns false if nothing was released.
    fn release_reserved(&self, _bytes: u64) -> bool {
        false
    }

    /// Returns the total size of the volume, or `None` if the disk has no volume.
    fn volume_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(None)
    }
}

/// Pins a file by keeping it open.
pub(crate) fn pin_opened(disk: &(impl Disk + ?Sized), dir: &str, name: &str) -> PinnedFile {
    let (file, path) = (disk.open(dir, name).map_err(|error| error.to_string()), format!("{dir}/{name}"));
    Arc::new(move || {
        file.clone().map_err(|cause| DiskError::from_io("pin", path.as_ref(), std::io::Error::other(cause)))
    })
}

fn sync_each(files: &[Arc<dyn DiskFile>]) -> Result<(), DiskError> {
    files.iter().map(|file| file.sync()).reduce(Result::and).unwrap_or(Ok(()))
}

/// Durably copies a file into an empty one. The unreadable parts become zeros.
fn copy_readable(from: &dyn DiskFile, to: &dyn DiskFile) -> Result<(), DiskError> {
    while to.len() < from.len() {
        let length = (from.len() - to.len()).min(crate::limits::LOOKUP_WINDOW_BYTES as u64) as usize;
        let bytes = match from.read_at(to.len(), length, length) {
            Err(error) if error.is_unreadable() => vec![0; length].into(),
            bytes => bytes?,
        };
        to.append(&[bytes])?;
    }
    to.sync()
}

/// Returns the [uncached view](Disk::uncached_view) of `disk`, or else `disk` itself.
pub(crate) fn uncached_view_of(disk: &Arc<dyn Disk>) -> Arc<dyn Disk> {
    disk.uncached_view().unwrap_or_else(|| Arc::clone(disk))
}
