//! Chooses the membership changes by which a leader moves its group to the target members. `members`
//! describes the protocol and applies the changes.
//!
//! A leader promotes or removes a voter only if a majority of the resulting voters is live. Otherwise the
//! group would commit the change and then be unable to commit anything else, including a change that reverts
//! it.
//!
//! A new member gets its vote only when it has the data, because a majority may need it from then on. While a voter is
//! down, one more voter can raise the majority: of 1, 2, 3 and 4 with 3 down, every running node is needed. The leader
//! therefore removes a leaving voter that is down first. If no voter is leaving, it postpones such a promotion.

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use raft::ProgressState;

use super::leader::Followers;
use super::raft_member::RaftMember;
use crate::ids::{MemberId, member_of, node_of, raft_id};
use crate::limits;
use crate::members::{MemberChange, MembershipStep, TargetMember};
use crate::new_members::NewMember;
use crate::shared::{Environment, Outbox, WorkQueues};
use crate::throttle::Route;

/// The target members of a group, and the leader's progress toward them.
#[derive(Debug, Default)]
pub(super) struct Reassignment {
    /// Empty until a target is set.
    target: Vec<TargetMember>,
    /// The index of the last membership change that was applied since the replica was opened.
    last_change: Index,
    progress: ReassignmentProgress,
}

/// A leader's progress toward the target. It is reset by every membership change and every leader change.
#[derive(Debug, Default)]
struct ReassignmentProgress {
    /// Whether a membership change is proposed but not applied yet.
    is_changing: bool,
    /// Whether the host has been notified that the group has reached its target.
    is_completion_reported: bool,
    /// Whether the next step is a leadership transfer, because this leader is to be removed.
    is_leader_leaving: bool,
    /// Whether the group was found to match its target, with no change since.
    has_reached_target: bool,
    /// When this leader began to wait for the next step. Only later responses prove that a voter is live,
    /// because a new or waking leader treats all followers as if they had just responded.
    since_ms: Option<u64>,
    /// A recent commit index, and when it was the latest.
    recent_commit: Option<(Index, u64)>,
}

impl ReassignmentProgress {
    /// Returns an index that includes everything that was committed `age_ms` ago. Under constant load no member is ever
    /// at the commit index, so the index stays the same for that long.
    fn recent_commit(&mut self, commit: Index, age_ms: u64, now_ms: u64) -> Index {
        self.recent_commit.take_if(|(_, at_ms)| now_ms > *at_ms + age_ms);
        self.recent_commit.get_or_insert((commit, now_ms)).0
    }
}

impl Reassignment {
    /// Sets the target members. The leader then moves the group to them.
    pub(super) fn set_target(
        &mut self,
        target: Vec<TargetMember>,
        member: &RaftMember,
        queues: &mut WorkQueues,
    ) {
        if member.is_stopped() || self.target == target {
            return;
        }
        self.target = target;
        (self.progress.has_reached_target, self.progress.is_completion_reported) = (false, false);
        (self.progress.since_ms, self.progress.is_leader_leaving) = (None, false);
        if member.is_leader() {
            member.mark_dirty(queues);
        }
    }

    /// Makes a leader report again that the group has reached its target, for a caller that may have missed the report.
    pub(super) fn request_completion_report(&mut self, member: &RaftMember, queues: &mut WorkQueues) {
        if member.is_leader() {
            self.progress.is_completion_reported = false;
            member.mark_dirty(queues);
        }
    }

    /// Records that the membership change at `index` is applied.
    pub(super) fn on_change_applied(&mut self, index: Index) {
        self.progress = ReassignmentProgress::default();
        self.last_change = index;
    }

    /// Resets the progress when this replica gains or loses leadership.
    pub(super) fn on_leader_change(&mut self) {
        self.progress = ReassignmentProgress::default();
    }

    /// Whether this member is the leader and has applied an entry of its own term, its group consists of
    /// exactly the target members, and a majority knows that the last change is committed.
    pub(super) fn is_complete(&self, member: &RaftMember) -> bool {
        let members = member.members();
        let matches_target = member.is_established_leader()
            && members.contains(member.raft_id())
            && members.matches_target(&self.target);
        matches_target && self.majority_knows_last_change(member)
    }

