//! ElectLeaders (key 43) triggers leader elections for partitions.
//!
//! Version 1 adds the election type. Tags from 10,000 on and the types of [`RepairAction`] are chronik extensions.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct ElectLeadersRequest [0..=2, flexible 2..] {
        /// 0 = preferred replica, 1 = unclean.
        election_type: i8 [1..],
        /// Null requests all partitions.
        topic_partitions: Option<Vec<TopicPartitions>> [0..],
        timeout_ms: i32 [0..] = 60_000,
        /// An extension of chronik: an unclean election may restart a partition without any of its records.
        allow_empty: bool [2.., tag 10_000],
        /// Whether a [`RepairAction`] is performed. Otherwise it is only planned.
        apply_repair: bool [2.., tag 10_001],
        /// Whether it is performed even if it may lose acknowledged records.
        accept_loss: bool [2.., tag 10_002],
        /// The node that [`RepairAction::Readmit`] is about.
        readmitted_node: i32 [2.., tag 10_003] = -1,
    }

    pub struct TopicPartitions {
        topic: String [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct ElectLeadersResponse [0..=2, flexible 2..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [1..],
        replica_election_results: Vec<ReplicaElectionResult> [0..],
        repairs: Vec<RepairResult> [2.., tag 10_000],
    }

    /// The plan or the result of a [`RepairAction`].
    pub struct RepairResult {
        /// Empty for a readmission.
        topic: String [2..],
        partition: i32 [2..],
        /// POLICY_VIOLATION if the action needs `accept_loss`, and ELECTION_NOT_NEEDED if there is nothing to repair.
        error_code: ErrorCode [2..],
        /// What the action keeps and loses, or why it has failed.
        message: String [2..],
        is_lossless: bool [2..],
        /// The end offset of the log that remains.
        log_end: i64 [2..],
        /// The number of offsets that a salvage drops from the start of the log.
        dropped_from_start: i64 [2..],
    }

    pub struct ReplicaElectionResult {
        topic: String [0..],
        partition_result: Vec<PartitionResult> [0..],
    }

    pub struct PartitionResult {
        partition_id: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

/// A step of `chronik-server repair`.
///
/// Each is an election type, because other brokers reject an unknown type. They would ignore
/// an unknown tag, and hold an unclean election that was only to be planned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairAction {
    /// Let the receiver's replicas vote although an unclean stop or a disk rollback has suspended them.
    ResumeVotes = 100,
    /// Hold an unclean election.
    Elect = 101,
    /// Stop the receiver's corrupt replicas, because another node is about to salvage its own.
    StopCorrupt = 102,
    /// Keep the readable part of the receiver's corrupt replicas.
    Salvage = 103,
    /// Admit the disk that a node runs on in place of its previous one.
    Readmit = 104,
}

impl RepairAction {
    /// Returns the action with this election type, if there is one.
    pub fn from_code(code: i8) -> Option<RepairAction> {
        [Self::ResumeVotes, Self::Elect, Self::StopCorrupt, Self::Salvage, Self::Readmit]
            .into_iter()
            .find(|action| *action as i8 == code)
    }
}

impl ErrorResponse for ElectLeadersRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        let topics = self.topic_partitions.as_ref();
        RequestedTopics::from_names_or_all(topics.map(|topics| topics.iter().map(|topic| &topic.topic)))
    }

    fn error_response(self, _version: i16, code: ErrorCode) -> Self::Response {
        let partition =
            |partition_id: i32| PartitionResult { partition_id, error_code: code, error_message: None };
        let topic = |requested: TopicPartitions| ReplicaElectionResult {
            topic: requested.topic,
            partition_result: requested.partitions.into_iter().map(partition).collect(),
        };
        let topics = self.topic_partitions.unwrap_or_default();
        ElectLeadersResponse {
            error_code: code,
            replica_election_results: topics.into_iter().map(topic).collect(),
            ..ElectLeadersResponse::default()
        }
    }
}
