//! What only a leader does: tell the cluster that it leads, keep the in-sync set, and hand leadership over.

use std::cmp::Reverse;

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use raft::eraftpb::Message;

use super::learners::Learners;
use super::raft_member::RaftMember;
use crate::error::ReplicaError;
use crate::ids::epoch_of;
use crate::isr::IsrTracker;
use crate::shared::{Environment, LeaderChange, Outbox, WorkQueues};

/// A member as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerProgress {
    /// The member's node.
    pub node: NodeId,
    /// The last entry it is known to hold.
    pub matched: Index,
    /// Entries of the leader's log it is not known to hold.
    pub lag_entries: u64,
    /// Heard within an election timeout and its node is not known to be down.
    pub active: bool,
    /// Counts for `min.isr.replicas`.
    pub in_sync: bool,
    /// How long ago it was heard and how long ago it certainly held everything, in milliseconds, where the leader
    /// keeps account of it.
    pub last_contact_and_lag_ms: Option<(u64, u64)>,
}

/// The other members as this leader sees them.
#[derive(Default)]
pub(super) struct Followers {
    /// Who is close enough behind to count.
    pub(super) isr: IsrTracker,
    /// Whose answers count for nothing.
    pub(super) learners: Learners,
    /// The in-sync set as last announced; `None` while the term is not confirmed.
    announced_isr: Option<Vec<NodeId>>,
    /// The earliest time for the next attempt to transfer leadership because of a full disk.
    pub(super) next_transfer_ms: u64,
}

impl Followers {
    /// This replica leads from now on: everybody begins with a fresh clock.
    pub(super) fn begin_leadership(&mut self, member: &RaftMember, env: &Environment) {
        *self = Followers::default();
        let others: Vec<NodeId> = member.other_voters().collect();
        self.isr.reset(others.into_iter(), member.last_index(), env.now_ms);
        env.down.iter().for_each(|node| self.isr.expel(*node));
    }

    /// Or no longer.
    pub(super) fn end_leadership(&mut self) {
        *self = Followers::default();
    }

    /// Members in sync, sorted, the leader among them.
    pub(super) fn isr_members(&self, lag_max_ms: u64, member: &RaftMember, now_ms: u64) -> Vec<NodeId> {
        let mut isr: Vec<NodeId> = self.isr.iter(lag_max_ms, now_ms).collect();
        isr.push(member.node());
        isr.sort_unstable();
        isr
    }

    /// All of them, for inspection.
    pub(super) fn progress(
        &self,
        lag_max_ms: u64,
        member: &RaftMember,
        env: &Environment,
    ) -> Vec<FollowerProgress> {
        let (last, now_ms) = (member.last_index(), env.now_ms);
        let active_ms = env.config.election_timeout_ms();
        let progress = |node| {
            let matched = self.learners.last_index_of(node).unwrap_or_else(|| member.matched(node));
            let is_learner_active = self.learners.has_responded_within(node, active_ms, now_ms);
            let is_active =
                is_learner_active.unwrap_or_else(|| self.isr.has_responded_within(node, active_ms, now_ms));
            FollowerProgress {
                node,
                matched,
                lag_entries: last.0.saturating_sub(matched.0),
                active: is_active && !env.down.contains(&node),
                in_sync: self.isr.contains(node, lag_max_ms, now_ms),
                last_contact_and_lag_ms: self.isr.last_contact_and_lag_ms(node, now_ms),
            }
        };
        member.others().map(progress).collect()
    }

    /// The first entry of the leader's own term is applied: it may be announced, and queued appends proposed.
    pub(super) fn announce_if_newly_confirmed(
        &mut self,
        lag_max_ms: u64,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        if member.is_confirmed() && self.announced_isr.is_none() {
            self.announce_isr(lag_max_ms, member, env, outbox, queues);
            member.mark_dirty(queues);
        }
    }

