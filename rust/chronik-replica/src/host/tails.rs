//! Enforces one memory budget for the *tails* of a host's logs, the recent entries that each log caches in
//! memory. Each log also limits its own tail, but that is not enough for thousands of logs. Independently of the budget,
//! entries that no follower or consumer needs are released periodically.

use std::collections::BTreeMap;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::PartitionKey;

use super::replicas::Replicas;
use crate::limits;
use crate::memory::{Charge, MemoryUse};

/// The size of one log's tail, and the number of the turn in which it was recorded.
#[derive(Clone, Copy, Debug)]
struct TailUsage {
    bytes: usize,
    turn: u64,
}

/// The tail size of every log that has cached entries, and the total.
#[derive(Debug, Default)]
pub(super) struct TailBudget {
    by_key: BTreeMap<PartitionKey, TailUsage>,
    bytes: usize,
    turn: u64,
    next_release_ms: u64,
    memory: Option<Charge>,
    indexes: super::indexes::IndexBudget,
}

impl TailBudget {
    pub(super) fn total_bytes(&self) -> usize {
        self.bytes
    }

    /// Releases the unused entries of all tails, once per `TAIL_RELEASE_INTERVAL_MS`.
    pub(super) fn release_unused_if_due(&mut self, replicas: &mut Replicas) {
        let now_ms = replicas.shared.env.now_ms;
        if now_ms < self.next_release_ms {
            return;
        }
        self.next_release_ms = now_ms + limits::TAIL_RELEASE_INTERVAL_MS;
        // Indexes grow only by appends, which leave a tail.
        if !self.by_key.is_empty() {
            self.indexes.enforce(replicas);
        }
        self.by_key.retain(|key, tail| {
            let remaining = replicas.with_replica(*key, |replica, shared| {
                replica.raft_member().release_unused_tail(&shared.env);
                replica.log().tail_memory_bytes()
            });
            tail.bytes = remaining.unwrap_or(0);
            tail.bytes > 0
        });
        self.bytes = self.by_key.values().map(|tail| tail.bytes).sum();
        self.update_charge(replicas);
    }

    /// Records the size of a log's tail after its replica's turn.
    pub(super) fn set_tail_size(&mut self, key: PartitionKey, bytes: usize) {
        if bytes == 0 {
            return self.forget(key);
        }
        let before = self.by_key.insert(key, TailUsage { bytes, turn: self.turn });
        self.bytes = self.bytes + bytes - before.map_or(0, |tail| tail.bytes);
    }

    pub(super) fn forget(&mut self, key: PartitionKey) {
        self.bytes -= self.by_key.remove(&key).map_or(0, |tail| tail.bytes);
    }

    fn update_charge(&mut self, replicas: &Replicas) {
        let new_charge = || replicas.shared.env.config.memory.charge(MemoryUse::Caches, 0);
        self.memory.get_or_insert_with(new_charge).set_rounded(self.bytes);
    }

    /// Called at the end of a turn. If the budget is exceeded, clears the tails of the least recently used
    /// logs until a quarter of the budget is free. That margin keeps this scan from running in every turn.
    pub(super) fn evict_if_over_budget(&mut self, replicas: &mut Replicas) {
        self.turn += 1;
        self.update_charge(replicas);
        let config = &replicas.shared.env.config;
        let max_bytes = config.memory.squeeze(config.memory.after_lending(config.tail_bytes_max));
        if self.bytes <= max_bytes || is_injected(Mutant::TailsUnbounded) {
            return;
        }
        let mut by_last_use: Vec<_> = self.by_key.iter().map(|(key, tail)| (tail.turn, *key)).collect();
        by_last_use.sort_unstable();
        for (_, key) in by_last_use {
            if self.bytes <= max_bytes / 4 * 3 {
                break;
            }
            replicas.with_replica(key, |replica, _| replica.raft_member().log_mut().clear_tail_cache());
            self.forget(key);
        }
    }
}
