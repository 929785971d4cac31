//! Subject names and contexts.
//!
//! A context is a namespace with its own ids. Subject `orders-value` of context `.team` has the *qualified* name
//! `:.team:orders-value`; in the default context `.`, the qualified name is the plain name. A *scope* of configuration
//! is a qualified subject, or a context with an empty name: `:.team:`, or the empty string for the default context.

use super::error::{RegistryError, code};
use super::limits;

/// The context of subjects that name none.
pub const DEFAULT_CONTEXT: &str = ".";
/// The scope whose configuration and mode apply to all contexts.
pub const GLOBAL_SCOPE: &str = ":.__GLOBAL:";
const GLOBAL_CONTEXT: &str = ".__GLOBAL";
const RESERVED_NAMES: [&str; 2] = ["__GLOBAL", "__EMPTY"];

/// Splits a subject into its context and its plain name.
pub fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':').filter(|rest| rest.starts_with('.')) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

/// Returns the context of a subject.
pub fn context_of(subject: &str) -> &str {
    split(subject).0
}

/// Returns the qualified name of `subject`. It belongs to `context` unless it names a context itself.
pub fn qualify(context: &str, subject: &str) -> String {
    let (context, name) = if subject.starts_with(":.") { split(subject) } else { (context, subject) };
    if context == DEFAULT_CONTEXT && !name.starts_with(":.") {
        name.to_owned()
    } else {
        format!(":{context}:{name}")
    }
}

/// Returns the topic that a subject belongs to: `T` for `T-key` and `T-value` in any context, and otherwise the subject's
/// own name. A whole context has none.
pub fn topic_of(scope: &str) -> Option<&str> {
    let name = Some(split(scope).1).filter(|name| !name.is_empty())?;
    name.strip_suffix("-value").or_else(|| name.strip_suffix("-key")).or(Some(name))
}

/// Whether a scope is a whole context, or all contexts, instead of one subject.
pub fn is_context(scope: &str) -> bool {
    split(scope).1.is_empty()
}

/// Checks the name of a subject or context that is to get a configuration or a mode.
///
/// # Errors
/// 42208.
pub fn check_scope(scope: &str) -> Result<(), RegistryError> {
    let (context, name) = split(scope);
    if scope.len() > limits::SUBJECT_BYTES_MAX {
        Err(invalid_subject(scope, &format!("Use at most {} bytes.", limits::SUBJECT_BYTES_MAX)))
    } else if scope.contains(char::is_control) {
        Err(invalid_subject(scope, "Remove its control characters."))
    } else if RESERVED_NAMES.contains(&name) || (context == GLOBAL_CONTEXT && !name.is_empty()) {
        Err(invalid_subject(scope, "The name is reserved; choose another."))
    } else if name.starts_with(":.") || name.starts_with(":*:") {
        Err(invalid_subject(scope, "Name exactly one context, as in ':.team:orders-value'."))
    } else {
        Ok(())
    }
}

/// Checks the name of a subject that is to get a version.
///
/// # Errors
/// 42208.
pub fn check_subject(subject: &str) -> Result<(), RegistryError> {
    check_scope(subject)?;
    if is_context(subject) {
        return Err(invalid_subject(subject, "Add a name after the context."));
    }
    Ok(())
}

/// Shortens a client's text and escapes its control characters, for an error message.
pub fn excerpt(text: &str) -> String {
    let mut shown = String::new();
    for (position, character) in text.chars().enumerate() {
        if position == limits::QUOTED_CHARS_MAX {
            return shown + "...";
        } else if character.is_control() {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

fn invalid_subject(subject: &str, remedy: &str) -> RegistryError {
    let message = format!("The specified subject '{}' is not valid.", excerpt(subject));
    RegistryError::new(code::INVALID_SUBJECT, message).with_advice(remedy)
}
