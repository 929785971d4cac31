//! Decides which replicas vote again when a group has no leader because its voters are suspended after unclean stops.
//!
//! A suspended replica may have lost acknowledged entries. If all such replicas voted again, a majority of them could
//! elect a leader that lacks entries which another replica still has. They are therefore reinstated in the order of
//! their logs, best first, and only until the replicas that vote are exactly a majority. An election then needs every
//! one of them, so its winner has the best log of the group. The others catch up with that leader first.

use std::cmp::Reverse;

use chronik_wire::coded::coded_struct;
use chronik_wire::types::NodeId;

/// What a running replica reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Standing {
    /// The term and index of its last entry.
    pub(crate) last_entry: (u64, u64),
    pub(crate) can_vote: bool,
    /// Whether its vote is suspended after an unclean stop.
    pub(crate) awaits_reinstatement: bool,
    /// False if scrubbing has found a corrupt file.
    pub(crate) is_intact: bool,
}
coded_struct!(Standing {
    last_entry: (u64, u64),
    can_vote: bool,
    awaits_reinstatement: bool,
    is_intact: bool
});

/// Whether the suspended replica on `node` is needed for a majority, and no better one can take its place. `voters`
/// has every voter of the group, with `None` for a replica that has stopped.
pub(crate) fn is_next_to_vote(node: NodeId, voters: &[(NodeId, Option<Standing>)]) -> bool {
    let running = voters.iter().filter_map(|(node, standing)| Some((*node, (*standing)?)));
    let voting = running.clone().filter(|(_, standing)| standing.can_vote).count();
    let mut suspended: Vec<_> = running.filter(|(_, standing)| standing.awaits_reinstatement).collect();
    suspended.sort_by_key(|(node, standing)| (Reverse(standing.last_entry), *node));
    let needed = (voters.len() / 2 + 1).saturating_sub(voting);
    suspended.iter().take(needed).any(|(next, _)| *next == node)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each replica is given by the length of its log and whether it votes.
    fn reinstated(replicas: &[(u64, bool)]) -> Vec<i32> {
        let standing = |&(index, can_vote): &(u64, bool)| {
            Some(Standing {
                last_entry: (1, index),
                can_vote,
                awaits_reinstatement: !can_vote,
                is_intact: true,
            })
        };
        let voters: Vec<_> = (1..).map(NodeId).zip(replicas.iter().map(standing)).collect();
        voters.iter().map(|(node, _)| node.0).filter(|node| is_next_to_vote(NodeId(*node), &voters)).collect()
    }

    #[test]
    fn the_best_suspended_replicas_complete_a_majority() {
        assert_eq!(reinstated(&[(9, true), (1, true), (1, false)]), [0; 0]);
        assert_eq!(reinstated(&[(9, true), (1, false), (2, false)]), [3]);
        assert_eq!(reinstated(&[(1, false), (1, false), (9, false)]), [1, 3]);
        assert_eq!(reinstated(&[(1, true), (1, true), (2, false), (9, false), (3, false)]), [4]);
    }
}
