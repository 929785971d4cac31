//! SyncGroup (key 14) distributes the assignment of a classic group: the group leader submits it, and every
//! member receives its own part.
//!
//! Version 3 adds static members. Version 5 adds the protocol type and name to the request and the response.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct SyncGroupRequest [0..=5, flexible 4..] {
        group_id: String [0..],
        generation_id: i32 [0..],
        member_id: String [0..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [3..],
        /// `consumer` for consumer groups.
        protocol_type: Option<String> [5..],
        protocol_name: Option<String> [5..],
        /// The assignment of each member. Empty unless the sender is the group leader.
        assignments: Vec<SyncGroupRequestAssignment> [0..],
    }

    pub struct SyncGroupRequestAssignment {
        member_id: String [0..],
        /// Opaque to the broker. Consumers use `ConsumerProtocolAssignment`.
        assignment: Bytes [0..],
    }

    pub struct SyncGroupResponse [0..=5, flexible 4..] {
        throttle_time_ms: i32 [1..],
        error_code: ErrorCode [0..],
        /// `consumer` for consumer groups.
        protocol_type: Option<String> [5..],
        protocol_name: Option<String> [5..],
        /// Opaque to the broker. Consumers use `ConsumerProtocolAssignment`.
        assignment: Bytes [0..],
    }
}

impl_top_level_error_response!(SyncGroupRequest);
