//! DescribeTopicPartitions (key 75) describes topics and their partitions, with pagination.

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};
use crate::types::TopicId;

message! {
    pub struct DescribeTopicPartitionsRequest [0..=0, flexible 0..] {
        /// An empty list requests all topics.
        topics: Vec<TopicRequest> [0..],
        /// The maximum number of partitions in one response.
        response_partition_limit: i32 [0..] = 2_000,
        /// The `next_cursor` of the previous response, or null for the first page.
        cursor: Option<Cursor> [0..],
    }

    pub struct TopicRequest {
        name: String [0..],
    }

    /// The topic and partition at which a page starts.
    pub struct Cursor {
        topic_name: String [0..],
        partition_index: i32 [0..],
    }

    pub struct DescribeTopicPartitionsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        topics: Vec<DescribeTopicPartitionsResponseTopic> [0..],
        /// Null on the last page.
        next_cursor: Option<Cursor> [0..],
    }

    pub struct DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode [0..],
        name: Option<String> [0..],
        topic_id: TopicId [0..],
        /// Whether this is an internal topic, such as `__consumer_offsets`.
        is_internal: bool [0..],
        partitions: Vec<DescribeTopicPartitionsResponsePartition> [0..],
        /// A bit field of the ACL operations that the client is allowed on the topic.
        topic_authorized_operations: i32 [0..] = OPERATIONS_UNKNOWN,
    }

    pub struct DescribeTopicPartitionsResponsePartition {
        error_code: ErrorCode [0..],
        partition_index: i32 [0..],
        /// -1 if the partition has no leader.
        leader_id: i32 [0..],
        leader_epoch: i32 [0..] = -1,
        replica_nodes: Vec<i32> [0..],
        isr_nodes: Vec<i32> [0..],
        /// The replicas outside the ISR that may become leader (ELR, KIP-966).
        eligible_leader_replicas: Option<Vec<i32>> [0..],
        /// The last known eligible leader replicas.
        last_known_elr: Option<Vec<i32>> [0..],
        offline_replicas: Vec<i32> [0..],
    }
}

nullable_struct!(Cursor);

impl ErrorResponse for DescribeTopicPartitionsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        // An empty list requests all topics.
        if self.topics.is_empty() {
            return RequestedTopics::AllTopics;
        }
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let topic = |requested: TopicRequest| DescribeTopicPartitionsResponseTopic {
            name: Some(requested.name),
            error_code,
            ..DescribeTopicPartitionsResponseTopic::default()
        };
        DescribeTopicPartitionsResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..DescribeTopicPartitionsResponse::default()
        }
    }
}
