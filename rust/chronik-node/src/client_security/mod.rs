//! What each listener of a node asks of its clients.

mod certificates;
mod key_sets;
mod principals;
mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::Connection;
use chronik_broker::security::{SaslSettings, SecurityProtocol, TokenRules, UNSECURED_TOKENS};

pub(crate) use self::certificates::TestAuthority;
pub use self::certificates::{Certified, Flaw};
use self::tls::Tls;
pub(crate) use self::tls::{TlsError, client_auth_of};
use crate::network::kafka_listeners::{KafkaListener, ListenerKind};
use crate::tls::TlsContext;

/// One listener's demands.
#[derive(Default)]
pub(crate) struct ListenerSecurity {
    /// Encryption; `None` in the clear.
    pub(crate) tls: Option<Tls>,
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
        let tls = if protocol.has_tls() { Some(Tls::read(config, name, protocol)?) } else { None };
        let open = |url: &str| key_sets::open(config, name, url);
        let sasl =
            if protocol.has_sasl() { Some(Arc::new(SaslSettings::read(config, name, &open)?)) } else { None };
        if sasl.iter().flat_map(|sasl| &sasl.token_rules).any(TokenRules::takes_unsecured) {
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
        self.sasl.is_none() && !self.tls.as_ref().is_some_and(Tls::requires_certificates)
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
    pub(crate) fn connection(&self, connection: Connection, certified: Option<&str>) -> Connection {
        match (&self.sasl, certified) {
            (Some(settings), _) => connection.with_sasl(Arc::clone(settings)),
            (None, Some(principal)) => connection.of_principal(principal),
            (None, None) => connection,
        }
    }
}

/// The demands of all listeners of a node.
#[derive(Default)]
pub(crate) struct ClientSecurity {
    /// Of the listener that every node has, and of the pinned one.
    ordinary: Arc<ListenerSecurity>,
    named: BTreeMap<Arc<str>, Arc<ListenerSecurity>>,
}

impl ClientSecurity {
    /// How the ordinary listener talks.
    pub(crate) fn protocol(&self) -> SecurityProtocol {
        self.ordinary.protocol()
    }

    /// Reads the settings of the `named` listeners. The ordinary one is the first of them, or speaks `ordinary`, whose
    /// settings stand under its own name.
    pub(crate) fn read(
        config: &BTreeMap<String, String>,
        ordinary: Option<SecurityProtocol>,
        named: &[KafkaListener],
    ) -> Result<ClientSecurity, String> {
        let read = |listener: &KafkaListener| {
            let security = ListenerSecurity::read(config, &listener.name, listener.protocol)?;
            let security = ListenerSecurity { is_pinned: listener.is_pinned, ..security };
            Ok((Arc::from(listener.name.as_str()), Arc::new(security)))
        };
        let all = named.iter().map(read).collect::<Result<BTreeMap<Arc<str>, _>, String>>()?;
        let first = named.first().and_then(|first| all.get(first.name.as_str())).cloned();
        let ordinary = match (ordinary, first) {
            (Some(protocol), _) => Arc::new(ListenerSecurity::read(config, &protocol.to_string(), protocol)?),
            (None, first) => first.unwrap_or_default(),
        };
        Ok(ClientSecurity { ordinary, named: all })
    }

    /// Whether any listener uses TLS or SASL.
    pub(crate) fn is_enabled(&self) -> bool {
        self.all().any(|listener| listener.protocol() != SecurityProtocol::Plaintext)
    }

    /// The TLS state of each listener. That of the ordinary listener can occur twice.
    pub(crate) fn tls_contexts(&self) -> impl Iterator<Item = Arc<TlsContext>> {
        self.all().filter_map(|listener| Some(Arc::clone(&listener.tls.as_ref()?.context)))
    }

    fn all(&self) -> impl Iterator<Item = &Arc<ListenerSecurity>> {
        std::iter::once(&self.ordinary).chain(self.named.values())
    }

    /// The demands of one listener.
    pub(crate) fn of(&self, kind: &ListenerKind) -> Arc<ListenerSecurity> {
        let named = match kind {
            ListenerKind::Ordinary | ListenerKind::Pinned => None,
            ListenerKind::Named(name) => self.named.get(name),
        };
        Arc::clone(named.unwrap_or(&self.ordinary))
    }

    /// The encryption of the ordinary listener.
    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.ordinary.tls.as_ref()
    }
}
