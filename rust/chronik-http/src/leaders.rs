//! Leaders that can do something. An idle one whose followers have gone goes on believing that it leads, until somebody
//! wants something of it.

use chronik_broker::{ClusterView, NodeState};
use chronik_metadata::Assignment;
use chronik_wire::types::{NodeId, PartitionKey};

/// The leader of a partition, while a majority of its voters lives.
pub(crate) fn effective_leader(
    view: &ClusterView,
    key: PartitionKey,
    assignment: &Assignment,
) -> Option<NodeId> {
    // During a reassignment the voters are first the old replicas and then the new ones.
    let has_majority_without = |others: &[NodeId]| {
        has_majority(view, assignment.replicas.iter().filter(|node| !others.contains(node)))
    };
    let (leader, _) = view.leader(key)?;
    (has_majority_without(&assignment.adding) || has_majority_without(&assignment.removing)).then_some(leader)
}

/// The same of the metadata.
pub(crate) fn effective_controller(node: &NodeState) -> Option<NodeId> {
    let quorum = node.image().target_quorum(&node.config.voters);
    let voters = quorum.iter().filter(|(_, votes)| *votes).map(|(member, _)| &member.node);
    node.view(|view| view.leader(PartitionKey::META).filter(|_| has_majority(view, voters)))
        .map(|(leader, _)| leader)
}

fn has_majority<'a>(view: &ClusterView, voters: impl Iterator<Item = &'a NodeId> + Clone) -> bool {
    2 * voters.clone().filter(|node| view.is_alive(**node)).count() > voters.count()
}
