//! Collects the errors, warnings and notes that configuration validation produces.
//!
//! Validation continues after an error, so that the user sees all errors in one run. This module prints
//! nothing.

use std::fmt;

/// One error, warning or note about the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The flag, the environment variable or the `file:line` that caused the finding. Empty if there is no
    /// single cause.
    pub location: String,
    /// One line that states the offending value, what is expected, and the remedy.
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

/// All findings so far. Each list is in the order of discovery.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    /// Problems that prevent the node from starting.
    pub errors: Vec<Finding>,
    /// Likely misconfigurations that do not prevent the node from starting.
    pub warnings: Vec<Finding>,
    /// Settings that are accepted but have no effect.
    pub notes: Vec<Finding>,
}

impl Findings {
    /// Records an error.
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
