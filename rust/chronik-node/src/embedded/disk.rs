//! The disks of a cluster's nodes: in memory, where a crash is a method call, or folders of files.

use std::path::PathBuf;
use std::sync::Arc;

use chronik_log::{Disk, DiskError, DiskImage, MemDisk, UnsyncedPolicy};
use parking_lot::Mutex;

use super::error::ClusterError;
use super::options::Unsynced;
use crate::system::data_dir::{DataDirLock, open_data_dir};

/// A node's disk. It outlives the node's restarts.
pub(crate) enum NodeDisk {
    /// In memory.
    Memory(MemDisk),
    /// A folder, locked against a second process while the cluster lives.
    Files {
        /// The disk.
        disk: Arc<dyn Disk>,
        /// Held until the cluster stops.
        lock: Mutex<Option<DataDirLock>>,
    },
}

impl NodeDisk {
    /// An empty disk in memory.
    pub(crate) fn in_memory() -> NodeDisk {
        NodeDisk::Memory(MemDisk::new())
    }

    /// The disk in `directory`, created if missing.
    pub(crate) fn open_directory(directory: PathBuf) -> Result<NodeDisk, ClusterError> {
        let (disk, lock) = open_data_dir(&directory)?;
        Ok(NodeDisk::Files { disk, lock: Mutex::new(Some(lock)) })
    }

    /// What replicas use.
    pub(crate) fn handle(&self) -> Arc<dyn Disk> {
        match self {
            NodeDisk::Memory(disk) => Arc::new(disk.clone()),
            NodeDisk::Files { disk, .. } => Arc::clone(disk),
        }
    }

    /// The cluster has stopped: another one may have the folder, and the memory is given back.
    pub(crate) fn release(&self) {
        match self {
            NodeDisk::Memory(disk) => disk.wipe(),
            NodeDisk::Files { disk, lock } => {
                disk.finish_removals();
                disk.close();
                *lock.lock() = None;
            }
        }
    }

    /// The process died, the machine lives on: unsynced bytes survive.
    pub(crate) fn kill(&self) {
        if let NodeDisk::Memory(disk) = self {
            disk.kill();
        }
    }

    /// Everything on the disk is lost. The folder and its lock stay.
    pub(crate) fn wipe(&self) -> Result<(), DiskError> {
        let disk = self.handle();
        disk.list_dirs()?.iter().try_for_each(|dir| disk.remove_dir(dir))
    }

    /// What is on it now.
    ///
    /// # Errors
    /// It is a folder of files.
    pub(crate) fn image(&self) -> Result<DiskImage, ClusterError> {
        match self {
            NodeDisk::Memory(disk) => Ok(disk.image()),
            NodeDisk::Files { .. } => Err(ClusterError::NotInMemory),
        }
    }

    /// Holds what an image holds from now on.
    ///
    /// # Errors
    /// It is a folder of files.
    pub(crate) fn restore(&self, image: &DiskImage) -> Result<(), ClusterError> {
        match self {
            NodeDisk::Memory(disk) => disk.restore(image),
            NodeDisk::Files { .. } => return Err(ClusterError::NotInMemory),
        }
        Ok(())
    }

    /// The machine died. Files cannot lose what the operating system has taken: there it is the same as a kill.
    pub(crate) fn crash(&self, unsynced: Unsynced, seed: u64) {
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
