//! Makes client-supplied text safe to include in a log line.

use std::fmt::{self, Write};

use crate::limits::PRINTED_CHARS_MAX;

/// Displays a text on one line and truncates it, so that a client can neither forge log lines nor fill the log.
#[derive(Debug, Clone, Copy)]
pub struct Printable<'a>(pub &'a str);

impl fmt::Display for Printable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut chars = self.0.chars();
        for c in chars.by_ref().take(PRINTED_CHARS_MAX) {
            if c.is_control() { write!(f, "{}", c.escape_default()) } else { f.write_char(c) }?;
        }
        if chars.next().is_some() { f.write_str("...") } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_long_texts_truncated() {
        assert_eq!(Printable("CN=a\\=b\nü").to_string(), r"CN=a\=b\nü");
        assert_eq!(Printable(&"x".repeat(10_000)).to_string().len(), PRINTED_CHARS_MAX + 3);
    }
}
