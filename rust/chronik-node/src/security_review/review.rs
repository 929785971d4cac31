//! The state of a security review: the configuration, its listeners, and the errors and warnings found so
//! far.

use std::collections::BTreeMap;

use chronik_broker::security::SecurityProtocol;

use crate::client_security::read_client_auth;
use crate::network::kafka_listeners::kafka_listeners;
use crate::tls::ClientAuth;

pub(super) const AUTHORIZER: &str = "authorizer.class.name";
pub(super) const SUPER_USERS: &str = "super.users";

/// The properties of a Kafka listener that its security depends on.
pub(super) struct ReviewedListener {
    pub(super) name: String,
    pub(super) protocol: SecurityProtocol,
    pub(super) client_auth: ClientAuth,
}

impl ReviewedListener {
    /// Whether a client can authenticate, even if it does not have to.
    pub(super) fn authenticates(&self) -> bool {
        self.protocol.has_sasl() || self.client_auth != ClientAuth::None
    }

    pub(super) fn requires_authentication(&self) -> bool {
        self.protocol.has_sasl() || self.client_auth == ClientAuth::Required
    }
}

pub(super) struct SecurityReview<'a> {
    pub(super) config: &'a BTreeMap<String, String>,
    /// Never empty. A listener without a name is named after its protocol.
    pub(super) listeners: Vec<ReviewedListener>,
    pub(super) errors: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl<'a> SecurityReview<'a> {
    /// Starts a review. `unnamed` is the protocol of a listener that exists in addition to those in the
    /// `listeners` setting.
    pub(super) fn new(
        config: &'a BTreeMap<String, String>,
        unnamed: Option<SecurityProtocol>,
    ) -> Result<SecurityReview<'a>, String> {
        let named = kafka_listeners(config)?;
        let unnamed = unnamed.or(named.is_empty().then_some(SecurityProtocol::Plaintext));
        let unnamed = unnamed.map(|protocol| (protocol.to_string(), protocol));
        let all =
            unnamed.into_iter().chain(named.into_iter().map(|listener| (listener.name, listener.protocol)));
        let listener = |(name, protocol): (String, _)| ReviewedListener {
            client_auth: read_client_auth(config, &name, protocol),
            name,
            protocol,
        };
        Ok(SecurityReview {
            config,
            listeners: all.map(listener).collect(),
            errors: Vec::new(),
            warnings: Vec::new(),
        })
    }

    /// Returns the trimmed value of a setting, or `None` if it is unset or empty.
    pub(super) fn setting(&self, name: &str) -> Option<&'a str> {
        self.config.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub(super) fn bool_setting(&self, name: &str) -> Option<bool> {
        self.setting(name).map(|text| text.eq_ignore_ascii_case("true"))
    }

    /// Returns whether peers must authenticate with the shared secret, or `None` if no secret is configured.
    pub(super) fn peer_secret_required(&self) -> Option<bool> {
        self.setting("chronik.raft.secret")
            .map(|_| self.bool_setting("chronik.raft.secret.required").unwrap_or(true))
    }

    /// Returns whether peers must use mutual TLS, or `None` if TLS is not configured for the Raft port.
    pub(super) fn peer_tls_required(&self) -> Option<bool> {
        let is_required = self.bool_setting("chronik.raft.ssl.required").unwrap_or(true);
        self.setting("chronik.raft.ssl.keystore.location").map(|_| is_required)
    }

    /// Records an error or a warning that nothing reads the setting `name`.
    pub(super) fn report_unused(&mut self, name: &str, is_error: bool, reason: &str) {
        if is_error {
            self.errors.push(format!("{name} would have no effect: {reason}"));
        } else {
            self.warnings.push(format!("{name} has no effect: {reason}"));
        }
    }

    pub(super) fn into_result(self) -> Result<Vec<String>, Vec<String>> {
        if self.errors.is_empty() { Ok(self.warnings) } else { Err(self.errors) }
    }
}
