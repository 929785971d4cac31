//! The messages between the replicas of one group.
//!
//! In addition to Raft's own messages, there are messages for the read gate, the transfer of snapshots and
//! compacted prefixes, log checksums, and hibernation. Followers send their own ReadIndex request instead of
//! Raft's `MsgReadIndex`, because Raft drops that message silently when it cannot serve it.
//!
//! [`codec`] encodes messages for the network; within one process they are passed unencoded. In both cases,
//! [`split`] first splits oversized appends.

mod codec;
mod raft_format;
mod split;

pub(crate) use raft_format::is_sendable;
pub(crate) use split::{is_oversized, split_append};

use bytes::Bytes;
use chronik_log::compaction::PrefixPosition;
use chronik_log::{Entry, Index, Term};
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::{Message, MessageType};

use crate::snapshot_transfer::SnapshotId;

use crate::checksum::Checkpoint;
use crate::gate::{ReadIndex, StatusRequest, StatusResponse};

/// The result of a ReadIndex request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadIndexOutcome {
    /// A majority confirmed the leader after it received the request.
    Ok {
        /// The leader's read index at some time after the request was sent.
        index: ReadIndex,
        term: Term,
        /// The leader's log checksum at or shortly before its commit index.
        checkpoint: Option<Checkpoint>,
    },
    /// The replica that received the request is not the leader.
    NotLeader {
        /// The leader, if one is known.
        hint: Option<NodeId>,
    },
    /// The leader could not confirm its leadership within the request's `wait_ms`, or has too many pending
    /// requests.
    NotReady,
}

/// The result of comparing a leader's log with a follower's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChecksumComparison {
    /// The logs are equal up to the index.
    Match,
    /// The logs differ at or before the index.
    Mismatch,
    /// The follower does not know its checksum.
    Unknown,
}

/// One message between two replicas of a group.
#[derive(Clone, Debug, PartialEq)]
pub enum ReplicaMessage {
    /// A message of the Raft protocol.
    Raft(Message),
    /// The response to an append or a heartbeat from a [replica on a replaced or rolled-back
    /// disk](crate::VoterStatus::Learner). The leader uses it only to decide what to send next; it counts
    /// toward no quorum.
    LearnerResponse(Message),
    /// A follower's request to the leader to confirm its leadership and return its read index (see `gate`).
    ReadIndexRequest {
        /// Chosen by the follower and never reused.
        request_id: u64,
        /// How long the follower waits for the response, in milliseconds.
        wait_ms: u32,
    },
    /// The response to a `ReadIndexRequest`.
    ReadIndexResponse { request_id: u64, outcome: ReadIndexOutcome },
    /// Requests the statuses of the receiving node's replicas. Sent under [`STATUS_KEY`](crate::gate::STATUS_KEY).
    StatusRequest(StatusRequest),
    /// The response to a `StatusRequest`, under the same key.
    StatusResponse(StatusResponse),
    /// A follower's notice to its leader that it could not serve a consumer that the leader may have redirected.
    ReadsFailed,
    /// Requests the next chunk of the leader's compacted prefix, which a follower needs before it can install
    /// a snapshot.
    PrefixRequest {
        /// Identifies the compacted prefix and the position within it.
        position: PrefixPosition,
    },
    /// One chunk of a compacted prefix.
    PrefixChunk {
        /// The position from the request.
        position: PrefixPosition,
        /// Empty if a later compaction has replaced the requested prefix.
        bytes: Bytes,
    },
    /// Announces a snapshot that the receiver must fetch in chunks.
    SnapshotOffer {
        /// Raft's snapshot message, without its data.
        message: Message,
        /// Identifies the omitted data.
        id: SnapshotId,
    },
    /// Requests one chunk of an offered snapshot.
    SnapshotRequest {
        id: SnapshotId,
        /// Byte position of the chunk in the snapshot.
        position: usize,
        /// Length of the chunk, in bytes.
        length: usize,
    },
    /// One chunk of an offered snapshot.
    SnapshotChunk {
        id: SnapshotId,
        /// Byte position of the chunk in the snapshot.
        position: usize,
        bytes: Bytes,
    },
    /// A leader's log checksum, for a follower to compare with its own.
    Checksum {
        /// The leader's term.
        term: Term,
        checkpoint: Checkpoint,
        /// Whether the follower also replies if the checksums match. It always reports a mismatch.
        wants_reply: bool,
    },
    /// A follower's result of comparing its log with the leader's.
    ChecksumReply {
        /// The leader's term.
        term: Term,
        /// The follower's Raft id.
        member: u64,
        /// The last entry compared.
        index: Index,
        result: ChecksumComparison,
    },
    /// Announces that a member's log differs from that of the majority. The leader sends it to that member,
    /// and the member sends it to the other voters once it has stopped.
    Diverged {
        /// The Raft id of the diverged member.
        member: u64,
    },
    /// Reports that the sender does not agree with the leader's state, and receives no heartbeats (see
    /// `replica/hibernation`).
    HeartbeatRequest,
    /// A leader's request for a `Compacted` message.
    CompactedRequest,
    /// Reports the offset up to which a follower has compacted its log (see `replica/tombstones`).
    Compacted { end: Offset },
    /// The state of a leader that hibernates. A follower gets no ticks while it agrees with it.
    Hibernate {
        /// The leader's term.
        term: Term,
        /// The leader's last entry, which is committed and which all live members have.
        index: Index,
        /// The log checksum at `index`.
        checksum: Option<u64>,
    },
}

