//! The checks that apply only to a server: settings for a feature that no listener uses, the authorizer, an
//! unauthenticated Raft port, and the settings of test clusters.

use chronik_broker::security::{
    SecurityProtocol, UNSECURED_TOKENS, get_listener_override, resolve_listener_option,
};
use chronik_metadata::config_catalogue::{SettingName, is_security_critical};

use super::review::{AUTHORIZER, ReviewedListener, SUPER_USERS, SecurityReview};
use crate::tls::ClientAuth;

const CLIENT_AUTH: &str = "ssl.client.auth";
/// The settings with which an administrator enables TLS or SASL, so ignoring them is an error. Others, such
/// as a trust store, only refine them.
const ENABLING_SETTINGS: [&str; 4] =
    [CLIENT_AUTH, "ssl.keystore.key", "ssl.keystore.location", "sasl.enabled.mechanisms"];
/// The settings that matter only on a listener that requests client certificates.
const CLIENT_CERTIFICATE_SETTINGS: [&str; 5] = [
    "chronik.ssl.crl",
    "chronik.ssl.crl.location",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
];

impl SecurityReview<'_> {
    pub(super) fn check_server_only_settings(&mut self, has_raft_listener: bool) {
        self.check_unused_features();
        self.check_unused_on_listener();
        self.check_client_auth();
        self.check_authorizer();
        self.check_test_settings();
        if has_raft_listener {
            self.check_peer_authentication();
        }
        const TOKEN_KEY: &str = "delegation.token.secret.key";
        if self.config.contains_key(TOKEN_KEY) && self.setting(TOKEN_KEY).is_none() {
            self.warnings
                .push(format!("{TOKEN_KEY} is empty, so delegation tokens are disabled; set a value"));
        }
    }

    fn check_test_settings(&mut self) {
        for (name, value) in self.config {
            let consequence = match (SettingName::parse(name).key, value.trim().to_lowercase().as_str()) {
                (UNSECURED_TOKENS, "true") => {
                    "any client could authenticate as any user; remove it, and set sasl.oauthbearer.jwks.endpoint.url"
                }
                ("chronik.test.gate", "off") => "replicas would serve stale reads; remove it",
                _ => continue,
            };
            self.errors.push(format!("{name}={value} is only for test clusters, because {consequence}"));
        }
    }

    fn check_unused_features(&mut self) {
        let has_tls = self.listeners.iter().any(|listener| listener.protocol.has_tls());
        let has_sasl = self.listeners.iter().any(|listener| listener.protocol.has_sasl());
        let checks_certificates =
            self.listeners.iter().any(|listener| listener.client_auth != ClientAuth::None);
        let config = self.config;
        for (name, _) in
            config.iter().filter(|(name, value)| !value.is_empty() && is_security_critical(name, value))
        {
            let unprefixed_key = name.trim_prefix("chronik.");
            let reason = if unprefixed_key.starts_with("ssl.") && !has_tls {
                "no listener uses TLS; add an SSL or SASL_SSL listener to listeners, or remove the setting"
            } else if unprefixed_key.starts_with("sasl.") && !has_sasl {
                "no listener uses SASL; add a SASL_SSL or SASL_PLAINTEXT listener to listeners, or remove the setting"
            } else if unprefixed_key.starts_with("ssl.crl") && !checks_certificates {
                "no listener asks for client certificates; set ssl.client.auth=required"
            } else {
                continue;
            };
            self.report_unused(name, ENABLING_SETTINGS.contains(&name.as_str()), reason);
        }
    }

    /// Warns about a listener's own settings for client certificates or for a SASL mechanism, if the listener
    /// does not use that feature.
    fn check_unused_on_listener(&mut self) {
        let config = self.config;
        for (name, _) in config.iter().filter(|(_, value)| !value.is_empty()) {
            if let Some(reason) = self.unused_on_listener_reason(SettingName::parse(name)) {
                self.report_unused(name, false, &reason);
            }
        }
    }

    /// Returns why the listener in a setting's prefix does not use the setting. A prefix that names no
    /// listener, or a listener with the wrong protocol, is left to `check_listener_prefixes`.
    fn unused_on_listener_reason(&self, setting: SettingName<'_>) -> Option<String> {
        let prefix = setting.listener?;
        let ReviewedListener { name, protocol, client_auth } =
            self.listeners.iter().find(|listener| listener.name.to_lowercase() == prefix)?;
        if CLIENT_CERTIFICATE_SETTINGS.contains(&setting.key)
            && protocol.has_tls()
            && *client_auth == ClientAuth::None
        {
            return Some(format!(
                "listener {name} does not ask for client certificates; set \
                 listener.name.{prefix}.{CLIENT_AUTH}=required, or remove the setting"
            ));
        }
        if setting.key != "sasl.jaas.config" || !protocol.has_sasl() {
            return None;
        }
        let mechanism = setting.mechanism?.to_uppercase();
        let enabled =
            resolve_listener_option(self.config, name, "sasl.enabled.mechanisms").unwrap_or_default();
        let is_enabled = enabled
            .split(',')
            .any(|enabled_mechanism| enabled_mechanism.trim().eq_ignore_ascii_case(&mechanism));
        (!is_enabled).then(|| {
            format!(
                "listener {name} does not enable {mechanism}; add it to sasl.enabled.mechanisms, or remove the setting"
            )
        })
    }

    /// Reports an `ssl.client.auth` without a listener prefix, which a SASL_SSL listener ignores (KIP-684).
    /// It is an error unless an SSL listener uses the setting.
    fn check_client_auth(&mut self) {
        if self.setting(CLIENT_AUTH).is_none_or(|value| value == "none") {
            return;
        }
        let find_inheriting_listener = |protocol: SecurityProtocol| {
            let has_own_setting = |listener: &ReviewedListener| {
                get_listener_override(self.config, &listener.name, CLIENT_AUTH).is_some()
            };
            self.listeners.iter().find(|listener| listener.protocol == protocol && !has_own_setting(listener))
        };
        let Some(ReviewedListener { name, .. }) = find_inheriting_listener(SecurityProtocol::SaslSsl) else {
            return;
        };
        let is_used_elsewhere = find_inheriting_listener(SecurityProtocol::Ssl).is_some();
        let reason = format!(
            "a SASL_SSL listener reads only its own setting; set listener.name.{}.{CLIENT_AUTH} to required or none",
            name.to_lowercase()
        );
        self.report_unused(&format!("{CLIENT_AUTH} on listener {name}"), !is_used_elsewhere, &reason);
    }

    fn check_authorizer(&mut self) {
        if self.setting(AUTHORIZER).is_none() {
            // An empty value usually comes from an unset variable. It is also Kafka's default, so it stays valid
            // where all clients are anonymous.
            if self.config.contains_key(AUTHORIZER)
                && self.listeners.iter().any(ReviewedListener::authenticates)
            {
                self.errors.push(format!(
                    "{AUTHORIZER} is empty, which would switch ACLs off for authenticated clients; name an \
                     authorizer, or remove the setting to run without ACLs"
                ));
            }
            for name in [SUPER_USERS, "allow.everyone.if.no.acl.found"] {
                if self.setting(name).is_some() {
                    let reason =
                        format!("without an authorizer every client may do everything; set {AUTHORIZER}");
                    self.report_unused(name, false, &reason);
                }
            }
        }
    }

    /// Rejects an open Raft port on a node that restricts its clients, because a peer can read and change all data.
    /// An optional secret or optional TLS leaves the port open.
    fn check_peer_authentication(&mut self) {
        let (secret, tls) = (self.peer_secret_required(), self.peer_tls_required());
        if secret == Some(true) || tls == Some(true) {
            return;
        }
        let protection =
            match (self.listeners.iter().find(|listener| listener.authenticates()), self.setting(AUTHORIZER))
            {
                (Some(listener), _) => format!("listener {} authenticates clients", listener.name),
                (None, Some(_)) => format!("{AUTHORIZER} enforces ACLs"),
                (None, None) => return,
            };
        let (cause, remedy) = match (secret, tls) {
            (Some(_), _) => {
                ("chronik.raft.secret.required=false", "remove it once every node has the secret")
            }
            (_, Some(_)) => ("chronik.raft.ssl.required=false", "remove it once every node has its keystore"),
            _ => (
                "neither chronik.raft.secret nor chronik.raft.ssl.keystore.location is set",
                "set the same secret on all nodes, such as the output of `openssl rand -hex 32`; for a running \
                 cluster, follow \"Between nodes\" in the manual",
            ),
        };
        self.errors.push(format!(
            "{protection}, but anyone could read and change all data at the Raft port, because {cause}; {remedy}"
        ));
    }
}
