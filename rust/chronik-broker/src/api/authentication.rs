//! Authenticates client connections with SASL.
//!
//! `AuthenticationState` holds the state of one connection, and the SaslHandshake and SaslAuthenticate
//! handlers advance it. On a SASL listener, the sequence is:
//!
//! 1. The client may send one ApiVersions request.
//! 2. SaslHandshake selects a mechanism.
//! 3. The client and the broker exchange tokens until the mechanism completes. The tokens are wrapped in
//!    SaslAuthenticate requests or, after SaslHandshake v0, sent as raw frames.
//! 4. Other requests are served until the session expires, if it has a lifetime. The client renews the
//!    session by repeating steps 2 and 3 with the same mechanism and principal (KIP-368).
//!
//! Any other request before step 4 closes the connection. If authentication fails, the broker sends the error
//! response after a delay and closes the connection; with raw frames, it closes the connection without an
//! error code.

use bytes::Bytes;
use chronik_security::{AuthenticationError, SaslStep};
use chronik_wire::api::ApiKey;

use crate::api::parts::BrokerParts;
use crate::api::request::DispatchResult;
use crate::api::revocation::check_access;
use crate::state::authentication::state::SaslTokenError;
use crate::state::connection::{CloseReason, Connection};
use crate::state::runtime::Runtime;

/// Returns an unpredictable nonce for one SASL exchange.
pub(crate) fn generate_nonce(runtime: &dyn Runtime) -> String {
    format!("{:032x}", u128::from_be_bytes(runtime.secret_random().into_bytes()))
}

/// Logs a failed authentication and delays the response, which slows down password guessing.
async fn log_and_delay_failure(runtime: &dyn Runtime, connection: &Connection, error: &AuthenticationError) {
    tracing::info!(client = %connection.peer, %error, "authentication failed");
    let delay_ms = connection.auth.failure_delay_ms();
    runtime.sleep_until(runtime.now_ms() + delay_ms).await;
}

/// Processes a SASL token from the client. Returns the broker's token and the session lifetime in
/// milliseconds, which is 0 if the exchange is not complete or the session never expires.
///
/// # Errors
/// The outer error closes the connection without a response, because the result depends on users that the node cannot confirm.
pub(crate) async fn process_token(
    broker: &BrokerParts,
    connection: &Connection,
    token: &[u8],
) -> Result<Result<(Bytes, u64), SaslTokenError>, CloseReason> {
    let (auth, runtime) = (&connection.auth, &*broker.runtime);
    let is_confirmed =
        auth.settings().is_none() || auth.record_confirmation(broker.access_lease.confirm().await);
    let credentials = broker.node.credentials.for_listener(auth.settings(), runtime.wall_ms());
    let result = auth.process_token(token, &credentials, runtime.now_ms());
    match &result {
        // This failure was already logged and delayed at the error challenge, to which some clients never
        // respond.
        Err(SaslTokenError::AuthenticationFailed(AuthenticationError::InvalidToken(_))) => {}
        Ok((SaslStep::ErrorChallenge(_, error), _)) | Err(SaslTokenError::AuthenticationFailed(error)) => {
            log_and_delay_failure(runtime, connection, error).await
        }
        _ => {}
    }
    match &result {
        Err(SaslTokenError::AuthenticationFailed(error)) if error.is_wrong_password() && !is_confirmed => {
            return Err(CloseReason::AccessUnconfirmed);
        }
        Ok((SaslStep::Done { .. }, _)) if auth.has_stored_credential() => {
            check_access(broker, connection, ApiKey::SaslAuthenticate).await?;
        }
        _ => {}
    }
    Ok(result.map(|(step, lifetime_ms)| {
        let (SaslStep::Challenge(reply)
        | SaslStep::ErrorChallenge(reply, _)
        | SaslStep::Done { final_message: reply, .. }) = step;
        (reply.into(), lifetime_ms)
    }))
}

/// Processes a SASL token that arrived as a raw frame, as tokens do after SaslHandshake v0.
pub(crate) async fn process_raw_token(
    broker: &BrokerParts,
    connection: &Connection,
    token: Bytes,
) -> DispatchResult {
    match process_token(broker, connection, &token).await? {
        Ok((reply, _)) => Ok(Some(vec![reply])),
        Err(SaslTokenError::AuthenticationFailed(_)) => {
            Err(CloseReason::AuthenticationFailed { response: Vec::new() })
        }
        Err(SaslTokenError::IllegalState(message)) => Err(CloseReason::CannotRespond(message)),
    }
}
