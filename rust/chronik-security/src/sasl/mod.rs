//! The conversation by which a client proves who it is.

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

/// A way to log in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// User and password in one message (RFC 4616).
    Plain,
    /// A proof of the password by SHA-256 (RFC 7677).
    ScramSha256,
    /// A proof of the password by SHA-512.
    ScramSha512,
    /// A signed token that says who its bearer is (RFC 7628).
    OauthBearer,
}

impl Mechanism {
    /// Those there are.
    pub const ALL: [Mechanism; 4] =
        [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512, Mechanism::OauthBearer];

    /// The name by which clients ask for it.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::ScramSha256 => "SCRAM-SHA-256",
            Mechanism::ScramSha512 => "SCRAM-SHA-512",
            Mechanism::OauthBearer => "OAUTHBEARER",
        }
    }

    /// The mechanism of that name.
    pub fn from_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Kafka's number of a SCRAM mechanism in requests about credentials.
    pub fn scram_number(self) -> Option<i8> {
        match self {
            Mechanism::Plain | Mechanism::OauthBearer => None,
            Mechanism::ScramSha256 => Some(1),
            Mechanism::ScramSha512 => Some(2),
        }
    }

    /// The SCRAM mechanism of that number.
    pub fn from_scram_number(number: i8) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.scram_number() == Some(number))
    }
}

/// What logins are checked against.
pub trait Credentials {
    /// The password of a user that is known by one.
    fn password(&self, user: &str) -> Option<&Secret>;
    /// What is kept of a user's password for a SCRAM mechanism.
    fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential>;
    /// The delegation token of that id, expired or not.
    fn delegation_token(&self, _id: &str) -> Option<&DelegationToken> {
        None
    }
    /// Passwords that were right before.
    fn password_cache(&self) -> &PasswordCache;
    /// By what tokens are judged.
    fn token_rules(&self) -> Option<&TokenRules>;
    /// The time by the clock on the wall, in milliseconds since 1970.
    fn wall_ms(&self) -> i64;
    /// The [`decoy_credential`](crate::decoy_credential) of a user that does not exist.
    fn decoy_credential(&self, user: &str, mechanism: Mechanism) -> ScramCredential;
}

/// Why a client is not let in. The text is for the client; it does not say which part was wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthenticationError {
    /// The message is not valid for the mechanism. Holds the complete text that the client receives.
    #[error("{0}")]
    Malformed(&'static str),
    /// The user does not exist, or the password is wrong.
    #[error("Authentication failed: Invalid username or password")]
    InvalidCredentials,
    /// The proof is wrong, or the user does not exist.
    #[error("Authentication failed during authentication due to invalid credentials with SASL mechanism {0}")]
    InvalidProof(&'static str),
    /// The token does not count.
    #[error("Authentication failed: invalid token: {0}")]
    InvalidToken(String),
}

/// Where a login stands after a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SaslStep {
    /// The client has to answer this.
    Challenge(Vec<u8>),
    /// The client is refused, and hears that when it has answered this.
    ErrorChallenge(Vec<u8>, AuthenticationError),
    /// The client is this user, and gets a last token.
    Done {
        /// The user's name.
        user: String,
        /// The token.
        final_message: Vec<u8>,
    },
}

/// One login.
#[derive(Debug)]
pub struct SaslExchange(MechanismState);

#[derive(Debug)]
enum MechanismState {
    Plain,
    Scram(ScramExchange),
    Bearer(BearerExchange),
}

impl SaslExchange {
    /// A login by a mechanism. `nonce` is a text that nobody can foresee, without commas.
    pub fn new(mechanism: Mechanism, nonce: String) -> SaslExchange {
        SaslExchange(match mechanism {
            Mechanism::Plain => MechanismState::Plain,
            Mechanism::OauthBearer => MechanismState::Bearer(BearerExchange::default()),
            scram => MechanismState::Scram(ScramExchange::new(scram, nonce)),
        })
    }

    /// Takes the client's next token.
    ///
    /// # Errors
    /// The client is not let in.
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

    /// When what the client has shown runs out, by the wall clock; `None` if it never does.
    pub fn expires_at_ms(&self) -> Option<i64> {
        match &self.0 {
            MechanismState::Plain => None,
            MechanismState::Scram(exchange) => exchange.token_expires_at_ms,
            MechanismState::Bearer(exchange) => exchange.expires_at_ms,
        }
    }

    /// Whether the client has shown a delegation token.
    pub fn used_delegation_token(&self) -> bool {
        matches!(&self.0, MechanismState::Scram(exchange) if exchange.token_expires_at_ms.is_some())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Users with passwords, and some with SCRAM credentials.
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
        fn password(&self, user: &str) -> Option<&Secret> {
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
