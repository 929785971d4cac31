//! Sends this member's Raft messages, and manages a leader's record of its followers' progress.
//!
//! Raft's `Progress` of a follower holds the last index that it is known to have and the next index to send.
//! A lagging follower whose entries must be read from the disk gets them only while it has one of the host's
//! catch-up slots (see `catch_up`).

use chronik_log::Index;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};
use raft::{Progress, ProgressState};

use super::RaftMember;
use crate::ids::node_of;
use crate::limits;
use crate::message::{ReplicaMessage, is_oversized, is_sendable, split_append};
use crate::shared::{Environment, Outbox, WorkQueues};

impl RaftMember {
    /// Returns the index of the last entry that the member on `node` is known to have. Meaningful only on the
    /// leader.
    pub(in crate::replica) fn matched_index(&self, node: NodeId) -> Index {
        Index(self.progress(self.raft_id_of(node)).map_or(0, |progress| progress.matched))
    }

    /// Returns Raft's progress of the member with this Raft id.
    pub(in crate::replica) fn progress(&self, id: u64) -> Option<&Progress> {
        self.raw.raft.prs().get(id)
    }

    /// Returns the number of voters that have persisted the entry at `index`. The leader counts only once it
    /// has persisted the entry itself.
    pub(in crate::replica) fn count_voters_with_entry(&self, index: Index) -> usize {
        let has_entry = |id: &&u64| self.progress(**id).is_some_and(|progress| progress.matched >= index.0);
        self.members().voters().iter().filter(has_entry).count()
    }

    /// Releases the cached entries that are applied here and, on a leader, that every live follower has.
    pub(crate) fn release_unused_tail(&mut self, env: &Environment) {
        let followers = self.other_members().filter(|node| self.is_leader() && !env.is_down(*node));
        let unneeded = followers.map(|node| self.matched_index(node)).fold(self.applied, Index::min);
        self.log_mut().release_unused_tail(unneeded.next());
    }

    /// Passes one message from another member to Raft.
    pub(in crate::replica) fn step(&mut self, message: Message, env: &Environment, queues: &mut WorkQueues) {
        self.yield_to_preferred_rival(&message, env);
        let (from, messages_before) = (node_of(message.from), self.raw.raft.msgs.len());
        self.with_catch_up_limits(from, env, queues, |member| {
            member.commit_updates.step(&mut member.raw, message)
        });
        // A successor that has just caught up needs another round trip. If this leader accepted a write before the vote
        // request arrived, the successor would depose it and then lose the election.
        if self
            .raw
            .raft
            .msgs
            .iter()
            .skip(messages_before)
            .any(|sent| sent.msg_type == MessageType::MsgTimeoutNow)
        {
            self.restart_election_timer();
        }
        self.override_election_timeout(env);
        self.mark_dirty(queues);
    }

    /// Passes one message to Raft, and discards the response.
    pub(in crate::replica) fn step_without_response(
        &mut self,
        message: Message,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let messages_before = self.raw.raft.msgs.len();
        self.step(message, env, queues);
        self.raw.raft.msgs.truncate(messages_before);
    }

    /// Takes the heartbeats and heartbeat responses from the messages of the next `Ready`.
    ///
    /// A response loses its commit index. A reassignment relies on that index to be known after a restart, and the
    /// pending sync may be the one that stores it.
    pub(in crate::replica) fn take_heartbeats(&mut self) -> Vec<Message> {
        let is_heartbeat = |message: &mut Message| match message.get_msg_type() {
            MessageType::MsgHeartbeatResponse => {
                message.commit = 0;
                true
            }
            kind => kind == MessageType::MsgHeartbeat,
        };
        self.raw.raft.msgs.extract_if(.., is_heartbeat).collect()
    }

    /// Makes a leader send heartbeats in its next turn.
    pub(in crate::replica) fn send_heartbeats(&mut self, queues: &mut WorkQueues) {
        if self.accepts_input() {
            self.raw.ping();
            self.mark_dirty(queues);
        }
    }

    /// Sends Raft messages to their nodes, splitting oversized appends.
    pub(in crate::replica) fn send_all(
        &mut self,
        messages: Vec<Message>,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        for mut message in messages {
            let Some(to) = node_of(message.to) else { continue };
            if !is_sendable(message.get_msg_type())
                || !self.fix_merged_append(&mut message)
                || !self.pace_message(to, &mut message, env)
            {
                continue;
            }
            if message.get_msg_type() == MessageType::MsgSnapshot {
                self.send_snapshot(to, message, env, outbox);
                continue;
            }
            self.attach_disk_space(to, &mut message, env);
            self.send_probe_checksum(to, &message, outbox);
            if is_oversized(&message) {
                for message in
                    split_append(message).into_iter().filter_map(|part| self.wrap_outgoing(part, env))
                {
                    outbox.send(to, self.key, message);
                }
            } else if let Some(message) = self.wrap_outgoing(message, env) {
                outbox.send(to, self.key, message);
            }
        }
    }

    /// Corrects the position of an append into which Raft has merged later entries.
    ///
    /// With `batch_append`, Raft adds entries to an append that still waits to be sent, and checks only that
    /// they follow that append's entries. An empty append that was created before an acknowledgement advanced
    /// the follower can thus get entries that do not follow its `index`. This function sets `index` and
    /// `log_term` to the entry before the first one.
    ///
    /// Returns false if the log no longer has that entry's term. The message is then dropped, which Raft
    /// tolerates.
    fn fix_merged_append(&self, message: &mut Message) -> bool {
        let Some(first) = message.get_entries().first().map(|entry| entry.index) else { return true };
        let previous_index = first - 1;
        if message.get_msg_type() != MessageType::MsgAppend || message.index == previous_index {
            return true;
        }
        // Query Raft's log, because the entries of this `Ready` are not written yet. Raft returns 0 for an
        // unknown index.
        let term = self.raw.raft.raft_log.term(previous_index).unwrap_or(0);
        if term == 0 && previous_index > 0 {
            return false;
        }
        message.index = previous_index;
        message.log_term = term;
        true
    }

