//! The duties of a leader: announcing its leadership to the cluster, and maintaining the ISR.

use std::collections::BTreeMap;

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::Message;

use super::learners::Learners;
use super::raft_member::RaftMember;
use crate::ids::epoch_of;
use crate::isr::IsrTracker;
use crate::limits;
use crate::read_failures::ReadFailures;
use crate::shared::{Environment, LeaderChange, Outbox, WorkQueues};

/// The replication progress of one follower, as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerProgress {
    /// The node that hosts the follower.
    pub node: NodeId,
    /// The index of the last entry that the follower is known to have.
    pub matched: Index,
    /// The number of entries in the leader's log after `matched`.
    pub lag_entries: u64,
    /// Whether the follower has responded within an election timeout and its node is not known to be down.
    pub active: bool,
    /// Whether the follower is in the ISR.
    pub in_sync: bool,
    /// Whether the follower lags little and has failed no read recently, so that it can be expected to pass the
    /// read gate.
    pub can_serve_reads: bool,
    /// The time since the follower last responded and the time since it was last known to be caught up, in
    /// milliseconds. `None` for a member that is not a voter.
    pub last_contact_and_lag_ms: Option<(u64, u64)>,
}

/// A leader's last attempt to transfer its leadership (see `transfer`).
#[derive(Default)]
pub(super) struct LastTransfer {
    pub(super) successor: Option<NodeId>,
    /// The earliest time for the next attempt.
    pub(super) retry_ms: u64,
}

/// A leader's view of the other members of its group.
#[derive(Default)]
pub(super) struct Followers {
    pub(super) isr: IsrTracker,
    /// The followers whose responses count toward no quorum.
    pub(super) learners: Learners,
    /// The members whose state is in doubt until their next response.
    unconfirmed: Vec<NodeId>,
    pub(super) read_failures: ReadFailures,
    /// The ISR that was last announced. `None` until the leader has applied an entry of its own term.
    announced_isr: Option<Vec<NodeId>>,
    pub(super) last_transfer: LastTransfer,
    /// The offset up to which each member has reported a compaction.
    pub(super) compacted_ends: BTreeMap<NodeId, Offset>,
}

impl Followers {
    /// Resets the state for a new term as leader. All voters start in the ISR, except those whose nodes are
    /// known to be down.
    pub(super) fn begin_leadership(&mut self, member: &RaftMember, env: &Environment) {
        *self = Followers::default();
        let others: Vec<NodeId> = member.other_voters().collect();
        self.isr.reset(others.into_iter(), member.last_index(), env.now_ms);
        member.other_voters().filter(|node| env.is_down(*node)).for_each(|node| self.isr.expel(node));
    }

    pub(super) fn end_leadership(&mut self) {
        *self = Followers::default();
    }

    /// Returns the ISR, including the leader, sorted by node id.
    pub(super) fn isr_members(&self, lag_max_ms: u64, member: &RaftMember, now_ms: u64) -> Vec<NodeId> {
        let mut isr: Vec<NodeId> = self.isr.in_sync_followers(lag_max_ms, now_ms).collect();
        isr.push(member.node());
        isr.sort_unstable();
        isr
    }

    /// Returns the progress of every other member.
    pub(super) fn progress(
        &self,
        lag_max_ms: u64,
        member: &RaftMember,
        env: &Environment,
    ) -> Vec<FollowerProgress> {
        let (last, now_ms) = (member.last_index(), env.now_ms);
        let active_ms = env.config.election_timeout_ms();
        let progress = |node| {
            let matched = self.learners.last_index_of(node).unwrap_or_else(|| member.matched_index(node));
            let is_learner_active = self.learners.has_responded_within(node, active_ms, now_ms);
            let is_active =
                is_learner_active.unwrap_or_else(|| self.isr.has_responded_within(node, active_ms, now_ms));
            FollowerProgress {
                node,
                matched,
                lag_entries: last.0.saturating_sub(matched.0),
                active: is_active && !env.is_down(node),
                in_sync: self.isr.contains(node, lag_max_ms, now_ms),
                can_serve_reads: self.isr.contains(node, limits::REDIRECT_LAG_MS_MAX, now_ms)
                    && (!self.read_failures.is_paused(node, now_ms)
                        || is_injected(Mutant::FailedReadsIgnored)),
                last_contact_and_lag_ms: self.isr.last_contact_and_lag_ms(node, now_ms),
            }
        };
        member.other_members().map(progress).collect()
    }

