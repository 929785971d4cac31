//! Dispatches the messages from other replicas, and filters out those that Raft must not see.
//!
//! Raft panics on a message that violates its invariants, and a message cannot be taken back once Raft has
//! processed it. Messages whose entries could not be written, or whose snapshot could not be installed, are
//! therefore dropped first. This is safe because Raft tolerates message loss and the sender retries.

use chronik_log::Snapshot;
use chronik_wire::types::{NodeId, PartitionKey};
use raft::eraftpb::{Message, MessageType};

use super::Replica;
use super::disk_budget::data_bytes;
use super::learners::reset_progress_if_entries_lost;
use super::raft_member::{MessageAdmission, RaftMember};
use super::read_index::reject_request_while_stopped;
use crate::checksum::Checkpoint;
use crate::config::SyncMode;
use crate::gate::LogPosition;
use crate::ids::node_of;
use crate::members::Members;
use crate::message::{ReadIndexOutcome, ReplicaMessage, is_sendable};
use crate::shared::{Environment, Shared};
use crate::snapshot;

impl Replica {
    /// Handles one message from another replica of the group.
    pub(crate) fn on_message(&mut self, from: NodeId, message: ReplicaMessage, shared: &mut Shared) {
        if let ReplicaMessage::Raft(message)
        | ReplicaMessage::LearnerResponse(message)
        | ReplicaMessage::SnapshotOffer { message, .. } = &message
            && self.member.is_fenced(message.from)
        {
            return shared.env.counters.messages_fenced.increment();
        }
        let Replica { member, read_index, prefix_transfer, .. } = self;
        if member.is_stopped() {
            reject_request_while_stopped(from, &message, member, &shared.env, &mut shared.outbox);
            return self.announce_if_diverged(&message, &mut shared.outbox);
        }
        match message {
            ReplicaMessage::Hibernate { term, index, checksum } => {
                if let Some(checksum) = checksum {
                    self.on_checkpoint(
                        (from, term),
                        Checkpoint { index, checksum },
                        false,
                        &shared.env,
                        &mut shared.outbox,
                    );
                }
                self.on_hibernate_message(from, LogPosition { term, index }, shared);
            }
            ReplicaMessage::HeartbeatRequest => {
                self.on_member_in_doubt(from, &shared.env, &mut shared.queues)
            }
            ReplicaMessage::Raft(message) => self.on_raft_message(from, message, shared),
            ReplicaMessage::LearnerResponse(message) => self.on_learner_response(from, message, shared),
            ReplicaMessage::Checksum { term, checkpoint, wants_reply } => {
                self.on_checkpoint((from, term), checkpoint, wants_reply, &shared.env, &mut shared.outbox);
            }
            ReplicaMessage::ChecksumReply { term, member, index, result } => {
                self.on_checksum_reply((from, term), (member, index), result, shared);
            }
            ReplicaMessage::CompactedRequest => self.report_compacted_end(shared),
            ReplicaMessage::Compacted { end } => self.on_follower_compacted(from, end, shared),
            ReplicaMessage::Diverged { member } => self.on_diverged(from, member, shared),
            ReplicaMessage::ReadsFailed => {
                if member.is_leader() && member.raft_id_of(from) != raft::INVALID_ID {
                    self.followers.read_failures.record(from, shared.env.now_ms);
                }
            }
            // The host handles these, because they belong to no partition.
            ReplicaMessage::StatusRequest(_) | ReplicaMessage::StatusResponse(_) => {}
            // Ignore the request, because a follower whose log differs must not serve reads.
            ReplicaMessage::ReadIndexRequest { .. }
                if self.divergence.differs_from(member.raft_id_of(from)) => {}
            ReplicaMessage::ReadIndexRequest { request_id, wait_ms } => {
                member.mark_in_use(&shared.env);
                shared.queues.catch_up.prioritize(member.key(), from);
                read_index.on_request(
                    from,
                    (request_id, wait_ms),
                    member,
                    &shared.env,
                    &mut shared.outbox,
                    &mut shared.queues,
                );
            }
            ReplicaMessage::ReadIndexResponse { request_id, outcome } => {
                if let ReadIndexOutcome::Ok { term, checkpoint: Some(checkpoint), .. } = outcome {
                    self.on_checkpoint((from, term), checkpoint, false, &shared.env, &mut shared.outbox);
                }
                self.read_index.on_response(
                    from,
                    (request_id, outcome),
                    &self.member,
                    &shared.env,
                    &mut shared.queues,
                );
            }
            ReplicaMessage::SnapshotOffer { message, id } => {
                if is_valid_for_member(member, from, &message, &shared.env)
                    && let Some(append) = self.incoming_snapshot.on_offer(
                        from,
                        (message, id),
                        member,
                        &shared.env,
                        &mut shared.outbox,
                    )
                {
                    self.on_raft_message(from, append, shared);
                }
            }
            ReplicaMessage::SnapshotRequest { id, position, length } => {
                member.send_snapshot_chunk(from, (id, position, length), &shared.env, &mut shared.outbox);
            }
            ReplicaMessage::SnapshotChunk { id, position, bytes } => {
                let complete = self.incoming_snapshot.on_chunk(
                    (id, position, bytes),
                    member,
                    &shared.env,
                    &mut shared.outbox,
                );
                if let Some((leader, snapshot)) = complete {
                    self.on_raft_message(leader, snapshot, shared);
                }
            }
            ReplicaMessage::PrefixRequest { position } => {
                member.extend_snapshot_offer(from, &shared.env);
                self.serve_prefix_request(from, position, shared);
            }
            ReplicaMessage::PrefixChunk { position, bytes } => {
                match prefix_transfer.on_chunk(
                    from,
                    (position, bytes),
                    member,
                    &shared.env,
                    &mut shared.outbox,
                ) {
                    Ok(Some(snapshot)) => self.on_raft_message(from, snapshot, shared),
                    Ok(None) => {}
                    Err(reason) => self.stop(reason, shared),
                }
            }
        }
    }

