//! Membership changes: how a Raft group adds and removes replicas.
//!
//! The broker sets the *target* members from the cluster metadata. The target may be outdated, so it only
//! decides what the leader proposes (see `reassignment`). The actual membership is a function of the applied
//! entries. Each entry changes one member, so two successive majorities always overlap, and it takes effect
//! on a replica when that replica applies it.
//!
//! For example, leader 1 moves a partition from nodes 1, 2, 3 to nodes 1, 2, 4:
//!
//! 1. It proposes `Add(4)`. Node 4 receives the log, but has no vote.
//! 2. When node 4 has what was committed one election timeout ago, the leader proposes `Promote(4)`.
//! 3. When a majority of nodes 1, 2 and 4 is live, it proposes `Remove(3)`.
//! 4. When a majority knows that this change is committed, it reports the reassignment as complete.
//!
//! A leader that is not in the target transfers leadership to a target voter, which then removes it.
//!
//! Three rules keep a replica from winning an election with an outdated configuration:
//!
//! - A leader proposes a change only after it has applied the previous change and an entry of its own term. A
//!   change in a replica's log therefore proves that the previous one is committed.
//! - A replica that writes a change syncs its commit index with it, so that it still knows this after a
//!   restart (see `persist`).
//! - A replica does not campaign while it has a committed change that it has not applied (see
//!   `raft_member/election`).

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use raft::eraftpb::Entry;

use super::Replica;
use super::disk_budget::is_disk_full_or_transient;
use super::persist::{persist_commit_index, sync_or_schedule};
use crate::entry;
use crate::ids::{member_of, raft_id};
use crate::members::{MemberChange, TargetMember};
use crate::shared::{Shared, WorkQueues};

/// Returns the Raft entry that encodes a membership change.
pub(super) fn change_to_entry(change: MemberChange) -> Entry {
    let mut entry = Entry { data: change.encode(), ..Entry::default() };
    entry::mark_member_change(&mut entry);
    entry
}

impl Replica {
    /// Sets the target members of the group.
    pub(crate) fn set_target_members(&mut self, target: Vec<TargetMember>, queues: &mut WorkQueues) {
        self.reassignment.set_target(target, &self.member, queues);
    }

    /// Makes a leader report again that the group has reached its target.
    pub(crate) fn request_completion_report(&mut self, queues: &mut WorkQueues) {
        self.reassignment.request_completion_report(&self.member, queues);
    }

    /// Applies the committed membership change at `index`, and persists the commit index so that the change
    /// is applied again after a restart.
    pub(super) fn apply_member_change(
        &mut self,
        change: MemberChange,
        index: Index,
        shared: &mut Shared,
    ) -> Result<(), String> {
        self.reassignment.on_change_applied(index);
        self.member.mark_dirty(&mut shared.queues);
        self.update_membership(change, shared)?;
        let member = &mut self.member;
        match persist_commit_index(member.log_mut(), index)
            .and_then(|()| sync_or_schedule(member, &shared.env, &mut shared.queues))
        {
            Ok(()) => {}
            // The next membership change persists the commit index again.
            Err(error) if is_disk_full_or_transient(&error) => {
                member.disk_budget.record_disk_full(&shared.env)
            }
            Err(error) => return Err(error.to_string()),
        }
        Ok(())
    }

    pub(super) fn update_membership(
        &mut self,
        change: MemberChange,
        shared: &mut Shared,
    ) -> Result<(), String> {
        let member = &mut self.member;
        let before = member.members().clone();
        if !member.change_stored_members(change) {
            return Ok(());
        }
        shared.env.counters.member_changes.increment();
        let (MemberChange::Add(changed)
        | MemberChange::Promote(changed)
        | MemberChange::Remove(changed)
        | MemberChange::Reset(changed)) = change;
        let id = raft_id(changed);
        if member.is_successor_id(id) && !matches!(change, MemberChange::Remove(_)) {
            member.switch_to_successor_id(&shared.env);
        }
        let ignored = is_injected(Mutant::RemovedKeepsVote) && matches!(change, MemberChange::Remove(_));
        if !ignored {
            member.apply_conf_change(change)?;
        }
        if matches!(change, MemberChange::Reset(_)) {
            // Raft changes one voter at a time.
            for old in before.ids().filter(|old| *old != id).filter_map(member_of) {
                member.apply_conf_change(MemberChange::Remove(old))?;
            }
        }
        tracing::info!(
            key = ?member.key(),
            node = %member.node(),
            ?change,
            index = member.applied_index().0 + 1,
            "Raft group membership changed"
        );
        match change {
            _ if id != member.raft_id() => self.update_follower_tracking(change, changed.node, shared),
            MemberChange::Remove(_) if !ignored => self.leave_group(&shared.env),
            _ => member.set_has_left_group(false),
        }
        Ok(())
    }

    fn update_follower_tracking(&mut self, change: MemberChange, node: NodeId, shared: &mut Shared) {
        let Replica { member, followers, .. } = self;
        if !member.is_leader() {
            return;
        }
        followers.learners.forget(node);
        match change {
            MemberChange::Add(_) | MemberChange::Reset(_) => {}
            MemberChange::Promote(_) => followers.isr.add_voter(node, member.last_index(), shared.env.now_ms),
            MemberChange::Remove(_) => followers.isr.remove_voter(node),
        }
        self.announce_isr(shared);
    }
}
