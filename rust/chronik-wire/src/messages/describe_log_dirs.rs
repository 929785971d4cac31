//! DescribeLogDirs (key 35) returns the log directories of a broker and the size of the replicas in each.
//!
//! Version 3 adds a top-level error, version 4 the size of the volume, and version 5 cordoned directories.
//!
//! Tags from 10,000 on are chronik extensions. Other brokers ignore them, and chronik sends the
//! extension fields only to clients that request them.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

/// The name of the metadata log in a diagnosis and in a repair.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

const TOP_LEVEL_ERROR_FROM: i16 = 3;

message! {
    pub struct DescribeLogDirsRequest [1..=5, flexible 2..] {
        /// Null requests all topics.
        topics: Option<Vec<DescribableLogDirTopic>> [1..],
        /// Whether to return the progress of background tasks and the offsets of each replica.
        include_progress: bool [2.., tag 10_000],
        /// Whether to return the broker's findings and the state of all its replicas.
        include_diagnosis: bool [2.., tag 10_001],
    }

    pub struct DescribableLogDirTopic {
        topic: String [1..],
        partitions: Vec<i32> [1..],
    }

    pub struct DescribeLogDirsResponse [1..=5, flexible 2..] {
        throttle_time_ms: i32 [1..],
        error_code: ErrorCode [3..],
        results: Vec<DescribeLogDirsResult> [1..],
        /// The background tasks that this broker runs, or supervises as a partition leader.
        progress: Vec<WorkProgress> [2.., tag 10_000],
        /// The node that has made the diagnosis, or -1 if there is none.
        diagnosed_by: i32 [2.., tag 10_001] = -1,
        findings: Vec<Finding> [2.., tag 10_002],
        /// The assigned replicas, including that of [`METADATA_TOPIC`].
        replica_reports: Vec<ReplicaReport> [2.., tag 10_003],
    }

    /// A problem of a node or of the cluster.
    pub struct Finding {
        /// One of the constants of this type.
        kind: String [2..],
        /// -1 for a problem of the cluster.
        node: i32 [2..],
        cause: String [2..],
    }

    /// What a replica reports about itself.
    pub struct ReplicaReport {
        topic: String [2..],
        partition: i32 [2..],
        /// One of the constants of this type.
        state: i8 [2..],
        is_corrupt: bool [2..],
        /// Empty unless the replica has stopped.
        stop_reason: String [2..],
        /// The nodes of the voters that it knows.
        voters: Vec<i32> [2..],
        last_term: i64 [2..],
        last_index: i64 [2..],
    }

    /// The progress of one background task.
    pub struct WorkProgress {
        /// The node whose replica the task works on.
        node: i32 [2..],
        /// `opening`, `moving`, `catching_up` or `compacting`.
        kind: String [2..],
        /// Empty if the task covers several partitions.
        topic: String [2..],
        /// -1 if the task covers several partitions.
        partition: i32 [2..],
        done: i64 [2..],
        total: i64 [2..],
        /// The unit of `done` and `total`: `replicas`, `entries` or `bytes`.
        unit: String [2..],
    }

    pub struct DescribeLogDirsResult {
        error_code: ErrorCode [1..],
        /// An absolute path.
        log_dir: String [1..],
        topics: Vec<DescribeLogDirsTopic> [1..],
        /// The size of the volume, or -1 if unknown.
        total_bytes: i64 [4..] = -1,
        /// The free space on the volume, or -1 if unknown.
        usable_bytes: i64 [4..] = -1,
        /// Whether the directory is excluded from receiving new replicas.
        is_cordoned: bool [5..],
    }

    pub struct DescribeLogDirsTopic {
        name: String [1..],
        partitions: Vec<DescribeLogDirsPartition> [1..],
    }

    pub struct DescribeLogDirsPartition {
        partition_index: i32 [1..],
        /// In bytes.
        partition_size: i64 [1..],
        /// The number of offsets by which the replica is behind the high watermark.
        offset_lag: i64 [1..],
        /// Whether this is a future replica, which is being copied here from another directory.
        is_future_key: bool [1..],
        /// The high watermark as this replica knows it. It is not confirmed with the leader, so it may be
        /// stale.
        high_watermark: i64 [2.., tag 10_000] = -1,
        log_start_offset: i64 [2.., tag 10_001] = -1,
    }
}

impl Finding {
    pub const FULL_DISK: &str = "full_disk";
    pub const STALLED_DISK: &str = "stalled_disk";
    pub const NOT_SERVING: &str = "not_serving";
    pub const NEEDS_READMISSION: &str = "needs_readmission";
    pub const DISK_ROLLBACK: &str = "disk_rollback";
    pub const UNCLEAN_STOP: &str = "unclean_stop";
    pub const SETTING_DISAGREEMENT: &str = "setting_disagreement";
    pub const CLOCK_DEVIATION: &str = "clock_deviation";
    pub const LIMIT_REACHED: &str = "limit_reached";
    pub const BELOW_MIN_ISR: &str = "below_min_isr";
    pub const NO_BACKUP_ENDPOINT: &str = "no_backup_endpoint";
    pub const UNUSABLE_CERTIFICATE: &str = "unusable_certificate";
    pub const LEVEL_HELD: &str = "level_held";
    /// Its node is a former member, whose id marks the replicas that no other node has taken over.
    pub const MISSING_REPLICAS: &str = "missing_replicas";
}

impl ReplicaReport {
    pub const OPENING: i8 = 0;
    pub const VOTING: i8 = 1;
    /// It would vote but for an unclean stop or a disk rollback.
    pub const SUSPENDED: i8 = 2;
    /// It is new, is on a disk that is not admitted, or has a log conflict.
    pub const NOT_VOTING: i8 = 3;
    pub const STOPPED: i8 = 4;
}

impl ErrorResponse for DescribeLogDirsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names_or_all(
            self.topics.as_ref().map(|topics| topics.iter().map(|topic| &topic.topic)),
        )
    }

    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response {
        // Before version 3 there is no top-level error, and clients treat a response without directories as
        // an authorization failure. Any other error is therefore reported on a placeholder directory.
        if version >= TOP_LEVEL_ERROR_FROM || error_code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED {
            return DescribeLogDirsResponse { error_code, ..DescribeLogDirsResponse::default() };
        }
        let results = vec![DescribeLogDirsResult { error_code, ..DescribeLogDirsResult::default() }];
        DescribeLogDirsResponse { results, ..DescribeLogDirsResponse::default() }
    }
}