    /// Announces the leader once it has applied the first entry of its term, and schedules a turn to propose
    /// the queued appends.
    pub(super) fn announce_if_newly_established(
        &mut self,
        lag_max_ms: u64,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        if member.is_established_leader() && self.announced_isr.is_none() {
            self.announce_isr(lag_max_ms, member, env, outbox, queues);
            member.mark_dirty(queues);
        }
    }

    /// Announces the ISR if it has changed, provided that this leader has applied an entry of its own term.
    pub(super) fn announce_isr(
        &mut self,
        lag_max_ms: u64,
        member: &RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) {
        if !member.is_established_leader() {
            return;
        }
        // This runs in every turn, so the comparison does not allocate.
        let isr_followers = || self.isr.in_sync_followers(lag_max_ms, env.now_ms);
        let is_current = |isr: &Vec<NodeId>| {
            isr.len() == 1 + isr_followers().count() && isr_followers().all(|node| isr.contains(&node))
        };
        if !self.announced_isr.as_ref().is_some_and(is_current) {
            let isr = self.isr_members(lag_max_ms, member, env.now_ms);
            self.announced_isr = Some(isr.clone());
            report_leader_change(Some(member.node()), isr, member, outbox, queues);
        }
    }

    /// Requires a new response from `node` before the leader may hibernate. Returns false if one is already required.
    pub(super) fn await_confirmation(&mut self, node: NodeId) -> bool {
        let is_new = !self.unconfirmed.contains(&node);
        self.unconfirmed.extend(is_new.then_some(node));
        is_new
    }

    /// Whether the member on `node` has acknowledged the whole log, and has responded since that was last in doubt.
    pub(super) fn has_confirmed_log(&self, node: NodeId, member: &RaftMember) -> bool {
        let last_index = self.learners.last_index_of(node).unwrap_or_else(|| member.matched_index(node));
        last_index == member.last_index() && !self.unconfirmed.contains(&node)
    }

    /// Updates the ISR and the catch-up queue after Raft has processed a follower's append or heartbeat
    /// response.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        member: &RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if member.is_leader() {
            self.unconfirmed.retain(|node| *node != from);
            let matched = member.matched_index(from);
            self.isr.on_progress(from, matched, member.last_index(), env.now_ms);
        }
        self.learners.end_catch_up_if_done(from, member, queues);
    }

    /// Handles a learner's append or heartbeat response.
    pub(super) fn on_learner_response(
        &mut self,
        from: NodeId,
        message: Message,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if member.is_leader() && message.term == member.term().0 {
            self.unconfirmed.retain(|node| *node != from);
            self.isr.expel(from);
            // The turn announces the ISR, even if the leader hibernates.
            member.mark_dirty(queues);
            self.learners.on_response(from, message, member, env, queues);
        } else if message.term > member.term().0 {
            // A higher term ends this leadership even if a learner reports it. Responses from older terms are
            // ignored.
            member.step(message, env, queues);
        }
    }
}

/// Reports the partition's current leader and ISR to the broker.
pub(super) fn report_leader_change(
    leader: Option<NodeId>,
    isr: Vec<NodeId>,
    member: &RaftMember,
    outbox: &mut Outbox,
    queues: &mut WorkQueues,
) {
    let (key, epoch) = (member.key(), epoch_of(member.applied_term()));
    // The broker collects leader changes after a turn.
    queues.mark_dirty(key);
    outbox.record_leader_change(LeaderChange { key, leader, epoch, isr });
}
