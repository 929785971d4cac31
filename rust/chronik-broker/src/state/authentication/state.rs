//! The authentication state of one connection. The parent module describes the message sequence.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use chronik_security::{
    ANONYMOUS, AclRequester, AuthenticationError, Credentials, Mechanism, SaslExchange, SaslSettings,
    SaslStep, StoredCredential, USER,
};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;
use parking_lot::Mutex;

use super::credentials::ClusterCredentials;
use crate::state::metadata::MetadataState;

/// The first version of SaslHandshake after which SASL tokens are wrapped in SaslAuthenticate requests.
const SASL_AUTHENTICATE_FROM: i16 = 1;

/// Why a SASL token was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SaslTokenError {
    /// The token is malformed or its credentials are invalid.
    AuthenticationFailed(AuthenticationError),
    /// The token arrived while no SASL exchange was in progress.
    IllegalState(&'static str),
}

/// The principal of a connection and the progress of its SASL exchange. At most one exchange is in progress,
/// and the authentication requests of a connection never run concurrently.
#[derive(Debug, Default)]
pub(crate) struct AuthenticationState {
    /// The listener's SASL settings; `None` if the connection does not use SASL.
    settings: Option<Arc<SaslSettings>>,
    /// The principal as `User:name`, set when the client has authenticated.
    principal: OnceLock<Arc<str>>,
    /// The mechanism of the first authentication. Re-authentication must use the same one.
    mechanism: OnceLock<Mechanism>,
    /// Whether the one ApiVersions request that is allowed before authentication has been used.
    has_served_api_versions: AtomicBool,
    pending: Mutex<Option<PendingExchange>>,
    /// When the SASL session expires and the client must re-authenticate (KIP-368); 0 if it never expires.
    expires_at_ms: AtomicU64,
    /// Whether authentication has failed. The connection is closed after the error response.
    has_failed: AtomicBool,
    /// Whether the client has authenticated with a delegation token.
    used_delegation_token: AtomicBool,
    /// What the client last authenticated with, if that is in the metadata, and the offset of that metadata.
    stored_credential: Mutex<Option<(StoredCredential, Offset)>>,
    /// Whether the node could not confirm its users and ACLs for some request. The later requests are rejected too, so that
    /// none takes the place of an earlier one.
    is_unconfirmed: AtomicBool,
}

#[derive(Debug)]
struct PendingExchange {
    exchange: SaslExchange,
    /// Whether tokens arrive as raw frames without a request header, as they do after SaslHandshake v0.
    uses_raw_tokens: bool,
}

impl AuthenticationState {
    /// Creates the state of a client that is already authenticated, by its certificate or by another node.
    pub(crate) fn authenticated(principal: &str) -> AuthenticationState {
        AuthenticationState {
            principal: Arc::<str>::from(principal).into(),
            ..AuthenticationState::default()
        }
    }

    /// Creates the state of a client that must authenticate with SASL.
    pub(crate) fn requiring_sasl(settings: Arc<SaslSettings>) -> AuthenticationState {
        AuthenticationState { settings: Some(settings), ..AuthenticationState::default() }
    }

    /// Returns the principal as `User:name`, or `User:ANONYMOUS` if the client has not authenticated.
    pub(crate) fn principal(&self) -> &str {
        self.principal.get().map_or(ANONYMOUS, |principal| principal)
    }

