//! Tracks the replicas of a host that have pending work, and selects them round-robin when there are too many
//! for one turn.

use std::collections::BTreeSet;
use std::ops::Bound;

use chronik_wire::types::PartitionKey;

use crate::limits;

/// The replicas that are waiting for a turn.
#[derive(Debug)]
pub(crate) struct DirtyReplicas {
    keys: BTreeSet<PartitionKey>,
    /// The last replica selected for a turn that could not process all dirty replicas. The next turn
    /// continues after it.
    last_taken: PartitionKey,
    /// The number of turns still needed to process all replicas that were dirty after the last tick.
    backlog_turns: usize,
}

impl DirtyReplicas {
    pub(crate) fn new() -> DirtyReplicas {
        DirtyReplicas { keys: BTreeSet::new(), last_taken: PartitionKey::META, backlog_turns: 0 }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(crate) fn insert(&mut self, key: PartitionKey) {
        self.keys.insert(key);
    }

    /// Removes and returns the replicas for the next turn; the metadata group is always included if it is
    /// dirty. The number is limited because the node sends heartbeats to its peers only between turns.
    pub(crate) fn take_for_turn(&mut self) -> Vec<PartitionKey> {
        if self.keys.len() <= limits::REPLICAS_PER_TURN_MAX {
            self.backlog_turns = 0;
            // Pop the keys one by one, so that the set keeps its allocation.
            return std::iter::from_fn(|| self.keys.pop_first()).collect();
        }
        self.backlog_turns = self.backlog_turns.saturating_sub(1);
        let metadata = self.keys.take(&PartitionKey::META);
        let after_last = self.keys.range((Bound::Excluded(self.last_taken), Bound::Unbounded));
        let others =
            after_last.chain(self.keys.range(..=self.last_taken)).take(limits::REPLICAS_PER_TURN_MAX);
        let taken: Vec<PartitionKey> = metadata.into_iter().chain(others.copied()).collect();
        for key in &taken {
            self.keys.remove(key);
            self.last_taken = *key;
        }
        taken
    }

    /// Records the backlog after the host has ticked its replicas.
    pub(crate) fn on_ticked(&mut self) {
        self.backlog_turns = self.keys.len().div_ceil(limits::REPLICAS_PER_TURN_MAX);
    }

    /// Whether the backlog of the last tick has not been processed yet, and more replicas are dirty than one
    /// turn can process.
    pub(crate) fn has_backlog(&self) -> bool {
        self.backlog_turns > 0 && self.keys.len() > limits::REPLICAS_PER_TURN_MAX
    }
}
