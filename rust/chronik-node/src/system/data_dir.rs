//! A node's data directory: creating it, locking it against other nodes, and the durability of writes to it.

use std::fmt;
use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Arc;

use chronik_broker::{DiskUser, replay_journal};
use chronik_log::journal::JournalConfig;
use chronik_log::{Disk, DiskError, FileDisk, LogError, ReadOnlyDisk, read_levels, unclean_stop};
use chronik_replica::limits::PREALLOCATED_RESERVE_BYTES;

use super::directory_contents::DirectoryContents;
use super::fork::DirectoryClaim;
use super::journal_thread::JournalThread;
use crate::error::NodeError;
use crate::limits;
use crate::platform::{create_private_directory, create_private_file};

/// Whether a record is synced to disk before it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Durability {
    /// A quorum has synced the record before the acknowledgement. An in-memory disk syncs instantly, but in
    /// the same order.
    #[default]
    Fsync,
    /// A quorum has written the record, and the operating system syncs it later.
    Os,
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Durability::Fsync => "fsync",
            Durability::Os => "os",
        })
    }
}

/// Keeps a data directory locked until it is dropped and the journal thread, which writes to the directory, has stopped.
#[derive(Debug)]
pub(crate) struct DataDirLock {
    journal_thread: JournalThread,
    disk: Arc<dyn Disk>,
    _file_lock: Arc<FileLock>,
}

impl DataDirLock {
    /// Syncs the journal's records to their segments and removes it.
    pub(crate) fn remove_journal(&self) {
        self.journal_thread.remove_journal();
    }

    /// Syncs what a node with durability `os` has written, so that its next start can trust the logs. The node's
    /// threads must have stopped.
    pub(crate) fn record_clean_stop(&self) {
        if let Err(error) = unclean_stop::sync_logs_and_end_unsynced_writes(&*self.disk) {
            tracing::warn!(%error, "cannot sync the logs; the next start will treat this stop as unclean");
        }
    }
}

/// An exclusive lock on a data directory. It also registers the directory in `fork`, so that a forked child
/// does not keep it locked.
#[derive(Debug)]
struct FileLock {
    file: File,
    _claim: DirectoryClaim,
}

impl Drop for FileLock {
    /// Unlocks explicitly. Merely closing the file would leave the lock held by a recently forked child until
    /// that child has closed its copy of the descriptor.
    fn drop(&mut self) {
        let _ = self.file.unlock();
    }
}

/// Checks, without writing anything, that this release can use a path as a data directory.
pub(crate) fn check_data_dir(directory: &Path) -> Result<(), String> {
    // Other errors in the node's identity file are reported when the node opens it.
    if let Err(error @ LogError::UnsupportedLevel { .. }) = read_levels(&ReadOnlyDisk::new(directory)) {
        return Err(error.to_string());
    }
    if DirectoryContents::of(directory) == DirectoryContents::ApacheKafka {
        return Err(DirectoryContents::KAFKA_ERROR.to_owned());
    }
    match directory.symlink_metadata() {
        Ok(_) if !directory.is_dir() => {
            Err("not a directory; move the existing file, or choose another directory".to_owned())
        }
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            Err(DiskError::from_io("create", directory, error).to_string())
        }
        _ => Ok(()),
    }
}

