//! OffsetCommit (key 8) stores the consumed offsets of a group.
//!
//! Version 5 removes the retention time. Version 6 adds the leader epoch, version 7 static members and
//! version 9 the member epochs of KIP-848. Version 10 replaces topic names with topic ids.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use crate::types::TopicId;

const TOPIC_IDS_FROM: i16 = 10;

message! {
    pub struct OffsetCommitRequest [2..=10, flexible 8..] {
        group_id: String [2..],
        /// The generation of a classic group or the member epoch of KIP-848. -1 if the client is not a
        /// member.
        generation_id_or_member_epoch: i32 [2..] = -1,
        /// Empty if the client is not a member.
        member_id: String [2..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [7..],
        /// How long to retain the offsets, or -1 for the broker's default.
        retention_time_ms: i64 [2..=4] = -1,
        topics: Vec<OffsetCommitRequestTopic> [2..],
    }

    pub struct OffsetCommitRequestTopic {
        name: String [2..=9],
        topic_id: TopicId [10..],
        partitions: Vec<OffsetCommitRequestPartition> [2..],
    }

    pub struct OffsetCommitRequestPartition {
        partition_index: i32 [2..],
        /// The offset of the next record to consume.
        committed_offset: i64 [2..],
        /// The leader epoch of the last consumed record, or -1 if unknown.
        committed_leader_epoch: i32 [6..] = -1,
        /// An arbitrary string that the client stores with the offset.
        committed_metadata: Option<String> [2..],
    }

    pub struct OffsetCommitResponse [2..=10, flexible 8..] {
        throttle_time_ms: i32 [3..],
        topics: Vec<OffsetCommitResponseTopic> [2..],
    }

    pub struct OffsetCommitResponseTopic {
        name: String [2..=9],
        topic_id: TopicId [10..],
        partitions: Vec<OffsetCommitResponsePartition> [2..],
    }

    pub struct OffsetCommitResponsePartition {
        partition_index: i32 [2..],
        error_code: ErrorCode [2..],
    }
}

impl ErrorResponse for OffsetCommitRequest {
    fn requested_topics(&self, version: i16) -> RequestedTopics {
        let name = |topic: &OffsetCommitRequestTopic| {
            TopicNameOrId::new(version >= TOPIC_IDS_FROM, &topic.name, topic.topic_id)
        };
        RequestedTopics::Topics(self.topics.iter().map(name).collect())
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: OffsetCommitRequestPartition| OffsetCommitResponsePartition {
            partition_index: requested.partition_index,
            error_code,
        };
        let topic = |requested: OffsetCommitRequestTopic| OffsetCommitResponseTopic {
            name: requested.name,
            topic_id: requested.topic_id,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        OffsetCommitResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..OffsetCommitResponse::default()
        }
    }
}
