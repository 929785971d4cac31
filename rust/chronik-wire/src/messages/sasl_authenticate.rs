//! SaslAuthenticate (key 36) exchanges the tokens of the SASL mechanism that SaslHandshake selected.
//!
//! Version 1 adds the session lifetime (KIP-368).

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct SaslAuthenticateRequest [0..=2, flexible 2..] {
        /// The client's next SASL token.
        auth_bytes: Bytes [0..],
    }

    pub struct SaslAuthenticateResponse [0..=2, flexible 2..] {
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        /// The broker's next SASL token.
        auth_bytes: Bytes [0..],
        /// The time within which the client must re-authenticate, or 0 if the session does not expire.
        session_lifetime_ms: i64 [1..],
    }
}

impl_top_level_error_response!(SaslAuthenticateRequest);
