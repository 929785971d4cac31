//! Describes what protects each port of a server, for the output of `--check`.

use std::collections::BTreeMap;

use chronik_broker::security::ANONYMOUS;
use chronik_metadata::config_catalogue::check_broker_config;

use super::review::{AUTHORIZER, ReviewedListener, SUPER_USERS, SecurityReview};
use crate::client_security::{ClientSecurity, ListenerSecurity};
use crate::network::kafka_listeners::{ListenerKind, kafka_listeners};
use crate::peers::tcp::PeerSecurity;
use crate::tls::ClientAuth;

const NONE: &str = "none";

/// A human-readable description of the protection of one port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortSecurity {
    /// How traffic is encrypted.
    pub encryption: String,
    /// How clients or peers authenticate.
    pub authentication: String,
    /// How their requests are authorized.
    pub authorization: String,
}

/// The protection of a server's ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecuritySummary {
    /// The Kafka listeners with their names, in the order of `listeners`. There is at least one.
    pub listeners: Vec<(String, PortSecurity)>,
    pub raft: PortSecurity,
    /// Warnings about certificates that have expired or expire soon.
    pub warnings: Vec<String>,
}

/// Loads the certificates, keys and users that a configuration names, as a starting server would, and
/// summarizes the protection of each port.
///
/// # Errors
/// The first error, as one line that contains no secret.
pub fn load_and_summarize_security(config: &BTreeMap<String, String>) -> Result<SecuritySummary, String> {
    let (config, _) = check_broker_config(config).map_err(|errors| errors.join("; "))?;
    let clients = ClientSecurity::read(&config, None, &kafka_listeners(&config)?)?;
    let peers = PeerSecurity::read(&config)?;
    let review = SecurityReview::new(&config, None)?;
    let describe = |listener: &ReviewedListener| {
        let security = clients.for_listener(&ListenerKind::Named(listener.name.as_str().into()));
        (listener.name.clone(), review.describe_listener(listener, &security))
    };
    let contexts = clients.tls_contexts().chain(peers.tls_context());
    let mut warnings: Vec<String> = contexts.flat_map(|context| context.expiry_warnings()).collect();
    warnings.sort();
    warnings.dedup();
    let listeners = review.listeners.iter().map(describe).collect();
    Ok(SecuritySummary { listeners, raft: review.describe_raft_port(), warnings })
}

impl SecurityReview<'_> {
    fn describe_listener(&self, listener: &ReviewedListener, security: &ListenerSecurity) -> PortSecurity {
        let sasl = security.sasl.as_ref().map(|sasl| {
            let names: Vec<&str> = sasl.mechanisms.iter().map(|mechanism| mechanism.name()).collect();
            format!("SASL {}", names.join(","))
        });
        let certificate = (listener.client_auth != ClientAuth::None)
            .then_some(listener.client_auth == ClientAuth::Required);
        PortSecurity {
            encryption: join_or_none([describe_protection(
                "TLS",
                listener.protocol.has_tls().then_some(true),
            )]),
            authentication: join_or_none([sasl, describe_protection("client certificate", certificate)]),
            authorization: self.describe_authorization(listener),
        }
    }

    fn describe_authorization(&self, listener: &ReviewedListener) -> String {
        if self.setting(AUTHORIZER).is_none() {
            return NONE.to_owned();
        }
        let is_listed =
            self.setting(SUPER_USERS).unwrap_or_default().split(';').any(|user| user.trim() == ANONYMOUS);
        let mut text = "ACLs".to_owned();
        if self.bool_setting("allow.everyone.if.no.acl.found") == Some(true) {
            text.push_str(", open where none is defined");
        }
        if !listener.requires_authentication() && is_listed {
            let applies_to_some = listener.client_auth == ClientAuth::Requested;
            text = format!("{} ({ANONYMOUS} is a super user)", if applies_to_some { &text } else { NONE });
        }
        text
    }

    fn describe_raft_port(&self) -> PortSecurity {
        let (tls, secret) = (self.peer_tls_required(), self.peer_secret_required());
        PortSecurity {
            encryption: join_or_none([describe_protection("TLS", tls)]),
            authentication: join_or_none([
                describe_protection("node certificate", tls),
                describe_protection("shared secret", secret),
            ]),
            authorization: "none (peers have full access)".to_owned(),
        }
    }
}

/// Returns the name of a protection, marked as optional unless it is required. `is_required` is `None` for a
/// protection that is not configured.
fn describe_protection(protection: &str, is_required: Option<bool>) -> Option<String> {
    is_required.map(
        |is_required| if is_required { protection.to_owned() } else { format!("{protection} (optional)") },
    )
}

fn join_or_none<const N: usize>(parts: [Option<String>; N]) -> String {
    parts
        .into_iter()
        .flatten()
        .reduce(|all, part| format!("{all} and {part}"))
        .unwrap_or_else(|| NONE.to_owned())
}
