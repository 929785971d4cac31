//! CreateDelegationToken (key 38) creates a delegation token with which clients can authenticate (KIP-48).
//!
//! Version 3 allows creating a token for another owner.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct CreateDelegationTokenRequest [1..=3, flexible 2..] {
        owner_principal_type: Option<String> [3..],
        /// Null or empty makes the requesting principal the owner.
        owner_principal_name: Option<String> [3..],
        /// The principals that may renew the token in addition to its owner.
        renewers: Vec<CreatableRenewers> [1..],
        /// The lifetime up to which the token can be renewed, or -1 for the broker's maximum.
        max_lifetime_ms: i64 [1..],
    }

    pub struct CreatableRenewers {
        /// `User` is the only supported type.
        principal_type: String [1..],
        principal_name: String [1..],
    }

    pub struct CreateDelegationTokenResponse [1..=3, flexible 2..] {
        error_code: ErrorCode [1..],
        /// The principal type of the token's owner.
        principal_type: String [1..],
        /// The principal name of the token's owner.
        principal_name: String [1..],
        token_requester_principal_type: String [3..],
        token_requester_principal_name: String [3..],
        /// In milliseconds since the Unix epoch.
        issue_timestamp_ms: i64 [1..],
        /// When the token expires unless it is renewed, in milliseconds since the Unix epoch.
        expiry_timestamp_ms: i64 [1..],
        /// The time beyond which the token cannot be renewed, in milliseconds since the Unix epoch.
        max_timestamp_ms: i64 [1..],
        /// The user name with which a client authenticates.
        token_id: String [1..],
        /// The token's secret. Encoded in base64, it is the password with which a client authenticates.
        hmac: Bytes [1..],
        throttle_time_ms: i32 [1..],
    }
}

impl_top_level_error_response!(CreateDelegationTokenRequest);
