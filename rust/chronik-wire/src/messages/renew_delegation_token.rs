//! RenewDelegationToken (key 39) extends the expiry time of a delegation token.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct RenewDelegationTokenRequest [1..=2, flexible 2..] {
        /// The token's secret, which identifies the token.
        hmac: Bytes [1..],
        /// The new validity, counted from now, or -1 for the longest that the broker allows.
        renew_period_ms: i64 [1..],
    }

    pub struct RenewDelegationTokenResponse [1..=2, flexible 2..] {
        error_code: ErrorCode [1..],
        /// The new expiry time, in milliseconds since the Unix epoch.
        expiry_timestamp_ms: i64 [1..],
        throttle_time_ms: i32 [1..],
    }
}

impl_top_level_error_response!(RenewDelegationTokenRequest);
