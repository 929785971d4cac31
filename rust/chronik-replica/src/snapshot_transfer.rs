//! The parts of a chunked snapshot transfer that are independent of Raft: the snapshot id, the reassembly of
//! chunks, and the memory budget.
//!
//! The protocol is described in `replica/incoming_snapshot`.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use chronik_log::{Index, Snapshot};
use chronik_mutants::{Mutant, is_injected};

use crate::limits;
use crate::memory::{MemoryBudget, MemoryUse};

/// Identifies an encoded snapshot by its content, so that a transfer can continue under another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotId {
    /// The last entry that the snapshot covers.
    pub index: Index,
    /// Length of the encoded snapshot, in bytes.
    pub length: usize,
    /// The CRC from the snapshot's header.
    pub crc: u32,
}

impl SnapshotId {
    pub(crate) fn from_encoded(index: Index, encoded: &[u8]) -> SnapshotId {
        SnapshotId { index, length: encoded.len(), crc: Snapshot::header_crc(encoded).unwrap_or_default() }
    }
}

/// Reassembles the chunks of one snapshot in order, and decides which chunks to request.
#[derive(Debug)]
pub(crate) struct Reassembly {
    length: usize,
    chunk_bytes: usize,
    /// The contiguous bytes received so far, from the start of the snapshot.
    received: BytesMut,
    /// Chunks that arrived before an earlier one, by position.
    out_of_order: BTreeMap<usize, Bytes>,
    /// Every chunk below this position has been requested.
    requested: usize,
}

impl Reassembly {
    pub(crate) fn new(length: usize, chunk_bytes: usize) -> Reassembly {
        Reassembly {
            length,
            chunk_bytes: chunk_bytes.clamp(1, limits::SNAPSHOT_CHUNK_BYTES_MAX),
            received: BytesMut::with_capacity(length),
            out_of_order: BTreeMap::new(),
            requested: 0,
        }
    }

    /// Returns the chunks to request now, and marks them as requested: those in the window that were neither
    /// requested nor received.
    pub(crate) fn take_ranges_to_request(&mut self) -> Vec<Range<usize>> {
        let from = self.requested.max(self.received.len());
        self.requested = self.window_end();
        let positions = (from..self.requested).step_by(self.chunk_bytes);
        positions.filter(|at| !self.out_of_order.contains_key(at)).map(|at| self.chunk_range_at(at)).collect()
    }

    /// Treats all outstanding requests as lost, so that the missing chunks are requested again.
    pub(crate) fn forget_requests(&mut self) {
        self.requested = 0;
    }

    /// Adds a chunk. Duplicates, and chunks that cannot have been requested, are ignored.
    pub(crate) fn add_chunk(&mut self, position: usize, chunk: Bytes) {
        if is_injected(Mutant::SnapshotChunksUnordered) {
            return self.received.extend_from_slice(&chunk);
        }
        let is_expected = (self.received.len()..self.window_end()).contains(&position)
            && position.is_multiple_of(self.chunk_bytes)
            && chunk.len() == self.chunk_range_at(position).len();
        if is_expected {
            self.out_of_order.insert(position, chunk);
        }
        while let Some(next) = self.out_of_order.remove(&self.received.len()) {
            self.received.extend_from_slice(&next);
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.received.len() >= self.length
    }

    pub(crate) fn into_bytes(self) -> Bytes {
        self.received.freeze()
    }

    fn window_end(&self) -> usize {
        self.length.min(self.received.len() + limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX * self.chunk_bytes)
    }

    fn chunk_range_at(&self, position: usize) -> Range<usize> {
        position..self.length.min(position + self.chunk_bytes)
    }
}

/// Bounds the bytes of snapshots that the replicas of one shard hold for transfers in one direction.
#[derive(Debug)]
pub(crate) struct TransferBudget {
    used: Rc<Cell<usize>>,
    bytes_max: usize,
}

impl TransferBudget {
    /// Creates a budget that is at most as large as the node's memory for messages to peers.
    pub(crate) fn new(memory: &MemoryBudget) -> TransferBudget {
        let bytes_max = memory.share(MemoryUse::PeerQueues).min(limits::SNAPSHOT_TRANSFER_BYTES_MAX);
        TransferBudget { used: Rc::default(), bytes_max }
    }

    /// Reserves `bytes` until the result is dropped. Returns `None` if other transfers leave too little of
    /// the budget. A single transfer always succeeds.
    pub(crate) fn reserve(&self, bytes: usize) -> Option<Reservation> {
        let used = self.used.get();
        (used == 0 || used + bytes <= self.bytes_max).then(|| {
            self.used.set(used + bytes);
            Reservation { used: Rc::clone(&self.used), bytes }
        })
    }
}

/// A share of a [`TransferBudget`], returned on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    used: Rc<Cell<usize>>,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.used.set(self.used.get() - self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_chunks_within_the_window_are_requested() {
        let snapshot: Bytes = (0..95).collect();
        let mut reassembly = Reassembly::new(snapshot.len(), 10);
        assert_eq!(reassembly.take_ranges_to_request().len(), limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX);
        // Two early chunks, a duplicate, one beyond the window, a misaligned one and a short one.
        for range in [20..30, 10..20, 10..20, 80..90, 35..45, 0..9] {
            reassembly.add_chunk(range.start, snapshot.slice(range));
        }
        assert!(reassembly.take_ranges_to_request().is_empty());
        reassembly.forget_requests();
        assert_eq!(reassembly.take_ranges_to_request(), [0..10, 30..40, 40..50, 50..60, 60..70, 70..80]);
        reassembly.add_chunk(0, snapshot.slice(0..10));
        assert_eq!(reassembly.take_ranges_to_request(), [80..90, 90..95]);
        for at in (0..95).step_by(10).rev() {
            reassembly.add_chunk(at, snapshot.slice(at..95.min(at + 10)));
        }
        assert!(reassembly.is_complete());
        assert_eq!(reassembly.into_bytes(), snapshot);
    }

    #[test]
    fn the_budget_admits_one_snapshot_of_any_size() {
        let budget = TransferBudget::new(&MemoryBudget::new(usize::MAX));
        let large = budget.reserve(limits::SNAPSHOT_TRANSFER_BYTES_MAX + 1).unwrap();
        assert!(budget.reserve(1).is_none());
        drop(large);
        let _first = budget.reserve(limits::SNAPSHOT_TRANSFER_BYTES_MAX - 1).unwrap();
        assert!(budget.reserve(2).is_none() && budget.reserve(1).is_some());
    }
}
