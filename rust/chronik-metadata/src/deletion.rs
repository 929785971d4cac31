//! A deleted topic whose replicas may still be running.
//!
//! A partition needs no controller, so replicas on nodes that have not received the deletion could keep serving it. A
//! deletion is therefore *pending* until too few such nodes are left to form a majority of any partition. Until then, it is
//! not acknowledged, and the topic's name cannot be used again.

use std::collections::BTreeSet;

use chronik_wire::coded::coded_struct;
use chronik_wire::types::{NodeId, TopicId};

use crate::assignment::Assignment;

/// What is kept of a topic until its deletion is complete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingDeletion {
    pub id: TopicId,
    /// The distinct quorums of the topic's partitions.
    pub(crate) quorums: Vec<Quorum>,
}
coded_struct!(PendingDeletion { id: TopicId, quorums: Vec<Quorum> });

/// Any `size` of `nodes` may be a majority of a partition's voters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Quorum {
    nodes: Vec<NodeId>,
    size: u32,
}
coded_struct!(Quorum { nodes: Vec<NodeId>, size: u32 });

impl PendingDeletion {
    pub(crate) fn new(id: TopicId, partitions: &[Assignment]) -> PendingDeletion {
        let quorums: BTreeSet<Quorum> = partitions.iter().flat_map(possible_quorums).collect();
        PendingDeletion { id, quorums: quorums.into_iter().collect() }
    }

    /// Returns the nodes that could serve a partition of the topic, if `may_run` is true for those that may still run their
    /// replicas. The deletion can be completed when there are none.
    pub fn blocking_nodes(&self, may_run: impl Fn(NodeId) -> bool) -> BTreeSet<NodeId> {
        let mut blocking = BTreeSet::new();
        for Quorum { nodes, size } in &self.quorums {
            let running = || nodes.iter().copied().filter(|node| may_run(*node));
            if running().count() >= *size as usize {
                blocking.extend(running());
            }
        }
        blocking
    }
}

/// The metadata has only the target of a Raft group, whose voters can be fewer.
fn possible_quorums(assignment: &Assignment) -> impl Iterator<Item = Quorum> {
    let mut nodes = assignment.replicas.clone();
    nodes.sort_unstable();
    let size = if assignment.is_reassigning() {
        // The group may have reached an earlier target of a single replica.
        1
    } else if assignment.last_generation > 0 {
        // A replaced member leaves before its successor votes. The others commit that, so two voters remain.
        nodes.len().min(2)
    } else {
        nodes.len() / 2 + 1
    };
    // The survivor of an unclean election is the only voter until the others have copied its log.
    let survivor = assignment.unclean_election.filter(|election| {
        assignment.members.iter().any(|member| election.is_survivor(member.node, member.generation))
    });
    let sole_voter = survivor.map(|election| Quorum { nodes: vec![election.node], size: 1 });
    sole_voter.into_iter().chain([Quorum { nodes, size: size as u32 }])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::UncleanElection;

    fn assignment(nodes: &[i32]) -> Assignment {
        Assignment::initial(nodes.iter().copied().map(NodeId).collect(), &BTreeMap::new())
    }

    fn blocking(partitions: &[Assignment], running: &[i32]) -> Vec<i32> {
        let nodes =
            PendingDeletion::new(TopicId(7), partitions).blocking_nodes(|node| running.contains(&node.0));
        nodes.iter().map(|node| node.0).collect()
    }

    #[test]
    fn only_a_majority_of_one_partition_blocks_the_deletion() {
        let partitions = [assignment(&[1, 2, 3]), assignment(&[3, 4, 5])];
        assert_eq!(blocking(&partitions, &[1, 4]), []);
        assert_eq!(blocking(&partitions, &[1, 4, 5]), [4, 5]);
        assert_eq!(blocking(&[assignment(&[1, 2])], &[2]), []);
        assert_eq!(blocking(&[assignment(&[2])], &[2]), [2]);
        assert_eq!(blocking(&[assignment(&[1, 2, 3, 4, 5])], &[4, 5]), []);
    }

    #[test]
    fn a_group_that_may_have_fewer_voters_has_a_smaller_majority() {
        let brokers = BTreeMap::new();
        let mut moving = assignment(&[1, 2, 3]);
        moving.start_reassignment(&[NodeId(3)], &brokers);
        assert_eq!(blocking(&[moving], &[3]), [3]);

        let mut repaired = assignment(&[1, 2, 3, 4, 5]);
        assert!(repaired.replace_member(NodeId(1), 0, &brokers));
        assert_eq!(blocking(&[repaired.clone()], &[4, 5]), [4, 5]);
        assert_eq!(blocking(&[repaired], &[5]), []);

        let mut rebuilt = assignment(&[1, 2, 3]);
        let election = UncleanElection {
            node: NodeId(2),
            generation: 0,
            incarnation: 1,
            applied: 0,
            term: 1,
            first_generation: 1,
        };
        rebuilt.apply_unclean_election(election, &brokers);
        assert_eq!(blocking(&[rebuilt.clone()], &[2]), [2]);
        assert_eq!(blocking(&[rebuilt], &[3]), []);
    }
}
