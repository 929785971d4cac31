//! CreateTopics (key 19) creates topics.
//!
//! Version 4 accepts -1 for the default partition count and replication factor. Version 5 returns the topic's
//! configuration, and version 7 its id.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};
use crate::types::TopicId;

message! {
    pub struct CreateTopicsRequest [2..=7, flexible 5..] {
        topics: Vec<CreatableTopic> [2..],
        timeout_ms: i32 [2..] = 60_000,
        /// If true, the request is validated but not applied.
        validate_only: bool [2..],
    }

    pub struct CreatableTopic {
        name: String [2..],
        /// -1 to use the default, or if `assignments` is given.
        num_partitions: i32 [2..],
        /// -1 to use the default, or if `assignments` is given.
        replication_factor: i16 [2..],
        /// An explicit replica assignment, or empty to let the controller assign replicas.
        assignments: Vec<CreatableReplicaAssignment> [2..],
        /// The topic's configuration overrides.
        configs: Vec<CreatableTopicConfig> [2..],
    }

    pub struct CreatableReplicaAssignment {
        partition_index: i32 [2..],
        broker_ids: Vec<i32> [2..],
    }

    pub struct CreatableTopicConfig {
        name: String [2..],
        value: Option<String> [2..],
    }

    pub struct CreateTopicsResponse [2..=7, flexible 5..] {
        throttle_time_ms: i32 [2..],
        topics: Vec<CreatableTopicResult> [2..],
    }

    pub struct CreatableTopicResult {
        name: String [2..],
        topic_id: TopicId [7..],
        error_code: ErrorCode [2..],
        error_message: Option<String> [2..],
        /// The reason why the configuration is not returned, such as a missing permission.
        topic_config_error_code: ErrorCode [5.., tag 0],
        /// -1 if unknown.
        num_partitions: i32 [5..] = -1,
        /// -1 if unknown.
        replication_factor: i16 [5..] = -1,
        /// The effective configuration of the new topic.
        configs: Option<Vec<CreatableTopicConfigs>> [5..] = Some(Vec::new()),
    }

    pub struct CreatableTopicConfigs {
        name: String [5..],
        value: Option<String> [5..],
        read_only: bool [5..],
        /// The origin of the value, with the same codes as in DescribeConfigs.
        config_source: i8 [5..] = -1,
        is_sensitive: bool [5..],
    }
}

impl ErrorResponse for CreateTopicsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let topic = |requested: CreatableTopic| CreatableTopicResult {
            name: requested.name,
            error_code,
            ..CreatableTopicResult::default()
        };
        CreateTopicsResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..CreateTopicsResponse::default()
        }
    }
}
