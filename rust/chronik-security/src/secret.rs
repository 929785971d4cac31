//! A string type that keeps passwords and keys out of logs.

use std::fmt;

use subtle::ConstantTimeEq;

/// A password or a key. Its `Debug` output hides the value.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a password or a key.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Returns the plaintext value.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Whether the secret equals `text`. The comparison takes constant time for texts of the same length.
    pub fn matches(&self, text: &str) -> bool {
        bool::from(self.0.as_bytes().ct_eq(text.as_bytes()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_can_be_compared_but_is_hidden_in_debug_output() {
        let secret = Secret::new("tiger");
        assert!(secret.matches("tiger") && !secret.matches("tige") && !secret.matches(""));
        assert_eq!(format!("{secret:?}"), "[hidden]");
    }
}
