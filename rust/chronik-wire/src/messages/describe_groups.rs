//! DescribeGroups (key 15) describes classic groups and their members.
//!
//! Version 3 adds authorized operations and version 4 static members. From version 6, an unknown group gets
//! GROUP_ID_NOT_FOUND and an error message.

use bytes::Bytes;

use super::common::OPERATIONS_UNKNOWN;
use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct DescribeGroupsRequest [0..=6, flexible 5..] {
        groups: Vec<String> [0..],
        include_authorized_operations: bool [3..],
    }

    pub struct DescribeGroupsResponse [0..=6, flexible 5..] {
        throttle_time_ms: i32 [1..],
        groups: Vec<DescribedGroup> [0..],
    }

    pub struct DescribedGroup {
        error_code: ErrorCode [0..],
        error_message: Option<String> [6..],
        group_id: String [0..],
        /// The name of the state, such as `Stable` or `Empty`.
        group_state: String [0..],
        /// `consumer` for consumer groups.
        protocol_type: String [0..],
        /// The name of the selected protocol, such as `range`, or empty.
        protocol_data: String [0..],
        members: Vec<DescribedGroupMember> [0..],
        /// A bit field of the ACL operations that the client is allowed on the group.
        authorized_operations: i32 [3..] = OPERATIONS_UNKNOWN,
    }

    pub struct DescribedGroupMember {
        member_id: String [0..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [4..],
        client_id: String [0..],
        client_host: String [0..],
        /// The metadata that the member sent for the selected protocol.
        member_metadata: Bytes [0..],
        member_assignment: Bytes [0..],
    }
}

impl ErrorResponse for DescribeGroupsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let group = |group_id| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        DescribeGroupsResponse {
            groups: self.groups.into_iter().map(group).collect(),
            ..DescribeGroupsResponse::default()
        }
    }
}