    fn on_raft_message(&mut self, from: NodeId, mut message: Message, shared: &mut Shared) {
        let kind = message.get_msg_type();
        if kind == MessageType::MsgRequestPreVote && self.member.members().contains(message.from) {
            self.on_member_in_doubt(from, &shared.env, &mut shared.queues);
        }
        let Replica { member, readies, .. } = self;
        if !is_valid_for_member(member, from, &message, &shared.env)
            || readies.is_stalled(member)
            || !check_disk_space_and_snapshot(member, &message, &shared.env)
        {
            return;
        }
        if !self.screen_for_conflicts(&message, shared) {
            return;
        }
        let Replica { member, prefix_transfer, followers, readies, .. } = self;
        match prefix_transfer.defer_snapshot(from, &message, member, &shared.env, &mut shared.outbox) {
            Ok(false) => {}
            Ok(true) => return,
            Err(reason) => return self.stop(reason, shared),
        }
        let lost_up_to = match member.admit_message(&mut message, &shared.env) {
            MessageAdmission::Accept => None,
            MessageAdmission::NotEligible => {
                return shared.env.counters.votes_refused_unknown_directory.increment();
            }
            MessageAdmission::SenderNotMember => return shared.env.counters.votes_refused_left.increment(),
            MessageAdmission::EntriesLost(acknowledged) => Some(acknowledged),
        };
        add_self_to_snapshot_members(member, &mut message);
        if member.is_leader() {
            followers.learners.forget(from);
            reset_progress_if_entries_lost(from, &message, member, &shared.env);
        }
        let is_response = is_replication_response(kind);
        if is_response {
            member.on_space_report(from, &message);
        }
        let is_empty_append = kind == MessageType::MsgAppend && message.entries.is_empty();
        if is_empty_append && readies.has_backlog() {
            member.step_without_response(message, &shared.env, &mut shared.queues);
        } else {
            member.step(message, &shared.env, &mut shared.queues);
        }
        if is_response {
            followers.on_response(from, member, &shared.env, &mut shared.queues);
        } else if matches!(kind, MessageType::MsgAppend | MessageType::MsgHeartbeat)
            && member.remote_leader() == Some(from)
        {
            self.on_leader_contact(&shared.env, &mut shared.queues);
        }
        if let Some(acknowledged) = lost_up_to {
            self.handle_lost_entries(from, acknowledged, shared);
        }
    }

