//! CreateDelegationToken (key 38), versions 1-3: makes a token to log in by. Versions: 2 flexible · 3 for others.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    /// Asks for a token.
    pub struct CreateDelegationTokenRequest [1..=3, flexible 2..] {
        /// The type of its owner.
        owner_principal_type: Option<String> [3..],
        /// The name of its owner; null or empty for whoever asks.
        owner_principal_name: Option<String> [3..],
        /// Who else may renew it.
        renewers: Vec<CreatableRenewers> [1..],
        /// How long it can be renewed, in milliseconds; -1 for as long as the broker allows.
        max_lifetime_ms: i64 [1..],
    }

    /// Somebody who may renew the token.
    pub struct CreatableRenewers {
        /// The type, which is `User`.
        principal_type: String [1..],
        /// The name.
        principal_name: String [1..],
    }

    /// The token.
    pub struct CreateDelegationTokenResponse [1..=3, flexible 2..] {
        /// An error of the request.
        error_code: ErrorCode [1..],
        /// The type of its owner.
        principal_type: String [1..],
        /// The name of its owner.
        principal_name: String [1..],
        /// The type of who asked for it.
        token_requester_principal_type: String [3..],
        /// The name of who asked for it.
        token_requester_principal_name: String [3..],
        /// When it was made.
        issue_timestamp_ms: i64 [1..],
        /// When it expires unless it is renewed.
        expiry_timestamp_ms: i64 [1..],
        /// When it expires at the latest.
        max_timestamp_ms: i64 [1..],
        /// Its id, the user name of a login.
        token_id: String [1..],
        /// Its secret; in base64 the password of a login.
        hmac: Bytes [1..],
        /// How long the client should wait before it sends again, in milliseconds.
        throttle_time_ms: i32 [1..],
    }
}

impl_top_level_error_response!(CreateDelegationTokenRequest);
