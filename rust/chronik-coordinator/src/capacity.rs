//! The limit on the size of a coordinator's state, which keeps its snapshots storable and replicable.
//!
//! Only the leader enforces it, before it appends, so applying a record never fails. Sizes approximate the bytes in a
//! snapshot. Requests that do not grow the state are accepted at any size.

use chronik_mutants::{Mutant, is_injected};

use crate::limits;

/// What a request adds to the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Growth {
    /// A new group, offset, transactional id or share-partition.
    New,
    /// What running applications need in order to continue: rebalances, open transactions and acknowledgements.
    Existing,
}

impl Growth {
    /// The size up to which this kind of growth is accepted.
    pub(crate) fn limit(self, state_bytes_max: usize) -> usize {
        match self {
            Growth::New => state_bytes_max,
            Growth::Existing => state_bytes_max * limits::EXISTING_STATE_FACTOR,
        }
    }

    /// Checks that a state of `bytes` may grow by `added`.
    pub(crate) fn check(self, bytes: usize, added: usize, state_bytes_max: usize) -> Result<(), StateFull> {
        let limit = self.limit(state_bytes_max);
        let fits = added == 0 || bytes + added <= limit || is_injected(Mutant::StateUnbounded);
        if fits { Ok(()) } else { Err(StateFull { bytes, added, limit }) }
    }
}

/// A request was rejected because the state would have exceeded its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateFull {
    /// The size of the state.
    pub bytes: usize,
    /// What the request would have added.
    pub added: usize,
    /// The limit for that request.
    pub limit: usize,
}
