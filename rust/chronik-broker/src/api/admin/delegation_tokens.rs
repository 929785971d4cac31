//! Code shared by the handlers that create, renew, expire and describe delegation tokens (KIP-48).

use std::sync::Arc;

use chronik_metadata::{Action, CreateDelegationToken, DelegationToken, MetaImage};
use chronik_security::{DelegationKey, encode_token_id, hmac_digest};
use chronik_wire::error_code::ErrorCode;

use crate::api::admin::change_access;
use crate::api::metadata_view::MetadataView;
use crate::api::request::Context;
use crate::state::runtime::timeout_at;

/// The cluster's delegation tokens, read from one metadata image at one point in time for one request.
pub(crate) struct DelegationTokens<'a> {
    context: &'a Context,
    key: DelegationKey,
    image: Arc<MetaImage>,
    now_ms: i64,
}

impl<'a> DelegationTokens<'a> {
    /// Reads the tokens after passing the metadata read gate. Fails if the client may not send delegation
    /// token requests, if no secret key is configured, or if the read gate times out.
    pub(crate) async fn for_request(context: &'a Context) -> Result<DelegationTokens<'a>, ErrorCode> {
        if !context.connection.auth.may_request_delegation_tokens() {
            return Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
        }
        let key = DelegationKey::from_config(&context.broker.node.config.broker_config);
        let key = key.ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)?;
        let metadata = MetadataView::for_request(context).await;
        if !metadata.has_passed_gate {
            return Err(ErrorCode::REQUEST_TIMED_OUT);
        }
        Ok(DelegationTokens { context, key, image: metadata.image, now_ms: context.broker.runtime.wall_ms() })
    }

    /// Returns the HMAC of a token, which is its secret.
    pub(crate) fn hmac(&self, id: &str) -> Vec<u8> {
        self.key.token_hmac(id)
    }

    /// Returns the tokens that satisfy `predicate`, with their ids. Skips tokens that are due for removal and
    /// tokens that were issued with another secret key.
    pub(crate) fn find_matching(
        &self,
        predicate: impl Fn(&str, &DelegationToken) -> bool,
    ) -> impl Iterator<Item = (&String, &DelegationToken)> {
        let forget_before_ms = self.removal_cutoff_ms();
        self.image.delegation_tokens.iter().filter(move |(id, token)| {
            token.expires_at_ms >= forget_before_ms && predicate(id, token) && self.key.has_issued(id, token)
        })
    }

    /// Creates a token, and returns its id and its stored form.
    pub(crate) async fn create(
        &self,
        owner: String,
        renewers: Vec<String>,
        max_lifetime_ms: i64,
    ) -> Result<(String, DelegationToken), ErrorCode> {
        let broker = &self.context.broker;
        let lock = timeout_at(
            &*broker.runtime,
            self.context.admin_deadline_ms(),
            broker.node.credentials.token_creation.lock(),
        );
        let _guard = lock.await.ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
        self.check_per_user_limit(&owner)?;
        let id = encode_token_id(broker.runtime.secret_random());
        let max_at_ms = self.bounded_period_end_ms(max_lifetime_ms, "delegation.token.max.lifetime.ms");
        let token = DelegationToken {
            owner,
            requester: self.context.connection.auth.principal().to_owned(),
            renewers,
            issued_at_ms: self.now_ms,
            expires_at_ms: self.renewal_expiry_ms(-1).min(max_at_ms),
            max_at_ms,
            hmac_digest: hmac_digest(&self.key.token_hmac(&id)),
            credentials: self.key.derive_scram_credentials(&id),
        };
        let forget_before_ms = self.removal_cutoff_ms();
        let create = CreateDelegationToken { id: id.clone(), token: token.clone(), forget_before_ms };
        self.submit(Action::CreateDelegationToken(create)).await?;
        Ok((id, token))
    }