    /// Returns the identity that ACLs are matched against, for a client that connects from `host`.
    pub(crate) fn acl_requester(&self, host: IpAddr) -> AclRequester<'_> {
        AclRequester { principal: self.principal(), host }
    }

    /// Whether the client may send delegation token requests. It must be authenticated, and not with a
    /// delegation token, so that one token cannot be used to obtain another.
    pub(crate) fn may_request_delegation_tokens(&self) -> bool {
        self.principal.get().is_some() && !self.used_delegation_token.load(Ordering::Relaxed)
    }

    pub(crate) fn has_stored_credential(&self) -> bool {
        self.settings.is_some() && self.stored_credential.lock().is_some()
    }

    pub(crate) fn is_revoked(&self, metadata: &MetadataState, wall_ms: i64) -> bool {
        let stored = self.stored_credential.lock();
        stored
            .as_ref()
            .is_some_and(|(credential, used_at)| metadata.is_revoked(credential, *used_at, wall_ms))
    }

    /// Records the result of confirming the node's users and ACLs. Returns false if that has ever failed on this connection.
    pub(crate) fn record_confirmation(&self, is_confirmed: bool) -> bool {
        !self.is_unconfirmed.fetch_or(!is_confirmed, Ordering::Relaxed) && is_confirmed
    }

    pub(crate) fn settings(&self) -> Option<&Arc<SaslSettings>> {
        self.settings.as_ref()
    }

    pub(crate) fn failure_delay_ms(&self) -> u64 {
        self.settings.as_ref().map_or(0, |settings| settings.failure_delay_ms)
    }

    /// Whether the client has authenticated, or the connection does not require SASL.
    pub(crate) fn is_complete(&self) -> bool {
        self.settings.is_none() || self.principal.get().is_some()
    }

    /// Whether a request of this API may be served in the current state. Before authentication, a call for
    /// ApiVersions uses up the one such request that is allowed.
    pub(crate) fn try_admit_request(&self, api: ApiKey, now_ms: u64) -> bool {
        if self.settings.is_none() || api == ApiKey::SaslHandshake {
            return true;
        }
        if self.pending.lock().is_some() {
            return api == ApiKey::SaslAuthenticate;
        }
        if !self.is_complete() {
            let is_first_api_versions =
                api == ApiKey::ApiVersions && !self.has_served_api_versions.swap(true, Ordering::Relaxed);
            return is_first_api_versions || api == ApiKey::SaslAuthenticate;
        }
        let expires_at_ms = self.expires_at_ms.load(Ordering::Relaxed);
        !self.has_failed() && (expires_at_ms == 0 || now_ms < expires_at_ms)
    }

    /// Whether authentication has failed. The client then receives the error response, and the connection is
    /// closed.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    fn mark_failed<E>(&self, error: E) -> E {
        self.has_failed.store(true, Ordering::Relaxed);
        error
    }

    /// Whether the next frame is a SASL token without a request header.
    pub(crate) fn expects_raw_token(&self) -> bool {
        self.settings.is_some() && self.pending.lock().as_ref().is_some_and(|pending| pending.uses_raw_tokens)
    }

    /// Starts a SASL exchange with the mechanism from a SaslHandshake request.
    ///
    /// # Errors
    /// ILLEGAL_SASL_STATE if the connection does not use SASL, an exchange is in progress, or the client
    /// already has a session that never expires. UNSUPPORTED_SASL_MECHANISM if the mechanism is not enabled,
    /// or differs from that of an earlier authentication.
    pub(crate) fn start_exchange(
        &self,
        mechanism: &str,
        version: i16,
        nonce: String,
    ) -> Result<(), ErrorCode> {
        let settings = self.settings.as_ref().ok_or(ErrorCode::ILLEGAL_SASL_STATE)?;
        if self.principal.get().is_some() && self.expires_at_ms.load(Ordering::Relaxed) == 0 {
            return Err(ErrorCode::ILLEGAL_SASL_STATE);
        }
        if self.pending.lock().is_some() {
            return Err(self.mark_failed(ErrorCode::ILLEGAL_SASL_STATE));
        }
        let mechanism =
            Mechanism::from_name(mechanism).filter(|candidate| settings.mechanisms.contains(candidate));
        let mechanism = mechanism.filter(|chosen| self.mechanism.get_or_init(|| *chosen) == chosen);
        let mechanism = mechanism.ok_or_else(|| self.mark_failed(ErrorCode::UNSUPPORTED_SASL_MECHANISM))?;
        let uses_raw_tokens = version < SASL_AUTHENTICATE_FROM;
        *self.pending.lock() =
            Some(PendingExchange { exchange: SaslExchange::new(mechanism, nonce), uses_raw_tokens });
        Ok(())
    }

    /// Returns the names of the mechanisms that are enabled on the listener.
    pub(crate) fn enabled_mechanisms(&self) -> Vec<String> {
        let mechanisms = self.settings.iter().flat_map(|settings| &settings.mechanisms);
        mechanisms.map(|mechanism| mechanism.name().to_owned()).collect()
    }

    /// Processes the client's next SASL token. Returns the next step and the session lifetime in
    /// milliseconds, which is 0 if the exchange is not complete or the session never expires.
    ///
    /// # Errors
    /// The token is rejected. This marks the connection as failed, even if it had authenticated before. The
    /// exception is a token outside an exchange on a connection that is already authenticated or does not use
    /// SASL.
    pub(crate) fn process_token(
        &self,
        token: &[u8],
        credentials: &ClusterCredentials,
        now_ms: u64,
    ) -> Result<(SaslStep, u64), SaslTokenError> {
        let mut pending = self.pending.lock();
        let exchange = pending.as_mut().map(|pending| &mut pending.exchange);
        let Some(exchange) = exchange else {
            let error = SaslTokenError::IllegalState(
                "received a SASL token before SaslHandshake selected a mechanism",
            );
            return Err(if self.is_complete() { error } else { self.mark_failed(error) });
        };
        let step = exchange.step(token, credentials);
        if let Ok(SaslStep::Done { user, .. }) = &step {
            let stored = exchange.stored_credential(user, credentials);
            self.used_delegation_token
                .fetch_or(matches!(stored, Some(StoredCredential::Token(_))), Ordering::Relaxed);
            *self.stored_credential.lock() = stored.map(|stored| (stored, credentials.offset()));
        }
        let remaining_ms = exchange.expires_at_ms().map(|at_ms| at_ms.saturating_sub(credentials.wall_ms()));
        if !matches!(step, Ok(SaslStep::Challenge(_) | SaslStep::ErrorChallenge(..))) {
            *pending = None;
        }
        let step = step.map_err(|error| self.mark_failed(SaslTokenError::AuthenticationFailed(error)))?;
        let SaslStep::Done { user, .. } = &step else { return Ok((step, 0)) };
        let principal = format!("{USER}{user}");
        if **self.principal.get_or_init(|| principal.as_str().into()) != *principal {
            let error = AuthenticationError::Malformed("Cannot change principals during re-authentication");
            return Err(self.mark_failed(SaslTokenError::AuthenticationFailed(error)));
        }
        let max_reauth_ms = self
            .settings()
            .and_then(|settings| settings.reauthentication_ms.get(self.mechanism.get()?).copied());
        // An expired token that was accepted within the allowed clock skew gets 1 ms, because 0 means no
        // expiry.
        let remaining_ms =
            remaining_ms.map(|remaining_ms| u64::try_from(remaining_ms).unwrap_or_default().max(1));
        let lifetime_ms =
            max_reauth_ms.filter(|ms| *ms > 0).into_iter().chain(remaining_ms).min().unwrap_or(0);
        let expires_at_ms = if lifetime_ms > 0 { now_ms.saturating_add(lifetime_ms) } else { 0 };
        self.expires_at_ms.store(expires_at_ms, Ordering::Relaxed);
        Ok((step, lifetime_ms))
    }
}
