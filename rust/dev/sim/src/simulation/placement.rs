//! Queries about the cluster as a whole: the leaders, replicas and voters of partitions, and the health of
//! nodes and disks.

use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_replica::Replica;
use chronik_wire::types::{NodeId, PartitionKey};

use super::node_disk::Integrity;
use super::server::Server;
use super::servers::Servers;
use crate::plan::REBUILT_TOPIC;

impl Servers {
    /// Returns the partitions that any running node hosts, in order, without the metadata partition.
    pub(crate) fn partitions(&self) -> Vec<PartitionKey> {
        let hosted =
            self.running().flat_map(|(_, node)| node.replicas().iter().map(Replica::key).collect::<Vec<_>>());
        let mut keys: Vec<PartitionKey> = hosted.collect();
        keys.sort_unstable();
        keys.dedup();
        keys.retain(|key| *key != PartitionKey::META);
        keys
    }

    /// Returns the partition with the given index among the partitions of all topics. The index wraps around.
    pub(super) fn partition_at(&self, number: usize) -> Option<PartitionKey> {
        let keys = self.partitions();
        keys.get(number % keys.len().max(1)).copied()
    }

    /// Returns the node that considers itself leader of a partition in the highest term.
    pub(crate) fn leader(&self, key: PartitionKey) -> Option<NodeId> {
        let candidates = self.running().filter_map(|(id, node)| {
            let host = node.host_of(key).borrow();
            let replica = host.replica(key)?;
            replica.is_leader().then(|| (replica.term(), id))
        });
        candidates.max().map(|(_, id)| id)
    }

    /// Returns the running nodes whose disks are intact.
    fn healthy_nodes(&self) -> Vec<NodeId> {
        let healthy = self.iter().filter(|(_, server)| server.node().is_some() && !server.disk.is_corrupt());
        healthy.map(|(id, _)| id).collect()
    }

    /// Returns the running nodes with intact disks to which a partition is assigned.
    pub(crate) fn healthy_replica_nodes(&self, key: PartitionKey) -> Vec<NodeId> {
        self.healthy_nodes().into_iter().filter(|id| self.is_assigned_to(key, *id)).collect()
    }

    /// Whether a partition has been deleted, and only nodes with corrupt disks still host it. Such a node may be
    /// outside the metadata group, and then never learns of the deletion.
    pub(super) fn is_left_over_on_corrupt_disks(&self, key: PartitionKey) -> bool {
        let is_hosted =
            |id| self.node(id).is_some_and(|node| node.host_of(key).borrow().replica(key).is_some());
        self.newest_image().is_some_and(|image| image.assignment(key).is_none())
            && !self.healthy_nodes().into_iter().any(is_hosted)
    }

    /// Whether a partition is assigned to a node, according to that node's own metadata. Also true if the
    /// metadata has no assignment for it, as for the metadata partition itself.
    fn is_assigned_to(&self, key: PartitionKey, id: NodeId) -> bool {
        let node = self.node(id);
        let image = node.map(|node| node.broker.node().image());
        let topic = image.as_ref().and_then(|image| image.topic_by_id(key.topic));
        let assignment = topic.and_then(|topic| topic.partitions.get(key.partition.0 as usize));
        assignment.is_none_or(|assignment| assignment.replicas.contains(&id))
    }

    /// Returns each node that is down and not removed, with whether its disk is corrupt and why its last
    /// start failed.
    pub(crate) fn down_nodes(&self) -> Vec<(NodeId, bool, String)> {
        let down = self.iter().filter(|(_, server)| server.node().is_none() && !server.is_removed());
        down.map(|(id, server)| (id, server.disk.is_corrupt(), server.start_error())).collect()
    }

    /// Describes the problems that nodes reported but that no injected fault explains. Such a node has either
    /// corrupted its own data or mistaken valid data for corrupt.
    pub(crate) fn describe_false_alarms(&self) -> Vec<String> {
        let alarmed = self.iter().filter(|(_, server)| server.raised_false_alarm());
        let mut alarms: Vec<String> = alarmed
            .map(|(id, _)| format!("node {id} found corruption or a rollback on a disk that never failed"))
            .collect();
        let stopped =
            self.running().filter_map(|(id, node)| Some((id, node.broker.node().undecodable.error()?)));
        alarms.extend(
            stopped.map(|(id, error)| format!("node {id} cannot decode a committed record: {error}")),
        );
        // A leader also counts the log conflicts that a follower's disk caused, so report conflicts only if
        // no node's disk has ever failed.
        if !self.iter().any(|(_, server)| server.disk.has_ever_failed()) {
            let alarmed = self.iter().filter(|(_, server)| server.saw_conflicting_logs());
            alarms
                .extend(alarmed.map(|(id, _)| format!("node {id} saw logs conflict, though no disk failed")));
        }
        alarms
    }

