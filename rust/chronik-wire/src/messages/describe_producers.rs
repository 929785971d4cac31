//! DescribeProducers (key 61) returns the producer state of partitions.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct DescribeProducersRequest [0..=0, flexible 0..] {
        topics: Vec<TopicRequest> [0..],
    }

    pub struct TopicRequest {
        name: String [0..],
        partition_indexes: Vec<i32> [0..],
    }

    pub struct DescribeProducersResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        topics: Vec<TopicResponse> [0..],
    }

    pub struct TopicResponse {
        name: String [0..],
        partitions: Vec<PartitionResponse> [0..],
    }

    pub struct PartitionResponse {
        partition_index: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        active_producers: Vec<ProducerState> [0..],
    }

    pub struct ProducerState {
        producer_id: i64 [0..],
        producer_epoch: i32 [0..],
        /// -1 if unknown.
        last_sequence: i32 [0..] = -1,
        /// The timestamp of the producer's last record in milliseconds, or -1 if unknown.
        last_timestamp: i64 [0..] = -1,
        /// The epoch of the coordinator that last wrote a marker.
        coordinator_epoch: i32 [0..],
        /// The first offset of the producer's open transaction, or -1 if it has none.
        current_txn_start_offset: i64 [0..] = -1,
    }
}

impl ErrorResponse for DescribeProducersRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |partition_index: i32| PartitionResponse {
            partition_index,
            error_code,
            ..PartitionResponse::default()
        };
        let topic = |requested: TopicRequest| TopicResponse {
            name: requested.name,
            partitions: requested.partition_indexes.into_iter().map(partition).collect(),
        };
        DescribeProducersResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..DescribeProducersResponse::default()
        }
    }
}
