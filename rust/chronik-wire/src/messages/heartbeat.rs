//! Heartbeat (key 12) keeps the session of a classic group's member alive.
//!
//! Version 3 adds static members.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct HeartbeatRequest [0..=4, flexible 4..] {
        group_id: String [0..],
        generation_id: i32 [0..],
        member_id: String [0..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [3..],
    }

    pub struct HeartbeatResponse [0..=4, flexible 4..] {
        throttle_time_ms: i32 [1..],
        /// REBALANCE_IN_PROGRESS means that the member must rejoin.
        error_code: ErrorCode [0..],
    }
}

impl_top_level_error_response!(HeartbeatRequest);
