//! DescribeLogDirs (key 35), versions 1-5: where replicas are stored and how large they are. Versions: 2 flexible · 3
//! an error of the request · 4 the size of the directory · 5 cordoned directories.
//!
//! The tags from 10,000 on are chronik's own. Other brokers pass over the question, and who does not ask gets none.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

const TOP_LEVEL_ERROR_FROM: i16 = 3;

message! {
    /// Asks about replicas.
    pub struct DescribeLogDirsRequest [1..=5, flexible 2..] {
        /// The topics; null asks for all.
        topics: Option<Vec<DescribableLogDirTopic>> [1..],
        /// Whether the answer is to say how far long work is, and each replica.
        include_progress: bool [2.., tag 10_000],
    }

    /// The partitions of one topic.
    pub struct DescribableLogDirTopic {
        /// The topic's name.
        topic: String [1..],
        /// The partitions' numbers.
        partitions: Vec<i32> [1..],
    }

    /// The directories.
    pub struct DescribeLogDirsResponse [1..=5, flexible 2..] {
        /// How long the client should wait before it sends again, in milliseconds.
        throttle_time_ms: i32 [1..],
        /// An error of the request.
        error_code: ErrorCode [3..],
        /// One result per directory.
        results: Vec<DescribeLogDirsResult> [1..],
        /// Long work that the broker does, or sees to as a leader.
        progress: Vec<WorkProgress> [2.., tag 10_000],
    }

    /// How far one piece of long work is.
    pub struct WorkProgress {
        /// The node whose replica is worked on.
        node: i32 [2..],
        /// What is done.
        kind: String [2..],
        /// The topic; empty for work on many.
        topic: String [2..],
        /// The partition; -1 for work on many.
        partition: i32 [2..],
        /// How much is done.
        done: i64 [2..],
        /// How much there is in all.
        total: i64 [2..],
        /// What these two count.
        unit: String [2..],
    }

    /// One directory.
    pub struct DescribeLogDirsResult {
        /// An error of this directory.
        error_code: ErrorCode [1..],
        /// The directory's absolute path.
        log_dir: String [1..],
        /// The topics.
        topics: Vec<DescribeLogDirsTopic> [1..],
        /// The size of the volume, in bytes; -1 if unknown.
        total_bytes: i64 [4..] = -1,
        /// What is free of it, in bytes; -1 if unknown.
        usable_bytes: i64 [4..] = -1,
        /// Whether new replicas must not be placed here.
        is_cordoned: bool [5..],
    }

    /// The replicas of one topic.
    pub struct DescribeLogDirsTopic {
        /// The topic's name.
        name: String [1..],
        /// The partitions.
        partitions: Vec<DescribeLogDirsPartition> [1..],
    }

    /// One replica.
    pub struct DescribeLogDirsPartition {
        /// The partition's number.
        partition_index: i32 [1..],
        /// The size of the log, in bytes.
        partition_size: i64 [1..],
        /// How many offsets the replica is behind the high watermark.
        offset_lag: i64 [1..],
        /// Whether the replica is being moved here from another directory.
        is_future_key: bool [1..],
        /// The high watermark as this replica knows it, without a look at the leader.
        high_watermark: i64 [2.., tag 10_000] = -1,
        /// Its first offset.
        log_start_offset: i64 [2.., tag 10_001] = -1,
    }
}

impl ErrorResponse for DescribeLogDirsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names_or_all(
            self.topics.as_ref().map(|topics| topics.iter().map(|topic| &topic.topic)),
        )
    }

    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response {
        // Older clients take an answer without directories for a refusal.
        if version >= TOP_LEVEL_ERROR_FROM || error_code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED {
            return DescribeLogDirsResponse { error_code, ..DescribeLogDirsResponse::default() };
        }
        let results = vec![DescribeLogDirsResult { error_code, ..DescribeLogDirsResult::default() }];
        DescribeLogDirsResponse { results, ..DescribeLogDirsResponse::default() }
    }
}