/// Opens a data directory: creates it, locks it, replays its journal, and returns its disk and the lock.
pub(crate) fn open_data_dir(
    directory: &Path,
    user: DiskUser,
    durability: Durability,
) -> Result<(Arc<dyn Disk>, DataDirLock), NodeError> {
    let failed =
        |problem: String| NodeError::DataDirectory { path: directory.display().to_string(), problem };
    let failed_at = |action: &'static str, path: &Path, source: io::Error| {
        failed(DiskError::from_io(action, path, source).to_string())
    };
    check_data_dir(directory).map_err(failed)?;
    create_private_directory(directory).map_err(|source| failed_at("create", directory, source))?;
    let claim = DirectoryClaim::new(directory).map_err(|source| failed_at("open", directory, source))?;
    let path = directory.join("lock");
    let lock = create_private_file(&path).map_err(|source| failed_at("write", &path, source))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return Err(failed(
                "in use by another node or a backup; stop that process or choose another directory"
                    .to_owned(),
            ));
        }
        Err(TryLockError::Error(error)) => return Err(failed_at("lock", &path, error)),
    }
    let lock = Arc::new(FileLock { file: lock, _claim: claim });
    let disk = FileDisk::open(directory).map_err(|error| failed(error.to_string()))?;
    if !disk.supports_directory_sync() && durability == Durability::Fsync {
        return Err(failed(
            "its file system cannot sync directories, so a machine crash could lose acknowledged records; use a local \
             file system such as ext4 or XFS, or accept that risk with --durability os"
                .to_owned(),
        ));
    }
    let disk: Arc<dyn Disk> = Arc::new(disk);
    let appends = replay_journal(&disk, user).map_err(|error| failed(error.to_string()))?;
    if appends > 0 {
        tracing::info!(path = %directory.display(), appends, "restored recent writes from the journal");
    }
    // After a crash, the reserve still includes what the replay did not need. A new journal adds its own part.
    let surplus_bytes = disk.reserved_bytes().saturating_sub(PREALLOCATED_RESERVE_BYTES);
    if surplus_bytes > 0 {
        disk.release_reserved(surplus_bytes);
    }
    let (disk, thread) = JournalThread::start(
        disk,
        directory,
        JournalConfig::default(),
        limits::JOURNAL_CHECKPOINT_INTERVAL,
        Arc::clone(&lock),
    )
    .map_err(|source| NodeError::System { what: "a thread", source })?;
    let disk: Arc<dyn Disk> = Arc::new(disk);
    Ok((Arc::clone(&disk), DataDirLock { journal_thread: thread, disk, _file_lock: lock }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn dropping_the_lock_unlocks_despite_a_duplicated_descriptor() {
        let directory = tempfile::tempdir().unwrap();
        let (_, lock) = open_data_dir(directory.path(), DiskUser::Node, Durability::Fsync).unwrap();
        let copy = lock._file_lock.file.try_clone().unwrap();
        assert!(open_data_dir(directory.path(), DiskUser::Node, Durability::Fsync).is_err());
        drop(lock);
        open_data_dir(directory.path(), DiskUser::Node, Durability::Fsync).unwrap();
        drop(copy);
    }

    #[test]
    fn file_in_the_path_of_a_data_directory_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notes");
        fs::write(&path, "mine").unwrap();
        let open_error =
            |path: &Path| open_data_dir(path, DiskUser::Node, Durability::Fsync).err().unwrap().to_string();
        assert!(open_error(&path).contains("not a directory; move the existing file"));
        let below = path.join("node-1");
        assert!(open_error(&below).contains(&format!("cannot create {}: Not a directory", below.display())));
    }

    #[test]
    fn directory_of_a_newer_release_is_rejected_before_any_write() {
        use chronik_wire::level::Level;
        use chronik_wire::types::{DirectoryId, NodeId};

        let directory = tempfile::tempdir().unwrap();
        let disk = Arc::new(FileDisk::open(directory.path()).unwrap());
        let mut identity = chronik_log::NodeIdentity::open(disk, DirectoryId(1), NodeId(1)).unwrap();
        identity.raise_levels(chronik_log::StoredLevels::at(Level(99))).unwrap();
        let error =
            open_data_dir(directory.path(), DiskUser::Node, Durability::Fsync).err().unwrap().to_string();
        assert!(error.contains("the data requires cluster level 99"), "{error}");
        assert!(!directory.path().join("lock").exists());
    }

    #[test]
    fn locked_data_directory_cannot_be_opened_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/node-1");
        let first = open_data_dir(&path, DiskUser::Node, Durability::Fsync).unwrap();
        let second = open_data_dir(&path, DiskUser::Node, Durability::Fsync).err().unwrap();
        assert!(second.to_string().contains("in use by another node"), "{second}");
        drop(first);
        assert!(open_data_dir(&path, DiskUser::Node, Durability::Fsync).is_ok());
    }
}
