//! Keeps a batch from taking the place of an earlier one that has failed.
//!
//! A client pipelines its batches, and retries a failed one later. If the next batch were appended meanwhile, the records
//! would be out of order. Sequence numbers alone do not prevent that: a producer that the partition does not know may
//! start at any number, because its earlier batches may have expired.
//!
//! Each batch therefore names the batch before it. The leader rejects a batch whose predecessor is missing, unless the
//! batch's sequence number proves that the predecessor is in the log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use chronik_mutants::{Mutant, is_injected};

/// What this node knows of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchState {
    /// The batch has failed, or has not reached a local replica.
    Missing,
    /// A local replica has queued or proposed the batch.
    Pending,
    /// The append has succeeded.
    Stored,
}

/// The state of a batch, shared by its request, its replica and the next batch. It begins as [`BatchState::Missing`].
#[derive(Clone, Debug, Default)]
pub struct BatchStatus(Arc<AtomicU8>);

impl BatchStatus {
    pub fn get(&self) -> BatchState {
        [BatchState::Missing, BatchState::Pending, BatchState::Stored]
            [usize::from(self.0.load(Ordering::Acquire))]
    }

    pub fn set(&self, state: BatchState) {
        self.0.store(state as u8, Ordering::Release);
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
    /// Returns the state of the previous batch, which counts as stored if there is none.
    pub fn previous_state(&self) -> BatchState {
        let previous = self.previous.as_ref().filter(|_| !is_injected(Mutant::BatchFollowsFailedOne));
        previous.map_or(BatchState::Stored, BatchStatus::get)
    }
}
