//! DeleteShareGroupOffsets (key 92) deletes the start offsets of topics from a share group that has no
//! members.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};
use crate::types::TopicId;

message! {
    pub struct DeleteShareGroupOffsetsRequest [0..=0, flexible 0..] {
        group_id: String [0..],
        topics: Vec<DeleteShareGroupOffsetsRequestTopic> [0..],
    }

    pub struct DeleteShareGroupOffsetsRequestTopic {
        topic_name: String [0..],
    }

    pub struct DeleteShareGroupOffsetsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        responses: Vec<DeleteShareGroupOffsetsResponseTopic> [0..],
    }

    pub struct DeleteShareGroupOffsetsResponseTopic {
        topic_name: String [0..],
        topic_id: TopicId [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for DeleteShareGroupOffsetsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.topic_name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        DeleteShareGroupOffsetsResponse { error_code, ..DeleteShareGroupOffsetsResponse::default() }
    }
}
