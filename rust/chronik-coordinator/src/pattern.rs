//! Regular expressions that clients send. They are limited in length and memory, and are matched in linear
//! time.
//!
//! Kafka uses RE2/J, whose syntax differs from that of the `regex` crate only in rarely used features.

use regex::{Regex, RegexBuilder};

use crate::limits;

/// A client's regular expression, anchored so that it must match an entire name.
#[derive(Debug, Clone)]
pub(crate) struct Pattern(Regex);

impl Pattern {
    /// Compiles a pattern; returns `None` if it is invalid or exceeds the length or memory limit.
    pub(crate) fn new(text: &str) -> Option<Pattern> {
        if text.len() > limits::PATTERN_BYTES_MAX {
            return None;
        }
        // Compile the pattern on its own first, because an invalid one such as `a)|(b` becomes valid inside
        // the parentheses.
        compile(text)?;
        compile(&format!(r"\A(?:{text})\z")).map(Pattern)
    }

    /// Whether the whole name matches.
    pub(crate) fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

fn compile(text: &str) -> Option<Regex> {
    RegexBuilder::new(text)
        .size_limit(limits::PATTERN_COMPILED_BYTES_MAX)
        .dfa_size_limit(limits::PATTERN_COMPILED_BYTES_MAX)
        .build()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_name_must_match() {
        let pattern = Pattern::new("pay-.*|old").expect("a pattern");
        for (name, expected) in
            [("pay-1", true), ("old", true), ("older", false), ("re-pay-1", false), ("pay-1\n", false)]
        {
            assert_eq!(pattern.matches(name), expected, "{name:?}");
        }
    }

    #[test]
    fn invalid_or_oversized_patterns_are_rejected() {
        for text in ["(", "a)|(b", "*", "[z-a]", r"(a)\1"] {
            assert!(Pattern::new(text).is_none(), "{text}");
        }
        assert!(Pattern::new(&"x".repeat(limits::PATTERN_BYTES_MAX)).is_some());
        assert!(Pattern::new(&"x".repeat(limits::PATTERN_BYTES_MAX + 1)).is_none());
        assert!(Pattern::new("((a{100}){100}){100}").is_none());
    }

    #[test]
    fn a_hostile_pattern_takes_linear_time() {
        let pattern = Pattern::new("(a*)*(a*)*b").expect("a pattern");
        assert!(!pattern.matches(&"a".repeat(100_000)));
    }
}
