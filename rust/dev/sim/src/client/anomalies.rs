//! Runs the history checker with its strictest options, and turns its anomalies into findings.

use chronik_history::{Anomaly, Call, CheckOptions, Event, History, Operation, Rule, check_with};

use super::observations::Observations;
use crate::finding::{Fact, Finding};

/// All anomalies are kept, so that those of a known fault cannot displace any other.
const OPTIONS: CheckOptions =
    CheckOptions { requires_all_watermarks: true, anomalies_kept_per_rule: usize::MAX };

impl Observations {
    /// Checks a history whose events are numbered by their position.
    pub(crate) fn check_history(&self, history: &History) -> Vec<Finding> {
        let to_finding = |anomaly: Anomaly| {
            let events: Vec<&Event> =
                anomaly.events.iter().map(|number| &history.events[*number as usize]).collect();
            if anomaly.rule == Rule::Duplicate && self.is_retry_after_expiry(history, &events) {
                return None;
            }
            let facts = events.last().map(|event| self.facts_of_fetch(event)).unwrap_or_default();
            Some(Finding::new(anomaly.rule.name(), anomaly.explanation).with_facts(facts))
        };
        let mut findings: Vec<_> =
            check_with(history, OPTIONS).anomalies.into_iter().filter_map(to_finding).collect();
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

    fn facts_of_fetch(&self, event: &Event) -> Vec<Fact> {
        let Operation::Fetch(Call { args, result: Some(result) }) = &event.operation else {
            return Vec::new();
        };
        let is_empty = event.is_ok() && result.records.is_empty();
        let watermarks = [result.hw, result.lso, result.log_start];
        let facts = [
            (Fact::RedirectWithoutWatermarks, result.preferred.is_some() && watermarks == [Some(-1); 3]),
            (Fact::BelowReportedEnd, result.hw > Some(args.offset)),
            (Fact::WaitedForMemory, self.fetches_without_memory.borrow().contains(&event.invoked_ns)),
        ];
        facts.into_iter().filter_map(|(fact, holds)| (is_empty && holds).then_some(fact)).collect()
    }
}
