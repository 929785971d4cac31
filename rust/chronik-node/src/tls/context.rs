//! The current TLS configuration of one port.
//!
//! The key store, the trust stores and the revocation lists are reloaded independently, so that a broken key store does
//! not delay a revocation.

use std::sync::Arc;
use std::time::{Instant, UNIX_EPOCH};

use parking_lot::{Mutex, MutexGuard};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig};

use super::certificate::Expiry;
use super::client_verifier::ClientVerifier;
use super::crypto_provider;
use super::identity::Identity;
use super::reloadable::Reloadable;
use super::settings::{ClientAuth, PortRole, TlsSettings};
use super::store::Store;
use super::trust::{RevocationLists, Trust};
use crate::limits;

/// The TLS state of one port.
pub(crate) struct TlsContext {
    settings: TlsSettings,
    identity: Reloadable<Identity>,
    trust: Reloadable<Trust>,
    revoked: Reloadable<RevocationLists>,
    current: Mutex<ActiveConfig>,
}

/// A server configuration, and the loaded stores from which it was built.
struct ActiveConfig {
    stores: LoadedStores,
    server: Arc<ServerConfig>,
    expiry_checked_at: Instant,
}

struct LoadedStores {
    identity: Arc<Identity>,
    trust: Arc<Trust>,
    revoked: Arc<RevocationLists>,
}

impl TlsContext {
    /// Reads the stores, and logs a warning for a certificate that expires soon.
    pub(crate) fn read(mut settings: TlsSettings) -> Result<TlsContext, String> {
        if settings.client_auth == ClientAuth::None {
            // A port that requests no client certificates ignores its trust stores and revocation lists. A
            // Kafka configuration may still have them for the broker's outgoing connections.
            settings.trust_stores.clear();
            settings.revocation_lists.clear();
        }
        let label = settings.role.label();
        let with_role = |text: String| settings.role.prefix_message(&text);
        let paths = |stores: &[Store]| stores.iter().filter_map(Store::path).collect();
        let read_identity = || Identity::read(&settings.key_store, &settings).map_err(with_role);
        let identity = Reloadable::read(label, settings.key_store.key_and_chain_paths(), read_identity)?;
        let trust = Reloadable::read(label, paths(&settings.trust_stores), || {
            Trust::read(&settings).map_err(with_role)
        })?;
        let read_lists = || trust.cached().read_revocation_lists(&settings).map_err(with_role);
        let revoked = Reloadable::read(label, paths(&settings.revocation_lists), read_lists)?;
        let stores =
            LoadedStores { identity: identity.cached(), trust: trust.cached(), revoked: revoked.cached() };
        let server = stores.build_server_config(&settings).map_err(with_role)?;
        stores.log_expiry_warnings(&settings.role);
        let current = Mutex::new(ActiveConfig { stores, server, expiry_checked_at: Instant::now() });
        Ok(TlsContext { settings, identity, trust, revoked, current })
    }

    pub(crate) fn client_auth(&self) -> ClientAuth {
        self.settings.client_auth
    }

