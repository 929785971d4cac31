//! CreatePartitions (key 37) increases the partition count of topics.
//!
//! Version 3 adds the THROTTLING_QUOTA_EXCEEDED error.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct CreatePartitionsRequest [0..=3, flexible 2..] {
        topics: Vec<CreatePartitionsTopic> [0..],
        timeout_ms: i32 [0..],
        /// If true, the request is validated but not applied.
        validate_only: bool [0..],
    }

    pub struct CreatePartitionsTopic {
        name: String [0..],
        /// The new total number of partitions.
        count: i32 [0..],
        /// The replicas of each new partition, or null to let the controller assign them.
        assignments: Option<Vec<CreatePartitionsAssignment>> [0..],
    }

    pub struct CreatePartitionsAssignment {
        broker_ids: Vec<i32> [0..],
    }

    pub struct CreatePartitionsResponse [0..=3, flexible 2..] {
        throttle_time_ms: i32 [0..],
        results: Vec<CreatePartitionsTopicResult> [0..],
    }

    pub struct CreatePartitionsTopicResult {
        name: String [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for CreatePartitionsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let topic = |requested: CreatePartitionsTopic| CreatePartitionsTopicResult {
            name: requested.name,
            error_code,
            error_message: None,
        };
        CreatePartitionsResponse {
            results: self.topics.into_iter().map(topic).collect(),
            ..CreatePartitionsResponse::default()
        }
    }
}
