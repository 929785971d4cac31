//! What leaves this member, and what it believes of its followers while it leads.
//!
//! Raft's progress of a member says what to send next and what it certainly holds. Followers that lag are sent entries
//! from the disk when it is their turn on this host.

use chronik_log::Index;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};
use raft::{Progress, ProgressState};

use super::{RaftMember, flow_control};
use crate::ids::node_of;
use crate::limits;
use crate::message::{ReplicaMessage, is_oversized, is_sendable, split_append};
use crate::shared::{Environment, Outbox, WorkQueues};

impl RaftMember {
    /// What is known to be held by a member of this leader's group.
    pub(in crate::replica) fn matched(&self, node: NodeId) -> Index {
        Index(self.progress(self.id_of(node)).map_or(0, |progress| progress.matched))
    }

    /// What raft knows of a member, by its raft id.
    pub(in crate::replica) fn progress(&self, id: u64) -> Option<&Progress> {
        self.raw.raft.prs().get(id)
    }

    /// Voters that have persisted an entry, this leader counted once it has.
    pub(in crate::replica) fn replica_count(&self, index: Index) -> usize {
        let has_entry = |id: &&u64| self.progress(**id).is_some_and(|progress| progress.matched >= index.0);
        self.members().voters().iter().filter(has_entry).count()
    }

    /// Gives raft one message from another member.
    pub(in crate::replica) fn step(&mut self, message: Message, env: &Environment, queues: &mut WorkQueues) {
        let from = node_of(message.from);
        self.with_catch_up_limits(from, env, queues, |member| flow_control::step(&mut member.raw, message));
        self.override_election_timeout(env);
        self.mark_dirty(queues);
    }

    /// Sends raft messages to their nodes.
    pub(in crate::replica) fn send_all(
        &mut self,
        messages: Vec<Message>,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        for mut message in messages {
            let Some(to) = node_of(message.to) else { continue };
            if !is_sendable(message.get_msg_type()) || !self.fix_merged_append(&mut message) {
                continue;
            }
            if message.get_msg_type() == MessageType::MsgSnapshot {
                self.send_snapshot(to, message, env, outbox);
                continue;
            }
            self.attach_space(to, &mut message, env);
            self.send_probe_checksum(to, &message, env, outbox);
            if is_oversized(&message) {
                for message in
                    split_append(message).into_iter().filter_map(|part| self.wrap_outgoing(part, env))
                {
                    outbox.send(to, self.key, message, env.level);
                }
            } else if let Some(message) = self.wrap_outgoing(message, env) {
                outbox.send(to, self.key, message, env.level);
            }
        }
    }

    /// With `batch_append`, raft merges entries into an append that still waits to be sent, and looks only at that
    /// append's entries: one without any, made before an acknowledgement moved the peer on, gets entries that do not
    /// follow its own position. Such an append is given the position its entries follow. `false` if the log no longer
    /// knows that position: then the message is lost, which raft tolerates.
    fn fix_merged_append(&self, message: &mut Message) -> bool {
        let Some(first) = message.get_entries().first().map(|entry| entry.index) else { return true };
        let previous_index = first - 1;
        if message.get_msg_type() != MessageType::MsgAppend || message.index == previous_index {
            return true;
        }
        // Raft's own view: what this ready brings is not written yet. Raft answers 0 for what it does not know.
        let term = self.raw.raft.raft_log.term(previous_index).unwrap_or(0);
        if term == 0 && previous_index > 0 {
            return false;
        }
        message.index = previous_index;
        message.log_term = term;
        true
    }

    /// Whom leadership is being handed to, as raft names it.
    pub(in crate::replica) fn transferee(&self) -> Option<u64> {
        self.raw.raft.lead_transferee
    }

    /// Has raft hand leadership over.
    pub(in crate::replica) fn transfer_leader(
        &mut self,
        to: NodeId,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        self.wake_up(env, queues);
        env.counters.leader_transfers.increment();
        self.raw.transfer_leader(self.id_of(to));
        self.override_election_timeout(env);
        self.mark_dirty(queues);
    }

