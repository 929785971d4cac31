//! The bootstrap protocol, by which the nodes of a new cluster agree once on the disks that the cluster
//! consists of.
//!
//! Raft assumes that a member never forgets its votes and acknowledgements. A node that restarts on an empty
//! disk has forgotten them, so a member is identified by its disk (a random `DirectoryId`) and not by its
//! node id alone. The *initial members* are the list of node ids and disks that the cluster was bootstrapped
//! with.
//!
//! # Protocol
//!
//! For example, with nodes 1, 2 and 3, of which node 1 is the designated node:
//!
//! 1. Each node that has no list sends `VoterStatusRequest` to the others every heartbeat interval. A reply
//!    carries the sender's disk, and the list if the sender has it.
//! 2. Nodes 2 and 3 both reply to node 1 without a list. Node 1 stores the three disks as the list and
//!    broadcasts it.
//! 3. Node 2 finds its own disk in the list. It stores the list, broadcasts it too, and votes from then on,
//!    also after restarts. Node 3 does the same.
//! 4. Node 1 starts voting when it knows that a majority has stored the list, so that its first election
//!    succeeds.
//!
//! A node that finds another disk under its id has lost its disk, and its replicas follow without a vote (see
//! `shard::cluster::lost_disk` and `chronik_replica::VoterStatus`). A node whose id is not listed is joining an existing
//! cluster (see `registration`). Both store the list too. The list never changes, so any node that has it can
//! pass it on, even after all initial members have left the cluster.
//!
//! The cluster starts at the highest level that all of its initial nodes support. The level is stored with
//! the list.
//!
//! # Why a cluster is bootstrapped only once
//!
//! - **All nodes must reply, not only a majority.** Suppose that node 1 was wiped, node 2 starts for the
//!   first time, and node 3, which has the only copy of acknowledged records, is unreachable. Nodes 1 and 2
//!   are indistinguishable from two nodes of a new cluster. Because all must reply, one node that still has
//!   the list prevents a second bootstrap.
//! - **Only the designated node creates the list.** Otherwise two different lists could be created
//!   concurrently.
//! - **Only replies to its current incarnation count.** An earlier incarnation may have created a list before
//!   its disk was wiped, and a delayed reply to that incarnation may predate the list.
//!
//! [`Bootstrap`] owns the node's identity file and does no other I/O. `membership` sends and receives the
//! messages.

use std::collections::{BTreeMap, BTreeSet};

use chronik_log::{InitialMembers, LogError, NodeIdentity, StoredLevels};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId};

use crate::state::internal_rpc::level_report::LevelReport;

/// The stage of this node in the bootstrap protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BootstrapStage {
    /// The node has not stored a list of initial members yet.
    New,
    /// The node created the list and waits until a majority has stored it, so that its first election
    /// succeeds.
    Initiator,
    /// The node's disk is in the list.
    Member,
    /// The list has another disk under this node's id, or does not contain the id.
    NotMember,
}

/// What the broker must do after it has received the disk status of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BootstrapAction {
    /// Send the list, which this node has just created, to all peers.
    BroadcastMembers,
    /// Send the list, which this node has just received, to all peers, and start voting.
    BroadcastAndVote,
    /// Send the list again to the peer that reported not having it.
    ResendMembers,
    /// Start voting, because a majority has stored the list.
    StartVoting,
    /// Do not vote as an initial member, because this disk is not in the list. Holds the disk that is listed
    /// under this node's id, if any.
    Excluded(Option<DirectoryId>),
    /// Do nothing.
    Wait,
}

/// The state of one node in the bootstrap protocol.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    node: NodeId,
    voters: BTreeSet<NodeId>,
    designated: NodeId,
    incarnation: u64,
    identity: Option<NodeIdentity>,
    stage: BootstrapStage,
    /// This node's disk and, on the designated node, the disks that were reported as new to its current
    /// incarnation.
    new_disks: InitialMembers,
    /// The highest level that each peer in `new_disks` supports.
    max_levels: BTreeMap<NodeId, Level>,
    /// The highest level that this node supports.
    max_level: Level,
    /// The peers that have reported storing the list. Used only by the node that created it.
    peers_with_list: BTreeSet<NodeId>,
}

