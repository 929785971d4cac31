//! SaslAuthenticate (key 36), versions 0-2.
//!
//! Passes the client's token to the connection's SASL exchange and returns the broker's token. If
//! authentication fails, the response is SASL_AUTHENTICATION_FAILED after
//! `connection.failed.authentication.delay.ms`, and the connection is closed. An unexpected token gets
//! ILLEGAL_SASL_STATE.
//!
//! Version 1 adds the session lifetime for re-authentication (KIP-368), and version 2 is flexible.
//!
//! Tests: tests/authentication.rs, tests/broker/test_security.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};

use super::{Context, HandlerResult};
use crate::api::authentication::process_token;
use crate::state::authentication::state::SaslTokenError;

pub(crate) async fn handle(
    context: Context,
    request: SaslAuthenticateRequest,
) -> HandlerResult<SaslAuthenticateResponse> {
    let result = process_token(&context.broker, &context.connection, &request.auth_bytes).await?;
    let error_response = |error_code, message: String| SaslAuthenticateResponse {
        error_code,
        error_message: Some(message),
        ..SaslAuthenticateResponse::default()
    };
    Ok(Some(match result {
        Ok((auth_bytes, lifetime_ms)) => SaslAuthenticateResponse {
            auth_bytes,
            session_lifetime_ms: i64::try_from(lifetime_ms).unwrap_or(i64::MAX),
            ..SaslAuthenticateResponse::default()
        },
        Err(SaslTokenError::AuthenticationFailed(error)) => {
            error_response(ErrorCode::SASL_AUTHENTICATION_FAILED, error.to_string())
        }
        Err(SaslTokenError::IllegalState(message)) => {
            error_response(ErrorCode::ILLEGAL_SASL_STATE, message.to_owned())
        }
    }))
}
