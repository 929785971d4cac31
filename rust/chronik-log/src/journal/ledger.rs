//! The journal's state in memory: the queued records, the used part of the ring, and the segments that depend on it.
//! This module performs no I/O.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::format::{self, Checkpoint};
use super::unwritten::total_bytes;
use crate::disk::DiskFile;

/// Appends leave this fraction of the ring free for revocations.
const RESERVED_FRACTION: u64 = 8;

/// A segment or state file for which a replay may find records.
struct JournaledSegment {
    /// The first sector of the commit with its newest record.
    last_commit: u64,
    /// Kept open, so that its sync reports any writeback error. `None` after the file was removed.
    file: Option<Arc<dyn DiskFile>>,
}

pub(super) struct Ledger {
    checkpoint: Checkpoint,
    /// The first sector of the next commit, which identifies that commit.
    next_commit: u64,
    queued: Vec<Bytes>,
    queued_bytes: usize,
    /// Each entry has a record in the ring, which bounds their number.
    by_path: BTreeMap<String, JournaledSegment>,
    is_closed: bool,
}

impl Ledger {
    pub(super) fn new(checkpoint: Checkpoint) -> Ledger {
        Ledger {
            checkpoint,
            next_commit: checkpoint.first_sector,
            queued: Vec::new(),
            queued_bytes: 0,
            by_path: BTreeMap::new(),
            is_closed: false,
        }
    }

    /// Rejects all further appends. Revocations are still accepted.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Whether the journal should be removed or checkpointed.
    pub(super) fn needs_maintenance(&self) -> bool {
        self.is_closed || self.used_sectors(0) >= self.checkpoint.ring_sectors / 2
    }

    /// Queues the record of a write to `file`, and returns its commit. Returns `None` if the journal is closed or full.
    pub(super) fn queue_write(
        &mut self,
        path: String,
        file: &Arc<dyn DiskFile>,
        header: Bytes,
        chunks: Vec<Bytes>,
    ) -> Option<u64> {
        if self.is_closed {
            return None;
        }
        let commit = self.queue(header, chunks, self.checkpoint.ring_sectors / RESERVED_FRACTION)?;
        self.by_path.insert(path, JournaledSegment { last_commit: commit, file: Some(Arc::clone(file)) });
        Some(commit)
    }

    /// Queues a revocation and returns its commit, or `None` if the ring is full.
    pub(super) fn queue_revocation(&mut self, dir: &str) -> Option<u64> {
        self.queue(format::encode_revoke(dir), Vec::new(), 0)
    }

    fn queue(&mut self, header: Bytes, data: Vec<Bytes>, reserved_sectors: u64) -> Option<u64> {
        let bytes = header.len() + total_bytes(&data);
        if self.used_sectors(bytes) + reserved_sectors > self.checkpoint.ring_sectors {
            return None;
        }
        self.queued_bytes += bytes;
        self.queued.push(header);
        self.queued.extend(data);
        Some(self.next_commit)
    }

    fn used_sectors(&self, additional_bytes: usize) -> u64 {
        self.next_commit - self.checkpoint.first_sector
            + format::sectors_for(self.queued_bytes + additional_bytes)
    }

    /// Returns the sectors and the payload of the next commit. Later records belong to the one after it.
    pub(super) fn take_commit(&mut self) -> (Range<u64>, Vec<Bytes>) {
        let first = self.next_commit;
        self.next_commit += format::sectors_for(std::mem::take(&mut self.queued_bytes));
        // Unlike `mem::take`, this keeps the capacity of the queue for the next commit.
        (first..self.next_commit, self.queued.split_off(0))
    }

    /// Whether a replay may find records for a path that starts with `prefix`.
    pub(super) fn has_records(&mut self, prefix: &str) -> bool {
        self.with_prefix(prefix).next().is_some()
    }

    /// Returns the segments with records whose path starts with `prefix`.
    pub(super) fn segments(&mut self, prefix: &str) -> Vec<Arc<dyn DiskFile>> {
        self.with_prefix(prefix).filter_map(|segment| segment.file.clone()).collect()
    }

    /// Gives up the handles of removed segments. Their records must still be revoked before a name is reused.
    pub(super) fn take_segments(&mut self, prefix: &str) -> Vec<Arc<dyn DiskFile>> {
        self.with_prefix(prefix).filter_map(|segment| segment.file.take()).collect()
    }

    fn with_prefix(&mut self, prefix: &str) -> impl Iterator<Item = &mut JournaledSegment> {
        let following = self.by_path.range_mut(prefix.to_owned()..);
        following.map_while(move |(path, segment)| path.starts_with(prefix).then_some(segment))
    }

    /// Records that the revocation of the paths that start with `prefix` is durable.
    pub(super) fn on_revoked(&mut self, prefix: &str) {
        self.by_path.retain(|path, _| !path.starts_with(prefix));
    }

    pub(super) fn checkpoint(&self) -> Checkpoint {
        self.checkpoint
    }

    /// Records that a checkpoint is durable, which frees the sectors before it.
    pub(super) fn on_checkpoint(&mut self, checkpoint: Checkpoint) {
        self.checkpoint = checkpoint;
        self.by_path.retain(|_, segment| segment.last_commit >= checkpoint.first_sector);
    }
}
