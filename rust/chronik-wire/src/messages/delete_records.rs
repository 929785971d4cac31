//! DeleteRecords (key 21) deletes the oldest records of partitions by advancing their log start offset.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct DeleteRecordsRequest [0..=2, flexible 2..] {
        topics: Vec<DeleteRecordsTopic> [0..],
        timeout_ms: i32 [0..],
    }

    pub struct DeleteRecordsTopic {
        name: String [0..],
        partitions: Vec<DeleteRecordsPartition> [0..],
    }

    pub struct DeleteRecordsPartition {
        partition_index: i32 [0..],
        /// The first offset to keep, or -1 for the high watermark.
        offset: i64 [0..],
    }

    pub struct DeleteRecordsResponse [0..=2, flexible 2..] {
        throttle_time_ms: i32 [0..],
        topics: Vec<DeleteRecordsTopicResult> [0..],
    }

    pub struct DeleteRecordsTopicResult {
        name: String [0..],
        partitions: Vec<DeleteRecordsPartitionResult> [0..],
    }

    pub struct DeleteRecordsPartitionResult {
        partition_index: i32 [0..],
        /// The log start offset after the deletion, or -1 on error.
        low_watermark: i64 [0..],
        error_code: ErrorCode [0..],
    }
}

impl ErrorResponse for DeleteRecordsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: DeleteRecordsPartition| DeleteRecordsPartitionResult {
            partition_index: requested.partition_index,
            low_watermark: -1,
            error_code,
        };
        let topic = |requested: DeleteRecordsTopic| DeleteRecordsTopicResult {
            name: requested.name,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        DeleteRecordsResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..DeleteRecordsResponse::default()
        }
    }
}
