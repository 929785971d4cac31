//! Limits the rate of the log lines that clients can cause.
//!
//! A log statement is limited if it has one of the fields in [`limits::LOG_LINES_PER_WINDOW_MAX`]. Each statement has
//! its own allowance, so a flood of one kind of line does not hide the others. Debug lines are never limited.

use std::collections::HashMap;
use std::fmt;
use std::time::Instant;

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level};

use crate::limits;

/// The recent lines of one node, by statement and name of the limit. The source code bounds the number of both.
#[derive(Debug, Default)]
pub(crate) struct LogRates(Mutex<HashMap<(Identifier, String), Window>>);

#[derive(Debug)]
struct Window {
    start: Instant,
    written: u32,
    /// The lines that were suppressed since the last report, and the message of the first one.
    suppressed: Option<(u64, String)>,
}

impl LogRates {
    /// Counts an event, and returns whether it may be written.
    pub(crate) fn admit(&self, event: &Event<'_>) -> bool {
        let metadata = event.metadata();
        let allowance = limits::LOG_LINES_PER_WINDOW_MAX
            .into_iter()
            .find(|(field, _)| *metadata.level() <= Level::INFO && metadata.fields().field(field).is_some());
        let Some((_, lines_max)) = allowance else { return true };
        let mut limit = LimitName::default();
        event.record(&mut limit);
        let (now, mut windows) = (Instant::now(), self.0.lock());
        let first = Window { start: now, written: 0, suppressed: None };
        let window = windows.entry((metadata.callsite(), limit.0)).or_insert(first);
        if now - window.start >= limits::LOG_RATE_WINDOW {
            (window.start, window.written) = (now, 0);
        }
        if window.written < lines_max {
            window.written += 1;
            return true;
        }
        window.suppressed.get_or_insert_with(|| (0, message_of(event))).0 += 1;
        false
    }

    /// Restores the full allowance of every statement.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Logs how many lines of each statement were suppressed since the previous call.
    pub(crate) fn report_suppressed(&self) {
        let suppressed: Vec<_> =
            self.0.lock().values_mut().filter_map(|window| window.suppressed.take()).collect();
        for (count, message) in suppressed {
            tracing::warn!("{count} similar lines were not logged: {message}");
        }
    }
}

fn message_of(event: &Event<'_>) -> String {
    let mut message = String::new();
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        if field.name() == "message" {
            message = format!("{value:?}");
        }
    });
    message
}

#[derive(Default)]
struct LimitName(String);

impl Visit for LimitName {
    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "limit" {
            value.clone_into(&mut self.0);
        }
    }
}
