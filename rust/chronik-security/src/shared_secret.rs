//! Challenge-response authentication with a shared secret, which the nodes of a cluster use to authenticate
//! each other.

use ring::hmac;

use crate::secret::Secret;

/// A secret that all nodes of a cluster are configured with.
#[derive(Debug, Clone)]
pub struct SharedSecret(Secret);

impl SharedSecret {
    /// Length of a proof in bytes.
    pub const PROOF_BYTES: usize = 32;

    /// Wraps a secret, which must be hard to guess.
    pub fn new(text: impl Into<String>) -> SharedSecret {
        SharedSecret(Secret::new(text))
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, self.0.reveal().as_bytes())
    }

    /// Returns the HMAC of `role` and `challenge`, which proves knowledge of the secret. Including the role
    /// prevents one side's proof from being replayed as the other side's.
    pub fn compute_proof(&self, role: &str, challenge: &[u8]) -> Vec<u8> {
        hmac::sign(&self.key(), &[role.as_bytes(), challenge].concat()).as_ref().to_vec()
    }

    /// Whether `proof` is valid for this role and challenge.
    pub fn verify_proof(&self, role: &str, challenge: &[u8], proof: &[u8]) -> bool {
        hmac::verify(&self.key(), &[role.as_bytes(), challenge].concat(), proof).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_valid_only_for_its_secret_role_and_challenge() {
        let secret = SharedSecret::new("tiger");
        let proof = secret.compute_proof("caller", b"1");
        assert_eq!(proof.len(), SharedSecret::PROOF_BYTES);
        assert!(secret.verify_proof("caller", b"1", &proof));
        assert!(
            !secret.verify_proof("listener", b"1", &proof) && !secret.verify_proof("caller", b"2", &proof)
        );
        assert!(!SharedSecret::new("lion").verify_proof("caller", b"1", &proof));
        assert!(!format!("{secret:?}").contains("tiger"));
    }
}
