//! Estimates of the memory of common values, for [`crate::Schema::memory_bytes`].

use std::collections::BTreeSet;

use crate::value::Value;

/// A `String` with the allocator's header and its share of the collection that holds it.
const BYTES_PER_TEXT: usize = 80;

/// The smallest node of a `BTreeMap` or `BTreeSet` with `String` keys.
pub(crate) const BYTES_PER_TREE: usize = 384;

pub(crate) fn of_text(text: &str) -> usize {
    BYTES_PER_TEXT + text.len()
}

pub(crate) fn of_set(texts: &BTreeSet<String>) -> usize {
    of_keys(texts.iter())
}

/// The keys of a `BTreeMap` or `BTreeSet`.
pub(crate) fn of_keys<'a>(keys: impl Iterator<Item = &'a String>) -> usize {
    keys.map(|key| of_text(key)).reduce(|sum, bytes| sum + bytes).map_or(0, |sum| BYTES_PER_TREE + sum)
}

pub(crate) fn of_value(value: &Value) -> usize {
    2 * size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::List(items) => items.iter().map(of_value).sum(),
            Value::Object(members) => {
                members.iter().map(|(name, value)| of_text(name) + of_value(value)).sum()
            }
            _ => 0,
        }
}
