//! Checks that no queue or buffer of a node exceeds its bytes. It trusts the node's own accounts, except for the
//! messages that a turn has built.

use chronik_broker::{MemoryBudget, MemoryUse};
use chronik_replica::TurnOutput;

/// The bytes by which a use may exceed its share. A nearly full queue still admits one batch, which has at most 1 MiB
/// here, and the memory of a response is charged twice.
const EXCESS_BYTES_MAX: usize = 2 << 20;
/// The buffers of a compaction, and the part of the share that its key map gets at least, as the manual states them.
const COMPACTION_BUFFER_BYTES: usize = 1 << 20;
const COMPACTION_MAP_DIVISOR: usize = 16;

/// Returns the most that `usage` may hold on a node with `shards` shards.
fn allowed_bytes(memory: &MemoryBudget, usage: MemoryUse, shards: usize) -> usize {
    let share = memory.share(usage);
    // When one shard's compaction has used up the share, each other shard may still start one.
    let extra_compactions = if usage == MemoryUse::Compaction { shards - 1 } else { 0 };
    share + EXCESS_BYTES_MAX + extra_compactions * (COMPACTION_BUFFER_BYTES + share / COMPACTION_MAP_DIVISOR)
}

/// Describes a use that has exceeded its share of the limit.
pub(crate) fn describe_exceeded_share(memory: &MemoryBudget, shards: usize) -> Option<String> {
    let usage =
        *MemoryUse::ALL.iter().find(|usage| memory.peak(**usage) > allowed_bytes(memory, **usage, shards))?;
    let (label, peak, share) = (usage.label(), memory.peak(usage), memory.share(usage));
    Some(format!("held {peak} bytes of {label}, whose share is {share}"))
}

/// Describes a turn whose messages alone exceed the limit.
pub(crate) fn describe_oversized_turn(memory: &MemoryBudget, output: &TurnOutput) -> Option<String> {
    let bytes: usize = output.messages.iter().map(|(_, _, message)| message.size_bytes()).sum();
    let limit = memory.limit_bytes();
    (bytes > limit)
        .then(|| format!("built {bytes} bytes of messages in one turn, with a memory limit of {limit}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_past_excess_is_reported() {
        let memory = MemoryBudget::new(32 << 20);
        let allowed = memory.share(MemoryUse::PeerQueues) + EXCESS_BYTES_MAX;
        drop(memory.charge(MemoryUse::PeerQueues, allowed));
        assert_eq!(describe_exceeded_share(&memory, 4), None);
        drop(memory.charge(MemoryUse::PeerQueues, allowed + 1));
        assert!(describe_exceeded_share(&memory, 4).is_some_and(|text| text.contains("peer_queues")));
    }

    #[test]
    fn each_shard_may_run_one_compaction() {
        let memory = MemoryBudget::new(32 << 20);
        drop(memory.charge(MemoryUse::Compaction, 4 * COMPACTION_BUFFER_BYTES));
        assert_eq!(describe_exceeded_share(&memory, 4), None);
        assert!(describe_exceeded_share(&memory, 1).is_some());
    }
}
