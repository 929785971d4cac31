//! The broker's side of SASL authentication, for the mechanisms PLAIN, SCRAM and OAUTHBEARER.

mod bearer;
mod password_cache;
mod plain;
pub(crate) mod scram;

pub use self::password_cache::PasswordCache;
use crate::secret::Secret;
use crate::token::TokenRules;
use bearer::BearerExchange;
use chronik_metadata::{DelegationToken, ScramCredential};
use scram::ScramExchange;

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// PLAIN: the user name and password in one message (RFC 4616).
    Plain,
    /// SCRAM with SHA-256 (RFC 7677).
    ScramSha256,
    /// SCRAM with SHA-512.
    ScramSha512,
    /// OAUTHBEARER: a signed token that names the user (RFC 7628).
    OauthBearer,
}

impl Mechanism {
    /// Every supported mechanism.
    pub const ALL: [Mechanism; 4] =
        [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512, Mechanism::OauthBearer];

    /// Returns the name used in SaslHandshake and in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
            Mechanism::OauthBearer => "OAUTHBEARER",
        }
    }

    /// Parses a mechanism name such as `SCRAM-SHA-256`.
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Returns Kafka's code for a SCRAM mechanism, as used in AlterUserScramCredentials; `None` for other
    /// mechanisms.
    pub fn scram_number(self) -> Option<i8> {
        match self {
            Mechanism::Plain | Mechanism::OauthBearer => None,
            Mechanism::ScramSha256 => Some(1),
            Mechanism::ScramSha512 => Some(2),
        }
    }

    /// Returns the SCRAM mechanism with this Kafka code.
    pub fn from_scram_number(number: i8) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.scram_number() == Some(number))
    }
}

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

/// Why authentication failed. The message is sent to the client, so it does not distinguish an unknown user
/// from a wrong password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthenticationError {
    /// The message is not valid for the mechanism. Holds the complete text that the client receives.
    #[error("{0}")]
    Malformed(&'static str),
    /// The user does not exist, or the password is wrong.
    #[error("Authentication failed: Invalid username or password")]
    InvalidCredentials,
    /// The SCRAM proof is wrong, or the user does not exist. Holds the name of the mechanism.
    #[error("Authentication failed during authentication due to invalid credentials with SASL mechanism {0}")]
    InvalidProof(&'static str),
    /// The OAUTHBEARER token is invalid. Holds the reason.
    #[error("Authentication failed: invalid token: {0}")]
    InvalidToken(String),
}

/// The result of processing one SASL token from the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SaslStep {
    /// The exchange continues: the broker sends this challenge, and the client must respond.
    Challenge(Vec<u8>),
    /// Authentication has failed, but the broker first sends this challenge and reports the error after the
    /// client responds (RFC 7628).
    ErrorChallenge(Vec<u8>, AuthenticationError),
    /// Authentication has succeeded.
    Done {
        /// The user name, without the `User:` prefix.
        user: String,
        /// The broker's last token, which is empty except with SCRAM.
        final_message: Vec<u8>,
    },
}

/// The broker's side of one SASL exchange.
#[derive(Debug)]
pub struct SaslExchange(MechanismState);

#[derive(Debug)]
enum MechanismState {
    Plain,
    Scram(ScramExchange),
    Bearer(BearerExchange),
}

impl SaslExchange {
    /// Starts an exchange. `nonce` is the server nonce for SCRAM; it must be unpredictable and contain no
    /// commas.
    pub fn new(mechanism: Mechanism, nonce: String) -> SaslExchange {
        SaslExchange(match mechanism {
            Mechanism::Plain => MechanismState::Plain,
            Mechanism::OauthBearer => MechanismState::Bearer(BearerExchange::default()),
            scram => MechanismState::Scram(ScramExchange::new(scram, nonce)),
        })
    }

    /// Processes the client's next token.
    ///
    /// # Errors
    /// Authentication has failed.
    pub fn step(
        &mut self,
        token: &[u8],
        credentials: &dyn Credentials,
    ) -> Result<SaslStep, AuthenticationError> {
        match &mut self.0 {
            MechanismState::Plain => plain::authenticate(token, credentials),
            MechanismState::Scram(exchange) => exchange.step(token, credentials),
            MechanismState::Bearer(exchange) => exchange.step(token, credentials),
        }
    }

    /// Returns the wall-clock time at which the client's bearer token or delegation token expires; `None` for
    /// a password.
    pub fn expires_at_ms(&self) -> Option<i64> {
        match &self.0 {
            MechanismState::Plain => None,
            MechanismState::Scram(exchange) => exchange.token_expires_at_ms,
            MechanismState::Bearer(exchange) => exchange.expires_at_ms,
        }
    }

    /// Whether the client has authenticated with a delegation token.
    pub fn used_delegation_token(&self) -> bool {
        matches!(&self.0, MechanismState::Scram(exchange) if exchange.token_expires_at_ms.is_some())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// In-memory credentials for tests, with the wall clock fixed at 0.
    #[derive(Default)]
    pub(crate) struct TestCredentials {
        pub(crate) passwords: BTreeMap<String, Secret>,
        pub(crate) scram_credentials: BTreeMap<(String, Mechanism), ScramCredential>,
        pub(crate) token_rules: Option<TokenRules>,
        pub(crate) password_cache: PasswordCache,
        /// How many decoys were requested.
        pub(crate) decoys: std::cell::Cell<usize>,
    }

    impl Credentials for TestCredentials {
        fn plain_password(&self, user: &str) -> Option<&Secret> {
            self.passwords.get(user)
        }

        fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
            self.scram_credentials.get(&(user.to_owned(), mechanism)).cloned()
        }

        fn password_cache(&self) -> &PasswordCache {
            &self.password_cache
        }

        fn token_rules(&self) -> Option<&TokenRules> {
            self.token_rules.as_ref()
        }

        fn wall_ms(&self) -> i64 {
            0
        }

        fn decoy_credential(&self, user: &str, _: Mechanism) -> ScramCredential {
            self.decoys.set(self.decoys.get() + 1);
            scram::decoy_credential(self.scram_credentials.values(), user)
        }
    }

    #[test]
    fn mechanism_names_and_scram_numbers_round_trip() {
        for mechanism in Mechanism::ALL {
            assert_eq!(Mechanism::from_name(mechanism.name()), Some(mechanism));
            let number = mechanism.scram_number();
            assert_eq!(number.and_then(Mechanism::from_scram_number), number.map(|_| mechanism));
        }
    }
}
