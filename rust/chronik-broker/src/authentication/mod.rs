//! Who speaks on a connection, and how it has proved that.
//!
//! On a listener that asks for a login nothing but the login is served before it is done. [`Login`] holds how far a
//! client has come; the handlers of SaslHandshake and SaslAuthenticate move it on. A client that is refused gets the
//! answer that says so, and its connection is closed.

mod credentials;
mod state;

use bytes::Bytes;
use chronik_security::{AuthenticationError, SaslStep};

pub(crate) use self::credentials::CredentialStore;
pub(crate) use self::state::{AuthenticationState, SaslTokenError};
use crate::connection::{CloseReason, Connection};
use crate::request::DispatchResult;
use crate::runtime::Runtime;

/// A text that nobody can foresee, for one login.
pub(crate) fn generate_nonce(runtime: &dyn Runtime) -> String {
    format!("{:032x}", u128::from_be_bytes(runtime.secret_random().into_bytes()))
}

/// Lets a client that was refused wait for the answer, so that it cannot try passwords quickly.
async fn log_and_delay_failure(runtime: &dyn Runtime, connection: &Connection, error: &AuthenticationError) {
    tracing::info!(client = %connection.peer, %error, "authentication failed");
    let delay_ms = connection.auth.failure_delay_ms();
    runtime.sleep_until(runtime.now_ms() + delay_ms).await;
}

/// Takes a client's token; the answer to it, and for how many milliseconds a login counts that is done.
pub(crate) async fn process_token(
    store: &CredentialStore,
    runtime: &dyn Runtime,
    connection: &Connection,
    token: &[u8],
) -> Result<(Bytes, u64), SaslTokenError> {
    let credentials = store.for_listener(connection.auth.settings(), runtime.wall_ms());
    let result = connection.auth.process_token(token, &credentials, runtime.now_ms());
    match &result {
        // Logged and delayed at its challenge, which some clients never answer.
        Err(SaslTokenError::AuthenticationFailed(AuthenticationError::InvalidToken(_))) => {}
        Ok((SaslStep::ErrorChallenge(_, error), _)) | Err(SaslTokenError::AuthenticationFailed(error)) => {
            log_and_delay_failure(runtime, connection, error).await
        }
        _ => {}
    }
    let (step, lifetime_ms) = result?;
    let (SaslStep::Challenge(reply)
    | SaslStep::ErrorChallenge(reply, _)
    | SaslStep::Done { final_message: reply, .. }) = step;
    Ok((reply.into(), lifetime_ms))
}

/// Takes a token that comes as a frame of its own, as after version 0 of SaslHandshake.
pub(crate) async fn process_raw_token(
    store: &CredentialStore,
    runtime: &dyn Runtime,
    connection: &Connection,
    token: Bytes,
) -> DispatchResult {
    match process_token(store, runtime, connection, &token).await {
        Ok((reply, _)) => Ok(Some(vec![reply])),
        Err(SaslTokenError::AuthenticationFailed(_)) => {
            Err(CloseReason::AuthenticationFailed { response: Vec::new() })
        }
        Err(SaslTokenError::IllegalState(message)) => Err(CloseReason::CannotRespond(message)),
    }
}
