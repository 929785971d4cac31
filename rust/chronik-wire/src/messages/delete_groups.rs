//! DeleteGroups (key 42) deletes groups that have no members.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct DeleteGroupsRequest [0..=3, flexible 2..] {
        groups_names: Vec<String> [0..],
    }

    pub struct DeleteGroupsResponse [0..=3, flexible 2..] {
        throttle_time_ms: i32 [0..],
        results: Vec<DeletableGroupResult> [0..],
    }

    pub struct DeletableGroupResult {
        group_id: String [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [3..],
    }
}

impl ErrorResponse for DeleteGroupsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let group = |group_id| DeletableGroupResult { group_id, error_code, error_message: None };
        DeleteGroupsResponse {
            results: self.groups_names.into_iter().map(group).collect(),
            ..DeleteGroupsResponse::default()
        }
    }
}