    /// Whether a majority of the voters knows that the last change is committed. Until then, they might need
    /// the votes of removed members to elect a leader.
    fn majority_knows_last_change(&self, member: &RaftMember) -> bool {
        let voters = member.members().voters();
        let knows = |id: &&u64| {
            let known = |progress: &raft::Progress| progress.committed_index >= self.last_change.0;
            **id == member.raft_id() || member.progress(**id).is_some_and(known)
        };
        2 * voters.iter().filter(knows).count() > voters.len()
    }

    /// Reports once that the reassignment is complete, or schedules a turn for its next step. Called on every
    /// tick of a leader.
    pub(super) fn tick(&mut self, member: &RaftMember, outbox: &mut Outbox, queues: &mut WorkQueues) {
        if !self.progress.is_completion_reported && self.is_complete(member) {
            self.progress.is_completion_reported = true;
            outbox.completed_reassignments.insert(member.key());
            // The broker collects completed reassignments after a turn.
            member.mark_dirty(queues);
        }
        if self.is_in_progress() {
            member.mark_dirty(queues);
        }
    }

    /// Whether a membership change is in flight, or the group has not yet been found to match its target.
    pub(super) fn is_in_progress(&self) -> bool {
        self.progress.is_changing || (!self.target.is_empty() && !self.progress.has_reached_target)
    }

    pub(super) fn is_leader_leaving(&self) -> bool {
        self.progress.is_leader_leaving
    }

    /// Whether a later tick still has to report the completion, so that the group must not hibernate yet.
    pub(super) fn is_completion_unreported(&self) -> bool {
        self.progress.has_reached_target && !self.progress.is_completion_reported
    }

    /// Returns the number of members, without the joining ones that only replace a voter. Counting those would
    /// raise the required ISR size of a small group, and block its writes until the move is complete.
    pub(super) fn group_size(&self, member: &RaftMember) -> usize {
        if self.target.is_empty() {
            member.members().ids().count()
        } else {
            member.members().voters().len().max(self.target.len())
        }
    }

    /// Whether the member with this Raft id is a voter in the target. True if no target is set.
    pub(super) fn is_target_voter(&self, id: u64) -> bool {
        self.target.is_empty() || self.target.iter().any(|target| target.is_voter && raft_id(target.id) == id)
    }

    /// Whether the group has fewer voters than its target. A move adds its member before it removes one, whereas a
    /// replacement removes the lost member first.
    pub(super) fn is_repairing(&self, member: &RaftMember) -> bool {
        member.members().voters().len() < self.target.iter().filter(|target| target.is_voter).count()
    }

    fn choose_next_step(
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
        queues.new_member_slots.release_except(key, is_catching_up);
        let is_repair = self.is_repairing(member);
        let route = |follower| Route { key, leader: member.node(), follower, is_move: !is_repair };
        let is_throttled = |follower| env.throttle.covers(route(follower));
        queues.new_member_slots.update_lanes(key, is_throttled);

        let waited_ms = now_ms - *self.progress.since_ms.get_or_insert(now_ms);
        let timeout_ms = queues.unresponsive_timeout_ms(env);
        let within_ms = waited_ms.checked_sub(1).map(|ms| ms.min(timeout_ms));
        let required = self.progress.recent_commit(member.commit_index(), timeout_ms, now_ms);
        let adding_members = &mut queues.new_member_slots;
        let is_in_sync = |id: u64| {
            let in_sync = |node| !env.is_down(node) && followers.isr.contains(node, lag_max_ms, now_ms);
            id == member.raft_id() || node_of(id).is_some_and(in_sync)
        };
        let has_responded = |id: u64| {
            let responds =
                |node| within_ms.is_some_and(|ms| followers.isr.has_responded_within(node, ms, now_ms));
            id == member.raft_id() || node_of(id).is_some_and(responds)
        };
        let is_live = |id: u64| is_in_sync(id) && has_responded(id);
        let is_ready_to_vote = |new: MemberId| {
            !env.is_down(new.node)
                && has_replicated(required, new, member, followers)
                // A voter in the ISR would receive the remaining entries unthrottled.
                && !member.has_throttled_backlog(new.node)
        };
        let is_gone = |id: u64| {
            let is_silent =
                |node| env.is_down(node) || !followers.isr.has_responded_within(node, timeout_ms, now_ms);
            id != member.raft_id() && node_of(id).is_some_and(is_silent)
        };
        let voters = || members.voters().iter().copied();
        let leaving = || voters().filter(|id| !self.target.iter().any(|target| raft_id(target.id) == *id));
        let would_be_needed = |new: MemberId| {
            let is_next = |other: &TargetMember| {
                other.is_voter
                    && other.id != new
                    && !members.is_voter(raft_id(other.id))
                    && is_ready_to_vote(other.id)
            };
            voters().any(is_gone)
                && !members
                    .has_majority_after(MemberChange::Promote(new), |id| members.is_voter(id) && !is_gone(id))
                && !self.target.iter().any(is_next)
        };
        let is_unchecked = is_injected(Mutant::RemovalIgnoresMajority);
        let step = members.next_step(&self.target, member.raft_id(), |change| match change {
            MemberChange::Add(new) => {
                let kind = NewMember { is_throttled: is_throttled(new.node), is_repair };
                adding_members.try_take(key, new.node, kind, env.board.live_nodes())
            }
            // The order of the steps depends on which voters are gone, and one may have died a moment ago.
            MemberChange::Promote(new) => {
                let promoted = raft_id(new);
                is_ready_to_vote(new)
                    && voters().all(|id| has_responded(id) || is_gone(id))
                    && (leaving().next().is_some() || !would_be_needed(new))
                    && members.has_majority_after(change, |id| id == promoted || is_in_sync(id))
            }
            MemberChange::Reset(_) => false,
            MemberChange::Remove(old) => {
                is_unchecked || !members.is_voter(raft_id(old)) || members.has_majority_after(change, is_live)
            }
        });
        match (step, leaving().find(|id| is_gone(*id)).and_then(member_of).map(MemberChange::Remove)) {
            (MembershipStep::Propose(MemberChange::Promote(_)), Some(removal)) => {
                if members.has_majority_after(removal, is_live) {
                    MembershipStep::Propose(removal)
                } else {
                    MembershipStep::Wait
                }
            }
            _ => step,
        }
    }

