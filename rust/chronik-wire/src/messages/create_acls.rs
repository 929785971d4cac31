//! CreateAcls (key 30) creates ACLs.
//!
//! Version 3 adds the user resource type.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct CreateAclsRequest [1..=3, flexible 2..] {
        creations: Vec<AclCreation> [1..],
    }

    pub struct AclCreation {
        /// 2 = topic, 3 = group, 4 = cluster, 5 = transactional id, 6 = delegation token, 7 = user.
        resource_type: i8 [1..],
        resource_name: String [1..],
        /// 3 = literal, 4 = prefixed.
        resource_pattern_type: i8 [1..] = 3,
        /// In the form `User:name`.
        principal: String [1..],
        /// The client address, or `*` for any host.
        host: String [1..],
        /// Kafka's ACL operation code, such as 2 = all, 3 = read or 4 = write.
        operation: i8 [1..],
        /// 2 = deny, 3 = allow.
        permission_type: i8 [1..],
    }

    pub struct CreateAclsResponse [1..=3, flexible 2..] {
        throttle_time_ms: i32 [1..],
        /// One result per creation, in request order.
        results: Vec<AclCreationResult> [1..],
    }

    pub struct AclCreationResult {
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
    }
}

impl ErrorResponse for CreateAclsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let result = |_| AclCreationResult { error_code, error_message: None };
        CreateAclsResponse {
            results: self.creations.into_iter().map(result).collect(),
            ..CreateAclsResponse::default()
        }
    }
}
