//! Entries that a leader has to read from the disk for a member far behind. A shard serves others meanwhile.

use chronik_log::ColdBytes;
use chronik_wire::types::PartitionKey;

use crate::limits;

/// Bytes of a log that the host wants in memory. Any thread may fetch them.
#[derive(Debug)]
pub struct ColdRead {
    key: PartitionKey,
    bytes: ColdBytes,
}

impl ColdRead {
    pub(super) fn new(key: PartitionKey, bytes: ColdBytes) -> ColdRead {
        ColdRead { key, bytes }
    }

    /// Waits for the disk. The host is to be told by [`Host::on_cold_read`] afterwards.
    pub fn run(&self) {
        self.bytes.prefetch(limits::COLD_READ_BYTES);
    }

    /// The partition.
    pub fn key(&self) -> PartitionKey {
        self.key
    }
}
