//! LeaveGroup (key 13) removes members from a classic group.
//!
//! Version 3 batches several members and supports static members. Version 5 adds a reason.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct LeaveGroupRequest [0..=5, flexible 4..] {
        group_id: String [0..],
        member_id: String [0..=2],
        /// Replaces `member_id` from version 3 on.
        members: Vec<MemberIdentity> [3..],
    }

    pub struct MemberIdentity {
        /// May be empty if `group_instance_id` identifies the member.
        member_id: String [3..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [3..],
        /// A human-readable reason for leaving.
        reason: Option<String> [5..],
    }

    pub struct LeaveGroupResponse [0..=5, flexible 4..] {
        throttle_time_ms: i32 [1..],
        error_code: ErrorCode [0..],
        members: Vec<MemberResponse> [3..],
    }

    pub struct MemberResponse {
        member_id: String [3..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [3..],
        error_code: ErrorCode [3..],
    }
}

impl_top_level_error_response!(LeaveGroupRequest);
