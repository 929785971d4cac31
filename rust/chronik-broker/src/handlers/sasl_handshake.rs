//! SaslHandshake (key 17), versions 0-1.
//!
//! Behaviour: chooses the mechanism of the login that follows. One that the listener does not offer is
//! UNSUPPORTED_SASL_MECHANISM with the names of those that it does, and closes the connection; where nobody is asked to
//! log in, or the client has done so for good, ILLEGAL_SASL_STATE.
//! Versions: 0 the tokens follow as frames without a header.
//! Tests: tests/authentication.rs, tests/broker/test_security.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{SaslHandshakeRequest, SaslHandshakeResponse};

use super::{Context, HandlerResult};
use crate::authentication::generate_nonce;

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
    Ok(Some(SaslHandshakeResponse { error_code, mechanisms: authentication.mechanisms() }))
}
