//! ElectLeaders (key 43) triggers leader elections for partitions.
//!
//! Version 1 adds the election type.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct ElectLeadersRequest [0..=2, flexible 2..] {
        /// 0 = preferred replica, 1 = unclean.
        election_type: i8 [1..],
        /// Null requests all partitions.
        topic_partitions: Option<Vec<TopicPartitions>> [0..],
        timeout_ms: i32 [0..] = 60_000,
        /// An extension of chronik: an unclean election may restart a partition without any of its records.
        allow_empty: bool [2.., tag 10_000],
    }

    pub struct TopicPartitions {
        topic: String [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct ElectLeadersResponse [0..=2, flexible 2..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [1..],
        replica_election_results: Vec<ReplicaElectionResult> [0..],
    }

    pub struct ReplicaElectionResult {
        topic: String [0..],
        partition_result: Vec<PartitionResult> [0..],
    }

    pub struct PartitionResult {
        partition_id: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for ElectLeadersRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        let topics = self.topic_partitions.as_ref();
        RequestedTopics::from_names_or_all(topics.map(|topics| topics.iter().map(|topic| &topic.topic)))
    }

    fn error_response(self, _version: i16, code: ErrorCode) -> Self::Response {
        let partition =
            |partition_id: i32| PartitionResult { partition_id, error_code: code, error_message: None };
        let topic = |requested: TopicPartitions| ReplicaElectionResult {
            topic: requested.topic,
            partition_result: requested.partitions.into_iter().map(partition).collect(),
        };
        let topics = self.topic_partitions.unwrap_or_default();
        ElectLeadersResponse {
            error_code: code,
            replica_election_results: topics.into_iter().map(topic).collect(),
            ..ElectLeadersResponse::default()
        }
    }
}
