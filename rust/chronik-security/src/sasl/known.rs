//! Passwords that were right before.
//!
//! A SCRAM credential makes whoever tries a password hash it thousands of times. With PLAIN that is the broker, once for
//! every connection; a client that comes back with the same password is recognized by one hash.

use std::collections::BTreeMap;

use chronik_metadata::ScramCredential;
use parking_lot::Mutex;
use ring::hmac;
use ring::rand::SystemRandom;
use subtle::ConstantTimeEq;

/// Users that are remembered at once; beyond it all are forgotten.
const USERS_MAX: usize = 1_000;

/// What is known of right passwords: hashes under a key that no one else has, and that ends with the process.
pub struct KnownPasswords {
    /// `None` if the system gave no random bytes; then nothing is remembered.
    key: Option<hmac::Key>,
    by_user: Mutex<BTreeMap<String, hmac::Tag>>,
}

impl Default for KnownPasswords {
    fn default() -> KnownPasswords {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).ok();
        KnownPasswords { key, by_user: Mutex::default() }
    }
}

impl KnownPasswords {
    /// Whether a password fits a credential; `try_out` finds out the slow way. A credential that changes makes the old
    /// password unknown.
    pub(super) fn fits(
        &self,
        user: &str,
        credential: &ScramCredential,
        password: &str,
        try_out: impl FnOnce() -> bool,
    ) -> bool {
        let Some(key) = &self.key else { return try_out() };
        let tag = hmac::sign(key, &[&credential.stored_key, password.as_bytes()].concat());
        let known = self.by_user.lock().get(user).copied();
        if known.is_some_and(|known| bool::from(known.as_ref().ct_eq(tag.as_ref()))) {
            return true;
        }
        let is_valid = try_out();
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
    use super::super::Mechanism;
    use super::super::scram::credential_of;
    use super::*;

    #[test]
    fn only_the_right_password_of_the_present_credential_is_known() {
        let known = KnownPasswords::default();
        let first = credential_of(Mechanism::ScramSha256, "tiger", b"salt", 4_096);
        let fits = |credential, password, result| {
            let mut tried = false;
            let fits = known.fits("alice", credential, password, || {
                tried = true;
                result
            });
            (fits, tried)
        };
        assert_eq!(fits(&first, "tiger", true), (true, true));
        assert_eq!(fits(&first, "tiger", false), (true, false));
        assert_eq!(fits(&first, "lion", false), (false, true));
        let second = credential_of(Mechanism::ScramSha256, "lion", b"salt", 4_096);
        assert_eq!(fits(&second, "tiger", false), (false, true), "the password has changed");
    }
}
