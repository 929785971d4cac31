//! What each listener of a node asks of its clients.

mod certificates;
mod key_sets;
mod principals;
mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::Connection;
use chronik_broker::security::{SaslSettings, SecurityProtocol, TokenRules, UNSECURED_TOKENS};

pub(crate) use self::certificates::TestCa;
pub use self::certificates::{CertificateFlaw, PemKeyPair};
use self::tls::ListenerTls;
pub(crate) use self::tls::{TlsError, read_client_auth};
use crate::network::kafka_listeners::{KafkaListener, ListenerKind};
use crate::tls::TlsContext;

/// One listener's demands.
#[derive(Default)]
pub(crate) struct ListenerSecurity {
    /// Encryption; `None` in the clear.
    pub(crate) tls: Option<ListenerTls>,
    /// The login; `None` where nobody is asked.
    pub(crate) sasl: Option<Arc<SaslSettings>>,
    /// Its clients see this node alone.
    pub(crate) is_pinned: bool,
}

impl ListenerSecurity {
    /// Reads the settings of the listener `name`.
    ///
    /// # Errors
    /// What is wrong with them, and how to mend it. No text holds a secret.
    fn read(
        config: &BTreeMap<String, String>,
        name: &str,
        protocol: SecurityProtocol,
    ) -> Result<ListenerSecurity, String> {
        let tls = if protocol.has_tls() { Some(ListenerTls::read(config, name, protocol)?) } else { None };
        let open = |url: &str| key_sets::open_key_source(config, name, url);
        let sasl = if protocol.has_sasl() {
            Some(Arc::new(SaslSettings::from_config(config, name, &open)?))
        } else {
            None
        };
        if sasl.iter().flat_map(|sasl| &sasl.token_rules).any(TokenRules::accepts_unsecured) {
            tracing::warn!(
                listener = name,
                "unsigned tokens are accepted, so any client can authenticate as any user; remove \
                 {UNSECURED_TOKENS} outside of tests"
            );
        }
        Ok(ListenerSecurity { tls, sasl, is_pinned: false })
    }

    /// Whether clients get in who do not.
    pub(crate) fn allows_anonymous_clients(&self) -> bool {
        self.sasl.is_none() && !self.tls.as_ref().is_some_and(ListenerTls::requires_certificates)
    }

    fn protocol(&self) -> SecurityProtocol {
        match (&self.tls, &self.sasl) {
            (None, None) => SecurityProtocol::Plaintext,
            (Some(_), None) => SecurityProtocol::Ssl,
            (None, Some(_)) => SecurityProtocol::SaslPlaintext,
            (Some(_), Some(_)) => SecurityProtocol::SaslSsl,
        }
    }

    /// What the broker is told of a client: that it has to log in, or who it is by its certificate.
    pub(crate) fn configure_connection(
        &self,
        connection: Connection,
        certificate_principal: Option<&str>,
    ) -> Connection {
        match (&self.sasl, certificate_principal) {
            (Some(settings), _) => connection.with_sasl(Arc::clone(settings)),
            (None, Some(principal)) => connection.with_certificate_principal(principal),
            (None, None) => connection,
        }
    }
}

/// The demands of all listeners of a node.
#[derive(Default)]
pub(crate) struct ClientSecurity {
    /// Of the listener that every node has, and of the pinned one.
    default_listener: Arc<ListenerSecurity>,
    named: BTreeMap<Arc<str>, Arc<ListenerSecurity>>,
}

impl ClientSecurity {
    /// How the ordinary listener talks.
    pub(crate) fn protocol(&self) -> SecurityProtocol {
        self.default_listener.protocol()
    }

    /// Reads the settings of the `named` listeners. The ordinary one is the first of them, or speaks `ordinary`, whose
    /// settings stand under its own name.
    pub(crate) fn read(
        config: &BTreeMap<String, String>,
        default_protocol: Option<SecurityProtocol>,
        named: &[KafkaListener],
    ) -> Result<ClientSecurity, String> {
        let read = |listener: &KafkaListener| {
            let security = ListenerSecurity::read(config, &listener.name, listener.protocol)?;
            let security = ListenerSecurity { is_pinned: listener.is_pinned, ..security };
            Ok((Arc::from(listener.name.as_str()), Arc::new(security)))
        };
        let named_security = named.iter().map(read).collect::<Result<BTreeMap<Arc<str>, _>, String>>()?;
        let first = named.first().and_then(|first| named_security.get(first.name.as_str())).cloned();
        let default_listener = match (default_protocol, first) {
            (Some(protocol), _) => Arc::new(ListenerSecurity::read(config, &protocol.to_string(), protocol)?),
            (None, first) => first.unwrap_or_default(),
        };
        Ok(ClientSecurity { default_listener, named: named_security })
    }

    /// Whether any listener uses TLS or SASL.
    pub(crate) fn is_enabled(&self) -> bool {
        self.listeners().any(|listener| listener.protocol() != SecurityProtocol::Plaintext)
    }

    /// The TLS state of each listener. That of the ordinary listener can occur twice.
    pub(crate) fn tls_contexts(&self) -> impl Iterator<Item = Arc<TlsContext>> {
        self.listeners().filter_map(|listener| Some(Arc::clone(&listener.tls.as_ref()?.context)))
    }

    fn listeners(&self) -> impl Iterator<Item = &Arc<ListenerSecurity>> {
        std::iter::once(&self.default_listener).chain(self.named.values())
    }

    /// The demands of one listener.
    pub(crate) fn for_listener(&self, kind: &ListenerKind) -> Arc<ListenerSecurity> {
        let named = match kind {
            ListenerKind::Ordinary | ListenerKind::Pinned => None,
            ListenerKind::Named(name) => self.named.get(name),
        };
        Arc::clone(named.unwrap_or(&self.default_listener))
    }

    /// The encryption of the ordinary listener.
    pub(crate) fn default_listener_tls(&self) -> Option<&ListenerTls> {
        self.default_listener.tls.as_ref()
    }
}
