//! The checker: a history in, a verdict out.
//!
//! One pass sorts the events by time and parts them by partition; then each rule's module judges one partition after
//! the other in linear-log time. Only the real-time order counts, and what nobody knows may have happened or not: a
//! history is accused only of what no broker that keeps its promises can have done.

mod codes;
mod cycles;
mod describe;
mod ends;
mod findings;
mod floors;
mod gaps;
mod groups;
mod hash;
mod order;
mod polls;
mod registers;
mod replicas;
mod subjects;
mod topics;
mod transactions;
mod values;
mod zombies;

pub use describe::describe;
pub(crate) use describe::{describe_request, describe_response};

use crate::event::History;
use crate::operation::Operation;
use crate::report::{CheckReport, Statistics};
use cycles::Dependencies;
use findings::Findings;
use floors::Floors;
use gaps::Gaps;
use subjects::{KeyEvents, Subjects};
use transactions::Transactions;
use values::{Fate, Values, fate};

/// Judges a history by all rules.
pub fn check(history: &History) -> CheckReport {
    let subjects = Subjects::new(history);
    let mut findings = Findings::new(&subjects);
    let mut transactions = Transactions::new(&subjects);
    let mut dependencies = Dependencies::new(&subjects, &transactions);
    // What readers were shown of a transaction in one partition counts in the others: values of all partitions first.
    let mut values: Vec<Values<'_>> = Vec::new();
    for key in &subjects.partitions {
        values.push(Values::new(&mut findings, &subjects, &mut transactions, key));
    }
    for (key, values) in subjects.partitions.iter().zip(&mut values) {
        check_partition(&mut findings, &subjects, &transactions, &mut dependencies, key, values);
    }
    codes::check_codes_and_latency(&mut findings, &subjects);
    topics::check_metadata(&mut findings, &subjects);
    zombies::check_zombies(&mut findings, &subjects);
    dependencies.check_cycles(&mut findings, &subjects, &transactions);
    findings.into_report(statistics(history, &subjects))
}

fn check_partition(
    findings: &mut Findings<'_, '_>,
    subjects: &Subjects<'_>,
    transactions: &Transactions,
    dependencies: &mut Dependencies,
    key: &KeyEvents,
    values: &mut Values<'_>,
) {
    let floors = Floors::new(subjects, transactions, key, values);
    let gaps = Gaps::new(subjects, transactions, key, &floors);
    ends::check_end_offsets(findings, subjects, key, values, &floors);
    gaps::check_gaps(findings, subjects, &gaps, values);
    polls::check_polls(findings, subjects, &gaps, values);
    order::check_send_order(findings, subjects, key, values, &floors);
    replicas::check_replicas(findings, subjects, &gaps, values);
    codes::check_partition_errors(findings, subjects, key, &floors);
    groups::check_groups(findings, subjects, transactions, key);
    for fetch in subjects.successful_fetches(key) {
        dependencies.take(transactions, values, &fetch);
    }
}

fn statistics(history: &History, subjects: &Subjects<'_>) -> Statistics {
    let mut statistics = Statistics {
        events: history.events.len() as u64,
        partitions: subjects.partitions.len() as u64,
        has_final_phase: subjects.final_phase_ns.is_some(),
        ..Statistics::default()
    };
    for event in &history.events {
        match &event.operation {
            Operation::Send(call) => match fate(event, &call.args) {
                Fate::Acknowledged => statistics.sends_acknowledged += 1,
                Fate::Failed => statistics.sends_failed += 1,
                Fate::Provisional | Fate::Unknown => statistics.sends_unknown += 1,
            },
            Operation::Fetch(call) if event.is_ok() => {
                statistics.fetches_succeeded += 1;
                statistics.records_read +=
                    call.result.as_ref().map_or(0, |result| result.records.len() as u64);
            }
            Operation::Fetch(_) => statistics.fetches_failed += 1,
            Operation::List(_) if event.is_ok() => statistics.ends_listed += 1,
            Operation::Fault(_) => statistics.faults += 1,
            _ => {}
        }
    }
    statistics
}
