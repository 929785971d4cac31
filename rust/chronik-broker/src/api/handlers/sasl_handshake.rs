//! SaslHandshake (key 17), versions 0-1.
//!
//! Selects the SASL mechanism for the authentication that follows. A mechanism that the listener does not
//! offer gets UNSUPPORTED_SASL_MECHANISM with the list of enabled mechanisms, and the connection is closed.
//! The error is ILLEGAL_SASL_STATE if the listener does not use SASL, an exchange is in progress, or the
//! client is already authenticated with a session that does not expire.
//!
//! After version 0, the tokens follow as raw frames without a request header. After version 1, they are sent
//! with SaslAuthenticate.
//!
//! Tests: tests/authentication.rs, tests/broker/test_security.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use super::{Context, HandlerResult};
use crate::api::authentication::generate_nonce;

pub(crate) async fn handle(
    context: Context,
    request: SaslHandshakeRequest,
) -> HandlerResult<SaslHandshakeResponse> {
    let authentication = &context.connection.auth;
    let chosen = authentication.start_exchange(
        &request.mechanism,
        context.version,
        generate_nonce(&*context.broker.runtime),
    );
    if chosen == Err(ErrorCode::UNSUPPORTED_SASL_MECHANISM) {
        tracing::info!(
            client = %context.connection.peer,
            mechanism = ?request.mechanism,
            "client requested a SASL mechanism that is not enabled"
        );
    }
    let error_code = chosen.err().unwrap_or(ErrorCode::NONE);
    Ok(Some(SaslHandshakeResponse { error_code, mechanisms: authentication.enabled_mechanisms() }))
}
