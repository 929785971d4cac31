//! Collects anomalies. All anomalies are counted, but only the first few of each rule are stored with an
//! explanation.

use std::collections::BTreeMap;

use super::describe::describe;
use super::indexed_history::{EventId, IndexedHistory};
use crate::limits::EVENTS_PER_ANOMALY_MAX;
use crate::report::{Anomaly, CheckReport, Rule, Statistics};
use crate::text::Text;

/// The text of an anomaly: what happened and what was expected. Neither sentence ends with a full stop.
#[derive(Debug)]
pub(super) struct Explanation {
    pub(super) what: String,
    pub(super) expected: String,
}

/// The anomalies found so far.
#[derive(Debug)]
pub(super) struct Findings<'s, 'a> {
    history: &'s IndexedHistory<'a>,
    kept: BTreeMap<Rule, Vec<Anomaly>>,
    kept_per_rule: usize,
    counts: BTreeMap<Rule, u64>,
}

impl<'s, 'a> Findings<'s, 'a> {
    pub(super) fn new(history: &'s IndexedHistory<'a>, kept_per_rule: usize) -> Self {
        Self { history, kept: BTreeMap::new(), kept_per_rule, counts: BTreeMap::new() }
    }

    /// Records a violation of `rule`, which `events` prove. Calls `explain` only if the anomaly is stored,
    /// that is, for the first `kept_per_rule` violations of the rule.
    pub(super) fn report(
        &mut self,
        rule: Rule,
        key: &Text,
        events: &[EventId],
        explain: impl FnOnce() -> Explanation,
    ) {
        *self.counts.entry(rule).or_insert(0) += 1;
        let kept = self.kept.entry(rule).or_default();
        if kept.len() >= self.kept_per_rule {
            return;
        }
        let mut events = events.to_vec();
        events.dedup();
        events.truncate(EVENTS_PER_ANOMALY_MAX);
        let Explanation { what, expected } = explain();
        let mut explanation = what;
        explanation.push('.');
        for id in &events {
            explanation.push_str("\n  ");
            explanation.push_str(&describe(self.history.event(*id)));
        }
        explanation.push_str("\nExpected: ");
        explanation.push_str(&expected);
        explanation.push('.');
        let numbers = events.iter().map(|id| self.history.event(*id).number).collect();
        kept.push(Anomaly { rule, key: key.clone(), events: numbers, explanation });
    }

    pub(super) fn into_report(self, statistics: Statistics) -> CheckReport {
        CheckReport {
            anomalies: self.kept.into_values().flatten().collect(),
            counts: self.counts.into_iter().collect(),
            statistics,
        }
    }
}