    /// Announces the in-sync set of a confirmed leader if it changed.
    pub(super) fn announce_isr(
        &mut self,
        lag_max_ms: u64,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        if !member.is_confirmed() {
            return;
        }
        // This runs in every turn, so the comparison does not allocate.
        let isr_followers = || self.isr.iter(lag_max_ms, env.now_ms);
        let is_current = |isr: &Vec<NodeId>| {
            isr.len() == 1 + isr_followers().count() && isr_followers().all(|node| isr.contains(&node))
        };
        if !self.announced_isr.as_ref().is_some_and(is_current) {
            let isr = self.isr_members(lag_max_ms, member, env.now_ms);
            self.announced_isr = Some(isr.clone());
            report_leader_change(Some(member.node()), isr, member, outbox, queues);
        }
    }

    /// Whether a member is a voter that has yet to show that it is in sync. It does not hibernate with its group.
    pub(super) fn is_out_of_sync_voter(
        &self,
        node: NodeId,
        lag_max_ms: u64,
        member: &RaftMember,
        now_ms: u64,
    ) -> bool {
        member.is_voter(node)
            && self.learners.last_index_of(node).is_none()
            && !self.isr.contains(node, lag_max_ms, now_ms)
            && !is_injected(Mutant::MissingVoterHibernates)
    }

    /// A voter of this leader's group answered.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        member: &RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if member.is_leader() {
            let matched = member.matched(from);
            self.isr.on_progress(from, matched, member.last_index(), env.now_ms);
        }
        self.learners.end_catch_up_if_done(from, member, queues);
    }

    /// A member without a vote answered.
    pub(super) fn on_learner_response(
        &mut self,
        from: NodeId,
        message: Message,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if member.is_leader() && message.term == member.term().0 {
            self.isr.expel(from);
            self.learners.on_response(from, message, member, env, queues);
        } else if message.term > member.term().0 {
            // Answers of the past are nobody's; a higher term ends this leadership, whoever brings it.
            member.step(message, env, queues);
        }
    }

    /// Whether a member may take over: its node lives, and its acknowledgements count.
    pub(super) fn may_lead(&self, node: NodeId, env: &Environment) -> bool {
        !env.down.contains(&node) && self.learners.last_index_of(node).is_none()
    }

    /// Hands leadership to another voter. Returns at once; appends are refused until it is decided.
    pub(super) fn transfer_leader(
        &self,
        to: NodeId,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        member.require_leader()?;
        if !member.is_voter(to) || self.learners.last_index_of(to).is_some() {
            return Err(ReplicaError::NotVoter { key: member.key(), node: to });
        }
        if to == member.node() {
            return Ok(());
        }
        if member.space_of(to) < member.disk_budget.space(env) {
            // If the member's latest report was lost, the next heartbeat fetches it for the caller's retry.
            member.wake_up(env, queues);
            return Err(ReplicaError::DiskFull { key: member.key(), node: to });
        }
        member.transfer_leader(to, env, queues);
        Ok(())
    }

    /// Hands leadership to the live member closest to the log end. A group of one keeps its leader.
    pub(super) fn step_down(
        &self,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        member.require_leader()?;
        let live = member.other_voters().filter(|node| self.may_lead(*node, env));
        // Even a successor with a full disk is better than none: it serves reads.
        if let Some(successor) = best_successor(live, member) {
            member.transfer_leader(successor, env, queues);
        }
        Ok(())
    }
}

/// Notes who leads the partition now.
pub(super) fn report_leader_change(
    leader: Option<NodeId>,
    isr: Vec<NodeId>,
    member: &RaftMember,
    outbox: &mut Outbox,
    queues: &mut WorkQueues,
) {
    let (key, epoch) = (member.key(), epoch_of(member.applied_term()));
    // The I/O layer collects leader changes after a turn.
    queues.mark_dirty(key);
    outbox.record_leader_change(LeaderChange { key, leader, epoch, isr });
}

/// Of those of these voters that have the most disk space, the one that is closest to the log end.
pub(super) fn best_successor(nodes: impl Iterator<Item = NodeId>, member: &RaftMember) -> Option<NodeId> {
    nodes.max_by_key(|node| (member.space_of(*node), member.matched(*node), Reverse(*node)))
}
