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

/// What a port is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PortRole {
    /// The Kafka listener of this name.
    Listener(String),
    /// The Raft listener. Its certificate is also the node's client certificate.
    Peer,
}

impl PortRole {
    /// The name in log fields and metric labels. Names of Kafka listeners are uppercase, so they differ from `raft`.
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

/// What one port presents, and what it trusts.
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