    /// Does what may have raft send entries to a follower. Those that are in memory are sent in any case. False if none
    /// were wanted from the disk.
    fn with_catch_up_limits(
        &mut self,
        follower: Option<NodeId>,
        env: &Environment,
        queues: &mut WorkQueues,
        action: impl FnOnce(&mut RaftMember),
    ) -> bool {
        let Some(follower) = follower.filter(|_| self.is_leader()) else {
            action(self);
            return false;
        };
        let id = self.id_of(follower);
        let from_disk =
            self.progress(id).is_some_and(|progress| !self.log().is_cached_from(Index(progress.next_idx)));
        let window = if from_disk { queues.catch_up.window() } else { limits::APPEND_MESSAGES_IN_FLIGHT_MAX };
        self.raw.raft.adjust_max_inflight_msgs(id, window);
        let may_read = queues.catch_up.may_read(self.key, follower, env.now_ms);
        self.raw.store().set_may_read_for_follower(may_read);
        action(self);
        let needed_disk_read = self.raw.store().disk_read_requested();
        self.raw.store().set_may_read_for_follower(true);
        if needed_disk_read && may_read {
            queues.catch_up.on_read(self.key, follower, env.now_ms);
        } else if needed_disk_read {
            env.counters.catch_up_waits.increment();
            queues.catch_up.on_read_denied(self.key, follower);
        }
        needed_disk_read
    }

    /// It is the follower's turn: it is sent what it lacks without having to ask.
    pub(crate) fn resume_catch_up(&mut self, follower: NodeId, env: &Environment, queues: &mut WorkQueues) {
        let id = self.id_of(follower);
        if self.stop_reason.is_none()
            && self.is_leader()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(id)
        {
            progress.resume();
            self.resume_ticks(env, queues);
            if self
                .with_catch_up_limits(Some(follower), env, queues, |member| member.raw.raft.send_append(id))
            {
                return self.mark_dirty(queues);
            }
        }
        queues.catch_up.release(self.key, follower);
    }

    /// The follower holds the log up to `holds`: sends what follows, as raft does after an acknowledgement.
    pub(in crate::replica) fn send_entries_after(
        &mut self,
        node: NodeId,
        acknowledged: Index,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let (id, acknowledged, last) = (self.id_of(node), acknowledged.0, self.last_index().0);
        let Some(progress) = self.raw.raft.mut_prs().get_mut(id) else { return };
        match progress.state {
            ProgressState::Probe => {
                progress.become_replicate();
                progress.next_idx = acknowledged + 1;
            }
            ProgressState::Replicate => {
                progress.ins.free_to(acknowledged);
                progress.next_idx = progress.next_idx.max(acknowledged + 1);
            }
            ProgressState::Snapshot if acknowledged >= progress.pending_snapshot => {
                progress.become_probe();
                progress.next_idx = acknowledged + 1;
            }
            ProgressState::Snapshot => {}
        }
        if progress.next_idx <= last {
            self.with_catch_up_limits(Some(node), env, queues, |member| member.raw.raft.send_append(id));
            self.mark_dirty(queues);
        }
    }

    /// Nothing is known to be held by the member any more. Commits that counted on it stand.
    pub(in crate::replica) fn reset_matched(&mut self, node: NodeId, env: &Environment) {
        let id = self.id_of(node);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id)
            && progress.matched > 0
        {
            progress.matched = 0;
            env.counters.progress_lowered.increment();
        }
    }

    /// Lets raft take the rejection of an append at `rejected` for what it is. One is enough: those of the appends
    /// that followed it say the same.
    pub(in crate::replica) fn restart_probe(&mut self, node: NodeId, rejected: u64) {
        let id = self.id_of(node);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id)
            && progress.state == ProgressState::Replicate
        {
            progress.become_probe();
            progress.next_idx = rejected + 1;
        }
    }

    /// Whether raft counts the member among those that show that this leader still leads.
    pub(in crate::replica) fn set_active(&mut self, node: NodeId, active: bool) {
        let id = self.id_of(node);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id) {
            progress.recent_active = active;
        }
    }

    /// Tells the leader that this log ends before what it had acknowledged, which an idle one would not notice by
    /// itself.
    pub(in crate::replica) fn report_lost_entries(
        &self,
        to: NodeId,
        acknowledged: u64,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        let log = &self.raw.raft.raft_log;
        let last = log.last_index();
        let mut rejection = Message::default();
        rejection.set_msg_type(MessageType::MsgAppendResponse);
        (rejection.from, rejection.to) = (self.raw.raft.id, self.raw.raft.leader_id);
        (rejection.term, rejection.index, rejection.reject) = (self.raw.raft.term, acknowledged, true);
        // Raft answers 0 for what it does not know, which the leader takes for an empty log.
        (rejection.reject_hint, rejection.log_term) = (last, log.term(last).unwrap_or(0));
        rejection.commit = log.committed;
        rejection.priority = self.disk_budget.space(env).to_priority();
        outbox.send(to, self.key, ReplicaMessage::Raft(rejection), env.level);
    }
}
