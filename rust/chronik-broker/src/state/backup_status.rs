//! What a node's metrics show about backups.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{OnceLock, Weak};

use chronik_log::Disk;

/// The backups since the node started.
#[derive(Debug, Default)]
pub struct BackupStatus {
    last_success_ms: AtomicI64,
    /// The node's disk, from the first backup on.
    pub(crate) disk: OnceLock<Weak<dyn Disk>>,
}

impl BackupStatus {
    /// Returns when the last complete backup ended, in milliseconds since the Unix epoch, or 0.
    pub fn last_success_ms(&self) -> i64 {
        self.last_success_ms.load(Ordering::Relaxed)
    }

    /// Returns the size of the deleted files that running backups keep.
    pub fn pinned_bytes(&self) -> u64 {
        self.disk.get().and_then(Weak::upgrade).map_or(0, |disk| disk.pinned_bytes())
    }

    pub(crate) fn record_success(&self, wall_ms: i64) {
        self.last_success_ms.store(wall_ms, Ordering::Relaxed);
    }
}