impl Bootstrap {
    /// Creates the state of a node that has not opened its disk yet.
    pub(crate) fn new(
        node: NodeId,
        voters: &[NodeId],
        designated: NodeId,
        incarnation: u64,
        max_level: Level,
    ) -> Bootstrap {
        Bootstrap {
            node,
            voters: voters.iter().copied().collect(),
            designated,
            incarnation,
            identity: None,
            stage: BootstrapStage::New,
            new_disks: InitialMembers::new(),
            max_levels: BTreeMap::new(),
            max_level,
            peers_with_list: BTreeSet::new(),
        }
    }

    /// Initializes the stage from the identity stored on the disk. A new single-node cluster is bootstrapped
    /// immediately.
    ///
    /// # Errors
    /// The disk fails, or requires a level that this node does not support.
    pub(crate) fn open(&mut self, identity: NodeIdentity) -> Result<(), LogError> {
        identity.levels().check_supported(self.max_level)?;
        self.stage = match identity.initial_members().get(&self.node) {
            _ if identity.initial_members().is_empty() => BootstrapStage::New,
            Some(listed_directory) if *listed_directory == identity.directory_id() => BootstrapStage::Member,
            _ => BootstrapStage::NotMember,
        };
        self.new_disks.insert(self.node, identity.directory_id());
        self.identity = Some(identity);
        if self.stage == BootstrapStage::New && self.voters.len() == 1 && self.voters.contains(&self.node) {
            self.store_new_cluster()?;
            self.stage = BootstrapStage::Member;
        }
        Ok(())
    }

    /// Whether this node votes as an initial member: its disk is in the list and, if it has just created the
    /// list, a majority has stored it.
    pub(crate) fn is_initial_member(&self) -> bool {
        self.stage == BootstrapStage::Member
    }

