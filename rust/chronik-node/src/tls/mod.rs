//! Builds the rustls configurations of Kafka listeners and peer connections from key stores, trust stores and
//! revocation lists.
//!
//! A `store` is in PEM or PKCS #12 format. An `identity` is the certificate that a node presents, and `trust`
//! holds the certificates that it accepts. A `context` combines them and reloads each when its files change.
//! No error message contains key material or a password.
//!
//! Tests: tests/server/test_key_stores.py.

mod certificate;
mod chain_expiry;
mod client_verifier;
mod context;
mod decryption;
mod identity;
mod pem;
mod pkcs12;
pub(crate) mod read_ahead;
pub(crate) mod reloadable;
mod settings;
mod store;
mod trust;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub(crate) use self::chain_expiry::ChainExpiry;
pub(crate) use self::client_verifier::explain_handshake_error;
pub(crate) use self::context::TlsContext;
pub(crate) use self::decryption::Password;
pub(crate) use self::settings::{ClientAuth, PortRole, TlsSettings};
pub(crate) use self::store::Store;
pub use self::store::redacted_path;

/// Returns the `ring` crypto provider, which needs only a C compiler on every platform for which wheels are
/// built.
#[expect(
    deprecated,
    reason = "the ring provider lacks post-quantum key exchange, which no Kafka client offers"
)]
pub(crate) fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
