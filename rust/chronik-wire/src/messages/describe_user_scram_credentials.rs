//! DescribeUserScramCredentials (key 50) lists the SCRAM mechanisms and iteration counts of users.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct DescribeUserScramCredentialsRequest [0..=0, flexible 0..] {
        /// Null or empty requests all users.
        users: Option<Vec<UserName>> [0..],
    }

    pub struct UserName {
        name: String [0..],
    }

    pub struct DescribeUserScramCredentialsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        results: Vec<DescribeUserScramCredentialsResult> [0..],
    }

    pub struct DescribeUserScramCredentialsResult {
        user: String [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        credential_infos: Vec<CredentialInfo> [0..],
    }

    pub struct CredentialInfo {
        /// 1 = SCRAM-SHA-256, 2 = SCRAM-SHA-512.
        mechanism: i8 [0..],
        iterations: i32 [0..],
    }
}

impl ErrorResponse for DescribeUserScramCredentialsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let result = DescribeUserScramCredentialsResult { error_code, ..Default::default() };
        let results = vec![result; self.users.map_or(0, |users| users.len())];
        DescribeUserScramCredentialsResponse { error_code, results, ..Default::default() }
    }
}
