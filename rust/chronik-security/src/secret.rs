//! A text that must not be seen.

use std::fmt;

use subtle::ConstantTimeEq;

/// A password or a key. Printing it shows that there is one, not which.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Hides a text from now on.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The text, for whoever has to use it.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Whether this is the same text. Takes as long for a nearly right one as for any other of its length.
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
