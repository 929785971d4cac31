//! Runs the history checker and turns its anomalies into findings.

use chronik_history::{Anomaly, CheckOptions, Event, History, Operation, Rule, check_with};

use super::observations::Observations;
use crate::finding::Finding;

impl Observations {
    /// Checks a history whose events are numbered by their position.
    pub(crate) fn check_history(&self, history: &History) -> Vec<Finding> {
        let to_finding = |anomaly: Anomaly| {
            let events: Vec<&Event> =
                anomaly.events.iter().map(|number| &history.events[*number as usize]).collect();
            if anomaly.rule == Rule::Duplicate && self.is_retry_after_expiry(history, &events) {
                return None;
            }
            Some(Finding::new(anomaly.rule.name(), anomaly.explanation))
        };
        let options = CheckOptions {
            // All anomalies are kept, so that excused ones cannot displace any other.
            anomalies_kept_per_rule: usize::MAX,
            continuation_slack_ns: self.on_slowest_clock(CheckOptions::default().continuation_slack_ns),
        };
        let mut findings: Vec<_> =
            check_with(history, options).anomalies.into_iter().filter_map(to_finding).collect();
        findings.extend(self.deliveries.borrow().check(history, self.share_delivery_limit));
        findings
    }

    /// Whether a duplicate was sent more than once, and its producer ID may have expired between the two copies (P6).
    /// `events` are the first attempt and the responses that reported the copies.
    fn is_retry_after_expiry(&self, history: &History, events: &[&Event]) -> bool {
        let Some(Event { operation: Operation::Send(first), invoked_ns, .. }) = events.first() else {
            return false;
        };
        let is_attempt = |event: &&Event| match &event.operation {
            Operation::Send(call) => call.args.values == first.args.values,
            _ => false,
        };
        let reported_ns = events.iter().filter_map(|event| event.returned_ns).max().unwrap_or(*invoked_ns);
        self.may_expire_within((reported_ns - invoked_ns) / 1_000_000)
            && history.events.iter().filter(is_attempt).count() > 1
    }
}
