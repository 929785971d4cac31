//! ListPartitionReassignments (key 46) lists the reassignments in progress.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct ListPartitionReassignmentsRequest [0..=0, flexible 0..] {
        timeout_ms: i32 [0..] = 60_000,
        /// Null requests all topics.
        topics: Option<Vec<ListPartitionReassignmentsTopics>> [0..],
    }

    pub struct ListPartitionReassignmentsTopics {
        name: String [0..],
        partition_indexes: Vec<i32> [0..],
    }

    pub struct ListPartitionReassignmentsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        topics: Vec<OngoingTopicReassignment> [0..],
    }

    pub struct OngoingTopicReassignment {
        name: String [0..],
        partitions: Vec<OngoingPartitionReassignment> [0..],
    }

    pub struct OngoingPartitionReassignment {
        partition_index: i32 [0..],
        /// All current replicas, including those being added or removed.
        replicas: Vec<i32> [0..],
        adding_replicas: Vec<i32> [0..],
        removing_replicas: Vec<i32> [0..],
    }
}

impl ErrorResponse for ListPartitionReassignmentsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names_or_all(
            self.topics.as_ref().map(|topics| topics.iter().map(|topic| &topic.name)),
        )
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition =
            |partition_index| OngoingPartitionReassignment { partition_index, ..Default::default() };
        let topic = |requested: ListPartitionReassignmentsTopics| OngoingTopicReassignment {
            name: requested.name,
            partitions: requested.partition_indexes.into_iter().map(partition).collect(),
        };
        let topics = self.topics.into_iter().flatten().map(topic).collect();
        ListPartitionReassignmentsResponse {
            error_code,
            topics,
            ..ListPartitionReassignmentsResponse::default()
        }
    }
}
