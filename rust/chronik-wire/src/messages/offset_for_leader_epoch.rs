//! OffsetForLeaderEpoch (key 23) returns the end offset of a leader epoch, which clients use to detect log
//! truncation (KIP-320).
//!
//! Version 3 adds the replica id.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct OffsetForLeaderEpochRequest [2..=4, flexible 4..] {
        /// The node id of a follower, -1 for a consumer, or -2 for a debugging consumer.
        replica_id: i32 [3..] = -2,
        topics: Vec<OffsetForLeaderTopic> [2..],
    }

    pub struct OffsetForLeaderTopic {
        topic: String [2..],
        partitions: Vec<OffsetForLeaderPartition> [2..],
    }

    pub struct OffsetForLeaderPartition {
        partition: i32 [2..],
        /// The leader epoch that the client knows, used for fencing (KIP-320). -1 skips the check.
        current_leader_epoch: i32 [2..] = -1,
        /// The epoch whose end offset is requested.
        leader_epoch: i32 [2..],
    }

    pub struct OffsetForLeaderEpochResponse [2..=4, flexible 4..] {
        throttle_time_ms: i32 [2..],
        topics: Vec<OffsetForLeaderTopicResult> [2..],
    }

    pub struct OffsetForLeaderTopicResult {
        topic: String [2..],
        partitions: Vec<EpochEndOffset> [2..],
    }

    pub struct EpochEndOffset {
        error_code: ErrorCode [2..],
        partition: i32 [2..],
        /// The largest epoch in the log that is not above the requested one, or -1.
        leader_epoch: i32 [2..] = -1,
        /// The end offset of `leader_epoch`, or -1.
        end_offset: i64 [2..] = -1,
    }
}

impl ErrorResponse for OffsetForLeaderEpochRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.topic))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: OffsetForLeaderPartition| EpochEndOffset {
            partition: requested.partition,
            error_code,
            ..EpochEndOffset::default()
        };
        let topic = |requested: OffsetForLeaderTopic| OffsetForLeaderTopicResult {
            topic: requested.topic,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        OffsetForLeaderEpochResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..OffsetForLeaderEpochResponse::default()
        }
    }
}