    /// Logs the target members that this group waits for because they are down or do not respond.
    fn log_awaited_members(&self, member: &RaftMember, env: &Environment, queues: &mut WorkQueues) {
        let since_ms = self.progress.since_ms.unwrap_or(env.now_ms);
        // A node that has just joined or restarted counts as down until its first heartbeat arrives.
        if env.now_ms < since_ms + limits::REASSIGNMENT_LOG_DELAY_MS {
            return;
        }
        let is_unresponsive =
            |progress: &raft::Progress| progress.state == ProgressState::Probe && !progress.recent_active;
        for target in self.target.iter().filter(|target| target.id.node != member.node()) {
            let peer = target.id.node;
            // Raft's progress of a member that waits for its throttle looks like an unanswered probe.
            let is_missing = env.is_down(peer)
                || (!member.has_throttled_backlog(peer)
                    && member.progress(raft_id(target.id)).is_some_and(is_unresponsive));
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

    /// Takes the leader's next step toward the target, unless a change or a leadership transfer is in flight.
    /// Returns the membership change to propose, if that is the step.
    pub(super) fn take_next_step(
        &mut self,
        member: &RaftMember,
        followers: &Followers,
        lag_max_ms: u64,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Option<MemberChange> {
        let is_free = !self.progress.is_changing && member.transferee().is_none();
        if self.target.is_empty()
            || self.progress.has_reached_target
            || !is_free
            || !member.is_established_leader()
        {
            return None;
        }
        let step = self.choose_next_step(member, followers, lag_max_ms, env, queues);
        self.progress.is_leader_leaving = matches!(step, MembershipStep::TransferLeadership);
        match step {
            MembershipStep::TargetReached => {
                self.progress.has_reached_target = true;
                queues.new_member_slots.release(member.key());
                None
            }
            MembershipStep::Wait => {
                self.log_awaited_members(member, env, queues);
                None
            }
            // The next tick starts it, because a successor that has not applied the last change would not campaign.
            MembershipStep::TransferLeadership => None,
            MembershipStep::Propose(change) => {
                self.progress.is_changing = true;
                Some(change)
            }
        }
    }
}

/// Whether a joining member is replicating and has the log up to `required`.
fn has_replicated(required: Index, new: MemberId, member: &RaftMember, followers: &Followers) -> bool {
    let Some(progress) = member.progress(raft_id(new)) else { return false };
    // A replica on a replaced or rolled-back disk of that node responds as a learner, and its
    // acknowledgements do not count for this member.
    let is_learner = followers.learners.last_index_of(new.node).is_some();
    let is_replicating = progress.state == ProgressState::Replicate && progress.recent_active;
    !is_learner && is_replicating && progress.matched >= required.0
}
