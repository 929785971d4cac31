//! AlterPartitionReassignments (key 45) starts or cancels partition reassignments.
//!
//! Version 1 lets the client forbid a change of the replication factor.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct AlterPartitionReassignmentsRequest [0..=1, flexible 0..] {
        timeout_ms: i32 [0..] = 60_000,
        allow_replication_factor_change: bool [1..] = true,
        topics: Vec<ReassignableTopic> [0..],
    }

    pub struct ReassignableTopic {
        name: String [0..],
        partitions: Vec<ReassignablePartition> [0..],
    }

    pub struct ReassignablePartition {
        partition_index: i32 [0..],
        /// The node ids of the target replicas. Null cancels the reassignment in progress.
        replicas: Option<Vec<i32>> [0..],
    }

    pub struct AlterPartitionReassignmentsResponse [0..=1, flexible 0..] {
        throttle_time_ms: i32 [0..],
        allow_replication_factor_change: bool [1..] = true,
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        responses: Vec<ReassignableTopicResponse> [0..],
    }

    pub struct ReassignableTopicResponse {
        name: String [0..],
        partitions: Vec<ReassignablePartitionResponse> [0..],
    }

    pub struct ReassignablePartitionResponse {
        partition_index: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for AlterPartitionReassignmentsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: ReassignablePartition| ReassignablePartitionResponse {
            partition_index: requested.partition_index,
            error_code,
            error_message: None,
        };
        let topic = |requested: ReassignableTopic| ReassignableTopicResponse {
            name: requested.name,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        let responses = self.topics.into_iter().map(topic).collect();
        AlterPartitionReassignmentsResponse {
            error_code,
            responses,
            ..AlterPartitionReassignmentsResponse::default()
        }
    }
}
