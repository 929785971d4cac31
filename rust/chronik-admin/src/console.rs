//! How the commands reach their user.

use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::error::{Error, Result};
use crate::format;

/// The terminal, or the redirected streams, of a command. Any method may end the command with an error.
pub trait Console {
    /// Returns the name of the program, for remedies that name a command.
    fn program(&self) -> &'static str;
    /// Prints the report's JSON if the user has asked for JSON, and otherwise its lines.
    fn print(&self, report: &Report) -> Result;
    /// Prints a message to standard error.
    fn notice(&self, text: &str) -> Result;
    /// Asks for confirmation in a terminal. Without a terminal, the program decides whether to continue.
    fn confirm(&self, prompt: &str) -> Result<bool>;
    /// Whether standard output is a terminal.
    fn is_terminal(&self) -> Result<bool>;
    /// Whether [`Console::show_progress`] has an effect.
    fn can_show_progress(&self) -> Result<bool>;
    /// Draws a progress bar for the bytes that have been copied.
    fn show_progress(&self, done: i64, total: i64) -> Result;
    /// Erases the progress bar, if there is one.
    fn clear_progress(&self) -> Result;
    /// Pauses the command. Ctrl-C must remain effective.
    fn sleep(&self, duration: Duration) -> Result;

    /// Returns the lines of a table that shows the fields `columns` of the objects in `rows`.
    fn format_table(&self, rows: &[Value], columns: &[&str]) -> Result<Vec<String>> {
        Ok(format::json_table(rows, columns))
    }

    /// Returns the message of an error that the command reports without failing. The program may add a remedy.
    fn explain(&self, error: Error) -> Result<String> {
        Ok(error.to_string())
    }
}

/// Output in both of its forms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// One JSON value, or `None` for output that is only for people.
    pub json: Option<String>,
    pub lines: Vec<String>,
}

impl Report {
    pub(crate) fn new(value: &impl Serialize, lines: Vec<String>) -> Report {
        Report { json: Some(serde_json::to_string(value).expect("all keys are strings")), lines }
    }
}
