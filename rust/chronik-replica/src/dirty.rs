//! The replicas of a host that have something to do, and whose turn it is when they are too many for one.

use std::collections::BTreeSet;
use std::ops::Bound;

use chronik_wire::types::PartitionKey;

use crate::limits;

/// Replicas that wait for a turn.
#[derive(Debug)]
pub(crate) struct DirtyReplicas {
    keys: BTreeSet<PartitionKey>,
    /// Who came last in a turn that could not take all; the next one goes on behind it.
    last_taken: PartitionKey,
    /// Turns until everybody has had one who waited at the last tick.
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

    pub(crate) fn remove(&mut self, key: PartitionKey) {
        self.keys.remove(&key);
    }

    /// Whose turn it is. Of thousands only some: between turns a node shows the others that it is there.
    pub(crate) fn take_for_turn(&mut self) -> Vec<PartitionKey> {
        if self.keys.len() <= limits::REPLICAS_PER_TURN_MAX {
            self.backlog_turns = 0;
            // One by one, so that the set keeps its memory.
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

    /// All replicas have had a tick.
    pub(crate) fn on_ticked(&mut self) {
        self.backlog_turns = self.keys.len().div_ceil(limits::REPLICAS_PER_TURN_MAX);
    }

    /// Whether some have not had a turn since that tick, and the next turn cannot take them all.
    pub(crate) fn has_backlog(&self) -> bool {
        self.backlog_turns > 0 && self.keys.len() > limits::REPLICAS_PER_TURN_MAX
    }
}
