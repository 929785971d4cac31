//! AlterReplicaLogDirs (key 34) moves replicas between the log directories of a broker.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct AlterReplicaLogDirsRequest [1..=2, flexible 2..] {
        dirs: Vec<AlterReplicaLogDir> [1..],
    }

    /// A target directory and the replicas to move into it.
    pub struct AlterReplicaLogDir {
        /// An absolute path.
        path: String [1..],
        topics: Vec<AlterReplicaLogDirTopic> [1..],
    }

    pub struct AlterReplicaLogDirTopic {
        name: String [1..],
        partitions: Vec<i32> [1..],
    }

    pub struct AlterReplicaLogDirsResponse [1..=2, flexible 2..] {
        throttle_time_ms: i32 [1..],
        results: Vec<AlterReplicaLogDirTopicResult> [1..],
    }

    pub struct AlterReplicaLogDirTopicResult {
        topic_name: String [1..],
        partitions: Vec<AlterReplicaLogDirPartitionResult> [1..],
    }

    pub struct AlterReplicaLogDirPartitionResult {
        partition_index: i32 [1..],
        error_code: ErrorCode [1..],
    }
}

impl ErrorResponse for AlterReplicaLogDirsRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| &topic.name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition =
            |partition_index: i32| AlterReplicaLogDirPartitionResult { partition_index, error_code };
        let topic = |requested: AlterReplicaLogDirTopic| AlterReplicaLogDirTopicResult {
            topic_name: requested.name,
            partitions: requested.partitions.into_iter().map(partition).collect(),
        };
        AlterReplicaLogDirsResponse {
            results: self.dirs.into_iter().flat_map(|dir| dir.topics).map(topic).collect(),
            ..AlterReplicaLogDirsResponse::default()
        }
    }
}
