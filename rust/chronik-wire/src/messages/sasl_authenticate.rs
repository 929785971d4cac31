//! SaslAuthenticate (key 36), versions 0-2: carries the tokens of the mechanism that SaslHandshake has chosen.
//!
//! Versions: 1 session lifetime (KIP-368) · 2 flexible.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    /// Brings the client's next token.
    pub struct SaslAuthenticateRequest [0..=2, flexible 2..] {
        /// The token.
        auth_bytes: Bytes [0..],
    }

    /// The broker's next token.
    pub struct SaslAuthenticateResponse [0..=2, flexible 2..] {
        /// An error of the login.
        error_code: ErrorCode [0..],
        /// The error in words.
        error_message: Option<String> [0..],
        /// The token.
        auth_bytes: Bytes [0..],
        /// How long the login counts, in milliseconds; 0 for as long as the connection lives.
        session_lifetime_ms: i64 [1..],
    }
}

impl_top_level_error_response!(SaslAuthenticateRequest);
