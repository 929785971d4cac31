//! The violations that a schedule reports.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

use chronik_wire::error_code::ErrorCode;

/// Maximum number of findings that are kept for one rule. Later ones are usually consequences of the first.
const FINDINGS_PER_RULE_MAX: usize = 5;
/// Maximum number of findings of one rule or known fault in the outcome of a schedule.
const REPORTED_PER_RULE_MAX: usize = 20;

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The name of the rule: one of the history checker's, or "invariant", "complaint" (detected by a client),
    /// "endless-request", "memory", "stale-table", "revoked-access", "deleted-topic",
    /// "liveness", "convergence", "divergence", "panic", or one that
    /// protects applications: "out-of-sequence", "fatal-error", "slow-recovery", "lost-partitions", "stuck-consumer" or
    /// "undelivered".
    pub rule: String,
    /// A description of what was observed and what was expected.
    pub text: String,
    pub(crate) facts: Vec<Fact>,
}

/// A circumstance of a finding, by which `known_faults` distinguishes it from other violations of the same rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    /// The client used a pinned address.
    Pinned,
    /// The client used an ordinary address.
    Ordinary,
    /// The response had this error.
    Error(ErrorCode),
    /// The previous batch of the partition was in flight on the same connection, and got a retriable error.
    BehindFailedBatch,
    /// The log lacks the batch, although the leader has accepted a later one of the producer.
    BatchSkipped,
    /// No batch of the producer had succeeded in the partition yet.
    BeforeFirstSuccess,
    /// The producer had stored nothing in the partition for `producer.id.expiration.ms`.
    ProducerMayHaveExpired,
    /// The producer began a new epoch after OUT_OF_ORDER_SEQUENCE_NUMBER, and sent the batch again.
    ResentAfterSequenceError,
    /// The consumer fetched from the leader in its cached metadata.
    AtFormerLeader,
    /// The consumer fetched from the replica to which it was redirected.
    AtPreferredReplica,
}

impl Finding {
    pub(crate) fn new(rule: &str, text: impl Into<String>) -> Finding {
        Finding { rule: rule.to_owned(), text: text.into(), facts: Vec::new() }
    }

    pub(crate) fn with_facts(self, facts: Vec<Fact>) -> Finding {
        Finding { facts, ..self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.rule, self.text)?;
        if self.facts.is_empty() { Ok(()) } else { write!(out, " {:?}", self.facts) }
    }
}

/// Separates the findings that fail a schedule from those of known faults, and keeps the first ones of each rule or fault.
pub(crate) fn split_off_known(mut findings: Vec<Finding>) -> (Vec<Finding>, Vec<Finding>) {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    findings.retain(|finding| {
        let count = counts.entry((finding.known_fault(), finding.rule.clone())).or_default();
        *count += 1;
        *count <= REPORTED_PER_RULE_MAX
    });
    findings.into_iter().partition(|finding| finding.known_fault().is_none())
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
