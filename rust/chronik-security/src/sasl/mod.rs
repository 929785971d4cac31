//! The broker's side of SASL authentication, for the mechanisms PLAIN, SCRAM and OAUTHBEARER.

mod bearer;
mod credentials;
mod password_cache;
mod plain;
pub(crate) mod scram;
mod step;

pub use self::credentials::{Credentials, StoredCredential};
pub use self::password_cache::PasswordCache;
pub use self::step::{AuthenticationError, SaslStep};
use bearer::BearerExchange;
use scram::ScramExchange;

use crate::mechanism::Mechanism;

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
            MechanismState::Scram(exchange) => exchange.token.as_ref().map(|(_, at_ms)| *at_ms),
            MechanismState::Bearer(exchange) => exchange.expires_at_ms,
        }
    }

    /// Returns what has authenticated `user` in this completed exchange, unless that is independent of the cluster's metadata.
    pub fn stored_credential(&self, user: &str, credentials: &dyn Credentials) -> Option<StoredCredential> {
        let mechanisms = match &self.0 {
            MechanismState::Bearer(_) => return None,
            MechanismState::Plain if credentials.plain_password(user).is_some() => return None,
            MechanismState::Plain => vec![Mechanism::ScramSha256, Mechanism::ScramSha512],
            MechanismState::Scram(ScramExchange { token: Some((id, _)), .. }) => {
                return Some(StoredCredential::Token(id.clone()));
            }
            MechanismState::Scram(exchange) => vec![exchange.mechanism],
        };
        let existing = mechanisms
            .into_iter()
            .filter(|mechanism| credentials.scram_credential(user, *mechanism).is_some());
        let keys = existing
            .filter_map(|mechanism| Some((user.to_owned(), mechanism.scram_number()?.unsigned_abs())));
        Some(StoredCredential::Password(keys.collect()))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::secret::Secret;
    use crate::token::TokenRules;
    use chronik_metadata::ScramCredential;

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
