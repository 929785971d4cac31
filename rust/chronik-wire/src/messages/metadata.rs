//! Metadata (key 3) describes brokers, topics, partitions and their leaders.
//!
//! | version | change |
//! |---|---|
//! | 1 | racks and controller id |
//! | 4 | `allow_auto_topic_creation`, which is implicitly true in earlier versions |
//! | 5 | offline replicas |
//! | 7 | leader epochs |
//! | 8 | authorized operations |
//! | 10 | topic ids |
//! | 12 | lookup by topic id, null topic names |
//! | 13 | top-level error |

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;
use crate::types::TopicId;

message! {
    pub struct MetadataRequest [0..=13, flexible 9..] {
        /// Null requests all topics. In version 0, which has no null, the empty list requests all topics.
        topics: Option<Vec<MetadataRequestTopic>> [0.., nullable 1..],
        allow_auto_topic_creation: bool [4..] = true,
        include_cluster_authorized_operations: bool [8..=10],
        include_topic_authorized_operations: bool [8..],
    }

    pub struct MetadataRequestTopic {
        /// Zero if the topic is identified by name.
        topic_id: TopicId [10..],
        /// Null if the topic is identified by id.
        name: Option<String> [0.., nullable 10..],
    }

    pub struct MetadataResponse [0..=13, flexible 9..] {
        throttle_time_ms: i32 [3..],
        /// Only the brokers that are alive.
        brokers: Vec<MetadataResponseBroker> [0..],
        cluster_id: Option<String> [2..],
        /// -1 if the controller is unknown.
        controller_id: i32 [1..] = -1,
        topics: Vec<MetadataResponseTopic> [0..],
        /// A bit field of the ACL operations that the client is allowed on the cluster.
        cluster_authorized_operations: i32 [8..=10] = OPERATIONS_UNKNOWN,
        error_code: ErrorCode [13..],
    }

    pub struct MetadataResponseBroker {
        node_id: i32 [0..],
        host: String [0..],
        port: i32 [0..],
        rack: Option<String> [1..],
    }

    pub struct MetadataResponseTopic {
        error_code: ErrorCode [0..],
        /// Null if the request identified the topic by an unknown id.
        name: Option<String> [0.., nullable 12..],
        topic_id: TopicId [10..],
        /// Whether this is an internal topic, such as `__consumer_offsets`.
        is_internal: bool [1..],
        partitions: Vec<MetadataResponsePartition> [0..],
        /// A bit field of the ACL operations that the client is allowed on the topic.
        topic_authorized_operations: i32 [8..] = OPERATIONS_UNKNOWN,
    }

    pub struct MetadataResponsePartition {
        error_code: ErrorCode [0..],
        partition_index: i32 [0..],
        /// -1 if the partition has no leader.
        leader_id: i32 [0..],
        leader_epoch: i32 [7..] = -1,
        replica_nodes: Vec<i32> [0..],
        isr_nodes: Vec<i32> [0..],
        offline_replicas: Vec<i32> [5..],
    }
}

impl ErrorResponse for MetadataRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let topic = |requested: MetadataRequestTopic| MetadataResponseTopic {
            error_code,
            name: requested.name,
            topic_id: requested.topic_id,
            ..MetadataResponseTopic::default()
        };
        MetadataResponse {
            topics: self.topics.unwrap_or_default().into_iter().map(topic).collect(),
            error_code,
            ..MetadataResponse::default()
        }
    }
}