    /// Returns the Raft id of the target of the leadership transfer in progress.
    pub(in crate::replica) fn transferee(&self) -> Option<u64> {
        self.raw.raft.lead_transferee
    }

    /// Starts a leadership transfer in Raft.
    pub(in crate::replica) fn transfer_leader(
        &mut self,
        to: NodeId,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        env.counters.leader_transfers.increment();
        let id = self.raft_id_of(to);
        self.raw.transfer_leader(id);
        self.override_election_timeout(env);
        self.mark_dirty(queues);
    }

    /// Runs `action`, which may make Raft send entries to `follower`, under the host's catch-up limits.
    /// Entries in memory are always sent. Entries on the disk are sent only if the follower has a catch-up
    /// slot; otherwise the follower is queued for one.
    ///
    /// Returns whether Raft needed entries from the disk.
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
        let id = self.raft_id_of(follower);
        let from_disk =
            self.progress(id).is_some_and(|progress| !self.log().is_cached_from(Index(progress.next_idx)));
        let chunk_bytes = self.throttled_chunk_bytes(follower);
        let window = if chunk_bytes.is_some() {
            // Do not shrink the window below the appends in flight. If they were lost, Raft would free only
            // one per heartbeat before it sends a snapshot.
            self.progress(id).map_or(1, |progress| progress.ins.count().max(1))
        } else if from_disk {
            queues.catch_up.max_in_flight_appends()
        } else {
            limits::APPEND_MESSAGES_IN_FLIGHT_MAX
        };
        let is_congested = chunk_bytes.is_none() && env.congested.contains(&follower);
        let window = if is_congested { window.min(limits::CONGESTED_APPENDS_IN_FLIGHT_MAX) } else { window };
        self.raw.raft.adjust_max_inflight_msgs(id, window);
        let may_read = queues.catch_up.may_read_from_disk(self.key, follower, env.now_ms)
            && !env.read_budget.is_exhausted();
        self.raw.store().set_may_read_for_follower(may_read);
        self.raw.raft.max_msg_size = chunk_bytes.unwrap_or(limits::APPEND_MESSAGE_BYTES_MAX);
        action(self);
        self.raw.raft.max_msg_size = limits::APPEND_MESSAGE_BYTES_MAX;
        let needed_disk_read = self.raw.store().disk_read_requested();
        self.raw.store().set_may_read_for_follower(true);
        if needed_disk_read && may_read {
            queues.catch_up.on_disk_read(self.key, follower, self.raw.store().last_read_bytes(), env.now_ms);
        } else if needed_disk_read {
            env.counters.catch_up_waits.increment();
            queues.catch_up.on_read_denied(self.key, follower);
        }
        needed_disk_read
    }

    /// Sends entries to a follower that has just got a catch-up slot, without waiting for a message from it.
    /// Releases the slot if no entries are needed from the disk.
    pub(crate) fn resume_catch_up(&mut self, follower: NodeId, env: &Environment, queues: &mut WorkQueues) {
        let id = self.raft_id_of(follower);
        if self.accepts_input()
            && self.is_leader()
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(id)
        {
            progress.resume();
            if self
                .with_catch_up_limits(Some(follower), env, queues, |member| member.raw.raft.send_append(id))
            {
                return self.mark_dirty(queues);
            }
        }
        queues.catch_up.release_follower(self.key, follower);
    }

    /// Advances the next index to send to a learner past `acknowledged`, and sends the following entries.
    /// This mirrors Raft's handling of an acknowledgement, but leaves `matched` unchanged, so that the
    /// learner counts toward no commit.
    pub(in crate::replica) fn send_entries_after(
        &mut self,
        node: NodeId,
        acknowledged: Index,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let (id, acknowledged, last) = (self.raft_id_of(node), acknowledged.0, self.last_index().0);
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

    /// Resets the follower's `matched` index to 0. Entries that were committed with its acknowledgement stay
    /// committed.
    pub(in crate::replica) fn reset_matched(&mut self, node: NodeId, env: &Environment) {
        let id = self.raft_id_of(node);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id)
            && progress.matched > 0
        {
            progress.matched = 0;
            env.counters.progress_lowered.increment();
        }
    }

    /// Switches a follower to probing, so that Raft does not discard its rejection of the append at
    /// `rejected` as stale. Rejections of the appends that followed have no further effect.
    pub(in crate::replica) fn restart_probe(&mut self, node: NodeId, rejected: u64) {
        let id = self.raft_id_of(node);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id)
            && progress.state == ProgressState::Replicate
        {
            progress.become_probe();
            progress.next_idx = rejected + 1;
        }
    }

    /// Sets whether Raft counts the follower as recently active in the leader's quorum check.
    pub(in crate::replica) fn set_recently_active(&mut self, node: NodeId, active: bool) {
        let id = self.raft_id_of(node);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(id) {
            progress.recent_active = active;
        }
    }

    /// Notifies the leader, with an append rejection, that this log ends before the index that it had
    /// acknowledged. An idle leader sends no appends and would not notice otherwise.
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
        // Raft returns 0 for an unknown term, which the leader treats as an empty log.
        (rejection.reject_hint, rejection.log_term) = (last, log.term(last).unwrap_or(0));
        rejection.commit = log.committed;
        rejection.priority = self.disk_budget.effective_space(env).to_raft_priority();
        outbox.send(to, self.key, ReplicaMessage::Raft(rejection));
    }
}
