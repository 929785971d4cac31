//! Rebuilds a group that has lost its majority, after the controller has recorded an unclean election.
//!
//! The election keeps one member, the *survivor*, and assigns new generations to all other replicas:
//!
//! 1. The survivor and the new members drop all Raft messages from and to the old members (see [`Fence`]).
//!    The old members therefore never learn a term of the new group, and cannot depose its leader.
//! 2. The survivor moves to the election's term, appends [`MemberChange::Reset`](crate::members::MemberChange)
//!    and commits its whole log by itself. This is the only step that Raft does not allow. The log is kept
//!    beyond the commit index, because the old leader may have acknowledged those entries.
//! 3. When it has applied that entry, the survivor is the only voter and elects itself. It then adds the new
//!    members as in any reassignment.
//!
//! The writes of step 2 are an ordinary `Ready`. After a crash the broker sets the fence again, and the step
//! is repeated unless the replica has reached a later term.

use chronik_log::Index;

use super::Replica;
use super::divergence::Divergence;
use crate::config::{SyncMode, VoterStatus};
use crate::fence::Fence;
use crate::shared::{Environment, Shared};

/// What a running replica can contribute to its group, for the decision on an unclean election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VotingState {
    /// Whether the replica's votes and acknowledgements count.
    pub can_vote: bool,
    /// Whether they would count if the replica were not suspended.
    pub is_only_suspended: bool,
    /// Whether the replica has applied all membership changes that it knows to be committed.
    pub knows_members: bool,
    /// Whether the replica has every entry that it has acknowledged, and none of them is an unapplied
    /// membership change.
    pub is_reliable: bool,
    /// The last entry that is both applied and persisted.
    pub applied: Index,
}

impl Replica {
    /// Fences the old members, and schedules the rebuild if this replica is the survivor.
    pub(crate) fn set_fence(&mut self, fence: Fence, shared: &mut Shared) {
        let member = &mut self.member;
        if member.fence.replace(fence) != Some(fence) && !member.is_stopped() {
            self.pending_rebuild = fence.rebuild;
            member.mark_dirty(&mut shared.queues);
        }
    }

    /// Performs a scheduled rebuild. Runs in a turn, while no `Ready` is outstanding.
    pub(super) fn rebuild_if_due(&mut self, env: &Environment) {
        let Some(rebuild) = self.pending_rebuild.take() else { return };
        let member = &mut self.member;
        member.admit_disk();
        if member.term() > rebuild.term {
            return;
        }
        // A disk that has lost data since the election may also have lost a finished rebuild. A second one
        // would split the group.
        if member.last_index() < rebuild.applied || (member.is_suspended() && !rebuild.is_same_incarnation) {
            tracing::warn!(key = ?member.key(), node = %member.node(),
                "this replica may have lost data since it won an unclean election; repeat the election if \
                 the partition has no leader");
            return;
        }
        tracing::warn!(key = ?member.key(), node = %member.node(), log_end = member.log().log_end().0,
            "rebuilding the partition from this replica after an unclean election; any records that it lacks are lost");
        env.counters.groups_rebuilt.increment();
        member.set_suspended(false);
        member.force_reset_entry(rebuild.term, env);
        self.divergence = Divergence::default();
        self.prefix_transfer.clear();
        self.incoming_snapshot.clear();
    }

    /// Lets the designated leader campaign first, as it does when it is opened.
    pub(crate) fn on_campaigns_resumed(&mut self, shared: &mut Shared) {
        let member = &mut self.member;
        if !self.readies.is_stalled(member) && member.leader().is_none() {
            member.forget_leader(&shared.env);
            if self.is_designated_leader {
                member.campaign(&shared.env, &mut shared.queues);
            }
        }
    }

    /// Returns `None` if the replica has stopped.
    pub(crate) fn voting_state(&self, env: &Environment) -> Option<VotingState> {
        let member = &self.member;
        (!member.is_stopped()).then(|| VotingState {
            can_vote: member.voter_status(env) == VoterStatus::Voter && !self.divergence.is_in_conflict(),
            is_only_suspended: member.is_suspended()
                && member.voter_status_of_disk(env) == VoterStatus::Voter
                && !self.divergence.is_in_conflict(),
            knows_members: self.pending_rebuild.is_none()
                && !member.may_have_member_change_through(member.commit_index()),
            is_reliable: (env.config.sync != SyncMode::Never || member.has_caught_up_since_opening())
                && !self.divergence.is_undecided()
                && !member.may_have_member_change_through(member.last_index()),
            applied: member.applied_index().min(member.persisted_index()),
        })
    }
}
