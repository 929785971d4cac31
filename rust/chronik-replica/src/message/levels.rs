//! The messages of lower cluster levels. Replicas build those of the latest level, and the outbox converts or drops
//! them here.

use chronik_wire::level::Level;

use super::{ReadIndexOutcome, ReplicaMessage};

/// The equivalent of `HeartbeatRequest` below level 7. It wakes a replica of any release, and no round has its id.
const WAKING_REQUEST: ReplicaMessage = ReplicaMessage::ReadIndexRequest { request_id: 0, wait_ms: 0 };

impl ReplicaMessage {
    /// Restores the message that a sender at a lower level has replaced.
    pub(crate) fn upgrade(&mut self) {
        if *self == WAKING_REQUEST {
            *self = ReplicaMessage::HeartbeatRequest;
        }
    }

    /// Replaces the message with its equivalent at `level`, if it has one.
    pub(crate) fn downgrade(&mut self, level: Level) {
        match self {
            ReplicaMessage::Hibernate { checksum, .. } if level < Level::V2 => *checksum = None,
            ReplicaMessage::ReadIndexResponse {
                outcome: ReadIndexOutcome::Ok { checkpoint, .. }, ..
            } if level < Level::V2 => *checkpoint = None,
            ReplicaMessage::HeartbeatRequest if level < Level::V7 => *self = WAKING_REQUEST,
            _ => {}
        }
    }

    /// Returns the lowest cluster level (the cluster-wide format version) at which this message may be sent.
    pub fn required_level(&self) -> Level {
        match self {
            ReplicaMessage::ReadIndexResponse { outcome: ReadIndexOutcome::Ok { index, .. }, .. }
                if index.acknowledged.is_some() =>
            {
                Level::V7
            }
            ReplicaMessage::StatusResponse(response)
                if response
                    .statuses()
                    .any(|status| status.read_index.is_some_and(|index| index.acknowledged.is_some())) =>
            {
                Level::V7
            }
            ReplicaMessage::HeartbeatRequest => Level::V7,
            ReplicaMessage::CompactedRequest | ReplicaMessage::Compacted { .. } => Level::V8,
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
            // Allowed at level 1: this request only follows a `SnapshotOffer`, so its receiver understands
            // it, and the follower may need the offered snapshot to learn that the level was raised.
            ReplicaMessage::SnapshotRequest { .. } => Level::V1,
            ReplicaMessage::SnapshotOffer { .. } | ReplicaMessage::SnapshotChunk { .. } => Level::V2,
            ReplicaMessage::StatusRequest(_) | ReplicaMessage::ReadsFailed => Level::V6,
            // The receiver sent a `StatusRequest`, so it understands the response. It may have activated level 6
            // before this node, and its reads should not wait for that.
            ReplicaMessage::StatusResponse(_) => Level::V1,
        }
    }
}