    /// Whether every group would keep a majority of intact disks without this node, and enough of them for
    /// `min.insync.replicas`. Both the current voters and the target members are checked, because a group
    /// shrinks when a node leaves and no other node can take its replica. The replicas from before a reassignment
    /// are checked too, because they may still be the voters while no other running node hosts the group.
    pub(super) fn can_lose_disk(&self, id: NodeId) -> bool {
        let is_intact = |node: &NodeId| {
            let intact = |server: &Server| !server.disk.is_corrupt() && !server.is_removed();
            *node != id && self.get(*node).is_some_and(intact)
        };
        let min_insync = if self.plan().is_min_insync_above_majority() { self.plan().min_insync } else { 1 };
        let survives = |intact: usize, members: usize| 2 * intact > members && intact >= min_insync as usize;
        let is_enough = |members: Vec<NodeId>| {
            survives(members.iter().filter(|node| is_intact(node)).count(), members.len())
        };
        // While all nodes are down or starting, the checks below may see no group at all. Any group could then
        // have a replica on this disk, and on every other corrupt one.
        if !self.running().any(|(_, node)| node.broker.node().membership.has_caught_up()) {
            let replicas = self.plan().replication_factor.unwrap_or(self.plan().nodes) as usize;
            let is_other_corrupt = self.iter().any(|(other, server)| other != id && server.disk.is_corrupt());
            if is_other_corrupt || !survives(replicas - 1, replicas) {
                return false;
            }
        }
        let image = self.newest_image();
        // This topic is meant to lose its majority.
        let rebuilt = image.as_ref().and_then(|image| image.topic(REBUILT_TOPIC)).map(|topic| topic.id);
        let current_voters_suffice = self.running().filter(|(node, _)| is_intact(node)).all(|(_, node)| {
            node.replicas().iter().filter(|replica| Some(replica.key().topic) != rebuilt).all(|replica| {
                let voters = replica.membership().voters;
                is_enough(voters.iter().map(|member| member.node).collect())
            })
        });
        let mut assignments = image
            .iter()
            .flat_map(|image| image.topics())
            .filter(|topic| Some(topic.id) != rebuilt)
            .flat_map(|topic| &topic.partitions);
        current_voters_suffice
            && assignments.all(|assignment| {
                is_enough(assignment.original_replicas())
                    && is_enough(assignment.target_members().map(|member| member.node).collect())
            })
    }

    /// Whether any disk has lost or corrupted synced data and has not been repaired.
    pub(crate) fn is_any_disk_corrupt(&self) -> bool {
        self.iter().any(|(_, server)| server.disk.is_corrupt())
    }

    /// Whether any disk is wiped or corrupt and may stay so. Unlike `is_any_disk_corrupt`, it ignores disks
    /// that are awaiting repair.
    pub(crate) fn is_any_disk_lost(&self) -> bool {
        self.iter().any(|(_, server)| server.disk.integrity() == Integrity::Lost)
    }

    /// Whether a node runs a voting replica of the metadata and of every partition that is assigned to it.
    pub(super) fn is_voter_in_all_its_groups(&self, image: &MetaImage, id: NodeId) -> bool {
        let node = self.node(id).filter(|node| !node.broker.node().membership.is_recovering_from_rollback());
        let Some(node) = node else { return false };
        image.partitions_on_node(id).map(|(key, ..)| key).chain([PartitionKey::META]).all(|key| {
            let host = node.host_of(key).borrow();
            let replica = host.replica(key).filter(|_| host.is_voting(key));
            let leader = self.leader(key).and_then(|leader| self.node(leader));
            let voters = leader
                .and_then(|leader| Some(leader.host_of(key).borrow().replica(key)?.membership().voters));
            let votes =
                replica.zip(voters).is_some_and(|(replica, voters)| voters.contains(&replica.member_id()));
            votes && self.has_reached_target_membership(key)
        })
    }

    /// Returns the most recent metadata image of any running node.
    pub(super) fn newest_image(&self) -> Option<Arc<MetaImage>> {
        self.running().map(|(_, node)| node.broker.node().image()).max_by_key(|image| image.offset)
    }

    /// Whether a leader of the partition reports that its group has reached the target membership.
    pub(super) fn has_reached_target_membership(&self, key: PartitionKey) -> bool {
        self.running().any(|(_, node)| {
            let host = node.host_of(key).borrow();
            host.replica(key).is_some_and(|replica| replica.is_leader() && replica.has_reached_target())
        })
    }

    /// Whether the controller has registered the node's current incarnation, and therefore knows its disk.
    pub(super) fn is_registered(&self, image: &MetaImage, id: NodeId) -> bool {
        let running = self.node(id);
        let incarnation = running.map(|node| node.broker.node().config.incarnation);
        incarnation.is_some() && image.brokers.get(&id).map(|broker| broker.incarnation) == incarnation
    }

    /// Whether a wiped node receives replication before an operator readmits it. That is the case only for an
    /// initial member that has never been readmitted: its new disk follows the leader without a vote.
    pub(super) fn can_follow_without_readmission(&self, id: NodeId) -> bool {
        let member = self.newest_image().and_then(|image| image.quorum_member(id));
        member.is_none_or(|member| member.generation == 0)
    }
}
