//! The TLS settings of one port.

use rustls::SupportedProtocolVersion;

use super::decryption::Password;
use super::store::Store;

/// Whether clients must present a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Whether a TLS port serves Kafka clients or other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PortRole {
    /// The Kafka listener with this name.
    Listener(String),
    /// The Raft listener. Its certificate is also the node's client certificate.
    Peer,
}

impl PortRole {
    /// Returns the port's name for log fields and metric labels. Names of Kafka listeners are uppercase, so
    /// they cannot collide with `raft`.
    pub(super) fn label(&self) -> &str {
        match self {
            PortRole::Listener(name) => name,
            PortRole::Peer => "raft",
        }
    }

    /// Prefixes a message with the port that it concerns.
    pub(super) fn prefix_message(&self, text: &str) -> String {
        match self {
            PortRole::Listener(name) => format!("TLS configuration of listener {name}: {text}"),
            PortRole::Peer => format!("TLS configuration of the Raft listener: {text}"),
        }
    }
}

/// The TLS settings of one port: the certificate that it presents, the certificates that it trusts, and its
/// protocol versions.
pub(crate) struct TlsSettings {
    pub(crate) role: PortRole,
    pub(crate) key_store: Store,
    pub(crate) key_password: Password,
    pub(crate) trust_stores: Vec<Store>,
    /// A CA without a list is treated as having revoked nothing.
    pub(crate) revocation_lists: Vec<Store>,
    pub(crate) client_auth: ClientAuth,
    pub(crate) versions: Vec<&'static SupportedProtocolVersion>,
}
