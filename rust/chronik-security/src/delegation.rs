//! Delegation tokens (KIP-48), which let a user give a worker an expiring secret instead of a password.
//!
//! A token's secret is the HMAC of its id under a key that all nodes share. The holder authenticates with
//! SCRAM, using the id as the user name and the base64-encoded HMAC as the password.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use chronik_metadata::{DelegationToken, ScramCredential, ScramMechanism};
use ring::{digest, hmac};

use crate::mechanism::Mechanism;
use crate::random::SecretRandom;
use crate::sasl::scram::{ITERATIONS, credential_from_password};

/// The cluster's `delegation.token.secret.key`. Changing it invalidates all existing tokens.
pub struct DelegationKey(hmac::Key);

impl DelegationKey {
    /// Reads the key from a node's static configuration; `None` if it is unset or empty, which disables
    /// delegation tokens.
    pub fn from_config(config: &BTreeMap<String, String>) -> Option<DelegationKey> {
        let text = config.get("delegation.token.secret.key").filter(|text| !text.is_empty())?;
        Some(DelegationKey(hmac::Key::new(hmac::HMAC_SHA512, text.as_bytes())))
    }

    /// Returns the HMAC of the token with this id, which is the token's secret.
    pub fn token_hmac(&self, id: &str) -> Vec<u8> {
        hmac::sign(&self.0, id.as_bytes()).as_ref().to_vec()
    }

    /// Derives the SCRAM credentials of the token with this id, one for each SCRAM mechanism.
    pub fn derive_scram_credentials(&self, id: &str) -> BTreeMap<ScramMechanism, ScramCredential> {
        let password = STANDARD.encode(self.token_hmac(id));
        let credential = |mechanism: Mechanism| {
            let number = mechanism.scram_number()?.unsigned_abs();
            Some((number, credential_from_password(mechanism, &password, id.as_bytes(), *ITERATIONS.start())))
        };
        Mechanism::ALL.into_iter().filter_map(credential).collect()
    }

    /// Whether a token was issued with this key.
    pub fn has_issued(&self, id: &str, token: &DelegationToken) -> bool {
        hmac_digest(&self.token_hmac(id)) == token.hmac_digest
    }
}

/// Returns the SHA-256 digest of a token's HMAC. The metadata stores this digest instead of the secret
/// itself.
pub fn hmac_digest(hmac: &[u8]) -> Vec<u8> {
    digest::digest(&digest::SHA256, hmac).as_ref().to_vec()
}

/// Encodes a random value as a token id.
pub fn encode_token_id(random: SecretRandom) -> String {
    // Clear the top bit so that no id begins with a dash, which command-line tools would parse as a flag.
    URL_SAFE_NO_PAD.encode((u128::from_be_bytes(random.into_bytes()) >> 1).to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_valid_only_with_the_key_that_issued_it() {
        let key = |text: &str| {
            DelegationKey::from_config(&[("delegation.token.secret.key".to_owned(), text.to_owned())].into())
        };
        let (old, new) = (key("old").unwrap(), key("new").unwrap());
        let token =
            DelegationToken { hmac_digest: hmac_digest(&old.token_hmac("id")), ..DelegationToken::default() };
        assert!(
            old.has_issued("id", &token) && !old.has_issued("other", &token) && !new.has_issued("id", &token)
        );
        assert!(key("").is_none());
    }
}
