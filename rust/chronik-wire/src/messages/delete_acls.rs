//! DeleteAcls (key 31) deletes the ACLs that match filters.
//!
//! Version 3 adds the user resource type.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct DeleteAclsRequest [1..=3, flexible 2..] {
        filters: Vec<DeleteAclsFilter> [1..],
    }

    pub struct DeleteAclsFilter {
        /// A resource type, or 1 to match any type.
        resource_type_filter: i8 [1..],
        /// Null matches any name.
        resource_name_filter: Option<String> [1..],
        /// 1 = any pattern type, 2 = every pattern that applies to the name, 3 = literal, 4 = prefixed.
        pattern_type_filter: i8 [1..] = 3,
        /// Null matches any principal.
        principal_filter: Option<String> [1..],
        /// Null matches any host.
        host_filter: Option<String> [1..],
        /// An ACL operation code, or 1 to match any operation.
        operation: i8 [1..],
        /// 1 = any, 2 = deny, 3 = allow.
        permission_type: i8 [1..],
    }

    pub struct DeleteAclsResponse [1..=3, flexible 2..] {
        throttle_time_ms: i32 [1..],
        /// One result per filter, in request order.
        filter_results: Vec<DeleteAclsFilterResult> [1..],
    }

    pub struct DeleteAclsFilterResult {
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        matching_acls: Vec<DeleteAclsMatchingAcl> [1..],
    }

    pub struct DeleteAclsMatchingAcl {
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        /// 2 = topic, 3 = group, 4 = cluster, 5 = transactional id, 6 = delegation token, 7 = user.
        resource_type: i8 [1..],
        resource_name: String [1..],
        /// 3 = literal, 4 = prefixed.
        pattern_type: i8 [1..] = 3,
        /// In the form `User:name`.
        principal: String [1..],
        /// The client address, or `*` for any host.
        host: String [1..],
        /// Kafka's ACL operation code, such as 2 = all, 3 = read or 4 = write.
        operation: i8 [1..],
        /// 2 = deny, 3 = allow.
        permission_type: i8 [1..],
    }
}

impl ErrorResponse for DeleteAclsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let result = |_| DeleteAclsFilterResult { error_code, ..DeleteAclsFilterResult::default() };
        DeleteAclsResponse {
            filter_results: self.filters.into_iter().map(result).collect(),
            ..DeleteAclsResponse::default()
        }
    }
}
