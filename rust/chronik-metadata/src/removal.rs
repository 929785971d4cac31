//! Predicts the effect of removing a broker, before the command is proposed.
//!
//! A removal has three steps:
//!
//! 1. `DrainBroker` marks the broker as draining and starts a reassignment for each of its replicas. If no
//!    other broker can take a replica, the partition records a vacancy, which a broker that joins later
//!    fills.
//! 2. Each partition's leader completes its reassignment, as described in the `assignment` module.
//! 3. `UnregisterBroker` removes the broker once it holds no replicas. Until then, `CancelRemoval` gives it
//!    its replicas back.
//!
//! The prediction applies the real `DrainBroker` command to a copy of the image. It is separate from applying
//! commands because it depends on which nodes the caller considers alive. A node can still fail after the
//! prediction, so the leader of each Raft group checks every membership change again.
//!
//! `DrainBroker` prefers the brokers that it lists as live. The prediction leaves out those that lack disk space,
//! until the remaining ones can hold what they receive.

mod space;

use std::collections::BTreeSet;
use std::fmt;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::apply::reassignments;
use crate::assignment::{Assignment, Member};
use crate::command::DrainBroker;
use crate::controller_state::ControllerState;
use crate::image::MetaImage;
use crate::item_error::ItemError;
use crate::{limits, quorum};
pub use space::DiskUsage;
use space::Shortage;

/// A list of partitions for an error or warning message. It is displayed as the count and the first few
/// names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionList {
    names: Vec<String>,
    count: usize,
}

impl PartitionList {
    /// Adds a partition of `topic`.
    pub fn push(&mut self, topic: &str, key: PartitionKey) {
        self.count += 1;
        if self.names.len() < limits::PARTITIONS_NAMED_MAX {
            self.names.push(format!("{topic}-{}", key.partition));
        }
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl fmt::Display for PartitionList {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, names) = (self.count, self.names.join(", "));
        match count - self.names.len() {
            0 if count == 1 => write!(formatter, "partition {names}"),
            0 => write!(formatter, "{count} partitions ({names})"),
            more => write!(formatter, "{count} partitions ({names} and {more} more)"),
        }
    }
}

/// Formats the subject and verb of a clause: "node 3 is" or "nodes 3, 5 are".
pub fn format_nodes_with_verb(nodes: &BTreeSet<NodeId>) -> String {
    let ids = nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    if nodes.len() == 1 { format!("node {ids} is") } else { format!("nodes {ids} are") }
}

/// The inputs for checking a removal: the cluster as the node that handles the request sees it.
#[derive(Debug, Clone, Copy)]
pub struct RemovalCheck<'a> {
    /// The current metadata.
    pub image: &'a MetaImage,
    /// The nodes that are considered alive.
    pub live: &'a [NodeId],
    /// The nodes that the cluster was bootstrapped with.
    pub initial_members: &'a [NodeId],
    /// Those partitions of the node to be removed that are known to have a live leader.
    pub led: &'a BTreeSet<PartitionKey>,
    pub disks: &'a DiskUsage,
}

/// A removal that has passed the check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemovalPlan {
    /// The command to propose.
    pub drain: DrainBroker,
    /// The consequences that the operator should know.
    pub warnings: Vec<String>,
}

