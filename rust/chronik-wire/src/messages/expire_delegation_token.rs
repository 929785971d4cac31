//! ExpireDelegationToken (key 40) changes the expiry time of a delegation token, or removes the token.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct ExpireDelegationTokenRequest [1..=2, flexible 2..] {
        /// The token's secret, which identifies the token.
        hmac: Bytes [1..],
        /// The remaining validity, counted from now. A negative value removes the token immediately.
        expiry_time_period_ms: i64 [1..],
    }

    pub struct ExpireDelegationTokenResponse [1..=2, flexible 2..] {
        error_code: ErrorCode [1..],
        /// The new expiry time, in milliseconds since the Unix epoch.
        expiry_timestamp_ms: i64 [1..],
        throttle_time_ms: i32 [1..],
    }
}

impl_top_level_error_response!(ExpireDelegationTokenRequest);
