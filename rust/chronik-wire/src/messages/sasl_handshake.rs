//! SaslHandshake (key 17) selects the SASL mechanism for a connection.
//!
//! After a version 1 handshake, the tokens are sent in SaslAuthenticate requests. After version 0, they are
//! sent as raw frames without a Kafka header.

use crate::codec::NEVER;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct SaslHandshakeRequest [0..=1, flexible NEVER..] {
        /// The name of the mechanism, such as PLAIN.
        mechanism: String [0..],
    }

    pub struct SaslHandshakeResponse [0..=1, flexible NEVER..] {
        error_code: ErrorCode [0..],
        /// The mechanisms that the broker has enabled.
        mechanisms: Vec<String> [0..],
    }
}

impl_top_level_error_response!(SaslHandshakeRequest);
