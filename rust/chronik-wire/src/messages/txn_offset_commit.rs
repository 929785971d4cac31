//! TxnOffsetCommit (key 28) commits a group's offsets as part of a transaction. They take effect when the
//! transaction commits.
//!
//! Version 2 adds the leader epoch, version 3 the generation and member id, and version 4 the
//! TRANSACTION_ABORTABLE error. In version 5, this request also adds the group to the transaction (KIP-890).
//! Version 6 replaces topic names with topic ids (KIP-1319).

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use crate::types::TopicId;

const TOPIC_IDS_FROM: i16 = 6;

message! {
    pub struct TxnOffsetCommitRequest [0..=6, flexible 3..] {
        transactional_id: String [0..],
        group_id: String [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        /// -1 if the producer does not pass its consumer's group metadata.
        generation_id: i32 [3..] = -1,
        /// Empty if the producer does not pass its consumer's group metadata.
        member_id: String [3..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [3..],
        topics: Vec<TxnOffsetCommitRequestTopic> [0..],
    }

    pub struct TxnOffsetCommitRequestTopic {
        name: String [0..=5],
        topic_id: TopicId [6..],
        partitions: Vec<TxnOffsetCommitRequestPartition> [0..],
    }

    pub struct TxnOffsetCommitRequestPartition {
        partition_index: i32 [0..],
        /// The offset of the next record to consume.
        committed_offset: i64 [0..],
        /// The leader epoch of the last consumed record, or -1 if unknown.
        committed_leader_epoch: i32 [2..] = -1,
        /// An arbitrary string that the client stores with the offset.
        committed_metadata: Option<String> [0..],
    }

    pub struct TxnOffsetCommitResponse [0..=6, flexible 3..] {
        throttle_time_ms: i32 [0..],
        topics: Vec<TxnOffsetCommitResponseTopic> [0..],
    }

    pub struct TxnOffsetCommitResponseTopic {
        name: String [0..=5],
        topic_id: TopicId [6..],
        partitions: Vec<TxnOffsetCommitResponsePartition> [0..],
    }

    pub struct TxnOffsetCommitResponsePartition {
        partition_index: i32 [0..],
        error_code: ErrorCode [0..],
    }
}

impl TxnOffsetCommitRequestTopic {
    /// Returns the field that identifies the topic in this version of the request.
    pub fn name_or_id(&self, version: i16) -> TopicNameOrId {
        TopicNameOrId::new(version >= TOPIC_IDS_FROM, &self.name, self.topic_id)
    }
}

impl ErrorResponse for TxnOffsetCommitRequest {
    fn requested_topics(&self, version: i16) -> RequestedTopics {
        RequestedTopics::Topics(self.topics.iter().map(|topic| topic.name_or_id(version)).collect())
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: TxnOffsetCommitRequestPartition| TxnOffsetCommitResponsePartition {
            partition_index: requested.partition_index,
            error_code,
        };
        let topic = |requested: TxnOffsetCommitRequestTopic| TxnOffsetCommitResponseTopic {
            name: requested.name,
            topic_id: requested.topic_id,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        TxnOffsetCommitResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..TxnOffsetCommitResponse::default()
        }
    }
}
