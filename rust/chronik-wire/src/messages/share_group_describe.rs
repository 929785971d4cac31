//! ShareGroupDescribe (key 77) describes share groups and their members.

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;
use crate::types::TopicId;

message! {
    pub struct ShareGroupDescribeRequest [1..=1, flexible 0..] {
        group_ids: Vec<String> [1..],
        include_authorized_operations: bool [1..],
    }

    pub struct ShareGroupDescribeResponse [1..=1, flexible 0..] {
        throttle_time_ms: i32 [1..],
        groups: Vec<DescribedGroup> [1..],
    }

    pub struct DescribedGroup {
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        group_id: String [1..],
        /// The name of the state, such as `Stable` or `Empty`.
        group_state: String [1..],
        group_epoch: i32 [1..],
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32 [1..],
        assignor_name: String [1..],
        members: Vec<Member> [1..],
        /// A bit field of the ACL operations that the client is allowed on the group.
        authorized_operations: i32 [1..] = OPERATIONS_UNKNOWN,
    }

    pub struct Member {
        member_id: String [1..],
        rack_id: Option<String> [1..],
        member_epoch: i32 [1..],
        client_id: String [1..],
        client_host: String [1..],
        subscribed_topic_names: Vec<String> [1..],
        /// The member's current assignment.
        assignment: Assignment [1..],
    }

    pub struct Assignment {
        topic_partitions: Vec<TopicPartitions> [1..],
    }

    pub struct TopicPartitions {
        topic_id: TopicId [1..],
        topic_name: String [1..],
        partitions: Vec<i32> [1..],
    }
}

impl ErrorResponse for ShareGroupDescribeRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let group = |group_id| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        ShareGroupDescribeResponse {
            groups: self.group_ids.into_iter().map(group).collect(),
            ..ShareGroupDescribeResponse::default()
        }
    }
}
