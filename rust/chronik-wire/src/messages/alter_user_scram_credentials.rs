//! AlterUserScramCredentials (key 51) sets and removes the SCRAM credentials of users.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct AlterUserScramCredentialsRequest [0..=0, flexible 0..] {
        deletions: Vec<ScramCredentialDeletion> [0..],
        upsertions: Vec<ScramCredentialUpsertion> [0..],
    }

    pub struct ScramCredentialDeletion {
        /// The user name.
        name: String [0..],
        /// 1 = SCRAM-SHA-256, 2 = SCRAM-SHA-512.
        mechanism: i8 [0..],
    }

    pub struct ScramCredentialUpsertion {
        /// The user name.
        name: String [0..],
        /// 1 = SCRAM-SHA-256, 2 = SCRAM-SHA-512.
        mechanism: i8 [0..],
        iterations: i32 [0..],
        salt: Bytes [0..],
        /// The SaltedPassword of RFC 5802, which the client computes.
        salted_password: Bytes [0..],
    }

    pub struct AlterUserScramCredentialsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        /// One result per user.
        results: Vec<AlterUserScramCredentialsResult> [0..],
    }

    pub struct AlterUserScramCredentialsResult {
        user: String [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl ErrorResponse for AlterUserScramCredentialsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let deleted = self.deletions.into_iter().map(|credential| credential.name);
        let users: BTreeSet<String> =
            deleted.chain(self.upsertions.into_iter().map(|credential| credential.name)).collect();
        let result = |user| AlterUserScramCredentialsResult { user, error_code, error_message: None };
        AlterUserScramCredentialsResponse {
            results: users.into_iter().map(result).collect(),
            ..AlterUserScramCredentialsResponse::default()
        }
    }
}
