//! Helpers for the integration tests: a batch builder and a common wrapper for the two disk implementations.
#![allow(dead_code, unreachable_pub)]

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{Disk, Entry, EntryKind, FileDisk, Index, MemDisk, Offset, Term, UnsyncedPolicy};
use chronik_wire::batch::BatchBuilder;

/// Builds a batch of `count` records, of which the first has `payload` as its value.
pub fn batch(base_offset: Offset, count: i32, timestamp: i64, payload: &[u8]) -> Bytes {
    let first = BatchBuilder::new().base_offset(base_offset).record(timestamp, None, Some(payload));
    (1..count).fold(first, |batch, _| batch.record(timestamp, None, None)).build().unwrap()
}

pub fn entry(index: Index, term: Term, kind: EntryKind, data: Bytes) -> Entry {
    Entry::new(index, term, kind, data)
}

/// The storage under test, which outlives simulated restarts of the node.
pub enum Backing {
    Memory(MemDisk),
    Files(tempfile::TempDir),
}

impl Backing {
    pub fn files() -> Backing {
        Backing::Files(tempfile::tempdir().unwrap())
    }

    /// Opens the disk as a newly started process would.
    pub fn open_disk(&self) -> Arc<dyn Disk> {
        match self {
            Backing::Memory(disk) => Arc::new(disk.clone()),
            Backing::Files(root) => Arc::new(FileDisk::open(root.path()).unwrap()),
        }
    }

    /// Simulates a power cut on the in-memory disk. Real files lose nothing, as after a process kill.
    pub fn crash(&self, policy: UnsyncedPolicy) {
        if let Backing::Memory(disk) = self {
            disk.crash(policy);
        }
    }

    pub fn loses_unsynced_bytes(&self) -> bool {
        matches!(self, Backing::Memory(_))
    }
}
