//! ListOffsets (key 2) looks up offsets by timestamp, or by one of the special negative timestamps below.
//!
//! | version | change |
//! |---|---|
//! | 2 | isolation level |
//! | 4 | leader epochs |
//! | 7 | [`MAX_TIMESTAMP`] |
//! | 8 | [`EARLIEST_LOCAL_TIMESTAMP`] |
//! | 9 | [`LATEST_TIERED_TIMESTAMP`] |
//! | 10 | timeout |
//! | 11 | [`EARLIEST_PENDING_UPLOAD_TIMESTAMP`] |

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

/// Requests the end offset of the partition.
pub const LATEST_TIMESTAMP: i64 = -1;
/// Requests the log start offset.
pub const EARLIEST_TIMESTAMP: i64 = -2;
/// Requests the offset of the record with the largest timestamp.
pub const MAX_TIMESTAMP: i64 = -3;
/// Requests the first offset in local storage.
pub const EARLIEST_LOCAL_TIMESTAMP: i64 = -4;
/// Requests the last offset in tiered storage.
pub const LATEST_TIERED_TIMESTAMP: i64 = -5;
/// Requests the first offset that is not yet in tiered storage.
pub const EARLIEST_PENDING_UPLOAD_TIMESTAMP: i64 = -6;

message! {
    pub struct ListOffsetsRequest [1..=11, flexible 6..] {
        /// The node id of a follower, or -1 for a client.
        replica_id: i32 [1..] = -1,
        /// 0 = READ_UNCOMMITTED, 1 = READ_COMMITTED.
        isolation_level: i8 [2..],
        topics: Vec<ListOffsetsTopic> [1..],
        /// The maximum time to wait for a lookup in tiered storage.
        timeout_ms: i32 [10..],
    }

    pub struct ListOffsetsTopic {
        name: String [1..],
        partitions: Vec<ListOffsetsPartition> [1..],
    }

    pub struct ListOffsetsPartition {
        partition_index: i32 [1..],
        /// The leader epoch that the client knows, used for fencing (KIP-320). -1 skips the check.
        current_leader_epoch: i32 [4..] = -1,
        /// In milliseconds since the Unix epoch, or one of the negative constants of this module.
        timestamp: i64 [1..],
    }

    pub struct ListOffsetsResponse [1..=11, flexible 6..] {
        throttle_time_ms: i32 [2..],
        topics: Vec<ListOffsetsTopicResponse> [1..],
    }

    pub struct ListOffsetsTopicResponse {
        name: String [1..],
        partitions: Vec<ListOffsetsPartitionResponse> [1..],
    }

    pub struct ListOffsetsPartitionResponse {
        partition_index: i32 [1..],
        error_code: ErrorCode [1..],
        /// The timestamp of the record that was found, or -1.
        timestamp: i64 [1..] = -1,
        /// -1 if no record matches.
        offset: i64 [1..] = -1,
        /// The leader epoch of the record that was found, or -1.
        leader_epoch: i32 [4..] = -1,
    }
}

impl ErrorResponse for ListOffsetsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition = |requested: ListOffsetsPartition| ListOffsetsPartitionResponse {
            partition_index: requested.partition_index,
            error_code,
            ..ListOffsetsPartitionResponse::default()
        };
        let topic = |requested: ListOffsetsTopic| ListOffsetsTopicResponse {
            name: requested.name,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        ListOffsetsResponse {
            topics: self.topics.into_iter().map(topic).collect(),
            ..ListOffsetsResponse::default()
        }
    }
}
