//! The bounds on schemas and records. `docs/limits.md` lists those that users can reach.

/// The nesting of arrays and objects in JSON text. Below the limit of `serde_json`, whose error gives no remedy.
pub const MAX_JSON_DEPTH: usize = 120;

/// The steps of one compatibility check. A step is about one comparison of two types, fields or symbols.
pub const MAX_COMPARISON_STEPS: u64 = 2_000_000;

/// The recursion depth of one compatibility check, which follows named types and so can exceed that of the text.
pub const MAX_COMPARISON_DEPTH: usize = 200;

/// The incompatibilities that one check reports.
pub const MAX_INCOMPATIBILITIES: usize = 50;

/// The nesting of values in a record.
pub const MAX_RECORD_DEPTH: usize = 100;

/// The values in one decoded or encoded record. Some values take no bytes, so the size of a record is no bound.
pub const MAX_RECORD_VALUES: u64 = 2_000_000;

/// The characters of a user's text that an error message quotes.
pub const MAX_QUOTED_CHARS: usize = 100;
