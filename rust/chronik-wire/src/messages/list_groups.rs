//! ListGroups (key 16) lists the groups that this broker coordinates.
//!
//! Version 4 adds group states and version 5 group types.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct ListGroupsRequest [0..=5, flexible 3..] {
        /// The states to list. Empty lists all.
        states_filter: Vec<String> [4..],
        /// The group types to list. Empty lists all.
        types_filter: Vec<String> [5..],
    }

    pub struct ListGroupsResponse [0..=5, flexible 3..] {
        throttle_time_ms: i32 [1..],
        error_code: ErrorCode [0..],
        groups: Vec<ListedGroup> [0..],
    }

    pub struct ListedGroup {
        group_id: String [0..],
        /// `consumer` for consumer groups.
        protocol_type: String [0..],
        /// The name of the state, such as `Stable` or `Empty`.
        group_state: String [4..],
        /// The name of the type, such as `classic`, `consumer` or `share`.
        group_type: String [5..],
    }
}

impl_top_level_error_response!(ListGroupsRequest);
