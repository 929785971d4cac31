//! The limits that this crate enforces.

/// The maximum number of characters of client-supplied text in an error or a log line.
pub(crate) const PRINTED_CHARS_MAX: usize = 512;
/// The maximum number of backtracking steps in one regular expression search of a principal mapping rule.
pub(crate) const RULE_BACKTRACK_MAX: usize = 1_000_000;
/// The maximum nesting depth of character classes in a principal mapping rule.
pub(crate) const RULE_CLASS_DEPTH_MAX: usize = 16;
/// The maximum number of existing SCRAM credentials from which the template for a decoy is chosen. A decoy is
/// the fake credential that is used for an unknown user.
pub(crate) const DECOY_TEMPLATES_MAX: usize = 16;
/// The maximum number of keys in a JSON Web Key Set. A token without a key id is verified against each of
/// them.
pub(crate) const KEYS_MAX: usize = 1_000;