    /// Whether the bootstrap is complete for this node. The stage does not change after that.
    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.stage, BootstrapStage::Member | BootstrapStage::NotMember)
    }

    /// Returns the id of this node's disk, or `None` before the disk is opened.
    pub(crate) fn directory(&self) -> Option<DirectoryId> {
        self.identity.as_ref().map(NodeIdentity::directory_id)
    }

    /// Returns the stored list of initial members, which need not include this node. It is empty if none is
    /// stored.
    pub(crate) fn initial_members(&self) -> InitialMembers {
        self.identity.as_ref().map(|identity| identity.initial_members().clone()).unwrap_or_default()
    }

    /// Returns the required and active cluster levels that are stored on the disk.
    pub(crate) fn stored_levels(&self) -> StoredLevels {
        self.identity.as_ref().map_or(StoredLevels::at(Level::OLDEST), NodeIdentity::levels)
    }

    /// Returns the first disk in the list, which identifies the cluster, or `None` while the list is unknown.
    pub(crate) fn cluster_origin_directory(&self) -> Option<DirectoryId> {
        self.identity.as_ref()?.initial_members().values().next().copied()
    }

    /// Durably raises the stored levels.
    ///
    /// # Errors
    /// The disk fails, or this node does not support the levels.
    pub(crate) fn raise_levels(&mut self, levels: StoredLevels) -> Result<(), LogError> {
        self.stored_levels().merged(levels).check_supported(self.max_level)?;
        self.identity.as_mut().map_or(Ok(()), |identity| identity.raise_levels(levels))
    }

    /// Writes the identity file again, to repair it.
    pub(crate) fn rewrite_identity(&self) -> Result<(), LogError> {
        self.identity.as_ref().map_or(Ok(()), NodeIdentity::rewrite)
    }

    /// Returns the nodes to send a `VoterStatusRequest` to. A node without the list also queries `others`,
    /// because the initial members may have left the cluster.
    pub(crate) fn nodes_to_query(&self, others: BTreeSet<NodeId>) -> Vec<NodeId> {
        let mut nodes = match self.stage {
            BootstrapStage::New => &self.voters | &others,
            BootstrapStage::Initiator => &self.voters - &self.peers_with_list,
            BootstrapStage::Member | BootstrapStage::NotMember => BTreeSet::new(),
        };
        nodes.remove(&self.node);
        nodes.into_iter().collect()
    }

    /// Returns the configured nodes whose disks this node has not recorded as new, or nothing once it has the
    /// list. Only the designated node records the disks of its peers.
    pub(crate) fn nodes_missing_disk_status(&self) -> Vec<NodeId> {
        let is_waiting = self.stage == BootstrapStage::New;
        self.voters.iter().filter(|node| is_waiting && !self.new_disks.contains_key(node)).copied().collect()
    }

    /// Returns this node's disk id and its list of initial members, which may be empty. Returns `None` before
    /// the disk is opened.
    pub(crate) fn disk_status(&self) -> Option<(DirectoryId, InitialMembers)> {
        let identity = self.identity.as_ref()?;
        Some((identity.directory_id(), identity.initial_members().clone()))
    }

    /// Handles the disk status of another node. `incarnation` is the one that this node sent in its request,
    /// or 0 if the status is unsolicited.
    ///
    /// # Errors
    /// The list could not be stored, or the cluster requires a level that this node does not support. The
    /// next status causes a retry.
    pub(crate) fn on_disk_status(
        &mut self,
        from: NodeId,
        incarnation: u64,
        directory: DirectoryId,
        members: &InitialMembers,
        levels: LevelReport,
    ) -> Result<BootstrapAction, LogError> {
        match self.stage {
            BootstrapStage::New if !members.is_empty() => self.adopt_initial_members(members, levels.stored),
            BootstrapStage::New => self.record_new_disk(from, incarnation, directory, levels.support.max),
            BootstrapStage::Initiator if members.is_empty() => Ok(BootstrapAction::ResendMembers),
            BootstrapStage::Initiator => {
                // A disk that is not in the list cannot vote, so it does not count toward the majority.
                if members.get(&from) == Some(&directory) {
                    self.peers_with_list.insert(from);
                }
                if self.peers_with_list.len() < self.voters.len() / 2 {
                    return Ok(BootstrapAction::Wait);
                }
                self.stage = BootstrapStage::Member;
                Ok(BootstrapAction::StartVoting)
            }
            BootstrapStage::Member | BootstrapStage::NotMember => Ok(BootstrapAction::Wait),
        }
    }

    fn adopt_initial_members(
        &mut self,
        members: &InitialMembers,
        levels: StoredLevels,
    ) -> Result<BootstrapAction, LogError> {
        let Some(own_directory) = self.directory() else { return Ok(BootstrapAction::Wait) };
        self.store_members(members.clone(), levels)?;
        let listed_directory = members.get(&self.node).copied();
        if listed_directory != Some(own_directory) {
            self.stage = BootstrapStage::NotMember;
            return Ok(BootstrapAction::Excluded(listed_directory));
        }
        self.stage = BootstrapStage::Member;
        Ok(BootstrapAction::BroadcastAndVote)
    }

    fn record_new_disk(
        &mut self,
        from: NodeId,
        incarnation: u64,
        directory: DirectoryId,
        max_level: Level,
    ) -> Result<BootstrapAction, LogError> {
        if self.node != self.designated || incarnation != self.incarnation || !self.voters.contains(&from) {
            return Ok(BootstrapAction::Wait);
        }
        self.new_disks.insert(from, directory);
        self.max_levels.insert(from, max_level);
        if self.new_disks.len() < self.voters.len() {
            return Ok(BootstrapAction::Wait);
        }
        self.store_new_cluster()?;
        self.stage = BootstrapStage::Initiator;
        Ok(BootstrapAction::BroadcastMembers)
    }

    fn store_new_cluster(&mut self) -> Result<(), LogError> {
        let level = self.max_levels.values().copied().fold(self.max_level, Level::min);
        self.store_members(self.new_disks.clone(), StoredLevels::at(level))
    }

    fn store_members(&mut self, members: InitialMembers, levels: StoredLevels) -> Result<(), LogError> {
        self.stored_levels().merged(levels).check_supported(self.max_level)?;
        self.identity.as_mut().map_or(Ok(()), |identity| identity.set_initial_members(members, levels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    use chronik_log::MemDisk;

    fn node(id: i32) -> NodeId {
        NodeId(id)
    }

    fn start(id: i32, incarnation: u64, disk: &MemDisk, new_directory_id: u128) -> Bootstrap {
        let voters = [1, 2, 3].map(NodeId);
        let mut bootstrap = Bootstrap::new(node(id), &voters, node(1), incarnation, Level::LATEST);
        let identity = NodeIdentity::open(Arc::new(disk.clone()), DirectoryId(new_directory_id), node(id));
        bootstrap.open(identity.unwrap()).unwrap();
        bootstrap
    }

    /// Delivers the disk status of `from` to `to`, as the reply to a request that was sent by `incarnation`.
    fn deliver_status(to: &mut Bootstrap, from: &Bootstrap, incarnation: u64) -> BootstrapAction {
        let (directory, members) = from.disk_status().unwrap();
        to.on_disk_status(from.node, incarnation, directory, &members, crate::testing::LEVEL_REPORT).unwrap()
    }

    fn start_three_nodes() -> ([MemDisk; 3], [Bootstrap; 3]) {
        let disks = [MemDisk::new(), MemDisk::new(), MemDisk::new()];
        let nodes = [1, 2, 3].map(|id: i32| start(id, 10, &disks[id as usize - 1], 100 + id as u128));
        (disks, nodes)
    }

    #[test]
    fn bootstrap_with_all_nodes_survives_restart() {
        let (disks, [mut node1, mut node2, mut node3]) = start_three_nodes();
        assert_eq!(node1.nodes_to_query(BTreeSet::new()), [node(2), node(3)]);
        assert_eq!(deliver_status(&mut node1, &node2, 10), BootstrapAction::Wait);
        assert_eq!(node1.nodes_missing_disk_status(), [node(3)]);
        assert_eq!(deliver_status(&mut node1, &node3, 10), BootstrapAction::BroadcastMembers);
        assert_eq!(node1.disk_status().unwrap().1.len(), 3);
        assert!(!node1.is_initial_member(), "the initiator must wait until a majority has stored the list");
        assert_eq!(deliver_status(&mut node2, &node1, 0), BootstrapAction::BroadcastAndVote);
        assert_eq!(deliver_status(&mut node1, &node2, 0), BootstrapAction::StartVoting);
        assert!(node1.is_initial_member() && node2.is_initial_member() && !node3.is_initial_member());
        // Node 3 missed the broadcast. It can get the list from any member, even one that has restarted.
        let restarted = start(2, 11, &disks[1], 999);
        assert!(restarted.is_initial_member() && start(1, 11, &disks[0], 999).is_initial_member());
        assert_eq!(deliver_status(&mut node3, &restarted, 0), BootstrapAction::BroadcastAndVote);
    }

    #[test]
    fn majority_of_new_disks_does_not_bootstrap() {
        let (_, [mut node1, node2, _]) = start_three_nodes();
        assert_eq!(deliver_status(&mut node1, &node2, 10), BootstrapAction::Wait);
        assert_eq!(deliver_status(&mut node1, &node2, 10), BootstrapAction::Wait);
        assert!(!node1.is_initial_member() && node1.nodes_to_query(BTreeSet::new()).len() == 2);
    }

    #[test]
    fn only_current_incarnation_of_designated_node_bootstraps() {
        let (_, [mut node1, mut node2, node3]) = start_three_nodes();
        for other in [&node1, &node3] {
            assert_eq!(deliver_status(&mut node2, other, 10), BootstrapAction::Wait);
        }
        assert!(node2.nodes_missing_disk_status().len() == 2, "only the designated node counts replies");
        for other in [&node2, &node3] {
            assert_eq!(
                deliver_status(&mut node1, other, 9),
                BootstrapAction::Wait,
                "a reply to an earlier incarnation is ignored"
            );
        }
        assert_eq!(node1.nodes_missing_disk_status().len(), 2);
    }

    #[test]
    fn any_wiped_node_is_excluded_from_initial_members() {
        for wiped in 1..=3 {
            let (disks, [mut node1, mut node2, mut node3]) = start_three_nodes();
            deliver_status(&mut node1, &node2, 10);
            deliver_status(&mut node1, &node3, 10);
            deliver_status(&mut node2, &node1, 0);
            deliver_status(&mut node3, &node1, 0);
            let empty = MemDisk::new();
            let mut wiped = start(wiped, 20, &empty, 500);
            let member =
                if wiped.node == node(2) { start(3, 20, &disks[2], 0) } else { start(2, 20, &disks[1], 0) };
            let listed_directory = DirectoryId(100 + wiped.node.0 as u128);
            assert_eq!(
                deliver_status(&mut wiped, &member, 20),
                BootstrapAction::Excluded(Some(listed_directory))
            );
            assert!(!wiped.is_initial_member() && wiped.nodes_to_query([node(4)].into()).is_empty());
            // The exclusion survives a restart, and the excluded node passes the list on like a member.
            let id = wiped.node;
            let restarted = start(id.0, 21, &empty, 999);
            assert!(restarted.is_complete() && !restarted.is_initial_member());
            let mut wiped_too = start(if id == node(1) { 2 } else { 1 }, 30, &MemDisk::new(), 600);
            assert!(matches!(
                deliver_status(&mut wiped_too, &restarted, 30),
                BootstrapAction::Excluded(Some(_))
            ));
        }
    }

    #[test]
    fn later_node_passes_initial_members_to_joining_node() {
        let (_, [mut node1, node2, node3]) = start_three_nodes();
        deliver_status(&mut node1, &node2, 10);
        deliver_status(&mut node1, &node3, 10);
        let disk = MemDisk::new();
        let mut node4 = start(4, 20, &disk, 400);
        assert_eq!(deliver_status(&mut node4, &node1, 20), BootstrapAction::Excluded(None));
        let node4 = start(4, 21, &disk, 999);
        assert!(node4.is_complete() && !node4.is_initial_member());
        let mut node5 = start(5, 20, &MemDisk::new(), 500);
        assert_eq!(node5.nodes_to_query([node(4), node(5)].into()), [1, 2, 3, 4].map(NodeId));
        assert_eq!(deliver_status(&mut node5, &node4, 20), BootstrapAction::Excluded(None));
    }

    #[test]
    fn initiator_that_crashed_before_broadcast_sends_members_after_restart() {
        let (disks, [mut node1, mut node2, node3]) = start_three_nodes();
        deliver_status(&mut node1, &node2, 10);
        assert_eq!(deliver_status(&mut node1, &node3, 10), BootstrapAction::BroadcastMembers);
        let node1 = start(1, 11, &disks[0], 0);
        assert!(node1.is_initial_member());
        assert_eq!(deliver_status(&mut node2, &node1, 10), BootstrapAction::BroadcastAndVote);
    }

    #[test]
    fn a_full_disk_delays_the_bootstrap() {
        let (disks, [mut node1, mut node2, node3]) = start_three_nodes();
        disks[0].set_quota(Some(0));
        deliver_status(&mut node1, &node2, 10);
        let (directory, members) = node3.disk_status().unwrap();
        assert!(
            node1.on_disk_status(node(3), 10, directory, &members, crate::testing::LEVEL_REPORT).is_err()
        );
        assert!(node1.disk_status().unwrap().1.is_empty());
        disks[0].set_quota(None);
        assert_eq!(deliver_status(&mut node1, &node3, 10), BootstrapAction::BroadcastMembers);
        // The initiator keeps querying until it knows that a majority has stored the list.
        assert_eq!(node1.nodes_to_query(BTreeSet::new()), [node(2), node(3)]);
        assert_eq!(deliver_status(&mut node1, &node2, 10), BootstrapAction::ResendMembers);
        deliver_status(&mut node2, &node1, 0);
        assert_eq!(deliver_status(&mut node1, &node2, 10), BootstrapAction::StartVoting);
    }

    #[test]
    fn single_node_cluster_bootstraps_itself() {
        let disk = MemDisk::new();
        let mut single_node = Bootstrap::new(node(7), &[node(7)], node(7), 1, Level::LATEST);
        single_node.open(NodeIdentity::open(Arc::new(disk), DirectoryId(1), node(7)).unwrap()).unwrap();
        assert!(single_node.is_initial_member());
    }
}
