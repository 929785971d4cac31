//! The consistency checker, which takes a history and returns a report of its anomalies.
//!
//! The events are first sorted by time and grouped by partition. The submodules then check their rules, most
//! of them one partition at a time and in O(n log n) time. The checker relies only on the real-time order of
//! events, and an operation with an unknown outcome may or may not have taken effect. It reports an anomaly
//! only if no correct broker could have produced the history.

mod bounds;
mod codes;
mod continuations;
mod cycles;
mod describe;
mod end_offsets;
mod findings;
mod gaps;
mod groups;
mod indexed_history;
mod order;
mod polls;
mod registers;
mod replicas;
mod topics;
mod transactions;
mod values;
mod zombies;

pub use describe::describe;
pub(crate) use describe::{describe_request, describe_response};

use crate::event::History;
use crate::limits::{ANOMALIES_KEPT_PER_RULE, CONTINUATION_SLACK_NS};
use crate::operation::Operation;
use crate::report::{CheckReport, Statistics};
use bounds::OffsetBounds;
use cycles::Dependencies;
use findings::Findings;
use gaps::GapContext;
use indexed_history::{IndexedHistory, PartitionEvents};
use transactions::Transactions;
use values::{SendOutcome, Values, send_outcome};

/// The options of [`check_with`].
#[derive(Clone, Copy, Debug)]
pub struct CheckOptions {
    /// Maximum number of anomalies of each rule that the report stores.
    pub anomalies_kept_per_rule: usize,
    /// How much older than two round trips the watermarks of a continuing fetch may be, on the history's clock.
    pub continuation_slack_ns: u64,
}

impl Default for CheckOptions {
    fn default() -> Self {
        Self {
            anomalies_kept_per_rule: ANOMALIES_KEPT_PER_RULE,
            continuation_slack_ns: CONTINUATION_SLACK_NS,
        }
    }
}

/// Checks a history against all rules, with the default options.
pub fn check(history: &History) -> CheckReport {
    check_with(history, CheckOptions::default())
}

/// Checks a history against all rules.
pub fn check_with(history: &History, options: CheckOptions) -> CheckReport {
    let mut indexed = IndexedHistory::new(history);
    let date = |partition| {
        continuations::date_continuing_fetches(&indexed, partition, options.continuation_slack_ns)
    };
    indexed.continuing = indexed.partitions.iter().flat_map(date).collect();
    let mut findings = Findings::new(&indexed, options.anomalies_kept_per_rule);
    let mut transactions = Transactions::new(&indexed);
    let mut dependencies = Dependencies::new(&indexed, &transactions);
    // Index the values of all partitions first: if a reader saw a transaction's record in one partition, the
    // transaction must be visible in the others too.
    let mut values: Vec<Values<'_>> = Vec::new();
    for partition in &indexed.partitions {
        values.push(Values::new(&mut findings, &indexed, &mut transactions, partition));
    }
    for (partition, values) in indexed.partitions.iter().zip(&mut values) {
        check_partition(&mut findings, &indexed, &transactions, &mut dependencies, partition, values);
    }
    codes::check_codes_and_latency(&mut findings, &indexed);
    topics::check_metadata(&mut findings, &indexed);
    zombies::check_zombies(&mut findings, &indexed);
    dependencies.check_cycles(&mut findings, &indexed, &transactions);
    findings.into_report(collect_statistics(history, &indexed))
}

fn check_partition(
    findings: &mut Findings<'_, '_>,
    indexed: &IndexedHistory<'_>,
    transactions: &Transactions,
    dependencies: &mut Dependencies,
    partition: &PartitionEvents,
    values: &mut Values<'_>,
) {
    let bounds = OffsetBounds::new(indexed, transactions, partition, values);
    let gaps = GapContext::new(indexed, transactions, partition, &bounds);
    end_offsets::check_end_offsets(findings, indexed, partition, values, &bounds);
    gaps::check_gaps(findings, indexed, &gaps, values);
    polls::check_polls(findings, indexed, &gaps, values);
    order::check_send_order(findings, indexed, partition, values, &bounds);
    replicas::check_replicas(findings, indexed, &gaps, values);
    codes::check_partition_errors(findings, indexed, partition, &bounds);
    groups::check_groups(findings, indexed, transactions, partition);
    for fetch in indexed.successful_fetches(partition) {
        dependencies.add_fetch(transactions, values, &fetch);
    }
}

fn collect_statistics(history: &History, indexed: &IndexedHistory<'_>) -> Statistics {
    let mut statistics = Statistics {
        events: history.events.len() as u64,
        partitions: indexed.partitions.len() as u64,
        has_final_phase: indexed.final_phase_ns.is_some(),
        ..Statistics::default()
    };
    for event in &history.events {
        match &event.operation {
            Operation::Send(call) => match send_outcome(event, &call.args) {
                SendOutcome::Acknowledged => statistics.sends_acknowledged += 1,
                SendOutcome::Failed => statistics.sends_failed += 1,
                SendOutcome::Provisional | SendOutcome::Unknown => statistics.sends_unknown += 1,
            },
            Operation::Fetch(call) if event.is_ok() => {
                statistics.fetches_succeeded += 1;
                statistics.records_read +=
                    call.result.as_ref().map_or(0, |result| result.records.len() as u64);
            }
            Operation::Fetch(_) => statistics.fetches_failed += 1,
            Operation::List(_) if event.is_ok() => statistics.list_offsets_succeeded += 1,
            Operation::Fault(_) => statistics.faults += 1,
            _ => {}
        }
    }
    statistics
}
