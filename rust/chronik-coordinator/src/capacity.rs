//! The limit on the size of a coordinator's state, which keeps its snapshots storable and replicable.
//!
//! Only the leader enforces it, before it appends, so applying a record never fails. Sizes approximate the bytes in a
//! snapshot. Requests that do not grow the state are accepted at any size.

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

impl Growth {
    /// Returns the state size, in bytes, up to which this kind of growth is accepted.
    pub(crate) fn size_limit(self, state_bytes_max: usize) -> usize {
        match self {
            Growth::New => state_bytes_max,
            Growth::Existing => state_bytes_max * limits::EXISTING_STATE_FACTOR,
        }
    }

    /// Checks that a state of size `bytes` may grow by `added` bytes.
    pub(crate) fn check_fits(
        self,
        bytes: usize,
        added: usize,
        state_bytes_max: usize,
    ) -> Result<(), StateFull> {
        let limit = self.size_limit(state_bytes_max);
        let fits = added == 0 || bytes + added <= limit || is_injected(Mutant::StateUnbounded);
        if fits { Ok(()) } else { Err(StateFull { unit: "bytes", used: bytes, added, limit }) }
    }
}

/// A request was rejected because the state would have exceeded its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateFull {
    /// What the other fields count: bytes, or transactional ids.
    pub unit: &'static str,
    /// The current size of the state.
    pub used: usize,
    /// How much the request would have added.
    pub added: usize,
    /// The limit that applied to the request.
    pub limit: usize,
}
