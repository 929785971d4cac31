//! The credentials that clients are authenticated against: the users in the listener's configuration, and the
//! SCRAM credentials and delegation tokens in the metadata.

use std::sync::Arc;

use chronik_metadata::{DelegationToken, MetaImage, ScramCredential};
use chronik_security::{
    Credentials, DelegationKey, Mechanism, PasswordCache, SaslSettings, Secret, TokenRules, decoy_credential,
};
use chronik_wire::types::Offset;

use crate::state::config::BrokerConfig;
use crate::state::metadata::MetadataState;

/// The source of a node's credentials, shared by all its shards.
pub(crate) struct CredentialStore {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    /// A cache of verified passwords, for clients that reconnect.
    password_cache: Arc<PasswordCache>,
    /// Locked while a delegation token is created, so that concurrent requests to this node cannot exceed the
    /// token limit per user.
    pub(crate) token_creation: tokio::sync::Mutex<()>,
}

impl CredentialStore {
    pub(crate) fn new(config: Arc<BrokerConfig>, metadata: Arc<MetadataState>) -> CredentialStore {
        CredentialStore {
            config,
            metadata,
            password_cache: Arc::default(),
            token_creation: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the credentials that are valid at `wall_ms` on a listener with these settings.
    pub(crate) fn for_listener(
        &self,
        settings: Option<&Arc<SaslSettings>>,
        wall_ms: i64,
    ) -> ClusterCredentials {
        ClusterCredentials {
            settings: settings.cloned(),
            image: self.metadata.image(),
            password_cache: Arc::clone(&self.password_cache),
            delegation_key: DelegationKey::from_config(&self.config.broker_config),
            wall_ms,
        }
    }
}

/// A snapshot of the credentials that one listener accepts. It exposes only passwords that one of the
/// listener's enabled mechanisms would accept. The web UI relies on that restriction, because it receives
/// plaintext passwords whichever mechanisms are enabled.
pub(crate) struct ClusterCredentials {
    settings: Option<Arc<SaslSettings>>,
    image: Arc<MetaImage>,
    password_cache: Arc<PasswordCache>,
    delegation_key: Option<DelegationKey>,
    wall_ms: i64,
}

impl ClusterCredentials {
    /// Returns the offset of the metadata that the credentials come from.
    pub(crate) fn offset(&self) -> Offset {
        self.image.offset
    }

    fn is_enabled(&self, mechanism: Mechanism) -> bool {
        self.settings.as_ref().is_some_and(|settings| settings.mechanisms.contains(&mechanism))
    }
}

impl Credentials for ClusterCredentials {
    fn plain_password(&self, user: &str) -> Option<&Secret> {
        self.settings.as_ref()?.plain_users.get(user).filter(|_| self.is_enabled(Mechanism::Plain))
    }

    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        // PLAIN also accepts the password of a SCRAM credential.
        if !self.is_enabled(mechanism) && !self.is_enabled(Mechanism::Plain) {
            return None;
        }
        let number = u8::try_from(mechanism.scram_number()?).ok()?;
        self.image.scram_credentials.get(&(user.to_owned(), number)).cloned()
    }

    fn delegation_token(&self, id: &str) -> Option<&DelegationToken> {
        let key = self.delegation_key.as_ref()?;
        self.image.delegation_tokens.get(id).filter(|token| key.has_issued(id, token))
    }

    fn password_cache(&self) -> &PasswordCache {
        &self.password_cache
    }

    fn token_rules(&self) -> Option<&TokenRules> {
        self.settings.as_ref()?.token_rules.as_ref()
    }

    fn wall_ms(&self) -> i64 {
        self.wall_ms
    }

    fn decoy_credential(&self, user: &str, mechanism: Mechanism) -> ScramCredential {
        let number = mechanism.scram_number().map(i8::unsigned_abs);
        let existing = self
            .image
            .scram_credentials
            .iter()
            .filter(|((_, mechanism_number), _)| Some(*mechanism_number) == number);
        decoy_credential(existing.map(|(_, credential)| credential), user)
    }
}