    /// Fails with POLICY_VIOLATION if `owner` has reached its token limit, which keeps one user from filling
    /// the cluster's token table.
    ///
    /// The controller cannot enforce this limit, because it must apply a command as release 0.1 does.
    /// Requests that race on different nodes can therefore exceed it by one token per node.
    fn check_per_user_limit(&self, owner: &str) -> Result<(), ErrorCode> {
        const LIMIT: &str = "chronik.delegation.token.max.per.user";
        let (limit, forget_before_ms) = (self.numeric_broker_config(LIMIT), self.removal_cutoff_ms());
        // Unlike `self.image`, the current image has the tokens that were created while this request waited.
        let image = self.context.broker.node.image();
        let stored = image.delegation_tokens.values().filter(|token| token.expires_at_ms >= forget_before_ms);
        if (stored.filter(|token| token.owner == owner).count() as i64) < limit {
            return Ok(());
        }
        tracing::info!(
            owner,
            limit,
            "the user has too many delegation tokens; expire some, or raise {LIMIT}"
        );
        Err(ErrorCode::POLICY_VIOLATION)
    }

    /// Renews a token for `period_ms` from now, but not beyond its maximum lifetime, and returns its new
    /// expiry time. A period that is not positive selects `delegation.token.expiry.time.ms`, which is also
    /// the longest period.
    pub(crate) async fn renew(&self, hmac: &[u8], period_ms: i64) -> Result<i64, ErrorCode> {
        self.set_expiry_or_remove(hmac, Some(self.renewal_expiry_ms(period_ms))).await
    }

    /// Makes a token expire `period_ms` from now, but not beyond its maximum lifetime, or removes it
    /// immediately if the period is negative. Returns the expiry time.
    pub(crate) async fn expire(&self, hmac: &[u8], period_ms: i64) -> Result<i64, ErrorCode> {
        self.set_expiry_or_remove(hmac, (period_ms >= 0).then(|| self.now_ms.saturating_add(period_ms))).await
    }

    async fn set_expiry_or_remove(&self, hmac: &[u8], at_ms: Option<i64>) -> Result<i64, ErrorCode> {
        let digest = hmac_digest(hmac);
        let found = self.find_matching(|_, token| token.hmac_digest == digest).next();
        let (id, token) = found.ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)?;
        if !token.is_renewable_by(self.context.connection.auth.principal()) {
            return Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
        }
        if at_ms.is_some() && token.expires_at_ms <= self.now_ms {
            return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
        }
        let at_ms = at_ms.map(|at_ms| at_ms.min(token.max_at_ms));
        self.submit(Action::ExpireDelegationToken { id: id.clone(), at_ms }).await?;
        Ok(at_ms.unwrap_or(self.now_ms))
    }

    async fn submit(&self, action: Action) -> Result<(), ErrorCode> {
        let reply = change_access(self.context, action).await;
        let result = reply.and_then(|reply| reply.body.rejection().cloned().map_or(Ok(()), Err));
        result.map_err(|error| {
            // Delegation token responses have no error message field, so the message is logged instead.
            tracing::info!(client = %self.context.connection.peer, %error, "delegation token request failed");
            error.code
        })
    }

    fn renewal_expiry_ms(&self, period_ms: i64) -> i64 {
        self.bounded_period_end_ms(period_ms, "delegation.token.expiry.time.ms")
    }

    /// Returns the time `requested_ms` from now, with the period capped by the broker config `max_setting`. A
    /// period that is not positive selects the maximum.
    fn bounded_period_end_ms(&self, requested_ms: i64, max_setting: &str) -> i64 {
        let bound_ms = self.numeric_broker_config(max_setting);
        self.now_ms.saturating_add(if requested_ms > 0 { requested_ms.min(bound_ms) } else { bound_ms })
    }

    /// Returns the cutoff for removal: tokens that expired before this time are treated as deleted.
    fn removal_cutoff_ms(&self) -> i64 {
        self.now_ms.saturating_sub(self.numeric_broker_config("delegation.token.expiry.check.interval.ms"))
    }

    fn numeric_broker_config(&self, name: &str) -> i64 {
        let config = &self.context.broker.node.config;
        let resolved = self.image.resolve_broker_config(name, config.node, &config.broker_config);
        resolved.and_then(|resolved| resolved.value?.trim().parse().ok()).unwrap_or(0)
    }
}

/// Splits a principal such as `User:alice` into its type and name, which are separate fields in responses.
pub(crate) fn split_principal(principal: &str) -> (String, String) {
    let (kind, name) = principal.split_once(':').unwrap_or_default();
    (kind.to_owned(), name.to_owned())
}
