//! Checks that no queue or buffer of a node exceeds its bytes. It trusts the node's own accounts, except for the
//! messages that a turn has built.

use chronik_broker::{MemoryBudget, MemoryUse};
use chronik_replica::TurnOutput;

/// The bytes by which a use may exceed its share. A nearly full queue still admits one batch, which has at most 1 MiB
/// here, and the memory of a response is charged twice.
const EXCESS_BYTES_MAX: usize = 2 << 20;

/// Describes a use that has exceeded its share of the limit.
pub(crate) fn describe_exceeded_share(memory: &MemoryBudget) -> Option<String> {
    let usage = *MemoryUse::ALL
        .iter()
        .find(|usage| memory.peak(**usage) > memory.share(**usage) + EXCESS_BYTES_MAX)?;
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
        assert_eq!(describe_exceeded_share(&memory), None);
        drop(memory.charge(MemoryUse::PeerQueues, allowed + 1));
        assert!(describe_exceeded_share(&memory).is_some_and(|text| text.contains("peer_queues")));
    }
}
