//! What replicas of one group say to each other.
//!
//! Raft's own messages, the read barrier (never raft's ReadIndex, which drops requests in silence), the compacted
//! beginning of a log piece by piece, and the leader's word that a group may sleep. [`codec`] turns them into bytes; in
//! one process they travel as they are. [`split`] cuts appends to size before either.

mod codec;
mod split;

pub(crate) use codec::is_sendable;
pub(crate) use split::{is_oversized, split_append};

use bytes::Bytes;
use chronik_log::compaction::PrefixPosition;
use chronik_log::{Index, Term};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};

use crate::snapshot_transfer::SnapshotId;

use crate::checksum::Checkpoint;

/// A leader's answer to a read barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadIndexOutcome {
    /// The group's commit index at some instant after the request was sent.
    Ok {
        /// The commit index.
        index: Index,
        /// The leader's term.
        term: Term,
        /// The leader's log checksum at or shortly before that index. Requires level 2.
        checkpoint: Option<Checkpoint>,
    },
    /// The asked node does not lead.
    NotLeader {
        /// Who does, if known.
        hint: Option<NodeId>,
    },
    /// The asked node leads but could not answer in the time the request gave it.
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
    /// A raft message.
    Raft(Message),
    /// The answer of a member without a vote to an append or a heartbeat: it tells the leader what to send next and
    /// counts towards no quorum.
    LearnerResponse(Message),
    /// "What is the commit index, and do you still lead?"
    ReadIndexRequest {
        /// Chosen by the asker, never used twice.
        request_id: u64,
        /// How long the asker waits for the answer, in milliseconds.
        wait_ms: u32,
    },
    /// The answer.
    ReadIndexResponse {
        /// The request answered.
        request_id: u64,
        /// The answer itself.
        outcome: ReadIndexOutcome,
    },
    /// "Send me what your log begins with, from this place on."
    PrefixRequest {
        /// Which compacted prefix, and where in it.
        position: PrefixPosition,
    },
    /// A piece of a compacted prefix.
    PrefixChunk {
        /// Where it belongs.
        position: PrefixPosition,
        /// The bytes; none if the prefix is another by now.
        bytes: Bytes,
    },
    /// Announces a snapshot that the receiver is to fetch in chunks.
    SnapshotOffer {
        /// Raft's snapshot message, without its data.
        message: Message,
        /// The data that it stands for.
        id: SnapshotId,
    },
    /// Requests one chunk of an offered snapshot.
    SnapshotRequest {
        /// The snapshot.
        id: SnapshotId,
        /// The first byte of the chunk.
        position: usize,
        /// Its length in bytes.
        length: usize,
    },
    /// One chunk of an offered snapshot.
    SnapshotChunk {
        /// The snapshot.
        id: SnapshotId,
        /// The first byte of the chunk.
        position: usize,
        /// Its content.
        bytes: Bytes,
    },
    /// A leader's log checksum, for a follower to compare with its own.
    Checksum {
        /// The leader's term.
        term: Term,
        /// The checksum and its index.
        checkpoint: Checkpoint,
        /// Whether the follower also reports a match.
        wants_reply: bool,
    },
    /// A follower has compared its log with the leader's.
    ChecksumReply {
        /// The leader's term.
        term: Term,
        /// The follower's Raft id.
        member: u64,
        /// The last entry compared.
        index: Index,
        /// The result.
        result: ChecksumComparison,
    },
    /// The log of a member differs from that of the majority. Sent to that member, and by it once it has stopped.
    Diverged {
        /// Its Raft id.
        member: u64,
    },
    /// "All is quiet up to this entry: stop ticking until something happens."
    Hibernate {
        /// The leader's term.
        term: Term,
        /// The last entry, committed and held by every live member.
        index: Index,
        /// The log checksum at that entry. Requires level 2.
        checksum: Option<u64>,
    },
}

/// What the sender of a message must not forget, whatever happens to it: leaders count on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurableResponse {
    /// The receiver has its vote.
    Vote {
        /// In this term.
        term: Term,
    },
    /// It has persisted the receiver's log.
    Acknowledgement {
        /// In this term.
        term: Term,
        /// Up to this entry.
        index: Index,
    },
}

impl ReplicaMessage {
    /// The lowest cluster level at which this message may be sent.
    pub fn level(&self) -> Level {
        match self {
            ReplicaMessage::Checksum { .. }
            | ReplicaMessage::ChecksumReply { .. }
            | ReplicaMessage::Diverged { .. }
            | ReplicaMessage::Hibernate { checksum: Some(_), .. }
            | ReplicaMessage::ReadIndexResponse {
                outcome: ReadIndexOutcome::Ok { checkpoint: Some(_), .. },
                ..
            } => Level::V2,
            ReplicaMessage::Raft(_)
            | ReplicaMessage::LearnerResponse(_)
            | ReplicaMessage::ReadIndexRequest { .. }
            | ReplicaMessage::ReadIndexResponse { .. }
            | ReplicaMessage::PrefixRequest { .. }
            | ReplicaMessage::PrefixChunk { .. }
            | ReplicaMessage::Hibernate { .. } => Level::V1,
            // It only responds to an offer, whose sender can read it. The follower may need that very snapshot to
            // learn the level.
            ReplicaMessage::SnapshotRequest { .. } => Level::V1,
            ReplicaMessage::SnapshotOffer { .. } | ReplicaMessage::SnapshotChunk { .. } => Level::V2,
        }
    }

    /// Whether it is a heartbeat.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, ReplicaMessage::Raft(message) if message.get_msg_type() == MessageType::MsgHeartbeat)
    }

    /// Whether it is an append.
    pub fn is_append(&self) -> bool {
        matches!(self, ReplicaMessage::Raft(message) if message.get_msg_type() == MessageType::MsgAppend)
    }

    /// Whether it is an append without entries: it tells what is committed, and nothing else.
    pub fn is_empty_append(&self) -> bool {
        matches!(self, ReplicaMessage::Raft(message) if self.is_append() && message.entries.is_empty())
    }

    /// Takes in what `next` says, where one append can say both. Else false, and both are as they were. The caller
    /// bounds the size.
    pub fn merge(&mut self, next: &mut ReplicaMessage) -> bool {
        match (self, next) {
            (ReplicaMessage::Raft(first), ReplicaMessage::Raft(next)) => split::merge(first, next),
            _ => false,
        }
    }

    /// Whether the message may overtake appends, snapshots and the word to sleep, which keep their order.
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
            | ReplicaMessage::ReadIndexResponse { .. } => true,
            ReplicaMessage::PrefixRequest { .. }
            | ReplicaMessage::SnapshotOffer { .. }
            | ReplicaMessage::SnapshotChunk { .. }
            | ReplicaMessage::PrefixChunk { .. }
            | ReplicaMessage::Checksum { .. }
            | ReplicaMessage::Hibernate { .. } => false,
        }
    }

    /// What the sender promises by this message, if it does.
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

    /// About how many bytes the message holds; exact enough for bounds.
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
            _ => HEADER_BYTES,
        }
    }
}
