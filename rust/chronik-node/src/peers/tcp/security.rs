//! Authentication between nodes, with mutual TLS, a shared secret, or both. With both, the secret is proved
//! inside the TLS connection.
//!
//! The trusted certificate authorities are never taken from the client listener settings, because any holder
//! of a certificate that they sign is accepted as a node.
//!
//! Tests: tests/server/test_security.py.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use chronik_broker::security::SharedSecret;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::handshake::HandshakeError;
use super::secret::PeerSecret;
use super::stream::PeerStream;
use crate::limits::PEER_SECRET_BYTES_MIN;
use crate::tls::read_ahead::ReadAhead;
use crate::tls::{ClientAuth, Password, PortRole, Store, TlsContext, TlsSettings};

const KEYSTORE: &str = "chronik.raft.ssl.keystore.location";
const TRUSTSTORE: &str = "chronik.raft.ssl.truststore.location";
const KEY: &str = "chronik.raft.ssl.key.location";
const KEY_PASSWORD: &str = "chronik.raft.ssl.key.password";
const KEYSTORE_PASSWORD: &str = "chronik.raft.ssl.keystore.password";
const TRUSTSTORE_PASSWORD: &str = "chronik.raft.ssl.truststore.password";
const CRL: &str = "chronik.raft.ssl.crl.location";
const TLS_REQUIRED: &str = "chronik.raft.ssl.required";
const SECRET: &str = "chronik.raft.secret";
const PREVIOUS_SECRET: &str = "chronik.raft.secret.previous";
const SECRET_REQUIRED: &str = "chronik.raft.secret.required";
/// The first byte of a TLS connection. Neither a peer handshake nor the secret exchange starts with it.
const TLS_HANDSHAKE_RECORD: u8 = 22;

/// The authentication that a node requires of its peers. The default is none.
#[derive(Clone, Default)]
pub(crate) struct PeerSecurity {
    pub(super) secret: Option<PeerSecret>,
    pub(super) tls: Option<Arc<PeerTls>>,
}

impl PeerSecurity {
    /// Reads the `chronik.raft.*` security settings and loads the files that they name.
    ///
    /// # Errors
    /// A setting is missing or invalid, or a file cannot be loaded.
    pub(crate) fn read(config: &BTreeMap<String, String>) -> Result<PeerSecurity, String> {
        // Trim values as the configuration catalogue does, so that a caller that bypasses it gets the same
        // secret as the nodes.
        let option = |name: &str| config.get(name).map(|text| text.trim()).filter(|text| !text.is_empty());
        let flag = |name: &str| option(name).map(|text| text.eq_ignore_ascii_case("true"));
        let file = |name: &'static str| option(name).map(|path| Store::from_file(name, path));
        let password = |name: &'static str| Password::new(name, option(name));
        for (required, needed) in [(TLS_REQUIRED, KEYSTORE), (SECRET_REQUIRED, SECRET)] {
            if flag(required) == Some(true) && option(needed).is_none() {
                return Err(format!("{required} is true but {needed} is not set; set it"));
            }
        }
        if option(KEYSTORE).is_none()
            && let Some(unused) =
                [CRL, KEY, KEY_PASSWORD, KEYSTORE_PASSWORD].into_iter().find(|name| option(name).is_some())
        {
            return Err(format!("{unused} is set but {KEYSTORE} is not, so nodes would not use TLS; set it"));
        }
        let is_short = |name: &&str| option(name).is_some_and(|text| text.len() < PEER_SECRET_BYTES_MIN);
        if let Some(name) = [SECRET, PREVIOUS_SECRET].into_iter().find(is_short) {
            return Err(format!(
                "{name} is shorter than {PEER_SECRET_BYTES_MIN} characters; generate one with: openssl rand -hex 32"
            ));
        }
        if option(PREVIOUS_SECRET).is_some() && option(SECRET).is_none() {
            return Err(format!("{PREVIOUS_SECRET} is set but {SECRET} is not; set the new secret"));
        }
        let secret = option(SECRET).map(|text| PeerSecret {
            secret: SharedSecret::new(text),
            previous: option(PREVIOUS_SECRET).map(SharedSecret::new),
            is_required: flag(SECRET_REQUIRED).unwrap_or(true),
        });
        let (store, trusted) = match (file(KEYSTORE), file(TRUSTSTORE)) {
            (None, None) => return Ok(PeerSecurity { secret, tls: None }),
            (Some(store), Some(trusted)) => (store, trusted),
            _ => return Err(format!("TLS between nodes requires {KEYSTORE} and {TRUSTSTORE}; set both")),
        };
        let settings = TlsSettings {
            role: PortRole::Peer,
            key_store: store.with_pkcs12_password(password(KEYSTORE_PASSWORD)).with_separate_key(file(KEY)),
            key_password: password(KEY_PASSWORD),
            trust_stores: vec![trusted.with_pkcs12_password(password(TRUSTSTORE_PASSWORD))],
            revocation_lists: file(CRL).into_iter().collect(),
            client_auth: ClientAuth::Required,
            versions: vec![&rustls::version::TLS13],
        };
        let context = Arc::new(TlsContext::read(settings)?);
        let tls = PeerTls { context, is_required: flag(TLS_REQUIRED).unwrap_or(true) };
        Ok(PeerSecurity { secret, tls: Some(Arc::new(tls)) })
    }

    /// Makes the shared secret mandatory. If none is configured, the secret is `default`.
    pub(crate) fn with_required_secret(mut self, default: &str) -> PeerSecurity {
        let generated =
            || PeerSecret { secret: SharedSecret::new(default), previous: None, is_required: true };
        self.secret.get_or_insert_with(generated).is_required = true;
        self
    }

    pub(crate) fn tls_context(&self) -> Option<Arc<TlsContext>> {
        self.tls.as_ref().map(|tls| Arc::clone(&tls.context))
    }
}

/// Mutual TLS between nodes. Key and trust stores are reloaded when their files change.
pub(super) struct PeerTls {
    context: Arc<TlsContext>,
    /// False during a rolling migration to TLS. Connections to and from nodes that do not use TLS yet then
    /// fall back to plaintext.
    pub(super) is_required: bool,
}

impl PeerTls {
    /// Performs the TLS handshake as the client. The peer's certificate must be valid for the host of
    /// `address`.
    pub(super) async fn connect(
        &self,
        address: &str,
        socket: TcpStream,
    ) -> Result<PeerStream, HandshakeError> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name =
            ServerName::try_from(host.to_owned()).map_err(|error| HandshakeError::Tls(error.to_string()))?;
        let connector = TlsConnector::from(self.context.client_config().map_err(HandshakeError::Tls)?);
        let began = SystemTime::now();
        let stream = connector.connect(name, ReadAhead::new(socket)).await?;
        Ok(PeerStream::tls(stream.into(), began))
    }

    /// Performs the TLS handshake as the server. A plaintext connection is rejected without being read if TLS
    /// is required, and is returned unchanged otherwise.
    pub(super) async fn accept(&self, socket: TcpStream) -> Result<PeerStream, HandshakeError> {
        let mut first = [TLS_HANDSHAKE_RECORD];
        socket.peek(&mut first).await?;
        if first != [TLS_HANDSHAKE_RECORD] {
            return if self.is_required { Err(HandshakeError::NoTls) } else { Ok(PeerStream::Plain(socket)) };
        }
        let began = SystemTime::now();
        let stream = TlsAcceptor::from(self.context.server_config()).accept(ReadAhead::new(socket)).await?;
        Ok(PeerStream::tls(stream.into(), began))
    }
}
