//! A cache of verified passwords.
//!
//! Checking a password against a SCRAM credential takes thousands of hash iterations. With PLAIN, the broker
//! would do that work for every connection. The cache verifies a client that reconnects with the same
//! password with a single HMAC.

use std::collections::BTreeMap;

use chronik_metadata::ScramCredential;
use parking_lot::Mutex;
use ring::hmac;
use ring::rand::SystemRandom;
use subtle::ConstantTimeEq;

/// The maximum number of cached users. The cache is cleared when it is full.
const USERS_MAX: usize = 1_000;

/// The last verified password of each user, stored as an HMAC under a random key that exists only in this
/// process's memory.
pub struct PasswordCache {
    /// `None` if the system's random number generator failed, which disables the cache.
    key: Option<hmac::Key>,
    by_user: Mutex<BTreeMap<String, hmac::Tag>>,
}

impl Default for PasswordCache {
    fn default() -> PasswordCache {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).ok();
        PasswordCache { key, by_user: Mutex::default() }
    }
}

impl PasswordCache {
    /// Whether a password matches a credential. Calls `verify_uncached` on a cache miss. The HMAC covers the
    /// credential, so changing the credential invalidates the cached password.
    pub(super) fn verify(
        &self,
        user: &str,
        credential: &ScramCredential,
        password: &str,
        verify_uncached: impl FnOnce() -> bool,
    ) -> bool {
        let Some(key) = &self.key else { return verify_uncached() };
        let tag = hmac::sign(key, &[&credential.stored_key, password.as_bytes()].concat());
        let cached = self.by_user.lock().get(user).copied();
        if cached.is_some_and(|cached| bool::from(cached.as_ref().ct_eq(tag.as_ref()))) {
            return true;
        }
        let is_valid = verify_uncached();
        if is_valid {
            let mut by_user = self.by_user.lock();
            if by_user.len() >= USERS_MAX {
                by_user.clear();
            }
            by_user.insert(user.to_owned(), tag);
        }
        is_valid
    }
}

#[cfg(test)]
mod tests {
    use super::super::scram::credential_from_password;
    use super::*;
    use crate::mechanism::Mechanism;

    #[test]
    fn cache_hits_only_for_the_verified_password_of_the_current_credential() {
        let cache = PasswordCache::default();
        let first = credential_from_password(Mechanism::ScramSha256, "tiger", b"salt", 4_096);
        let verify = |credential, password, result| {
            let mut was_cache_miss = false;
            let verify = cache.verify("alice", credential, password, || {
                was_cache_miss = true;
                result
            });
            (verify, was_cache_miss)
        };
        assert_eq!(verify(&first, "tiger", true), (true, true));
        assert_eq!(verify(&first, "tiger", false), (true, false));
        assert_eq!(verify(&first, "lion", false), (false, true));
        let second = credential_from_password(Mechanism::ScramSha256, "lion", b"salt", 4_096);
        assert_eq!(verify(&second, "tiger", false), (false, true), "the password has changed");
    }
}
