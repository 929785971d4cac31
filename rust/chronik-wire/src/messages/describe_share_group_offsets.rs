//! DescribeShareGroupOffsets (key 90) returns the start offsets of share groups.
//!
//! Version 1 adds the lag.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use crate::types::TopicId;

message! {
    pub struct DescribeShareGroupOffsetsRequest [0..=1, flexible 0..] {
        groups: Vec<DescribeShareGroupOffsetsRequestGroup> [0..],
    }

    pub struct DescribeShareGroupOffsetsRequestGroup {
        group_id: String [0..],
        /// Null requests all topics for which the group has offsets.
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>> [0..],
    }

    pub struct DescribeShareGroupOffsetsRequestTopic {
        topic_name: String [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct DescribeShareGroupOffsetsResponse [0..=1, flexible 0..] {
        throttle_time_ms: i32 [0..],
        groups: Vec<DescribeShareGroupOffsetsResponseGroup> [0..],
    }

    pub struct DescribeShareGroupOffsetsResponseGroup {
        group_id: String [0..],
        topics: Vec<DescribeShareGroupOffsetsResponseTopic> [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }

    pub struct DescribeShareGroupOffsetsResponseTopic {
        topic_name: String [0..],
        topic_id: TopicId [0..],
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition> [0..],
    }

    pub struct DescribeShareGroupOffsetsResponsePartition {
        partition_index: i32 [0..],
        /// The share-partition start offset, or -1 if it is not set.
        start_offset: i64 [0..],
        leader_epoch: i32 [0..],
        /// The number of records that remain to be delivered, or -1 if unknown.
        lag: i64 [1..] = -1,
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for DescribeShareGroupOffsetsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        let mut requested_topics = Vec::new();
        for group in &self.groups {
            let Some(topics) = &group.topics else { return RequestedTopics::AllTopics };
            requested_topics.extend(topics.iter().map(|topic| TopicNameOrId::Name(topic.topic_name.clone())));
        }
        RequestedTopics::Topics(requested_topics)
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let group =
            |requested: DescribeShareGroupOffsetsRequestGroup| DescribeShareGroupOffsetsResponseGroup {
                group_id: requested.group_id,
                error_code,
                ..DescribeShareGroupOffsetsResponseGroup::default()
            };
        DescribeShareGroupOffsetsResponse {
            groups: self.groups.into_iter().map(group).collect(),
            ..DescribeShareGroupOffsetsResponse::default()
        }
    }
}
