//! The combined effect of all rules on one request.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;

use super::delay::{Delays, Removal};
use super::rule::{InterceptionAction, InterceptionRule};

/// The faults to inject into one request. The default is none.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    pub(crate) delays: Delays,
    pub(crate) response_delays: Delays,
    /// How long holders have kept the request waiting.
    pub(crate) held_ms: u64,
    /// The errors to inject, in the order in which their rules were added.
    errors: Vec<InjectedError>,
    /// Whether the connection is closed instead of sending a response.
    pub(crate) closes_connection: bool,
    /// The error code of the oldest rule that rejects a request to the Schema Registry.
    pub(super) registry_rejection: Option<u32>,
    /// The error code of the oldest rule that fails such a request after serving it.
    pub(super) registry_error_after_serving: Option<u32>,
}

/// An error that a test puts into a response.
#[derive(Debug)]
pub struct InjectedError {
    /// The error.
    pub code: ErrorCode,
    /// Whether the request is served before it fails.
    pub is_after_serving: bool,
    /// The only topic that gets the error, if the request can fail in parts.
    pub topic: Option<String>,
    /// The only partition that gets the error, if the request can fail in parts.
    pub partition: Option<i32>,
}

impl Faults {
    /// Adds the faults of a rule. Its error is limited to the `selected` partitions, if there are any.
    pub(super) fn add_from_rule(
        &mut self,
        rule: &InterceptionRule,
        removal: &Arc<Removal>,
        selected: &[(String, i32)],
    ) {
        let delays = if rule.delays_response { &mut self.response_delays } else { &mut self.delays };
        delays.add(rule.delay_ms, removal);
        let (code, is_after_serving) = match rule.action {
            InterceptionAction::Serve => return,
            InterceptionAction::DropResponse | InterceptionAction::Close => {
                self.closes_connection = true;
                return;
            }
            InterceptionAction::RejectRegistry(code) => {
                self.registry_rejection.get_or_insert(code);
                return;
            }
            InterceptionAction::FailRegistryAfterServing(code) => {
                self.registry_error_after_serving.get_or_insert(code);
                return;
            }
            InterceptionAction::Reject(code) => (code, false),
            InterceptionAction::FailAfterServing(code) => (code, true),
        };
        let mut add =
            |topic, partition| self.add_error(InjectedError { code, is_after_serving, topic, partition });
        if selected.is_empty() {
            add(rule.topic.clone(), rule.partition);
        }
        for (topic, partition) in selected {
            add(Some(topic.clone()), Some(*partition));
        }
    }

    pub(crate) fn add_error(&mut self, error: InjectedError) {
        self.errors.push(error);
    }

    /// Returns for how many milliseconds rules and holders delay the request.
    pub(crate) fn total_delay_ms(&self) -> u64 {
        self.delays.total_ms() + self.held_ms
    }

    /// Whether any part of the request gets an error.
    pub(crate) fn has_errors(&self) -> bool {
        !self.errors.is_empty()
    }

    /// Whether a topic, or one partition of it, must not be served.
    pub(crate) fn rejects(&self, topic: &str, partition: Option<i32>) -> bool {
        self.errors_of(topic, partition).any(|error| !error.is_after_serving)
    }

    /// Returns the error that the response carries for a topic, or for one partition of it.
    pub(crate) fn error_for(&self, topic: &str, partition: Option<i32>) -> Option<ErrorCode> {
        prevailing_error(self.errors_of(topic, partition))
    }

    /// Returns the error for a request that can only fail as a whole.
    pub(crate) fn whole_request_error(&self) -> Option<ErrorCode> {
        prevailing_error(self.errors.iter())
    }

    pub(crate) fn has_rejection(&self) -> bool {
        self.errors.iter().any(|error| !error.is_after_serving)
    }

    pub(crate) fn has_error_after_serving(&self) -> bool {
        self.errors.iter().any(|error| error.is_after_serving)
    }

    fn errors_of(&self, topic: &str, partition: Option<i32>) -> impl Iterator<Item = &InjectedError> {
        self.errors.iter().filter(move |error| {
            error.topic.as_deref().is_none_or(|name| name == topic)
                && (error.partition.is_none() || error.partition == partition)
        })
    }
}

/// Returns the rejection of the oldest rule, or else the oldest error that is injected after serving.
/// Rejections take precedence because a rejected request is never served.
fn prevailing_error<'a>(errors: impl Iterator<Item = &'a InjectedError>) -> Option<ErrorCode> {
    errors.min_by_key(|error| error.is_after_serving).map(|error| error.code)
}
