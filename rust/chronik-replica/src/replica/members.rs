//! How members come and go: the leader moves its group step by step to its target, everybody applies the steps.
//!
//! The target comes from outside and may be old; it only decides what a leader proposes. Who belongs to the group
//! is a function of the applied entries, and takes effect where an entry is applied. A leader proposes one step at a
//! time, after it has applied everything of the past: so an entry behind a step proves to whoever holds it that the
//! step before is committed. For the same reason no replica campaigns that knows of a committed step it has not
//! applied.

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use raft::eraftpb::Entry;

use super::Replica;
use super::disk_budget::is_disk_full;
use super::persist::{persist_commit_index, sync_or_schedule};
use crate::entry;
use crate::ids::raft_id;
use crate::members::{MemberChange, TargetMember};
use crate::shared::{Environment, Shared, WorkQueues};

/// The entry that carries a change.
pub(super) fn change_to_entry(change: MemberChange) -> Entry {
    let mut entry = Entry { data: change.encode(), ..Entry::default() };
    entry::mark_member_change(&mut entry);
    entry
}

impl Replica {
    /// Sets the target members of the group.
    pub(crate) fn set_target(
        &mut self,
        target: Vec<TargetMember>,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        self.reassignment.set_target(target, &mut self.member, env, queues);
    }

    /// Makes a leader report again that the group has reached its target.
    pub(crate) fn request_completion_report(&mut self, env: &Environment, queues: &mut WorkQueues) {
        self.reassignment.request_completion_report(&mut self.member, env, queues);
    }

    /// A committed change of members.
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
            // The next change writes it again.
            Err(error) if is_disk_full(&error) => member.disk_budget.record_disk_full(&shared.env),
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
        if !member.change_members(change) {
            return Ok(());
        }
        shared.env.counters.member_changes.increment();
        let (MemberChange::Add(changed) | MemberChange::Promote(changed) | MemberChange::Remove(changed)) =
            change;
        let id = raft_id(changed);
        if member.is_successor(id) && !matches!(change, MemberChange::Remove(_)) {
            member.become_successor(&shared.env);
        }
        let ignored = is_injected(Mutant::RemovedKeepsVote) && matches!(change, MemberChange::Remove(_));
        if !ignored {
            member.apply_conf_change(change)?;
        }
        tracing::info!(
            key = ?member.key(),
            node = %member.node(),
            ?change,
            index = member.applied().0 + 1,
            "Raft group membership changed"
        );
        match change {
            _ if id != member.id() => self.update_follower_tracking(change, changed.node, shared),
            MemberChange::Remove(_) if !ignored => self.leave_group(&shared.env),
            _ => member.set_has_left(false),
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
            MemberChange::Add(_) => {}
            MemberChange::Promote(_) => followers.isr.add_voter(node, member.last_index(), shared.env.now_ms),
            MemberChange::Remove(_) => followers.isr.remove_voter(node),
        }
        self.announce_isr(shared);
    }
}
