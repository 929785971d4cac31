//! DescribeCluster (key 60) returns the cluster id, the controller and the brokers. The Java admin client
//! uses it.
//!
//! Tags from 10,000 on are chronik extensions for health checks. Other brokers ignore
//! them, and chronik sends them only in response to `health_check`.

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;
use crate::types::TopicId;

message! {
    pub struct DescribeClusterRequest [0..=2, flexible 0..] {
        include_cluster_authorized_operations: bool [0..],
        /// 1 = brokers, 2 = controllers.
        endpoint_type: i8 [1..] = 1,
        include_fenced_brokers: bool [2..],
        /// The code of a [`HealthCheck`], or 0 for none.
        health_check: i8 [0.., tag 10_000],
        /// The node that [`HealthCheck::Readmission`] is about.
        readmitted_node: i32 [0.., tag 10_001] = -1,
    }

    pub struct DescribeClusterResponse [0..=2, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        /// 1 = brokers, 2 = controllers.
        endpoint_type: i8 [1..] = 1,
        cluster_id: String [0..],
        /// -1 if the controller is unknown.
        controller_id: i32 [0..] = -1,
        brokers: Vec<DescribeClusterBroker> [0..],
        /// A bit field of the ACL operations that the client is allowed on the cluster.
        cluster_authorized_operations: i32 [0..] = OPERATIONS_UNKNOWN,
        /// The node that ran the health check, or -1 if no check ran.
        checked_by: i32 [0.., tag 10_000] = -1,
        /// Why the health check failed. Empty if it passed.
        health_problem: String [0.., tag 10_001],
        /// The result of [`HealthCheck::Replicas`].
        out_of_sync_replicas: Vec<OutOfSyncReplica> [0.., tag 10_002],
    }

    pub struct OutOfSyncReplica {
        topic_id: TopicId [0..],
        partition: i32 [0..],
        votes: bool [0..],
    }

    pub struct DescribeClusterBroker {
        broker_id: i32 [0..],
        host: String [0..],
        port: i32 [0..],
        rack: Option<String> [0..],
        is_fenced: bool [2..],
    }
}

/// A check that the receiver of a DescribeCluster request runs instead of describing the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthCheck {
    /// Whether the receiver is ready, as `/readyz` reports it.
    Ready = 1,
    /// Whether the receiver can be stopped, as `/safe-to-stop` reports it.
    SafeToStop = 2,
    /// Which replicas of the receiver are not in sync. Only for other nodes.
    Replicas = 3,
    /// Whether the new disk of a node can replace its lost one. Only for other nodes.
    Readmission = 4,
}

impl HealthCheck {
    /// The version of DescribeCluster in which checks are sent.
    pub const VERSION: i16 = 0;
    /// The client id of `chronik-server health`.
    pub const CLIENT_ID: &str = "chronik-server health";

    /// Returns the check with this code, if there is one.
    pub fn from_code(code: i8) -> Option<HealthCheck> {
        let all = [Self::Ready, Self::SafeToStop, Self::Replicas, Self::Readmission];
        all.into_iter().find(|check| *check as i8 == code)
    }
}

impl DescribeClusterRequest {
    /// Returns the request that runs `check`.
    pub fn for_check(check: HealthCheck) -> DescribeClusterRequest {
        DescribeClusterRequest { health_check: check as i8, ..DescribeClusterRequest::default() }
    }
}

impl_top_level_error_response!(DescribeClusterRequest);
