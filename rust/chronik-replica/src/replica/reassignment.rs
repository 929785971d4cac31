//! The target members of a group, and the steps by which its leader reaches them. `members` applies each step.
//!
//! A leader promotes or removes a voter only if a majority of the resulting voters is live. Otherwise the group would
//! commit the step and then be unable to commit anything else, including the step back.

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use raft::ProgressState;

use super::leader::{Followers, best_successor};
use super::raft_member::RaftMember;
use crate::ids::{node_of, raft_id};
use crate::limits;
use crate::members::{MemberChange, MembershipStep, TargetMember};
use crate::shared::{Environment, Outbox, WorkQueues};

/// Who shall belong to the group, and how far its leader has come.
#[derive(Debug, Default)]
pub(super) struct Reassignment {
    /// Empty while nobody said.
    target: Vec<TargetMember>,
    /// The last change of members applied in this incarnation.
    last_change: Index,
    progress: ReassignmentProgress,
}

/// What a leader knows of its own steps.
#[derive(Debug, Default)]
struct ReassignmentProgress {
    /// A change of members was proposed and not applied.
    is_changing: bool,
    /// That the group has reached its target was told.
    is_completion_reported: bool,
    /// A tick has passed since the last change of members: an heir has heard of it.
    may_transfer_leadership: bool,
    /// The group was found to have reached its target, and nothing has changed since.
    has_reached_target: bool,
    /// When this leader began to look for the next step. Only later responses prove that a voter is live, because a
    /// new or waking leader treats all followers as just heard from.
    since_ms: Option<u64>,
}

impl Reassignment {
    /// Sets the target members. The leader then moves the group to them.
    pub(super) fn set_target(
        &mut self,
        target: Vec<TargetMember>,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if member.is_stopped() || self.target == target {
            return;
        }
        self.target = target;
        (self.progress.has_reached_target, self.progress.is_completion_reported) = (false, false);
        self.progress.since_ms = None;
        if member.is_leader() {
            member.wake_up(env, queues);
            member.mark_dirty(queues);
        }
    }

    /// Makes a leader report again that the group has reached its target, for a caller that may have missed the report.
    pub(super) fn request_completion_report(
        &mut self,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        if member.is_leader() {
            self.progress.is_completion_reported = false;
            member.wake_up(env, queues);
            member.mark_dirty(queues);
        }
    }

    /// Records that the membership change at `index` is applied.
    pub(super) fn on_change_applied(&mut self, index: Index) {
        self.progress = ReassignmentProgress::default();
        self.last_change = index;
    }

    /// Leadership begins or ends.
    pub(super) fn on_leader_change(&mut self) {
        self.progress = ReassignmentProgress::default();
    }

    /// Whether the group consists of exactly its target members, as applied at this confirmed leader.
    pub(super) fn is_complete(&self, member: &RaftMember) -> bool {
        let members = member.members();
        let matches_target =
            member.is_confirmed() && members.contains(member.id()) && members.matches(&self.target);
        matches_target && self.majority_knows_last_change(member)
    }

    /// Whether a majority knows that the last change is committed. Until then it could elect a leader only together
    /// with members that have left.
    fn majority_knows_last_change(&self, member: &RaftMember) -> bool {
        let voters = member.members().voters();
        let knows = |id: &&u64| {
            let known = |progress: &raft::Progress| progress.committed_index >= self.last_change.0;
            **id == member.id() || member.progress(**id).is_some_and(known)
        };
        2 * voters.iter().filter(knows).count() > voters.len()
    }

    /// A leader's tick: tells once that the group has reached its target.
    pub(super) fn tick(&mut self, member: &RaftMember, outbox: &mut Outbox, queues: &mut WorkQueues) {
        if !self.progress.is_completion_reported && self.is_complete(member) {
            self.progress.is_completion_reported = true;
            outbox.completed_reassignments.insert(member.key());
            // The I/O layer collects arrivals after a turn.
            member.mark_dirty(queues);
        }
        if self.is_in_progress() {
            self.progress.may_transfer_leadership = true;
            member.mark_dirty(queues);
        }
    }

    /// Whether this leader has something to do about the members of its group.
    pub(super) fn is_in_progress(&self) -> bool {
        self.progress.is_changing || (!self.target.is_empty() && !self.progress.has_reached_target)
    }

    /// Whether a later tick has to report that the group has reached its target, so that it must not hibernate yet.
    pub(super) fn is_completion_unreported(&self) -> bool {
        self.progress.has_reached_target && !self.progress.is_completion_reported
    }

    /// Whether the member with this Raft id remains a voter.
    pub(super) fn keeps_voter(&self, id: u64) -> bool {
        self.target.is_empty() || self.target.iter().any(|target| target.is_voter && raft_id(target.id) == id)
    }

