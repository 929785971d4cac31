//! TLS of listeners and between nodes: from key stores, trust stores and revocation lists to rustls configurations.
//!
//! A `store` is PEM or PKCS #12. An `identity` is what a node presents, and `trust` is what it accepts. A `context`
//! combines them and reloads each when its files change. No error message contains key material or a password.
//! Tests: tests/server/test_key_stores.py.

mod certificate;
mod client_verifier;
mod context;
mod decryption;
mod identity;
mod pem;
mod pkcs12;
pub(crate) mod reloadable;
mod settings;
mod store;
mod trust;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub(crate) use self::client_verifier::explain_handshake_error;
pub(crate) use self::context::TlsContext;
pub(crate) use self::decryption::Password;
pub(crate) use self::settings::{ClientAuth, PortRole, TlsSettings};
pub(crate) use self::store::Store;
pub use self::store::redacted_path;

/// The cryptography that needs no compiler but C's on every platform that wheels are made for.
#[expect(
    deprecated,
    reason = "the ring provider lacks post-quantum key exchange, which no Kafka client offers"
)]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
