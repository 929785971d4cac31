//! Random numbers from the operating system's cryptographic generator.

use chronik_broker::security::SecretRandom;
use ring::rand::{Random, SystemRandom};

/// Returns 16 random bytes for a nonce, a salt or a token ID.
pub(crate) fn secret_random() -> SecretRandom {
    system_random::<16>().into()
}

/// Returns a shared secret of 32 hexadecimal digits.
pub(crate) fn secret_text() -> String {
    format!("{:032x}", u128::from_be_bytes(secret_random().into_bytes()))
}

/// Returns a random number for an ID or a seed.
pub(crate) fn os_random_u64() -> u64 {
    u64::from_ne_bytes(system_random().expose())
}

/// Panics if the generator fails, because there is no safe fallback. The standard library's hash maps panic
/// in that case too.
fn system_random<const N: usize>() -> Random<[u8; N]> {
    ring::rand::generate(&SystemRandom::new()).expect("the operating system's random number generator failed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_random_values_differ() {
        assert_ne!(os_random_u64(), os_random_u64());
        assert_ne!(secret_random().into_bytes(), secret_random().into_bytes());
    }
}
