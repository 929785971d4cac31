//! Computes deterministic election timeouts.
//!
//! Raft draws its election timeout from the thread's random generator, which is its only source of
//! randomness. After every input, the replica overwrites that value with a pure function of seed, group,
//! node, term and attempt. A seeded run is therefore reproducible, and different nodes still get different
//! timeouts.

use chronik_splitmix::{GAMMA, SplitMix};
use chronik_wire::types::{NodeId, PartitionKey};

/// The values from which an election timeout is derived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeoutInput {
    pub(crate) seed: u64,
    pub(crate) key: PartitionKey,
    pub(crate) node: NodeId,
    pub(crate) term: u64,
    /// The number of elections that this replica has started since it last knew a leader. It gives two
    /// candidates that tied different timeouts for the next attempt.
    pub(crate) attempt: u64,
}

/// Returns the number of ticks without a leader after which the replica campaigns, in
/// `[election_ticks, 2 * election_ticks)`.
pub(crate) fn timeout_ticks(input: TimeoutInput, election_ticks: usize) -> usize {
    let topic = input.key.topic.0;
    let words = [
        input.seed,
        topic as u64,
        (topic >> 64) as u64,
        input.key.partition.0 as u64,
        input.node.0 as u64,
        input.term,
        input.attempt,
    ];
    let hash = words.iter().fold(GAMMA, |state, word| SplitMix::new(state ^ word).next_u64());
    let span = election_ticks.max(1) as u64;
    election_ticks + (hash % span) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::{PartitionIndex, TopicId};

    use std::collections::BTreeSet;

    fn timeout_input(node: i32, term: u64, attempt: u64) -> TimeoutInput {
        let key = PartitionKey::new(TopicId(7), PartitionIndex(1));
        TimeoutInput { seed: 42, key, node: NodeId(node), term, attempt }
    }

    #[test]
    fn timeout_is_deterministic_and_covers_its_range() {
        let mut seen = BTreeSet::new();
        for node in 0..5 {
            for term in 0..20 {
                for attempt in 0..5 {
                    let ticks = timeout_ticks(timeout_input(node, term, attempt), 15);
                    assert_eq!(ticks, timeout_ticks(timeout_input(node, term, attempt), 15));
                    assert!((15..30).contains(&ticks));
                    seen.insert(ticks);
                }
            }
        }
        assert_eq!(seen.len(), 15, "500 draws should produce every value");
    }
}