/// A granted vote or an acknowledgement. Leaders rely on these, so the sender must remember them even after a
/// crash. The simulator verifies this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurableResponse {
    /// The sender has voted for the receiver.
    Vote { term: Term },
    /// The sender has persisted the receiver's log up to and including `index`.
    Acknowledgement { term: Term, index: Index },
}

impl ReplicaMessage {
    /// Whether this is the response to a Raft append.
    pub fn is_append_response(&self) -> bool {
        matches!(self, ReplicaMessage::Raft(message) | ReplicaMessage::LearnerResponse(message)
            if message.get_msg_type() == MessageType::MsgAppendResponse)
    }

    /// Whether this is a Raft append.
    pub fn is_append(&self) -> bool {
        matches!(self, ReplicaMessage::Raft(message) if message.get_msg_type() == MessageType::MsgAppend)
    }

    /// Whether this is a Raft append without entries, which only conveys the commit index or probes the
    /// follower's log.
    pub fn is_empty_append(&self) -> bool {
        matches!(self, ReplicaMessage::Raft(message) if self.is_append() && message.entries.is_empty())
    }

    /// Returns the entries of an append. Their payloads are the last bytes of the encoded message.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        let entries = match self {
            ReplicaMessage::Raft(message) if self.is_append() => message.get_entries(),
            _ => &[],
        };
        entries.iter().map(crate::entry::to_log_entry)
    }

    /// Moves the entries of `next` into this message if the two are consecutive appends. Otherwise returns
    /// false and changes neither. The caller must limit the resulting size.
    pub fn try_merge_append(&mut self, next: &mut ReplicaMessage) -> bool {
        match (self, next) {
            (ReplicaMessage::Raft(first), ReplicaMessage::Raft(next)) => {
                split::try_merge_appends(first, next)
            }
            _ => false,
        }
    }

    /// Whether the message may overtake others in a send queue. Appends, snapshot data, prefix transfers,
    /// `Checksum` and `Hibernate` must stay in order.
    pub fn is_urgent(&self) -> bool {
        match self {
            ReplicaMessage::Raft(message) => {
                !matches!(message.get_msg_type(), MessageType::MsgAppend | MessageType::MsgSnapshot)
            }
            ReplicaMessage::LearnerResponse(_)
            | ReplicaMessage::SnapshotRequest { .. }
            | ReplicaMessage::ReadIndexRequest { .. }
            | ReplicaMessage::ChecksumReply { .. }
            | ReplicaMessage::Diverged { .. }
            | ReplicaMessage::StatusRequest(_)
            | ReplicaMessage::StatusResponse(_)
            | ReplicaMessage::ReadsFailed
            | ReplicaMessage::HeartbeatRequest
            | ReplicaMessage::CompactedRequest
            | ReplicaMessage::Compacted { .. }
            | ReplicaMessage::ReadIndexResponse { .. } => true,
            ReplicaMessage::PrefixRequest { .. }
            | ReplicaMessage::SnapshotOffer { .. }
            | ReplicaMessage::SnapshotChunk { .. }
            | ReplicaMessage::PrefixChunk { .. }
            | ReplicaMessage::Checksum { .. }
            | ReplicaMessage::Hibernate { .. } => false,
        }
    }

    /// Returns the vote that this message grants or the entries that it acknowledges, if any.
    pub fn as_durable_response(&self) -> Option<DurableResponse> {
        let ReplicaMessage::Raft(message) = self else { return None };
        let term = Term(message.term);
        match message.get_msg_type() {
            _ if message.reject => None,
            MessageType::MsgRequestVoteResponse => Some(DurableResponse::Vote { term }),
            MessageType::MsgAppendResponse => {
                Some(DurableResponse::Acknowledgement { term, index: Index(message.index) })
            }
            _ => None,
        }
    }

    /// Returns the approximate size of the message in bytes, for enforcing queue limits.
    pub fn size_bytes(&self) -> usize {
        const HEADER_BYTES: usize = 64;
        match self {
            ReplicaMessage::Raft(message) | ReplicaMessage::LearnerResponse(message) => {
                let entries: usize = message.get_entries().iter().map(|entry| entry.data.len() + 16).sum();
                HEADER_BYTES + entries + message.get_snapshot().data.len()
            }
            ReplicaMessage::PrefixChunk { bytes, .. } | ReplicaMessage::SnapshotChunk { bytes, .. } => {
                HEADER_BYTES + bytes.len()
            }
            ReplicaMessage::StatusResponse(response) => HEADER_BYTES * (1 + response.changes.len()),
            _ => HEADER_BYTES,
        }
    }
}
