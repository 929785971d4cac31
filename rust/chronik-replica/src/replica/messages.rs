//! Messages from other members, and what raft must not be given.
//!
//! Raft panics on messages that break its invariants and cannot refuse what it has stepped, so everything that
//! could not be persisted or installed is dropped before: raft takes loss, and its sender tries again.

use chronik_log::Snapshot;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};

use super::barrier::refuse_while_stopped;
use super::learners::notice_lost_entries;
use super::raft_member::{Admission, RaftMember};
use super::{Replica, compact, full_disk, segments, sleep, stop, suspension};
use crate::checksum::Checkpoint;
use crate::config::SyncMode;
use crate::ids::node_of;
use crate::members::Members;
use crate::message::{BarrierOutcome, ReplicaMessage, is_sendable};
use crate::shared::Shared;
use crate::snapshot;

/// Takes one message of another member in.
pub(crate) fn on_message(replica: &mut Replica, from: NodeId, message: ReplicaMessage, shared: &mut Shared) {
    if matches!(message, ReplicaMessage::Raft(_) | ReplicaMessage::Learner(_)) {
        sleep::wake_for_missing_voter(replica, from, shared);
    }
    let Replica { member, barriers, prefix, .. } = replica;
    if member.is_stopped() {
        refuse_while_stopped(from, &message, member, shared);
        return replica.announce_if_diverged(&message, shared);
    }
    match message {
        ReplicaMessage::Sleep { term, index, checksum } => {
            if let Some(checksum) = checksum {
                replica.on_checkpoint((from, term), Checkpoint { index, checksum }, false, shared);
            }
            sleep::on_word(replica, from, term, index, shared);
        }
        ReplicaMessage::Raft(message) => on_raft_message(replica, from, message, shared),
        ReplicaMessage::Learner(message) => on_learner_answer(replica, from, message, shared),
        ReplicaMessage::Checksum { term, checkpoint, wants_reply } => {
            replica.on_checkpoint((from, term), checkpoint, wants_reply, shared);
        }
        ReplicaMessage::ChecksumReply { term, member, index, result } => {
            replica.on_checksum_reply((from, term), (member, index), result, shared);
        }
        ReplicaMessage::Diverged { member } => replica.on_diverged(from, member, shared),
        // A follower with another log must not serve reads.
        ReplicaMessage::ReadBarrier { .. } if replica.divergence.differs_from(member.id_of(from)) => {}
        ReplicaMessage::ReadBarrier { request_id, wait_ms } => {
            member.wake_for_client(shared);
            shared.catch_up.prefer(member.key(), from);
            barriers.on_request(from, (request_id, wait_ms), member, shared);
        }
        ReplicaMessage::ReadBarrierReply { request_id, outcome } => {
            if let BarrierOutcome::Ok { term, checkpoint: Some(checkpoint), .. } = outcome {
                replica.on_checkpoint((from, term), checkpoint, false, shared);
            }
            replica.barriers.on_reply(from, (request_id, outcome), &replica.member, shared);
        }
        ReplicaMessage::SnapshotOffer { message, id } => {
            member.stir(shared);
            if is_for(member, from, &message, shared)
                && let Some(append) = replica.incoming_snapshot.on_offer(from, (message, id), member, shared)
            {
                on_raft_message(replica, from, append, shared);
            }
        }
        ReplicaMessage::SnapshotRequest { id, position, length } => {
            member.send_snapshot_chunk(from, (id, position, length), shared);
        }
        ReplicaMessage::SnapshotChunk { id, position, bytes } => {
            let complete = replica.incoming_snapshot.on_chunk((id, position, bytes), member, shared);
            if let Some((leader, snapshot)) = complete {
                on_raft_message(replica, leader, snapshot, shared);
            }
        }
        ReplicaMessage::PrefixRequest { place } => {
            member.extend_snapshot_offer(from, shared);
            if let Err(error) = compact::serve_piece(from, place, member, shared) {
                segments::stop_after(replica, "cannot read compacted files", &error, shared);
            }
        }
        ReplicaMessage::PrefixPiece { place, bytes } => {
            match prefix.on_piece(from, (place, bytes), member, shared) {
                Ok(Some(snapshot)) => on_raft_message(replica, from, snapshot, shared),
                Ok(None) => {}
                Err(reason) => stop(replica, reason, shared),
            }
        }
    }
}