    fn next_step(
        &mut self,
        member: &RaftMember,
        followers: &Followers,
        lag_max_ms: u64,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> MembershipStep {
        let (key, members, now_ms) = (member.key(), member.members(), env.now_ms);
        let is_catching_up = |node| {
            self.target.iter().any(|target| target.id.node == node && !members.is_voter(raft_id(target.id)))
        };
        queues.new_member_slots.retain(key, is_catching_up);

        let waited_ms = now_ms - *self.progress.since_ms.get_or_insert(now_ms);
        let within_ms = waited_ms.checked_sub(1).map(|ms| ms.min(queues.unresponsive_timeout_ms(env)));
        let (down, adding_members) = (&env.down, &mut queues.new_member_slots);
        let is_in_sync = |id: u64| {
            let in_sync = |node| !down.contains(&node) && followers.isr.contains(node, lag_max_ms, now_ms);
            id == member.id() || node_of(id).is_some_and(in_sync)
        };
        let is_live = |id: u64| {
            let responds =
                |node| within_ms.is_some_and(|ms| followers.isr.has_responded_within(node, ms, now_ms));
            id == member.id() || (is_in_sync(id) && node_of(id).is_some_and(responds))
        };
        let is_unchecked = is_injected(Mutant::RemovalIgnoresMajority);
        members.next_step(&self.target, member.id(), |change| match change {
            MemberChange::Add(new) => adding_members.try_take(key, new.node, down),
            // An additional live voter cannot cost the majority, so a promotion need not wait for new responses.
            MemberChange::Promote(new) => {
                let promoted = raft_id(new);
                !down.contains(&new.node)
                    && has_caught_up(promoted, member, followers)
                    && members.has_majority_after(change, |id| id == promoted || is_in_sync(id))
            }
            MemberChange::Remove(old) => {
                is_unchecked || !members.is_voter(raft_id(old)) || members.has_majority_after(change, is_live)
            }
        })
    }

    /// Logs the target members that this group waits for because they are down or do not respond.
    fn log_wait(&self, member: &RaftMember, env: &Environment, queues: &mut WorkQueues) {
        let since_ms = self.progress.since_ms.unwrap_or(env.now_ms);
        let is_overdue = env.now_ms >= since_ms + limits::REASSIGNMENT_LOG_DELAY_MS;
        let is_unresponsive =
            |progress: &raft::Progress| progress.state == ProgressState::Probe && !progress.recent_active;
        for target in self.target.iter().filter(|target| target.id.node != member.node()) {
            let peer = target.id.node;
            let is_missing = env.down.contains(&peer)
                || (is_overdue && member.progress(raft_id(target.id)).is_some_and(is_unresponsive));
            if is_missing && queues.new_member_slots.should_log_wait(peer, env.now_ms) {
                tracing::warn!(
                    key = ?member.key(),
                    node = %member.node(),
                    "reassignments are waiting for node {peer}, which is down or not responding; restart or remove \
                     that node, or cancel them"
                );
            }
        }
    }

    /// The leader's next step, if it is free to take one: the change to propose.
    pub(super) fn take_next_step(
        &mut self,
        member: &mut RaftMember,
        followers: &Followers,
        lag_max_ms: u64,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Option<MemberChange> {
        let is_free = !self.progress.is_changing && member.transferee().is_none();
        if self.target.is_empty() || self.progress.has_reached_target || !is_free || !member.is_confirmed() {
            return None;
        }
        match self.next_step(member, followers, lag_max_ms, env, queues) {
            MembershipStep::TargetReached => {
                self.progress.has_reached_target = true;
                queues.new_member_slots.release(member.key());
                None
            }
            MembershipStep::Wait => {
                self.log_wait(member, env, queues);
                None
            }
            // Who has a change of members yet to apply refuses to campaign.
            MembershipStep::TransferLeadership if !self.progress.may_transfer_leadership => None,
            MembershipStep::TransferLeadership => {
                self.transfer_leadership_to_target(member, followers, env, queues);
                None
            }
            MembershipStep::Propose(change) => {
                self.progress.is_changing = true;
                Some(change)
            }
        }
    }

    /// This leader is to leave: the live target voter that is closest to the log end takes over.
    fn transfer_leadership_to_target(
        &self,
        member: &mut RaftMember,
        followers: &Followers,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let is_target = |node: NodeId| {
            let id = member.id_of(node);
            self.target.iter().any(|target| target.is_voter && raft_id(target.id) == id)
        };
        let may_lead = |node: &NodeId| is_target(*node) && followers.may_lead(*node, env);
        if let Some(successor) = best_successor(member.other_voters().filter(may_lead), member) {
            env.counters.leaders_leaving.increment();
            member.transfer_leader(successor, env, queues);
        }
    }
}

/// Whether a member without a vote holds the log, but for little that is on its way.
fn has_caught_up(id: u64, member: &RaftMember, followers: &Followers) -> bool {
    let Some(progress) = member.progress(id) else { return false };
    // A stand-in's acknowledgements are not the member's.
    let is_learner = node_of(id).is_some_and(|node| followers.learners.last_index_of(node).is_some());
    let is_replicating = progress.state == ProgressState::Replicate && progress.recent_active;
    let lag = member.last_index().0.saturating_sub(progress.matched);
    !is_learner && is_replicating && lag <= limits::PROMOTION_LAG_MAX
}
