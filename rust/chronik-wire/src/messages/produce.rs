//! Produce (key 0) appends record batches to partitions. Versions 0-2 are advertised because some clients
//! check for them, but requests in those versions are rejected.
//!
//! Version 5 adds the log start offset, version 8 per-record errors and version 10 the current leader.
//! Version 13 replaces topic names with topic ids.

use bytes::Bytes;

use super::common::{LeaderIdAndEpoch, NodeEndpoint};
use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;
use crate::types::TopicId;

message! {
    pub struct ProduceRequest [3..=13, flexible 9..] {
        /// Null unless the producer is transactional.
        transactional_id: Option<String> [3..],
        /// The required acknowledgement: 0 = no response, 1 = the leader, -1 = the ISR.
        acks: i16 [3..],
        /// The maximum time to wait for the acknowledgement.
        timeout_ms: i32 [3..],
        topic_data: Vec<TopicProduceData> [3..],
    }

    pub struct TopicProduceData {
        name: String [3..=12],
        topic_id: TopicId [13..],
        partition_data: Vec<PartitionProduceData> [3..],
    }

    pub struct PartitionProduceData {
        index: i32 [3..],
        /// One record batch, as a zero-copy slice of the request frame.
        records: Option<Bytes> [3..],
    }

    pub struct ProduceResponse [3..=13, flexible 9..] {
        responses: Vec<TopicProduceResponse> [3..],
        throttle_time_ms: i32 [3..],
        /// The endpoints of the leaders that the `current_leader` fields refer to.
        node_endpoints: Vec<NodeEndpoint> [10.., tag 0],
    }

    pub struct TopicProduceResponse {
        name: String [3..=12],
        topic_id: TopicId [13..],
        partition_responses: Vec<PartitionProduceResponse> [3..],
    }

    pub struct PartitionProduceResponse {
        index: i32 [3..],
        error_code: ErrorCode [3..],
        /// The offset assigned to the batch's first record, or -1 on error.
        base_offset: i64 [3..],
        /// The timestamp that the broker assigned, or -1 if the topic uses CreateTime.
        log_append_time_ms: i64 [3..] = -1,
        log_start_offset: i64 [5..] = -1,
        /// The invalid records that caused the batch to be rejected.
        record_errors: Vec<BatchIndexAndErrorMessage> [8..],
        error_message: Option<String> [8..],
        /// The current leader, so that the client can retry there after a leadership error.
        current_leader: LeaderIdAndEpoch [10.., tag 0],
    }

    pub struct BatchIndexAndErrorMessage {
        /// The index of the invalid record in its batch.
        batch_index: i32 [8..],
        batch_index_error_message: Option<String> [8..],
    }
}

impl ErrorResponse for ProduceRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: PartitionProduceData| PartitionProduceResponse {
            index: requested.index,
            error_code,
            base_offset: -1,
            ..PartitionProduceResponse::default()
        };
        let topic = |requested: TopicProduceData| TopicProduceResponse {
            name: requested.name,
            topic_id: requested.topic_id,
            partition_responses: requested.partition_data.into_iter().map(partition).collect(),
        };
        ProduceResponse {
            responses: self.topic_data.into_iter().map(topic).collect(),
            ..ProduceResponse::default()
        }
    }
}
