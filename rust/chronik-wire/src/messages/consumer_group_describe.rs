//! ConsumerGroupDescribe (key 69) describes consumer groups (KIP-848) and their members.
//!
//! Version 1 adds the member type.

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;
use crate::types::TopicId;

message! {
    pub struct ConsumerGroupDescribeRequest [0..=1, flexible 0..] {
        group_ids: Vec<String> [0..],
        include_authorized_operations: bool [0..],
    }

    pub struct ConsumerGroupDescribeResponse [0..=1, flexible 0..] {
        throttle_time_ms: i32 [0..],
        groups: Vec<DescribedGroup> [0..],
    }

    pub struct DescribedGroup {
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        group_id: String [0..],
        /// The name of the state, such as `Stable` or `Empty`.
        group_state: String [0..],
        group_epoch: i32 [0..],
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32 [0..],
        assignor_name: String [0..],
        members: Vec<Member> [0..],
        /// A bit field of the ACL operations that the client is allowed on the group.
        authorized_operations: i32 [0..] = OPERATIONS_UNKNOWN,
    }

    pub struct Member {
        member_id: String [0..],
        /// The `group.instance.id` of a static member, or null.
        instance_id: Option<String> [0..],
        rack_id: Option<String> [0..],
        member_epoch: i32 [0..],
        client_id: String [0..],
        client_host: String [0..],
        subscribed_topic_names: Vec<String> [0..],
        subscribed_topic_regex: Option<String> [0..],
        /// The member's current assignment.
        assignment: Assignment [0..],
        /// The assignment that the member is converging to.
        target_assignment: Assignment [0..],
        /// The member's protocol: -1 = unknown, 0 = classic, 1 = consumer.
        member_type: i8 [1..] = -1,
    }

    pub struct Assignment {
        topic_partitions: Vec<TopicPartitions> [0..],
    }

    pub struct TopicPartitions {
        topic_id: TopicId [0..],
        topic_name: String [0..],
        partitions: Vec<i32> [0..],
    }
}

impl ErrorResponse for ConsumerGroupDescribeRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let group = |group_id| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        ConsumerGroupDescribeResponse {
            groups: self.group_ids.into_iter().map(group).collect(),
            ..ConsumerGroupDescribeResponse::default()
        }
    }
}
