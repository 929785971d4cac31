//! The encryption and authentication that each Kafka listener of a node requires of its clients.

mod certificates;
mod key_sets;
mod principals;
mod tls;

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::Connection;
use chronik_broker::security::{SaslSettings, SecurityProtocol};

pub(crate) use self::certificates::TestCa;
pub use self::certificates::{CertificateFlaw, PemKeyPair};
use self::tls::ListenerTls;
pub(crate) use self::tls::{TlsError, read_client_auth};
use crate::network::kafka_listeners::{KafkaListener, ListenerKind};
use crate::tls::TlsContext;

/// The TLS and SASL settings of one listener.
#[derive(Default)]
pub(crate) struct ListenerSecurity {
    /// `None` if the listener does not encrypt.
    pub(crate) tls: Option<ListenerTls>,
    /// `None` if the listener does not use SASL.
    pub(crate) sasl: Option<Arc<SaslSettings>>,
    /// Whether `chronik.pinned.listeners` makes the listener a pinned address, whose clients see only this
    /// node.
    pub(crate) is_pinned: bool,
}

impl ListenerSecurity {
    /// Reads the settings of the listener `name`.
    ///
    /// # Errors
    /// A message that describes the invalid setting and its remedy. No message contains a secret.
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
        Ok(ListenerSecurity { tls, sasl, is_pinned: false })
    }

    /// Whether a client can connect without SASL authentication and without a client certificate.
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

    /// Prepares the broker's state for a new connection. On a SASL listener the client must authenticate; on
    /// any other listener it gets the principal of its certificate, if it presented one.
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

/// The security settings of all Kafka listeners of a node.
#[derive(Default)]
pub(crate) struct ClientSecurity {
    /// The settings of the default listener. The pinned listener shares them.
    default_listener: Arc<ListenerSecurity>,
    named: BTreeMap<Arc<str>, Arc<ListenerSecurity>>,
}

impl ClientSecurity {
    /// Returns the security protocol of the default listener.
    pub(crate) fn default_listener_protocol(&self) -> SecurityProtocol {
        self.default_listener.protocol()
    }

    /// Reads the settings of the `named` listeners and of the default listener.
    ///
    /// With a `default_protocol`, the default listener uses that protocol, and the protocol's name serves as
    /// its listener name in `config`. Otherwise the default listener has the settings of the first named
    /// listener, or uses plaintext if there is none.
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

    /// Returns the TLS context of each listener. The default listener's context can occur twice.
    pub(crate) fn tls_contexts(&self) -> impl Iterator<Item = Arc<TlsContext>> {
        self.listeners().filter_map(|listener| Some(Arc::clone(&listener.tls.as_ref()?.context)))
    }

    fn listeners(&self) -> impl Iterator<Item = &Arc<ListenerSecurity>> {
        std::iter::once(&self.default_listener).chain(self.named.values())
    }

    /// Returns the settings of a listener. An unknown name gets the settings of the default listener.
    pub(crate) fn for_listener(&self, kind: &ListenerKind) -> Arc<ListenerSecurity> {
        let named = match kind {
            ListenerKind::Default | ListenerKind::Pinned => None,
            ListenerKind::Named(name) => self.named.get(name),
        };
        Arc::clone(named.unwrap_or(&self.default_listener))
    }

    pub(crate) fn default_listener_tls(&self) -> Option<&ListenerTls> {
        self.default_listener.tls.as_ref()
    }
}
