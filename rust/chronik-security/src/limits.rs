//! The bounds of this crate.

/// Characters of a client's text that an error or a log line shows.
pub(crate) const PRINTED_CHARS_MAX: usize = 512;
/// Backtracking steps that one search by a mapping rule may take.
pub(crate) const RULE_BACKTRACK_MAX: usize = 1_000_000;
/// Nesting depth of character classes in a mapping rule.
pub(crate) const RULE_CLASS_DEPTH_MAX: usize = 16;
/// Credentials among which the decoy for an unknown SCRAM user chooses its model.
pub(crate) const DECOY_TEMPLATES_MAX: usize = 16;
/// Keys in one JSON Web Key Set. A token without a key id is verified against each of them.
pub(crate) const KEYS_MAX: usize = 1_000;
