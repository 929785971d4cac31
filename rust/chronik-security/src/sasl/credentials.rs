//! The interface through which the mechanisms look up users, tokens and the time.

use chronik_metadata::{DelegationToken, ScramCredential, ScramMechanism};

use super::PasswordCache;
use crate::mechanism::Mechanism;
use crate::secret::Secret;
use crate::token::TokenRules;

/// The credentials that clients are authenticated against.
pub trait Credentials {
    /// Returns the password of a PLAIN user from the listener's configuration.
    fn plain_password(&self, user: &str) -> Option<&Secret>;
    /// Returns a user's stored credential for a SCRAM mechanism.
    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential>;
    /// Returns the delegation token with this id, even if it has expired.
    fn delegation_token(&self, _id: &str) -> Option<&DelegationToken> {
        None
    }
    /// Returns the cache of verified passwords.
    fn password_cache(&self) -> &PasswordCache;
    /// Returns the rules for validating OAUTHBEARER tokens; `None` if that mechanism is not enabled.
    fn token_rules(&self) -> Option<&TokenRules>;
    /// Returns the wall-clock time in milliseconds since the Unix epoch.
    fn wall_ms(&self) -> i64;
    /// Returns the [`decoy_credential`](crate::decoy_credential) to use if the user does not exist.
    fn decoy_credential(&self, user: &str, mechanism: Mechanism) -> ScramCredential;
}

/// The entries of the cluster's metadata with which a client has authenticated. Its session ends with them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredCredential {
    /// The user and mechanism of each SCRAM credential. PLAIN verifies a password against those of both mechanisms.
    Password(Vec<(String, ScramMechanism)>),
    /// The id of a delegation token.
    Token(String),
}
