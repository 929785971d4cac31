//! TLS for one Kafka listener: reads its settings, performs the handshake, and derives the client's principal
//! from its certificate.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::SystemTime;

use chronik_broker::security::{
    PrincipalRules, SecurityProtocol, get_listener_override, resolve_listener_option,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::principals::{PrincipalError, map_certificate};
use crate::tls::read_ahead::ReadAhead;
use crate::tls::{
    ChainExpiry, ClientAuth, Password, PortRole, Store, TlsContext, TlsSettings, explain_handshake_error,
};

/// Why a TLS connection from a client was not accepted, or has been closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsError {
    /// The handshake failed, usually because one side does not trust the other's certificate.
    #[error("TLS handshake failed: {}", explain_handshake_error(.0))]
    Handshake(#[source] std::io::Error),
    /// The client closed or reset the connection, as a port probe does.
    #[error("the client disconnected during the TLS handshake")]
    Disconnected,
    #[error("the TLS handshake timed out after {} s", chronik_transport::limits::HANDSHAKE_TIMEOUT.as_secs())]
    TimedOut,
    /// The client's certificate is trusted, but maps to no principal.
    #[error(transparent)]
    Principal(#[from] PrincipalError),
    #[error("the client certificate or one of its issuers has expired; renew it")]
    Expired,
}

/// The TLS state of one listener. Changed files are reloaded, so certificates can be renewed without a
/// restart.
pub(crate) struct ListenerTls {
    principal_rules: PrincipalRules,
    pub(super) context: Arc<TlsContext>,
}

impl ListenerTls {
    /// Reads the TLS settings of a listener and the files that they name.
    ///
    /// # Errors
    /// A message that describes the missing or invalid setting.
    pub(super) fn read(
        config: &BTreeMap<String, String>,
        listener: &str,
        protocol: SecurityProtocol,
    ) -> Result<ListenerTls, String> {
        let settings = read_tls_settings(config, listener, protocol)?;
        let rules =
            resolve_listener_option(config, listener, "ssl.principal.mapping.rules").unwrap_or("DEFAULT");
        let principal_rules = PrincipalRules::parse(rules)
            .map_err(|error| format!("ssl.principal.mapping.rules of listener {listener}: {error}"))?;
        Ok(ListenerTls { principal_rules, context: Arc::new(TlsContext::read(settings)?) })
    }

    pub(super) fn requires_certificates(&self) -> bool {
        self.context.client_auth() == ClientAuth::Required
    }

    /// Presents this PEM certificate chain and key to new connections. Test clusters use it to change
    /// certificates.
    pub(crate) fn replace_certificate(&self, chain: &str, key: &str) -> Result<(), String> {
        self.context.replace_identity(&inline_key_store(chain, key))
    }

    /// Performs the handshake. Returns the stream and, if the client presented a certificate, its principal
    /// as `User:name` and the time at which the caller must close the connection.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(TlsStream<ReadAhead<TcpStream>>, Option<String>, ChainExpiry), TlsError> {
        let began = SystemTime::now();
        let (acceptor, stream) = (TlsAcceptor::from(self.context.server_config()), ReadAhead::new(stream));
        let handshake =
            tokio::time::timeout(chronik_transport::limits::HANDSHAKE_TIMEOUT, acceptor.accept(stream));
        let stream =
            handshake.await.map_err(|_| TlsError::TimedOut)?.map_err(|error| match error.kind() {
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => TlsError::Disconnected,
                _ => TlsError::Handshake(error),
            })?;
        let chain = stream.get_ref().1.peer_certificates();
        let principal = chain
            .and_then(<[_]>::first)
            .map(|certificate| map_certificate(&self.principal_rules, certificate));
        let expiry = ChainExpiry::of(chain, began);
        Ok((stream, principal.transpose()?, expiry))
    }
}

/// Returns whether a listener requests or requires client certificates. A SASL_SSL listener reads
/// `ssl.client.auth` only with its listener prefix (KIP-684).
pub(crate) fn read_client_auth(
    config: &BTreeMap<String, String>,
    listener: &str,
    protocol: SecurityProtocol,
) -> ClientAuth {
    let value = match protocol {
        SecurityProtocol::Ssl => resolve_listener_option(config, listener, "ssl.client.auth"),
        SecurityProtocol::SaslSsl => get_listener_override(config, listener, "ssl.client.auth"),
        SecurityProtocol::Plaintext | SecurityProtocol::SaslPlaintext => None,
    };
    match value {
        Some("required") => ClientAuth::Required,
        Some("requested") => ClientAuth::Requested,
        _ => ClientAuth::None,
    }
}

fn inline_key_store(chain: &str, key: &str) -> Store {
    Store::from_text("ssl.keystore.key and ssl.keystore.certificate.chain", &format!("{chain}\n{key}"))
}

/// Collects a listener's TLS settings from the broker configuration, without opening any file.
fn read_tls_settings(
    config: &BTreeMap<String, String>,
    listener: &str,
    protocol: SecurityProtocol,
) -> Result<TlsSettings, String> {
    let option = |key: &str| resolve_listener_option(config, listener, key).filter(|value| !value.is_empty());
    let file = |key: &'static str| option(key).map(|path| Store::from_file(key, path));
    let text = |key: &'static str| option(key).map(|text| Store::from_text(key, text));
    let password = |key: &'static str| Password::new(key, option(key));
    for key in ["ssl.keystore.type", "ssl.truststore.type"] {
        let is_known = |kind: &str| ["JKS", "PEM", "PKCS12"].contains(&kind.to_uppercase().as_str());
        if let Some(kind) = option(key).filter(|kind| !is_known(kind)) {
            return Err(format!("{key}={kind} of listener {listener} is not supported; use PKCS12 or PEM"));
        }
    }
    let missing = || {
        format!(
            "listener {listener} uses TLS but has no certificate; set ssl.keystore.location to a PEM or \
             PKCS #12 file with its private key and certificate chain"
        )
    };
    let key_store = match (option("ssl.keystore.certificate.chain"), option("ssl.keystore.key")) {
        (Some(chain), Some(key)) => inline_key_store(chain, key),
        (None, None) => file("ssl.keystore.location")
            .ok_or_else(missing)?
            .with_pkcs12_password(password("ssl.keystore.password"))
            .with_separate_key(file("chronik.ssl.key.location")),
        (Some(_), None) => {
            return Err(format!("listener {listener} has a certificate but no ssl.keystore.key; set both"));
        }
        (None, Some(_)) => {
            return Err(format!(
                "listener {listener} has a key but no ssl.keystore.certificate.chain; set both"
            ));
        }
    };
    let client_auth = read_client_auth(config, listener, protocol);
    let trust_file = file("ssl.truststore.location")
        .map(|store| store.with_pkcs12_password(password("ssl.truststore.password")));
    let trust_stores: Vec<Store> =
        text("ssl.truststore.certificates").into_iter().chain(trust_file).collect();
    if client_auth != ClientAuth::None && trust_stores.is_empty() {
        return Err(format!(
            "listener {listener} requests client certificates but has no truststore; set \
             ssl.truststore.location to a PEM or PKCS #12 file with the CA certificates"
        ));
    }
    let enabled = option("ssl.enabled.protocols").unwrap_or("TLSv1.2,TLSv1.3");
    let enabled: Vec<&str> = enabled.split(',').map(str::trim).collect();
    let known = [("TLSv1.2", &rustls::version::TLS12), ("TLSv1.3", &rustls::version::TLS13)];
    let versions: Vec<_> =
        known.into_iter().filter(|(name, _)| enabled.contains(name)).map(|(_, version)| version).collect();
    if versions.is_empty() {
        return Err(format!(
            "ssl.enabled.protocols of listener {listener} has no supported protocol; use TLSv1.2 or TLSv1.3"
        ));
    }
    Ok(TlsSettings {
        role: PortRole::Listener(listener.to_owned()),
        key_store,
        key_password: password("ssl.key.password"),
        trust_stores,
        revocation_lists: file("chronik.ssl.crl.location")
            .into_iter()
            .chain(text("chronik.ssl.crl"))
            .collect(),
        client_auth,
        versions,
    })
}