fn on_raft_message(replica: &mut Replica, from: NodeId, mut message: Message, shared: &mut Shared) {
    let Replica { member, readies, .. } = replica;
    stir(member, &message, shared);
    if !is_for(member, from, &message, shared) || readies.is_stalled() || !accepts(member, &message, shared) {
        return;
    }
    if !replica.screen_for_conflicts(&message, shared) {
        return;
    }
    let Replica { member, prefix, followers, .. } = replica;
    match prefix.holds_back(from, &message, member, shared) {
        Ok(false) => {}
        Ok(true) => return,
        Err(reason) => return stop(replica, reason, shared),
    }
    let lost = match member.admission_of(&mut message, shared) {
        Admission::Step => None,
        Admission::Refuse => return shared.counters.votes_refused_unknown_directory.increment(),
        Admission::Left => return shared.counters.votes_refused_left.increment(),
        Admission::Lost(acknowledged) => Some(acknowledged),
    };
    find_own_place(member, &mut message);
    if member.leads() {
        followers.learners.forget(from);
        notice_lost_entries(from, &message, member, shared);
    }
    let answers = is_answer(message.get_msg_type());
    if answers {
        member.on_space_report(from, &message);
    }
    member.step(message, shared);
    if answers {
        followers.on_answer(from, member, shared);
        full_disk::wake_to_hand_over(replica, shared);
    }
    if let Some(acknowledged) = lost {
        on_lost_entries(replica, from, acknowledged, shared);
    }
}

/// A member answered whose word counts for nothing.
fn on_learner_answer(replica: &mut Replica, from: NodeId, message: Message, shared: &mut Shared) {
    let Replica { member, readies, .. } = replica;
    stir(member, &message, shared);
    let is_for_this = is_for(member, from, &message, shared) && message.from == member.id_of(from);
    if is_for_this
        && !readies.is_stalled()
        && accepts(member, &message, shared)
        && replica.screen_for_conflicts(&message, shared)
    {
        replica.followers.on_learner_answer(from, message, &mut replica.member, shared);
    }
}

/// A message wakes the group, but the answer to the last heartbeat before sleep says nothing new.
fn stir(member: &mut RaftMember, message: &Message, shared: &mut Shared) {
    if message.get_msg_type() != MessageType::MsgHeartbeatResponse {
        member.stir(shared);
    }
}

/// Whether the message is one that members send, and meant for this one.
fn is_for(member: &mut RaftMember, from: NodeId, message: &Message, shared: &Shared) -> bool {
    node_of(message.from) == Some(from)
        && is_sendable(message.get_msg_type())
        && member.is_addressed(message, shared)
}

/// Whether raft may see this message. What it steps it must be able to persist and install.
fn accepts(member: &mut RaftMember, message: &Message, shared: &Shared) -> bool {
    match message.get_msg_type() {
        MessageType::MsgAppend => {
            let has_room = member.room.has_room_to_follow(message.get_entries(), shared);
            if !has_room {
                member.room.note_full(shared);
            }
            has_room
        }
        MessageType::MsgSnapshot => {
            let stored = Snapshot::decode(&message.get_snapshot().data);
            let metadata = message.get_snapshot().get_metadata();
            stored.is_ok_and(|stored| {
                stored.index.0 == metadata.index
                    && stored.term.0 == metadata.term
                    && Members::decode(stored.conf_state)
                        .is_ok_and(|members| members.conf_state(None) == *metadata.get_conf_state())
                    && snapshot::is_valid(stored.machine)
            })
        }
        _ => !member.lacks_space_for_transfer(message, shared),
    }
}

/// A snapshot may be older than this member. Raft installs none that does not name it.
fn find_own_place(member: &RaftMember, message: &mut Message) {
    if message.get_msg_type() == MessageType::MsgSnapshot
        && let Ok(stored) = Snapshot::decode(&message.get_snapshot().data)
        && let Ok(members) = Members::decode(stored.conf_state)
    {
        let state = members.conf_state(Some(member.id()));
        message.mut_snapshot().mut_metadata().set_conf_state(state);
    }
}

/// Whether a message answers one of its leader. Nothing else proves that a member hears what it is told: one that can
/// call and cannot be called sends requests for votes.
fn is_answer(kind: MessageType) -> bool {
    matches!(kind, MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse)
}

/// This log ends before an index that its leader knows it acknowledged. With durability `os` a power cut does that: the
/// leader is told. With synced entries the disk was rolled back, and the replica is suspended.
fn on_lost_entries(replica: &mut Replica, from: NodeId, acknowledged: u64, shared: &mut Shared) {
    let member = &replica.member;
    if shared.config.sync == SyncMode::Never {
        return member.reject_acknowledged(from, acknowledged, shared);
    }
    suspension::on_entries_lost(replica, from, acknowledged, shared);
}
