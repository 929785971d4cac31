//! AlterShareGroupOffsets (key 91) resets the start offsets of a share group that has no members.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};
use crate::types::TopicId;

message! {
    pub struct AlterShareGroupOffsetsRequest [0..=0, flexible 0..] {
        group_id: String [0..],
        topics: Vec<AlterShareGroupOffsetsRequestTopic> [0..],
    }

    pub struct AlterShareGroupOffsetsRequestTopic {
        topic_name: String [0..],
        partitions: Vec<AlterShareGroupOffsetsRequestPartition> [0..],
    }

    pub struct AlterShareGroupOffsetsRequestPartition {
        partition_index: i32 [0..],
        /// The new share-partition start offset.
        start_offset: i64 [0..],
    }

    pub struct AlterShareGroupOffsetsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        responses: Vec<AlterShareGroupOffsetsResponseTopic> [0..],
    }

    pub struct AlterShareGroupOffsetsResponseTopic {
        topic_name: String [0..],
        topic_id: TopicId [0..],
        partitions: Vec<AlterShareGroupOffsetsResponsePartition> [0..],
    }

    pub struct AlterShareGroupOffsetsResponsePartition {
        partition_index: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for AlterShareGroupOffsetsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.topic_name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        AlterShareGroupOffsetsResponse { error_code, ..AlterShareGroupOffsetsResponse::default() }
    }
}
