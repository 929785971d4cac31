//! The checker: a history in, a verdict out.
//!
//! One pass sorts the events by time and parts them by partition; then each rule's module judges one partition after
//! the other in linear-log time. Only the real-time order counts, and what nobody knows may have happened or not: a
//! history is accused only of what no broker that keeps its promises can have done.

mod bounds;
mod codes;
mod cycles;
mod describe;
mod end_offsets;
mod findings;
mod gaps;
mod groups;
mod hash;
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
use crate::operation::Operation;
use crate::report::{CheckReport, Statistics};
use bounds::OffsetBounds;
use cycles::Dependencies;
use findings::Findings;
use gaps::GapContext;
use indexed_history::{IndexedHistory, PartitionEvents};
use transactions::Transactions;
use values::{SendOutcome, Values, send_outcome};

/// Judges a history by all rules.
pub fn check(history: &History) -> CheckReport {
    let indexed = IndexedHistory::new(history);
    let mut findings = Findings::new(&indexed);
    let mut transactions = Transactions::new(&indexed);
    let mut dependencies = Dependencies::new(&indexed, &transactions);
    // What readers were shown of a transaction in one partition counts in the others: values of all partitions first.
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
