//! What is wrong with a schema, a record or a pair of schemas, and where.

use std::collections::HashMap;
use std::fmt;

use serde_json::value::RawValue;

use crate::limits::{MAX_COMPARISON_DEPTH, MAX_COMPARISON_STEPS, MAX_QUOTED_CHARS};

/// A line and a column in characters, both counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

impl Position {
    /// The position of the byte at `offset`.
    pub fn of_offset(text: &str, offset: usize) -> Self {
        let mut position = Self { line: 1, column: 1 };
        for (_, character) in text.char_indices().take_while(|(at, _)| *at < offset) {
            if character == '\n' {
                position.line += 1;
                position.column = 1;
            } else {
                position.column += 1;
            }
        }
        position
    }

    /// The position of the value at a JSON Pointer (RFC 6901), or of its closest ancestor that exists.
    fn of_pointer(text: &str, pointer: &str) -> Self {
        let mut value = text.trim_start();
        for token in pointer.split('/').skip(1) {
            let child = if value.starts_with('[') {
                serde_json::from_str::<Vec<&RawValue>>(value)
                    .ok()
                    .and_then(|items| items.get(token.parse::<usize>().ok()?).copied())
            } else {
                serde_json::from_str::<HashMap<String, &RawValue>>(value)
                    .ok()
                    .and_then(|mut members| members.remove(&token.replace("~1", "/").replace("~0", "~")))
            };
            let Some(child) = child else { break };
            value = child.get();
        }
        Self::of_offset(text, value.as_ptr().addr() - text.as_ptr().addr())
    }
}

/// Why a text is not a valid schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaError {
    pub message: String,
    pub position: Option<Position>,
    /// A JSON Pointer or the name of an element. Empty if unknown, or if the error concerns the whole schema.
    pub path: String,
    /// The name of the dependency that has the error, if it is not in the schema itself.
    pub dependency: Option<String>,
}

impl SchemaError {
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), position: None, path: String::new(), dependency: None }
    }

    #[must_use]
    pub fn at(mut self, position: Position) -> Self {
        self.position = Some(position);
        self
    }

    #[must_use]
    pub fn at_path(mut self, path: impl Into<String>) -> Self {
        self.path = path.into();
        self
    }

    /// Sets the path to a JSON Pointer, and the position to that of its value in the JSON `text`.
    #[must_use]
    pub fn at_pointer(self, text: &str, pointer: &str) -> Self {
        self.at(Position::of_pointer(text, pointer)).at_path(pointer)
    }

    #[must_use]
    pub fn in_dependency(mut self, name: &str) -> Self {
        self.dependency = Some(name.to_owned());
        self
    }
}

impl fmt::Display for SchemaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let location: Vec<String> = [
            (self.dependency.as_deref()).map(|name| format!("in reference {}", quoted(name))),
            (self.position).map(|at| format!("line {}, column {}", at.line, at.column)),
            (!self.path.is_empty()).then(|| format!("at {}", self.path)),
        ]
        .into_iter()
        .flatten()
        .collect();
        if location.is_empty() {
            f.write_str(&self.message)
        } else {
            write!(f, "{} ({})", self.message, location.join(", "))
        }
    }
}

impl std::error::Error for SchemaError {}

/// Why a record does not match its schema.
///
/// The path is built while the error is returned through the enclosing values, so a valid record pays nothing for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordError {
    pub message: String,
    /// The offending field, such as `items[2].price`. Empty for the record as a whole.
    pub path: String,
}

impl RecordError {
    #[cold]
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), path: String::new() }
    }

    /// Prepends a field name or a map key to the path.
    #[must_use]
    pub fn in_field(self, name: &str) -> Self {
        let is_plain = |c: char| c.is_alphanumeric() || c == '_';
        if (1..=MAX_QUOTED_CHARS).contains(&name.len()) && name.chars().all(is_plain) {
            self.prepend(name)
        } else {
            self.prepend(&format!("[{}]", quoted(name)))
        }
    }

    /// Prepends the index of a list item to the path.
    #[must_use]
    pub fn in_item(self, index: usize) -> Self {
        self.prepend(&format!("[{index}]"))
    }

    fn prepend(mut self, segment: &str) -> Self {
        if !self.path.is_empty() && !self.path.starts_with('[') {
            self.path.insert(0, '.');
        }
        self.path.insert_str(0, segment);
        self
    }
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() {
            f.write_str(&self.message)
        } else {
            write!(f, "field {}: {}", self.path, self.message)
        }
    }
}

impl std::error::Error for RecordError {}

/// One reason why a reader's schema cannot read what was written with a writer's schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incompatibility {
    /// The rule that is violated, such as `TYPE_MISMATCH`.
    pub kind: &'static str,
    /// The location in the schema. Empty for the schema as a whole.
    pub path: String,
    pub reason: String,
}

impl Incompatibility {
    pub fn new(kind: &'static str, path: impl Into<String>, reason: impl Into<String>) -> Self {
        Self { kind, path: path.into(), reason: reason.into() }
    }

    /// The result of a check that reached a limit: compatibility that is not proven is not assumed.
    pub fn too_complex() -> Self {
        let reason = format!(
            "comparing the schemas takes more than {MAX_COMPARISON_STEPS} steps or {MAX_COMPARISON_DEPTH} levels of \
             nesting; simplify them, or set the subject's compatibility level to NONE"
        );
        Self::new("TOO_COMPLEX", "", reason)
    }
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() {
            write!(f, "{}: {}", self.kind, self.reason)
        } else {
            write!(f, "{} at {}: {}", self.kind, self.path, self.reason)
        }
    }
}

/// A user's text for a message: in quotes, with control characters escaped, and truncated.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(MAX_QUOTED_CHARS) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// A user's text for a message that needs no quotes: with control characters escaped, and cut after `chars`.
pub(crate) fn truncated(text: &str, chars: usize) -> String {
    let mut result = String::new();
    for (index, character) in text.chars().enumerate() {
        match character {
            _ if index == chars => return result + "...",
            _ if character.is_control() => result.extend(character.escape_debug()),
            _ => result.push(character),
        }
    }
    result
}
