//! SaslHandshake (key 17), versions 0-1: chooses how a client proves who it is.
//!
//! Versions: 1 the tokens follow in SaslAuthenticate requests; after 0 they follow as frames without a header.

use crate::codec::NEVER;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    /// Names a mechanism.
    pub struct SaslHandshakeRequest [0..=1, flexible NEVER..] {
        /// The mechanism, such as PLAIN.
        mechanism: String [0..],
    }

    /// Whether the mechanism may be used.
    pub struct SaslHandshakeResponse [0..=1, flexible NEVER..] {
        /// An error of the request.
        error_code: ErrorCode [0..],
        /// The mechanisms that may be used.
        mechanisms: Vec<String> [0..],
    }
}

impl_top_level_error_response!(SaslHandshakeRequest);
