//! How far a client has come with its login.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use chronik_security::{
    ANONYMOUS, AclRequester, AuthenticationError, Credentials, LegacyPrincipal, Mechanism, SaslExchange,
    SaslSettings, SaslStep, USER,
};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use parking_lot::Mutex;

/// The first version of SaslHandshake behind which tokens come in SaslAuthenticate requests.
const SASL_AUTHENTICATE_FROM: i16 = 1;

/// Why a token was not taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SaslTokenError {
    /// The client is not who it says.
    AuthenticationFailed(AuthenticationError),
    /// No token was due.
    IllegalState(&'static str),
}

/// The identity of a connection. One login at a time; requests of a connection that log in are never concurrent.
#[derive(Debug, Default)]
pub(crate) struct AuthenticationState {
    /// How the client has to log in; `None` where nobody is asked.
    settings: Option<Arc<SaslSettings>>,
    /// `User:name`, once it is known.
    principal: OnceLock<Arc<str>>,
    /// The form that release 0.1 gave to the principal, if that differs.
    legacy: OnceLock<Option<LegacyPrincipal>>,
    is_legacy_checked: AtomicBool,
    /// That of the first login, and so of all.
    mechanism: OnceLock<Mechanism>,
    /// ApiVersions was answered, which it is once before a login.
    has_served_api_versions: AtomicBool,
    pending: Mutex<Option<PendingExchange>>,
    /// When the login has to be repeated; 0 for never.
    expires_at_ms: AtomicU64,
    /// The client was told that it is not let in.
    has_failed: AtomicBool,
    /// The client has logged in by a delegation token.
    used_delegation_token: AtomicBool,
}

#[derive(Debug)]
struct PendingExchange {
    exchange: SaslExchange,
    /// Tokens come without request headers.
    uses_raw_tokens: bool,
}

impl AuthenticationState {
    /// The login of a client that is known already, by its certificate or because another node authenticated it.
    pub(crate) fn authenticated(principal: &str, is_from_certificate: bool) -> AuthenticationState {
        let legacy = LegacyPrincipal::from_principal(principal, is_from_certificate).into();
        AuthenticationState {
            principal: Arc::<str>::from(principal).into(),
            legacy,
            ..AuthenticationState::default()
        }
    }

    /// The login of a client that has to say who it is.
    pub(crate) fn requiring_sasl(settings: Arc<SaslSettings>) -> AuthenticationState {
        AuthenticationState { settings: Some(settings), ..AuthenticationState::default() }
    }

    /// Who speaks, as `User:name`.
    pub(crate) fn principal(&self) -> &str {
        self.principal.get().map_or(ANONYMOUS, |principal| principal)
    }

    fn legacy(&self) -> Option<&LegacyPrincipal> {
        self.legacy.get()?.as_ref()
    }

    /// The legacy principal, if the client gets what is granted to it.
    pub(crate) fn granted_legacy_name(&self) -> Option<&str> {
        self.legacy().filter(|legacy| legacy.grants).map(|legacy| legacy.name.as_str())
    }

    /// Returns true once.
    pub(crate) fn is_first_legacy_check(&self) -> bool {
        !self.is_legacy_checked.swap(true, Ordering::Relaxed)
    }

    /// Every principal whose grants the client gets, starting with its own.
    pub(crate) fn principals(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.principal()).chain(self.granted_legacy_name())
    }

    /// The client as ACLs see it.
    pub(crate) fn acl_requester(&self, host: IpAddr) -> AclRequester<'_> {
        AclRequester { principal: self.principal(), legacy: self.legacy(), host }
    }

    /// Whether the client has proved who it is, and not by a delegation token: no token begets another.
    pub(crate) fn may_request_delegation_tokens(&self) -> bool {
        self.principal.get().is_some() && !self.used_delegation_token.load(Ordering::Relaxed)
    }

    pub(super) fn settings(&self) -> Option<&Arc<SaslSettings>> {
        self.settings.as_ref()
    }

    pub(super) fn failure_delay_ms(&self) -> u64 {
        self.settings.as_ref().map_or(0, |settings| settings.failure_delay_ms)
    }

    /// Whether the client is who it has to be: logged in where that is asked for.
    pub(crate) fn is_complete(&self) -> bool {
        self.settings.is_none() || self.principal.get().is_some()
    }

    /// Takes note of a request; whether it may be served now.
    pub(crate) fn allows_request(&self, api: ApiKey, now_ms: u64) -> bool {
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

    /// Whether the client was refused: it gets the answer that says so, and nothing after it.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    fn mark_failed<E>(&self, error: E) -> E {
        self.has_failed.store(true, Ordering::Relaxed);
        error
    }

    /// Whether the next frame is a token without a header.
    pub(crate) fn expects_raw_token(&self) -> bool {
        self.settings.is_some() && self.pending.lock().as_ref().is_some_and(|pending| pending.uses_raw_tokens)
    }

    /// Begins a login by a mechanism.
    ///
    /// # Errors
    /// ILLEGAL_SASL_STATE where nobody is asked, a login is under way, or the client is known for good;
    /// UNSUPPORTED_SASL_MECHANISM, also for another one than before.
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

    /// The names of the mechanisms that may be used.
    pub(crate) fn mechanisms(&self) -> Vec<String> {
        let mechanisms = self.settings.iter().flat_map(|settings| &settings.mechanisms);
        mechanisms.map(|mechanism| mechanism.name().to_owned()).collect()
    }

    /// Takes the client's next token. When the login is done, also says for how long it counts, in milliseconds.
    ///
    /// # Errors
    /// The client is refused; a login that had been done before counts no longer.
    pub(crate) fn process_token(
        &self,
        token: &[u8],
        credentials: &dyn Credentials,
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
        self.used_delegation_token.fetch_or(exchange.used_delegation_token(), Ordering::Relaxed);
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
        // The owner of a delegation token can be the subject of a certificate.
        self.legacy.get_or_init(|| LegacyPrincipal::from_principal(&principal, false));
        let max_reauth_ms = self
            .settings()
            .and_then(|settings| settings.reauthentication_ms.get(self.mechanism.get()?).copied());
        // A token that the difference of the clocks has saved has to be replaced at once.
        let remaining_ms =
            remaining_ms.map(|remaining_ms| u64::try_from(remaining_ms).unwrap_or_default().max(1));
        let lifetime_ms =
            max_reauth_ms.filter(|ms| *ms > 0).into_iter().chain(remaining_ms).min().unwrap_or(0);
        let expires_at_ms = if lifetime_ms > 0 { now_ms.saturating_add(lifetime_ms) } else { 0 };
        self.expires_at_ms.store(expires_at_ms, Ordering::Relaxed);
        Ok((step, lifetime_ms))
    }
}