    /// Handles a response that is marked as coming from a learner (see `learners`).
    fn on_learner_response(&mut self, from: NodeId, message: Message, shared: &mut Shared) {
        let Replica { member, readies, .. } = self;
        let is_valid = is_valid_for_member(member, from, &message, &shared.env)
            && message.from == member.raft_id_of(from);
        if is_valid
            && !readies.is_stalled(member)
            && check_disk_space_and_snapshot(member, &message, &shared.env)
            && self.screen_for_conflicts(&message, shared)
        {
            self.followers.on_learner_response(
                from,
                message,
                &mut self.member,
                &shared.env,
                &mut shared.queues,
            );
        }
    }

    /// Handles a log that ends before an index which, according to the leader, this replica has acknowledged.
    ///
    /// With durability `os` this is expected after a power failure, so the replica only notifies the leader.
    /// If entries are synced, the disk must have been rolled back, so the replica's vote is suspended.
    fn handle_lost_entries(&mut self, from: NodeId, acknowledged: u64, shared: &mut Shared) {
        let member = &self.member;
        // A metadata log that was cut is known to lack entries, which says nothing about the rest of the disk.
        let is_cut = member.key() == PartitionKey::META && member.is_suspended();
        if shared.env.config.sync == SyncMode::Never || is_cut {
            return member.report_lost_entries(from, acknowledged, &shared.env, &mut shared.outbox);
        }
        self.suspend_for_lost_entries(from, acknowledged, shared);
    }
}

/// Whether the message really is from node `from`, has a type that replicas send to each other, and is
/// addressed to this member.
fn is_valid_for_member(member: &mut RaftMember, from: NodeId, message: &Message, env: &Environment) -> bool {
    node_of(message.from) == Some(from)
        && is_sendable(message.get_msg_type())
        && member.adopt_id_and_check_recipient(message, env)
}

/// Whether Raft may process this message. The disk must have space for an append. A snapshot must decode and
/// match the index, term and members in the message. A leadership transfer must not assume more disk space
/// than this node has.
fn check_disk_space_and_snapshot(member: &mut RaftMember, message: &Message, env: &Environment) -> bool {
    match message.get_msg_type() {
        MessageType::MsgAppend => {
            let entries = message.get_entries();
            // A member that is about to catch up may already have been promoted.
            let is_copying = entries.first().is_some_and(|first| first.index < message.commit)
                && !member.members().is_voter(member.raft_id());
            // The earlier messages of this turn are not on the disk yet.
            if is_copying
                && !member.disk_budget.has_space_to_copy(data_bytes(entries) + member.unwritten_bytes(), env)
            {
                return false;
            }
            let has_space = member.disk_budget.has_space_to_replicate(entries, env);
            if !has_space {
                member.disk_budget.record_disk_full(env);
            }
            has_space
        }
        MessageType::MsgSnapshot => {
            let stored = Snapshot::decode(&message.get_snapshot().data);
            let metadata = message.get_snapshot().get_metadata();
            stored.is_ok_and(|stored| {
                stored.index.0 == metadata.index
                    && stored.term.0 == metadata.term
                    && Members::decode(stored.conf_state)
                        .is_ok_and(|members| members.conf_state(None) == *metadata.get_conf_state())
                    && snapshot::is_valid_snapshot(stored.state_machine)
            })
        }
        _ => !member.lacks_space_for_transfer(message, env),
    }
}

/// Adds this replica as a non-voter to the configuration of a snapshot that was taken before it joined. Raft
/// does not install a snapshot whose configuration lacks the receiver.
fn add_self_to_snapshot_members(member: &RaftMember, message: &mut Message) {
    if message.get_msg_type() == MessageType::MsgSnapshot
        && let Ok(stored) = Snapshot::decode(&message.get_snapshot().data)
        && let Ok(members) = Members::decode(stored.conf_state)
    {
        let state = members.conf_state(Some(member.raft_id()));
        message.mut_snapshot().mut_metadata().set_conf_state(state);
    }
}

/// Whether the message type is a response to an append or a heartbeat. Only these prove that a follower
/// receives the leader's messages: a follower that can send but not receive still sends vote requests.
fn is_replication_response(kind: MessageType) -> bool {
    matches!(kind, MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse)
}
