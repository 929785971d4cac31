//! One budget for the recent entries that the logs of a host keep in memory. Each log bounds its own, which is not
//! enough where there are thousands.

use std::collections::BTreeMap;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::PartitionKey;

use super::replicas::Replicas;

/// The recent entries of one log, as of its replica's last turn.
#[derive(Clone, Copy, Debug)]
struct TailUsage {
    bytes: usize,
    turn: u64,
}

/// The logs that hold some, and the sum.
#[derive(Debug, Default)]
pub(super) struct TailBudget {
    by_key: BTreeMap<PartitionKey, TailUsage>,
    bytes: usize,
    turn: u64,
}

impl TailBudget {
    /// A replica has had its turn, and its log holds so many bytes.
    pub(super) fn record(&mut self, key: PartitionKey, bytes: usize) {
        if bytes == 0 {
            return self.forget(key);
        }
        let before = self.by_key.insert(key, TailUsage { bytes, turn: self.turn });
        self.bytes = self.bytes + bytes - before.map_or(0, |tail| tail.bytes);
    }

    pub(super) fn forget(&mut self, key: PartitionKey) {
        self.bytes -= self.by_key.remove(&key).map_or(0, |tail| tail.bytes);
    }

    /// The end of a turn. Beyond the budget the logs that were used longest ago let go, until a quarter of it is free:
    /// then as much has to be written before the replicas are gone through again.
    pub(super) fn enforce(&mut self, replicas: &mut Replicas) {
        self.turn += 1;
        let max_bytes = replicas.shared.env.config.tail_bytes_max;
        if self.bytes <= max_bytes || is_injected(Mutant::TailsUnbounded) {
            return;
        }
        let mut by_last_use: Vec<_> = self.by_key.iter().map(|(key, tail)| (tail.turn, *key)).collect();
        by_last_use.sort_unstable();
        for (_, key) in by_last_use {
            if self.bytes <= max_bytes / 4 * 3 {
                break;
            }
            replicas.with(key, |replica, _| replica.raft_member().log_mut().clear_tail());
            self.forget(key);
        }
    }
}
