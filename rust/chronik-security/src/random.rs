//! Random values that an attacker must not be able to predict.

use std::fmt;

use ring::rand::Random;

/// 128 bits for one nonce, salt or token ID.
///
/// Seeded generators return plain integers, so their output cannot be passed where this type is required.
pub struct SecretRandom([u8; 16]);

impl SecretRandom {
    /// Creates a predictable value, for the simulator and for tests, which must be repeatable.
    pub fn predictable_for_tests(value: u128) -> SecretRandom {
        SecretRandom(value.to_be_bytes())
    }

    /// Consumes the value, so that it is used once.
    pub fn into_bytes(self) -> [u8; 16] {
        self.0
    }
}

/// Only ring's secure generators can construct a `Random`.
impl From<Random<[u8; 16]>> for SecretRandom {
    fn from(random: Random<[u8; 16]>) -> SecretRandom {
        SecretRandom(random.expose())
    }
}

impl fmt::Debug for SecretRandom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}
