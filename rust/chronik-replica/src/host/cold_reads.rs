//! Prefetches the entries that a leader must read from disk for a lagging follower. The read runs on another
//! thread, so that it does not block the shard (see `storage`).

use std::sync::Arc;

use chronik_log::ColdBytes;
use chronik_wire::types::PartitionKey;

use crate::disk_stalls::DiskMonitor;
use crate::limits;

/// A job that loads a byte range of a log into the page cache. It can run on any thread.
#[derive(Debug)]
pub struct ColdRead {
    key: PartitionKey,
    bytes: ColdBytes,
    monitor: Arc<DiskMonitor>,
}

impl ColdRead {
    pub(super) fn new(key: PartitionKey, bytes: ColdBytes, monitor: &Arc<DiskMonitor>) -> ColdRead {
        ColdRead { key, bytes, monitor: Arc::clone(monitor) }
    }

    /// Reads the bytes, blocking on the disk. Afterwards the caller must call
    /// [`Host::on_cold_read_done`](super::Host::on_cold_read_done).
    pub fn run(&self) {
        self.monitor.prefetch(&self.bytes, limits::COLD_READ_BYTES);
    }

    pub fn key(&self) -> PartitionKey {
        self.key
    }
}
