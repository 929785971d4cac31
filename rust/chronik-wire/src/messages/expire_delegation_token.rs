//! ExpireDelegationToken (key 40), versions 1-2: ends a token. Versions: 2 flexible.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    /// Names a token.
    pub struct ExpireDelegationTokenRequest [1..=2, flexible 2..] {
        /// Its secret.
        hmac: Bytes [1..],
        /// How long it is to count from now, in milliseconds; a negative time removes it.
        expiry_time_period_ms: i64 [1..],
    }

    /// What became of it.
    pub struct ExpireDelegationTokenResponse [1..=2, flexible 2..] {
        /// An error of the request.
        error_code: ErrorCode [1..],
        /// When it expires.
        expiry_timestamp_ms: i64 [1..],
        /// How long the client should wait before it sends again, in milliseconds.
        throttle_time_ms: i32 [1..],
    }
}

impl_top_level_error_response!(ExpireDelegationTokenRequest);
