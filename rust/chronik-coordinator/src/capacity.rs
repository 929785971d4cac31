//! The limits on a coordinator's state: its size in a snapshot, which must stay storable and replicable, and the memory
//! of the leader's node.
//!
//! Only the leader enforces them, before it appends, so applying a record never fails. Requests that do not grow the
//! state are always accepted.

use chronik_mutants::{Mutant, is_injected};

use crate::limits;

/// The kind of growth that a request causes, which decides the limit that applies to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Growth {
    /// A new group, offset, transactional id or share-partition.
    New,
    /// State that running applications need in order to continue: rebalances, open transactions and
    /// acknowledgements.
    Existing,
}

/// Decides whether a coordinator's state may grow, and remembers the last rejection.
#[derive(Debug, Default)]
pub struct Capacity {
    /// The used and the allowed bytes; `None` if memory is not limited.
    memory: Option<(usize, usize)>,
    pub(crate) rejection: Option<StateFull>,
}

impl Capacity {
    /// Sets the memory that the node's coordinators use, and their share of its limit.
    pub fn set_memory(&mut self, used_bytes: usize, share_bytes: usize) {
        self.memory = Some((used_bytes, share_bytes));
    }

    /// Checks that a state whose snapshot has `bytes` may grow by `added` bytes.
    pub(crate) fn check(
        &mut self,
        growth: Growth,
        bytes: usize,
        added: usize,
        bytes_max: usize,
    ) -> Result<(), StateFull> {
        self.check_snapshot(growth, bytes, added, bytes_max)?;
        // Running applications must also continue on a node whose limit is too low for the state that it has opened.
        if growth == Growth::Existing && added <= limits::ROUTINE_GROWTH_BYTES_MAX {
            return Ok(());
        }
        self.check_memory(growth, added)
    }

    pub(crate) fn check_snapshot(
        &mut self,
        growth: Growth,
        used: usize,
        added: usize,
        bytes_max: usize,
    ) -> Result<(), StateFull> {
        let limit = bytes_max * if growth == Growth::New { 1 } else { limits::EXISTING_STATE_FACTOR };
        self.check_limit(StateLimit::Snapshot, used, added, limit)
    }

    pub(crate) fn check_memory(&mut self, growth: Growth, added: usize) -> Result<(), StateFull> {
        let Some((used, share)) = self.memory else { return Ok(()) };
        let limit = if growth == Growth::New { share } else { share / 100 * limits::EXISTING_MEMORY_PERCENT };
        // The leader has two copies of the state.
        self.check_limit(StateLimit::Memory, used, 2 * added, limit)
    }

    pub(crate) fn check_limit(
        &mut self,
        kind: StateLimit,
        used: usize,
        added: usize,
        limit: usize,
    ) -> Result<(), StateFull> {
        if added == 0 || used + added <= limit || is_injected(Mutant::StateUnbounded) {
            return Ok(());
        }
        Err(*self.rejection.insert(StateFull { kind, used, added, limit }))
    }
}

/// What a limit on the state counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateLimit {
    /// The bytes of one coordinator's snapshot.
    Snapshot,
    /// The bytes of the node's memory.
    Memory,
    /// The transactional ids or share-partitions of one coordinator.
    Entries,
}

/// A request was rejected because the state would have exceeded its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateFull {
    pub kind: StateLimit,
    /// The current size of the state.
    pub used: usize,
    /// How much the request would have added.
    pub added: usize,
    /// The limit that applied to the request.
    pub limit: usize,
}
