//! The violations that a schedule reports.

use std::cell::RefCell;

/// Maximum number of findings that are kept for one rule. Later ones are usually consequences of the first.
const FINDINGS_PER_RULE_MAX: usize = 5;

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the rule: one of the history checker's, or "invariant", "complaint" (detected by a client),
    /// "endless-request", "memory", "stale-table", "liveness", "convergence", "divergence" or "panic".
    pub rule: String,
    /// A description of what was observed and what was expected.
    pub text: String,
}

impl Finding {
    pub(crate) fn new(rule: &str, text: impl Into<String>) -> Finding {
        Finding { rule: rule.to_owned(), text: text.into() }
    }
}

/// The findings of the checks that run during a schedule.
#[derive(Default)]
pub(crate) struct Findings(RefCell<Vec<Finding>>);

impl Findings {
    pub(crate) fn report(&self, rule: &str, text: String) {
        let mut findings = self.0.borrow_mut();
        if findings.iter().filter(|finding| finding.rule == rule).count() < FINDINGS_PER_RULE_MAX {
            findings.push(Finding::new(rule, text));
        }
    }

    pub(crate) fn take(&self) -> Vec<Finding> {
        self.0.take()
    }
}
