//! The disk as the log sees it: directories of files that grow at the end, a few of them written in place.
//!
//! Two implementations: [`MemDisk`], which knows synced from unsynced bytes and takes faults, and
//! [`FileDisk`] over the operating system's files. The log holds `Arc<dyn Disk>` and knows neither. [`ReadOnlyDisk`] is
//! for programs that only look.
//!
//! What the log relies on, and both implementations give: an append is all or nothing when the disk is full;
//! `sync` makes a file's bytes durable, `sync_dir` its name; the operations on one directory become durable in
//! the order they were made (journaling file systems do so); a write inside one 512-byte sector is not torn, and
//! bytes that never arrived read as zeros, never as those of another file.

mod directory_syncs;
mod error;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod file;
mod mem;
mod non_blocking;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod open_files;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod read_only;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod removal;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod reserve;
#[allow(clippy::disallowed_methods, reason = "this module performs file I/O")]
mod sharing;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

pub(crate) use error::is_out_of_descriptors;
pub use error::{DiskError, DiskFullCause};
pub use file::FileDisk;
pub use mem::{BitFlip, DiskFault, DiskImage, FaultPlan, FileScope, MemDisk, UnsyncedPolicy};
pub use non_blocking::{ColdBytes, read_non_blocking};
pub use open_files::limit_open_files;
pub use read_only::ReadOnlyDisk;

/// The names that an open file has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// Only the name by which it was opened.
    Exclusive,
    /// Other hard links too, such as those of a backup.
    Shared,
    /// It no longer has the name by which it was opened.
    Deleted,
}

/// An open file. Shared with the disk thread, which syncs it and records the last segment in the state file.
///
/// Overwriting and truncating never change what other hard links show. A caller that appends checks
/// [`link_state`](DiskFile::link_state) first.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Current length, bytes.
    fn len(&self) -> u64;

    /// Whether the file holds nothing.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends the pieces as one write and returns the position of the first. All or nothing: after
    /// [`DiskError::Full`] the file is as it was.
    fn append(&self, buffers: &[Bytes]) -> Result<u64, DiskError>;

    /// Overwrites bytes in place, or extends the file; a gap reads as zeros.
    fn write_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError>;

    /// The same for bytes that nothing rests on: nobody needs to hear of it if the system fails to write them later.
    /// Returns false without writing if the file has another hard link, because such bytes are not worth a copy.
    fn write_best_effort_at(&self, position: u64, bytes: &[u8]) -> Result<bool, DiskError> {
        self.write_at(position, bytes).map(|()| true)
    }

    /// Reads at least `at_least` bytes, and up to `at_most` if they are at hand without a copy or a second
    /// request. Fails when the file ends before `at_least`.
    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError>;

    /// Cuts the file to `length` bytes.
    fn truncate(&self, length: u64) -> Result<(), DiskError>;

    /// The names of the file. Cheap enough for every append, because a change may be noticed up to a second late.
    fn link_state(&self) -> LinkState {
        LinkState::Exclusive
    }

    /// Continues on a private copy if the file has other hard links or readers, so that a truncation that follows needs
    /// no space.
    fn unshare(&self) -> Result<(), DiskError> {
        Ok(())
    }

    /// Makes the bytes durable. The first failure sticks: every later write and sync fails too, since the
    /// operating system may have forgotten which bytes it could not write.
    fn sync(&self) -> Result<(), DiskError>;
}

/// A place with directories, one per partition, of named files.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Names of all directories, sorted.
    fn list_dirs(&self) -> Result<Vec<String>, DiskError>;

    /// Names of the files of a directory, sorted; none if it does not exist.
    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError>;

    /// Creates a directory unless it exists.
    fn create_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Removes a directory and its files, durably. No error if there is none.
    fn remove_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// The same with several, for the price of one sync.
    fn remove_dirs(&self, dirs: &[String]) -> Result<(), DiskError> {
        dirs.iter().try_for_each(|dir| self.remove_dir(dir))
    }

    /// Creates an empty file. Fails if it exists.
    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// Creates an empty file, in place of what an interrupted write may have left under that name.
    fn create_or_replace(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        match self.create(dir, name) {
            Err(DiskError::AlreadyExists { .. }) => {
                self.remove(dir, name)?;
                self.create(dir, name)
            }
            created => created,
        }
    }

    /// Opens a file that exists.
    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError>;

    /// Removes a file.
    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError>;

    /// Renames a file over another one, or to a new name.
    fn rename(&self, dir: &str, from: &str, to: &str) -> Result<(), DiskError>;

    /// Makes the directory durable: itself, and the names created, renamed and removed in it.
    fn sync_dir(&self, dir: &str) -> Result<(), DiskError>;

    /// Waits until the space of all that was removed is given back, which may take longer than the removal.
    fn finish_removals(&self) {}

    /// Gives back the descriptors that the disk keeps for itself, when no log is on it any more.
    fn close(&self) {}

    /// Bytes that can still be written; `None` if there is no bound.
    fn available_bytes(&self) -> Result<Option<u64>, DiskError>;

    /// Sets so many bytes aside in all, where other programs may take the rest.
    fn reserve(&self, _bytes: u64) -> Result<(), DiskError> {
        Ok(())
    }

    /// Bytes that are set aside; they are not among the available ones.
    fn reserved_bytes(&self) -> u64 {
        0
    }

    /// Makes so many of them available, or what is left. False if that is nothing.
    fn release_reserved(&self, _bytes: u64) -> bool {
        false
    }

    /// Size of the volume; `None` if there is none.
    fn volume_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(None)
    }
}
