//! What resolving the configuration found: mistakes that forbid a start, warnings, and notes.
//!
//! All of them are collected, never printed here: a user with three mistakes wants three lines, not three attempts.

use std::fmt;

/// One thing to tell the user: where it stands and what is wrong with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The flag, the variable, or the file with its line; empty if no single place is at fault.
    pub location: String,
    /// One line: the value, what is allowed, the next step.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.location.is_empty() {
            f.write_str(&self.message)
        } else {
            write!(f, "{}: {}", self.location, self.message)
        }
    }
}

/// Everything found so far, in the order in which it was found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    /// Each of them forbids a start.
    pub errors: Vec<Finding>,
    /// The start goes on, but the user probably meant something else.
    pub warnings: Vec<Finding>,
    /// Settings that are accepted but have no effect.
    pub notes: Vec<Finding>,
}

impl Findings {
    /// Records a mistake.
    pub(crate) fn error(&mut self, location: impl Into<String>, message: impl Into<String>) {
        self.errors.push(Finding { location: location.into(), message: message.into() });
    }

    /// Records a warning.
    pub(crate) fn warn(&mut self, location: impl Into<String>, message: impl Into<String>) {
        self.warnings.push(Finding { location: location.into(), message: message.into() });
    }

    /// Records a note.
    pub(crate) fn note(&mut self, location: impl Into<String>, message: impl Into<String>) {
        self.notes.push(Finding { location: location.into(), message: message.into() });
    }
}
