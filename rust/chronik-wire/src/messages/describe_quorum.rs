//! DescribeQuorum (key 55) describes the Raft quorum of the metadata log.
//!
//! Version 1 adds the timestamps of the replicas. Version 2 adds error messages, directory ids and node
//! endpoints.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};
use crate::types::TopicId;

message! {
    pub struct DescribeQuorumRequest [0..=2, flexible 0..] {
        topics: Vec<TopicRequest> [0..],
    }

    pub struct TopicRequest {
        /// Kafka's metadata log is named `__cluster_metadata`.
        topic_name: String [0..],
        partitions: Vec<PartitionRequest> [0..],
    }

    pub struct PartitionRequest {
        partition_index: i32 [0..],
    }

    pub struct DescribeQuorumResponse [0..=2, flexible 0..] {
        error_code: ErrorCode [0..],
        error_message: Option<String> [2..],
        topics: Vec<TopicData> [0..],
        /// The endpoints of the voters.
        nodes: Vec<Node> [2..],
    }

    pub struct TopicData {
        /// Kafka's metadata log is named `__cluster_metadata`.
        topic_name: String [0..],
        partitions: Vec<PartitionData> [0..],
    }

    pub struct PartitionData {
        partition_index: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [2..],
        /// -1 if the partition has no leader.
        leader_id: i32 [0..],
        leader_epoch: i32 [0..],
        high_watermark: i64 [0..],
        current_voters: Vec<ReplicaState> [0..],
        /// The replicas that replicate the log but do not vote.
        observers: Vec<ReplicaState> [0..],
    }

    /// The replication progress of one replica.
    pub struct ReplicaState {
        replica_id: i32 [0..],
        /// The id of the replica's disk.
        replica_directory_id: TopicId [2..],
        /// -1 if unknown.
        log_end_offset: i64 [0..],
        /// The leader's last contact with the replica, in milliseconds since the Unix epoch, or -1 if
        /// unknown.
        last_fetch_timestamp: i64 [1..] = -1,
        /// When the replica last had the leader's entire log, in milliseconds since the Unix epoch, or -1 if
        /// unknown.
        last_caught_up_timestamp: i64 [1..] = -1,
    }

    pub struct Node {
        node_id: i32 [2..],
        listeners: Vec<Listener> [2..],
    }

    pub struct Listener {
        name: String [2..],
        host: String [2..],
        port: u16 [2..],
    }
}

impl ErrorResponse for DescribeQuorumRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(self.topics.iter().map(|topic| &topic.topic_name))
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        DescribeQuorumResponse { error_code, ..DescribeQuorumResponse::default() }
    }
}
