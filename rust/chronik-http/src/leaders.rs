//! Finds the leaders that still have a quorum. A leader whose followers are down steps down only after an election
//! timeout, and alerts need not wait for that.

use chronik_broker::{ClusterView, NodeState};
use chronik_metadata::Assignment;
use chronik_wire::types::{NodeId, PartitionKey};

/// Returns the leader of a partition if a majority of the partition's voters is reachable.
pub(crate) fn effective_leader(
    view: &ClusterView,
    key: PartitionKey,
    assignment: &Assignment,
) -> Option<NodeId> {
    // During a reassignment, the voters are first the old replicas and later the new ones. A majority of
    // either set is accepted.
    let has_majority_without = |others: &[NodeId]| {
        has_majority(view, assignment.replicas.iter().filter(|node| !others.contains(node)))
    };
    let (leader, _) = view.live_leader(key)?;
    (has_majority_without(&assignment.adding) || has_majority_without(&assignment.removing)).then_some(leader)
}

/// Returns the controller, which is the leader of the metadata partition, if a majority of that partition's
/// voters is reachable.
pub(crate) fn effective_controller(node: &NodeState) -> Option<NodeId> {
    let quorum = node.image().target_quorum(&node.config.voters);
    let voters = quorum.iter().filter(|(_, votes)| *votes).map(|(member, _)| &member.node);
    node.with_cluster_view(|view| view.live_leader(PartitionKey::META).filter(|_| has_majority(view, voters)))
        .map(|(leader, _)| leader)
}

fn has_majority<'a>(view: &ClusterView, voters: impl Iterator<Item = &'a NodeId> + Clone) -> bool {
    2 * voters.clone().filter(|node| view.is_reachable(**node)).count() > voters.count()
}
