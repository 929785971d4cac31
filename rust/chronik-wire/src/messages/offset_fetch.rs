//! OffsetFetch (key 9) returns the committed offsets of groups.
//!
//! | version | change |
//! |---|---|
//! | 2 | a null topic list requests all topics |
//! | 5 | leader epoch |
//! | 7 | `require_stable` |
//! | 8 | several groups per request |
//! | 9 | member id and epoch (KIP-848) |
//! | 10 | topic ids replace topic names |

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use crate::types::TopicId;

const TOPIC_IDS_FROM: i16 = 10;
const FETCH_GROUPS_FROM: i16 = 8;

message! {
    pub struct OffsetFetchRequest [1..=10, flexible 6..] {
        group_id: String [1..=7],
        /// Null requests all topics.
        topics: Option<Vec<OffsetFetchRequestTopic>> [1..=7, nullable 2..=7],
        /// Replaces `group_id` and `topics` from version 8 on.
        groups: Vec<OffsetFetchRequestGroup> [8..],
        /// If true, a partition with a pending transactional offset commit gets UNSTABLE_OFFSET_COMMIT.
        require_stable: bool [7..],
    }

    /// A requested topic, up to version 7.
    pub struct OffsetFetchRequestTopic {
        name: String [1..=7],
        partition_indexes: Vec<i32> [1..=7],
    }

    pub struct OffsetFetchRequestGroup {
        group_id: String [8..],
        /// Null unless a member of a KIP-848 group sends the request.
        member_id: Option<String> [9..],
        /// -1 unless a member of a KIP-848 group sends the request.
        member_epoch: i32 [9..] = -1,
        /// Null requests all topics.
        topics: Option<Vec<OffsetFetchRequestTopics>> [8..],
    }

    /// A requested topic, from version 8 on.
    pub struct OffsetFetchRequestTopics {
        name: String [8..=9],
        topic_id: TopicId [10..],
        partition_indexes: Vec<i32> [8..],
    }

    pub struct OffsetFetchResponse [1..=10, flexible 6..] {
        throttle_time_ms: i32 [3..],
        topics: Vec<OffsetFetchResponseTopic> [1..=7],
        error_code: ErrorCode [2..=7],
        /// Replaces `topics` and `error_code` from version 8 on.
        groups: Vec<OffsetFetchResponseGroup> [8..],
    }

    /// The offsets of one topic, up to version 7.
    pub struct OffsetFetchResponseTopic {
        name: String [1..=7],
        partitions: Vec<OffsetFetchResponsePartition> [1..=7],
    }

    /// The offset of one partition, up to version 7.
    pub struct OffsetFetchResponsePartition {
        partition_index: i32 [1..=7],
        /// The offset of the next record to consume, or -1 if no offset is committed.
        committed_offset: i64 [1..=7],
        /// The leader epoch of the last consumed record, or -1 if unknown.
        committed_leader_epoch: i32 [5..=7] = -1,
        /// The string that the client stored with the offset.
        metadata: Option<String> [1..=7],
        error_code: ErrorCode [1..=7],
    }

    pub struct OffsetFetchResponseGroup {
        group_id: String [8..],
        topics: Vec<OffsetFetchResponseTopics> [8..],
        error_code: ErrorCode [8..],
    }

    /// The offsets of one topic, from version 8 on.
    pub struct OffsetFetchResponseTopics {
        name: String [8..=9],
        topic_id: TopicId [10..],
        partitions: Vec<OffsetFetchResponsePartitions> [8..],
    }

    /// The offset of one partition, from version 8 on.
    pub struct OffsetFetchResponsePartitions {
        partition_index: i32 [8..],
        /// The offset of the next record to consume, or -1 if no offset is committed.
        committed_offset: i64 [8..],
        /// The leader epoch of the last consumed record, or -1 if unknown.
        committed_leader_epoch: i32 [8..] = -1,
        /// The string that the client stored with the offset.
        metadata: Option<String> [8..],
        error_code: ErrorCode [8..],
    }
}

impl ErrorResponse for OffsetFetchRequest {
    fn requested_topics(&self, version: i16) -> RequestedTopics {
        if version < FETCH_GROUPS_FROM {
            let topics = self.topics.as_ref().map(|topics| topics.iter().map(|topic| &topic.name));
            return RequestedTopics::from_names_or_all(topics);
        }
        let mut requested_topics = Vec::new();
        for group in &self.groups {
            let Some(topics) = &group.topics else { return RequestedTopics::AllTopics };
            let by_id = version >= TOPIC_IDS_FROM;
            requested_topics
                .extend(topics.iter().map(|topic| TopicNameOrId::new(by_id, &topic.name, topic.topic_id)));
        }
        RequestedTopics::Topics(requested_topics)
    }

    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response {
        // Version 1 has no top-level error code. Clients expect an unstable offset only at its partition (KIP-447).
        let is_per_partition = version == 1 || error_code == ErrorCode::UNSTABLE_OFFSET_COMMIT;
        if version >= FETCH_GROUPS_FROM {
            let partition = |partition_index: i32| OffsetFetchResponsePartitions {
                partition_index,
                committed_offset: -1,
                metadata: Some(String::new()),
                error_code,
                ..OffsetFetchResponsePartitions::default()
            };
            let topic = |requested: OffsetFetchRequestTopics| OffsetFetchResponseTopics {
                name: requested.name,
                topic_id: requested.topic_id,
                partitions: requested.partition_indexes.into_iter().map(partition).collect(),
            };
            let group = |requested: OffsetFetchRequestGroup| {
                let topics = requested.topics.filter(|_| is_per_partition);
                OffsetFetchResponseGroup {
                    group_id: requested.group_id,
                    error_code: if topics.is_some() { ErrorCode::NONE } else { error_code },
                    topics: topics.into_iter().flatten().map(topic).collect(),
                }
            };
            let groups = self.groups.into_iter().map(group).collect();
            return OffsetFetchResponse { groups, ..OffsetFetchResponse::default() };
        }
        let Some(topics) = self.topics.filter(|_| is_per_partition) else {
            return OffsetFetchResponse { error_code, ..OffsetFetchResponse::default() };
        };
        let partition = |partition_index: i32| OffsetFetchResponsePartition {
            partition_index,
            committed_offset: -1,
            metadata: Some(String::new()),
            error_code,
            ..OffsetFetchResponsePartition::default()
        };
        let topic = |requested: OffsetFetchRequestTopic| OffsetFetchResponseTopic {
            name: requested.name,
            partitions: requested.partition_indexes.into_iter().map(partition).collect(),
        };
        OffsetFetchResponse {
            topics: topics.into_iter().map(topic).collect(),
            error_code: if version == 1 { error_code } else { ErrorCode::NONE },
            ..OffsetFetchResponse::default()
        }
    }
}