impl RemovalCheck<'_> {
    /// Checks that `node` can be removed, and chooses the nodes that receive its replicas.
    ///
    /// # Errors
    /// The controller would reject the removal, a partition or the metadata quorum would lose its live
    /// majority, or a receiver lacks disk space. Majorities are not checked if the removal is already in progress.
    pub fn check(&self, node: NodeId) -> Result<RemovalPlan, ItemError> {
        let mut drain = DrainBroker { id: node, live: self.live.to_vec() };
        drain.live.retain(|other| *other == node || !self.disks.unresponsive.contains(other));
        let (after, shortages) = loop {
            let mut state = ControllerState { image: self.image.clone(), cursor: 0 };
            reassignments::start_draining_broker(&mut state, &drain)?;
            let shortages =
                self.disks.shortages(&state.image, &space::receivers(self.image, &state.image, node));
            let avoidable = shortages.iter().filter(|shortage| drain.live.contains(&shortage.node));
            match avoidable.max_by_key(|shortage| shortage.missing_bytes()) {
                Some(worst) => drain.live.retain(|other| *other != worst.node),
                None => break (state.image, shortages),
            }
        };
        if !self.image.is_draining(node) {
            self.check_majorities(node, &after)?;
        }
        if !shortages.is_empty() {
            let shortages: Vec<String> = shortages.iter().map(Shortage::to_string).collect();
            let message = format!(
                "Removing node {node} would fill a disk: {}. Free some space or add a node, and try again.",
                shortages.join("; ")
            );
            return Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
        }
        Ok(RemovalPlan { drain, warnings: self.build_warnings(node, &after) })
    }

    fn check_majorities(&self, node: NodeId, after: &MetaImage) -> Result<(), ItemError> {
        let mut unavailable = BTreeSet::new();
        let mut has_majority = |voters: &[Member]| {
            let missing = || voters.iter().filter(|member| !self.can_vote(member));
            let has_majority = 2 * missing().count() < voters.len();
            if !has_majority {
                unavailable.extend(missing().map(|member| member.node));
            }
            has_majority
        };
        let mut endangered = PartitionList::default();
        for (key, topic, assignment) in self.image.partitions_on_node(node) {
            // The removal cannot harm a partition that is already offline, and does not wait for it to move the others.
            if !self.is_offline(key, assignment)
                && after
                    .assignment(key)
                    .is_some_and(|after| !has_majority(&after.target_members().copied().collect::<Vec<_>>()))
            {
                endangered.push(&topic.name, key);
            }
        }
        let quorum = quorum::target_members(after.quorum(), self.initial_members, |_| false);
        let voters: Vec<Member> =
            quorum.iter().filter(|(_, votes)| *votes).map(|(member, _)| *member).collect();
        let problem = match (endangered.is_empty(), has_majority(&voters)) {
            (false, false) => {
                format!("would leave the metadata quorum and {endangered} without a live majority")
            }
            (false, true) => format!("would leave {endangered} without a live majority"),
            (true, false) => "would leave the metadata quorum without a live majority".to_owned(),
            (true, true) => return Ok(()),
        };
        let message = format!(
            "Removing node {node} {problem}, because {}. Restart, readmit or remove the unavailable nodes first.",
            self.describe_unavailable(&unavailable)
        );
        Err(ItemError::new(ErrorCode::INVALID_REQUEST, message))
    }

    /// Describes the offline partitions that have a replica on `node`, with the cause and the remedy. Returns `None` if
    /// there are none.
    pub fn describe_offline_partitions(&self, node: NodeId) -> Option<String> {
        let (mut offline, mut unavailable) = (PartitionList::default(), BTreeSet::new());
        for (key, topic, assignment) in self.image.partitions_on_node(node) {
            if self.is_offline(key, assignment) {
                offline.push(&topic.name, key);
                let missing = assignment.members.iter().filter(|member| !self.can_vote(member));
                unavailable.extend(missing.map(|member| member.node));
            }
        }
        (!offline.is_empty()).then(|| {
            format!(
                "{offline} cannot move without a live majority, because {}. Restart the unavailable nodes with their \
                 data. If the data is lost, run `chronik-server repair`",
                self.describe_unavailable(&unavailable)
            )
        })
    }

    /// Whether a partition has neither a leader nor a live majority of its original replicas. Only the leader shows
    /// whether the new replicas of a reassignment have become voters.
    pub fn is_offline(&self, key: PartitionKey, assignment: &Assignment) -> bool {
        let mut original = assignment.members.clone();
        original.retain(|member| !assignment.adding.contains(&member.node));
        let has_majority =
            2 * original.iter().filter(|member| self.can_vote(member)).count() > original.len();
        !has_majority && !self.led.contains(&key)
    }

    fn describe_unavailable(&self, nodes: &BTreeSet<NodeId>) -> String {
        let (wiped, down): (BTreeSet<_>, BTreeSet<_>) =
            nodes.iter().partition(|node| self.live.contains(node));
        let causes = [(down, "down"), (wiped, "on a disk that has not been readmitted")];
        let causes = causes.iter().filter(|(nodes, _)| !nodes.is_empty());
        let causes: Vec<String> =
            causes.map(|(nodes, state)| format!("{} {state}", format_nodes_with_verb(nodes))).collect();
        causes.join(" and ")
    }

    /// Whether a member's node is alive and still runs on the member's disk.
    fn can_vote(&self, member: &Member) -> bool {
        let broker = self.image.brokers.get(&member.node);
        self.live.contains(&member.node) && broker.is_none_or(|broker| broker.directory == member.directory)
    }

    fn build_warnings(&self, node: NodeId, after: &MetaImage) -> Vec<String> {
        let racks = |nodes: &[NodeId]| {
            let racks = nodes.iter().filter_map(|node| after.brokers.get(node)?.rack.as_deref());
            racks.collect::<BTreeSet<_>>().len()
        };
        let [mut shrinking, mut fewer_racks, mut waiting] = [(); 3].map(|()| PartitionList::default());
        let mut down = BTreeSet::new();
        for (key, topic, before) in self.image.partitions_on_node(node) {
            let Some(assignment) = after.assignment(key) else { continue };
            let (old, new) = (before.target_nodes(), assignment.target_nodes());
            if new.len() < old.len() || assignment.vacancies().any(|from| from == node) {
                shrinking.push(&topic.name, key);
            } else if racks(&new) < racks(&old) {
                fewer_racks.push(&topic.name, key);
            }
            if let Some(successor) = new.iter().find(|new| !old.contains(new) && !self.live.contains(new)) {
                waiting.push(&topic.name, key);
                down.insert(*successor);
            }
        }
        let mut warnings = Vec::from_iter(self.describe_offline_partitions(node));
        if !shrinking.is_empty() {
            warnings.push(format!(
                "no other node can take the replicas of {shrinking} from node {node}; they stay under-replicated \
                 until a node joins, which then receives the missing replicas"
            ));
        }
        if !fewer_racks.is_empty() {
            warnings.push(format!(
                "without node {node}, the replicas of {fewer_racks} span fewer racks; add a node in an unused rack \
                 and reassign them"
            ));
        }
        if !waiting.is_empty() {
            warnings.push(format!(
                "the replicas of {waiting} cannot move while {} down; the removal of node {node} waits until then",
                format_nodes_with_verb(&down)
            ));
        }
        let unchecked = &space::receivers(self.image, after, node) & &self.disks.unresponsive;
        if !unchecked.is_empty() {
            warnings.push(format!(
                "{} not responding, so the free disk space there was not checked; cancel the removal if the \
                 replicas of node {node} do not fit",
                format_nodes_with_verb(&unchecked)
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests;
