//! The disk of a node in an embedded cluster: either in memory, where crashes can be simulated, or a data
//! directory.

use std::path::PathBuf;
use std::sync::Arc;

use chronik_broker::DiskUser;
use chronik_log::{Disk, DiskError, DiskImage, MemDisk, UnsyncedPolicy, unclean_stop};
use parking_lot::Mutex;

use super::error::ClusterError;
use super::options::Unsynced;
use crate::system::data_dir::{DataDirLock, Durability, open_data_dir};
use crate::{limits, platform};

/// A node's disk, which outlives the node's restarts.
pub(crate) enum NodeDisk {
    Memory(MemDisk),
    /// A data directory, locked against other nodes and processes for the lifetime of the cluster.
    Files {
        disk: Arc<dyn Disk>,
        /// `None` after the cluster has stopped.
        lock: Mutex<Option<DataDirLock>>,
    },
}

impl NodeDisk {
    /// Creates an empty in-memory disk.
    pub(crate) fn in_memory() -> NodeDisk {
        NodeDisk::Memory(MemDisk::new())
    }

    /// Opens and locks a data directory, and creates it if it is missing.
    pub(crate) fn open_directory(directory: PathBuf) -> Result<NodeDisk, ClusterError> {
        // A test cluster need not survive a machine crash, so any file system will do.
        let (disk, lock) = open_data_dir(&directory, DiskUser::Node, Durability::Os)?;
        Ok(NodeDisk::Files { disk, lock: Mutex::new(Some(lock)) })
    }

    /// Returns a handle through which the node's replicas access the disk.
    pub(crate) fn handle(&self) -> Arc<dyn Disk> {
        match self {
            NodeDisk::Memory(disk) => Arc::new(disk.clone()),
            NodeDisk::Files { disk, .. } => Arc::clone(disk),
        }
    }

    /// Frees an in-memory disk, or closes and unlocks a data directory so that another cluster can use it.
    /// Called when the cluster stops or the node is removed.
    pub(crate) fn release(&self) {
        match self {
            NodeDisk::Memory(disk) => {
                let is_large = disk.used_bytes() >= limits::RETURNED_DISK_BYTES_MIN;
                disk.wipe();
                if is_large {
                    platform::return_free_memory();
                }
            }
            NodeDisk::Files { disk, lock } => {
                disk.wait_for_removals();
                lock.lock().take().iter().for_each(DataDirLock::record_clean_stop);
                // Releasing the lock has removed the journal.
                disk.wait_for_removals();
                disk.close();
            }
        }
    }

    /// Simulates the death of the node's process. Unsynced bytes are kept.
    pub(crate) fn simulate_process_kill(&self) {
        self.remove_journal();
        if let NodeDisk::Memory(disk) = self {
            disk.simulate_process_kill();
            // Unlike a server, the cluster knows that the node has lost no write. If this fails because of an
            // injected fault, the next start only suspends the node's votes.
            let _ = unclean_stop::end_unsynced_writes(disk);
        }
    }

    /// Like [`simulate_process_kill`](Self::simulate_process_kill), after a graceful shutdown.
    pub(crate) fn record_clean_stop(&self) {
        self.simulate_process_kill();
        if let NodeDisk::Files { lock, .. } = self {
            lock.lock().iter().for_each(DataDirLock::record_clean_stop);
        }
    }

    /// A data directory stays open while its node is down, and a test may change its files. Nothing would replay or
    /// revoke the journal's records then.
    fn remove_journal(&self) {
        if let NodeDisk::Files { lock, .. } = self {
            lock.lock().iter().for_each(DataDirLock::remove_journal);
        }
    }

    /// Deletes all data on the disk. A data directory itself and its lock remain.
    pub(crate) fn wipe(&self) -> Result<(), DiskError> {
        let disk = self.handle();
        disk.list_dirs()?.iter().try_for_each(|dir| disk.remove_dir(dir))
    }

    /// Returns a copy of the disk's current contents.
    ///
    /// # Errors
    /// The disk is not in memory.
    pub(crate) fn capture_image(&self) -> Result<DiskImage, ClusterError> {
        match self {
            NodeDisk::Memory(disk) => Ok(disk.capture_image()),
            NodeDisk::Files { .. } => Err(ClusterError::NotInMemory),
        }
    }

    /// Replaces the disk's contents with `image`.
    ///
    /// # Errors
    /// The disk is not in memory.
    pub(crate) fn restore(&self, image: &DiskImage) -> Result<(), ClusterError> {
        match self {
            NodeDisk::Memory(disk) => disk.restore_image(image),
            NodeDisk::Files { .. } => return Err(ClusterError::NotInMemory),
        }
        Ok(())
    }

    /// Simulates a machine crash. This has no effect on a data directory, because writes cannot be removed
    /// from the real page cache.
    pub(crate) fn simulate_machine_crash(&self, unsynced: Unsynced, seed: u64) {
        self.remove_journal();
        if let NodeDisk::Memory(disk) = self {
            disk.crash(match unsynced {
                Unsynced::Drop => UnsyncedPolicy::Drop,
                Unsynced::Torn => UnsyncedPolicy::Torn { seed },
                Unsynced::Keep => UnsyncedPolicy::Keep,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_frees_an_in_memory_disk() {
        let disk = NodeDisk::in_memory();
        let NodeDisk::Memory(memory) = &disk else { panic!("expected an in-memory disk") };
        memory.create_dir("p").unwrap();
        memory.create("p", "f").unwrap().append(&[vec![1; 5_000].into()]).unwrap();
        assert_eq!(memory.used_bytes(), 5_000);
        disk.release();
        assert_eq!(memory.used_bytes(), 0);
    }
}
