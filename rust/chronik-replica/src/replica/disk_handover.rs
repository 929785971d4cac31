//! Moves leadership away from a replica whose disk is full or stalled, if a majority of the voters has better disks.
//!
//! Without such a majority no other leader could commit sooner or for long, so leadership stays where it is. Every
//! transfer goes to a member with strictly more space or a much faster disk, so leadership cannot circulate.
//!
//! A transfer needs no write on the old leader. If that leader's shard is blocked, the followers elect a new one after
//! their election timeout; the node's heartbeats report the stall, which wakes those that hibernate.

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

use super::Replica;
use crate::disk_space::DiskSpace;
use crate::shared::{Environment, WorkQueues};

impl Replica {
    /// Returns the voter that should replace this leader because it has a better disk.
    pub(super) fn successor_with_better_disk(
        &self,
        env: &Environment,
        queues: &WorkQueues,
    ) -> Option<NodeId> {
        let member = &self.member;
        if env.disk_stalls.is_stalled
            && member.is_leader()
            && !is_injected(Mutant::StalledDiskKeepsLeadership)
        {
            return self.successor_among(|node| env.disk_stalls.is_outpaced_by(node), env, queues);
        }
        let own = member.disk_budget.effective_space(env);
        if own == DiskSpace::Available
            || !member.is_established_leader()
            || is_injected(Mutant::FullDiskKeepsLeadership)
        {
            return None;
        }
        self.successor_among(|node| member.reported_space_of(node) > own, env, queues)
    }

    /// Returns the best successor with a better disk, provided that a majority of the voters has one.
    fn successor_among(
        &self,
        has_better_disk: impl Fn(NodeId) -> bool,
        env: &Environment,
        queues: &WorkQueues,
    ) -> Option<NodeId> {
        let member = &self.member;
        let is_better = |node: &NodeId| has_better_disk(*node) && self.is_responsive(*node, env, queues);
        // A voter behind a cut link cannot be the successor, but can form a majority with it.
        let can_help = |node: &NodeId| is_better(node) || env.disk_stalls.detoured_peers.contains(node);
        if 2 * member.other_voters().filter(can_help).count() <= member.members().voters().len() {
            return None;
        }
        let is_target = |node| self.reassignment.is_target_voter(member.raft_id_of(node));
        self.choose_successor(|node| has_better_disk(node) && is_target(node), env, queues)
    }
}
