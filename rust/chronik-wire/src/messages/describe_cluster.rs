//! DescribeCluster (key 60) returns the cluster id, the controller and the brokers. The Java admin client
//! uses it.

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct DescribeClusterRequest [0..=2, flexible 0..] {
        include_cluster_authorized_operations: bool [0..],
        /// 1 = brokers, 2 = controllers.
        endpoint_type: i8 [1..] = 1,
        include_fenced_brokers: bool [2..],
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
    }

    pub struct DescribeClusterBroker {
        broker_id: i32 [0..],
        host: String [0..],
        port: i32 [0..],
        rack: Option<String> [0..],
        is_fenced: bool [2..],
    }
}

impl_top_level_error_response!(DescribeClusterRequest);