    /// Returns the configuration for an inbound connection.
    pub(crate) fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.reload_and_lock_config().server)
    }

    /// Returns the configuration for an outbound connection to another node.
    pub(crate) fn client_config(&self) -> Result<Arc<ClientConfig>, String> {
        let current = self.reload_and_lock_config();
        let LoadedStores { identity, trust, revoked } = &current.stores;
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(&trust.issuers), crypto_provider())
                .with_crls(revoked.iter().cloned())
                .allow_unknown_revocation_status()
                .build()
                .map_err(|error| error.to_string())?;
        let mut client = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&self.settings.versions)
            .map_err(|error| error.to_string())?
            .with_webpki_verifier(verifier)
            .with_client_cert_resolver(identity.resolver.clone());
        // A resumed session skips certificate verification, so it would outlive expired or revoked
        // certificates.
        client.resumption = Resumption::disabled();
        Ok(Arc::new(client))
    }

    /// Presents the key and the certificate chain in `store` to new connections.
    pub(crate) fn replace_identity(&self, store: &Store) -> Result<(), String> {
        Identity::read(store, &self.settings).map(|identity| self.identity.set(identity))
    }

    /// Returns, for each store, the port's label, the kind of store, and the earliest expiry in seconds since
    /// the Unix epoch.
    pub(crate) fn expiries(&self) -> Vec<((String, &'static str), u64)> {
        let label = self.settings.role.label();
        let current = self.reload_and_lock_config();
        current
            .stores
            .expiries()
            .map(|(store, expiry)| ((label.to_owned(), store), expiry.unix_seconds()))
            .collect()
    }

    /// Returns one warning for each store with a certificate that has expired or expires soon.
    pub(crate) fn expiry_warnings(&self) -> Vec<String> {
        self.reload_and_lock_config().stores.expiry_warnings(&self.settings.role)
    }

    /// Returns why a renewed file cannot be used.
    pub(crate) fn reload_error(&self) -> Option<String> {
        drop(self.reload_and_lock_config());
        self.identity
            .reload_error()
            .or_else(|| self.trust.reload_error())
            .or_else(|| self.revoked.reload_error())
    }

    /// Reloads changed files and returns the active configuration.
    fn reload_and_lock_config(&self) -> MutexGuard<'_, ActiveConfig> {
        let settings = &self.settings;
        let with_role = |text: String| settings.role.prefix_message(&text);
        let mut current = self.current.lock();
        let identity = self.identity.get(|| Identity::read(&settings.key_store, settings).map_err(with_role));
        let trust = self.trust.get(|| Trust::read(settings).map_err(with_role));
        let revoked = self.revoked.get(|| trust.read_revocation_lists(settings).map_err(with_role));
        let stores = LoadedStores { identity, trust, revoked };
        let has_changed = !stores.is_same(&current.stores);
        if has_changed {
            match stores.build_server_config(settings) {
                Ok(server) => current.server = server,
                Err(error) => tracing::error!("{}", with_role(error)),
            }
            current.stores = stores;
        }
        if has_changed || current.expiry_checked_at.elapsed() >= limits::CERTIFICATE_WARNING_INTERVAL {
            current.expiry_checked_at = Instant::now();
            current.stores.log_expiry_warnings(&settings.role);
        }
        current
    }
}

impl LoadedStores {
    fn is_same(&self, other: &LoadedStores) -> bool {
        Arc::ptr_eq(&self.identity, &other.identity)
            && Arc::ptr_eq(&self.trust, &other.trust)
            && Arc::ptr_eq(&self.revoked, &other.revoked)
    }

    fn build_server_config(&self, settings: &TlsSettings) -> Result<Arc<ServerConfig>, String> {
        let builder = ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&settings.versions)
            .map_err(|error| error.to_string())?;
        let builder = match settings.client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            auth => {
                let verifier = ClientVerifier::new(&self.trust, &self.revoked, auth == ClientAuth::Required);
                builder.with_client_cert_verifier(Arc::new(verifier.map_err(|error| error.to_string())?))
            }
        };
        let mut server = builder.with_cert_resolver(self.identity.resolver.clone());
        if settings.client_auth != ClientAuth::None {
            // A resumed session skips certificate verification, so it would outlive the client's certificate.
            server.session_storage = Arc::new(NoServerSessionStorage {});
            server.send_tls13_tickets = 0;
        }
        Ok(Arc::new(server))
    }

    fn expiries(&self) -> impl Iterator<Item = (&'static str, &Expiry)> {
        let stores = [("keystore", &self.identity.expiry), ("truststore", &self.trust.expiry)];
        stores.into_iter().filter_map(|(store, expiry)| Some((store, expiry.as_ref()?)))
    }

    fn expiry_warnings(&self, role: &PortRole) -> Vec<String> {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let warnings =
            self.expiries().filter_map(|(store, expiry)| expiry.warning_if_near_or_past(store, now));
        warnings.map(|text| role.prefix_message(&text)).collect()
    }

    fn log_expiry_warnings(&self, role: &PortRole) {
        for warning in self.expiry_warnings(role) {
            tracing::warn!("{warning}");
        }
    }
}
