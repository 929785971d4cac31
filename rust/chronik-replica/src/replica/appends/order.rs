//! Keeps a batch from taking the place of an earlier one that has failed.
//!
//! A client pipelines its batches, and retries a failed one later. If the next batch were appended meanwhile, the records
//! would be out of order. Sequence numbers alone do not prevent that: a producer that the partition does not know may
//! start at any number, because its earlier batches may have expired.
//!
//! Each batch therefore names the batch before it. The leader rejects a batch whose predecessor is missing, unless the
//! batch's sequence number proves that the predecessor is in the log.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock};

use chronik_mutants::{Mutant, is_injected};

/// What this node knows of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchState {
    /// The batch has failed, or has not arrived at a local replica.
    Missing,
    /// A local replica has queued or proposed the batch.
    Pending,
    /// The append has succeeded.
    Stored,
}

/// The state of a batch, shared by its request, its replica and the next batch. It begins as [`BatchState::Missing`].
#[derive(Clone, Debug, Default)]
pub struct BatchStatus(Arc<SharedState>);

#[derive(Debug, Default)]
struct SharedState {
    state: AtomicU8,
    /// The batch that stands in for this one. It has no stand-in itself.
    stand_in: OnceLock<BatchStatus>,
}

impl BatchStatus {
    pub fn get(&self) -> BatchState {
        let state = self.resolve().0.state.load(Ordering::Acquire);
        [BatchState::Missing, BatchState::Pending, BatchState::Stored][usize::from(state)]
    }

    pub fn set(&self, state: BatchState) {
        self.0.state.store(state as u8, Ordering::Release);
    }

    fn resolve(&self) -> &BatchStatus {
        self.0.stand_in.get().unwrap_or(self)
    }
}

/// The position of a batch among those that its client has pipelined for one partition.
#[derive(Clone, Debug, Default)]
pub struct BatchOrder {
    pub own: BatchStatus,
    /// `None` if the client has no earlier batch without a result.
    pub previous: Option<BatchStatus>,
}

impl BatchOrder {
    /// Lets the next batch follow the previous one, because this one has failed and will not be retried.
    pub fn skip(&self) {
        match &self.previous {
            Some(previous) => drop(self.own.0.stand_in.set(previous.resolve().clone())),
            None => self.own.set(BatchState::Stored),
        }
    }

    /// Returns the state of the previous batch, which counts as stored if there is none.
    pub fn previous_state(&self) -> BatchState {
        let previous = self.previous.as_ref().filter(|_| !is_injected(Mutant::BatchFollowsFailedOne));
        previous.map_or(BatchState::Stored, BatchStatus::get)
    }
}
