//! Checks the sequence of records that one consumer receives (rules `nonmonotonic-poll` and `poll-skip`).
//!
//! The offsets within a response must ascend. After an `assign` event, each fetch of that consumer must
//! continue where the previous one ended, without skipping or repeating records.

use std::collections::BTreeMap;

use super::findings::{Explanation, Findings};
use super::gaps::GapContext;
use super::indexed_history::{EventId, IndexedHistory, SuccessfulFetch};
use super::values::Values;
use crate::operation::Operation;
use crate::report::Rule;

/// Checks the order in which consumers received the records of one partition.
pub(super) fn check_polls(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    gaps: &GapContext<'_>,
    values: &Values<'_>,
) {
    for fetch in history.successful_fetches(gaps.partition) {
        check_offsets_ascend(findings, gaps, &fetch);
    }
    check_consumer_positions(findings, history, gaps, values);
}

fn check_offsets_ascend(findings: &mut Findings<'_, '_>, gaps: &GapContext<'_>, fetch: &SuccessfulFetch<'_>) {
    let mut min_offset = fetch.args.offset;
    for record in &fetch.result.records {
        if record.offset < min_offset {
            findings.report(Rule::NonmonotonicPoll, &gaps.partition.key, &[fetch.id], || Explanation {
                what: format!(
                    "A response contains offset {}, but the next offset must be at least {min_offset}",
                    record.offset
                ),
                expected: "ascending offsets, starting at the requested offset".to_owned(),
            });
            return;
        }
        min_offset = record.offset.saturating_add(1);
    }
}

/// The offset from which a consumer must fetch next.
#[derive(Debug, Clone, Copy)]
struct ConsumerPosition {
    offset: i64,
    /// The assignment or fetch that set this position. It returned at `since_ns`.
    by: EventId,
    since_ns: u64,
}

fn check_consumer_positions(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    gaps: &GapContext<'_>,
    values: &Values<'_>,
) {
    if gaps.partition.assigns.is_empty() {
        return;
    }
    let mut steps: Vec<EventId> =
        gaps.partition.assigns.iter().chain(&gaps.partition.fetches).copied().collect();
    steps.sort_by_key(|id| (history.event(*id).invoked_ns, history.event(*id).number));
    let mut positions: BTreeMap<(&str, &str), ConsumerPosition> = BTreeMap::new();
    for id in steps {
        let event = history.event(id);
        let reader = (event.process.as_str(), event.client.as_str());
        if let Operation::Assign(call) = &event.operation {
            let since_ns = event.returned_ns.unwrap_or(event.invoked_ns);
            match call.args.position {
                Some(offset) => drop(positions.insert(reader, ConsumerPosition { offset, by: id, since_ns })),
                None => drop(positions.remove(&reader)),
            }
            continue;
        }
        let (Some(fetch), Some(position)) = (history.successful_fetch(id), positions.get_mut(&reader)) else {
            continue;
        };
        if fetch.is_redirect() {
            continue;
        }
        if event.invoked_ns < position.since_ns {
            // Concurrent fetches have no defined order, so stop tracking this consumer until its next
            // assignment.
            positions.remove(&reader);
            continue;
        }
        check_fetch_offset(findings, gaps, values, *position, &fetch);
        *position = ConsumerPosition { offset: fetch.next_offset(), by: id, since_ns: fetch.returned_ns };
    }
}

fn check_fetch_offset(
    findings: &mut Findings<'_, '_>,
    gaps: &GapContext<'_>,
    values: &Values<'_>,
    position: ConsumerPosition,
    fetch: &SuccessfulFetch<'_>,
) {
    let (expected, requested) = (position.offset, fetch.args.offset);
    if requested < expected {
        findings.report(Rule::NonmonotonicPoll, &gaps.partition.key, &[position.by, fetch.id], || {
            Explanation {
                what: format!("A consumer at position {expected} moved back to {requested}"),
                expected: format!("a fetch from {expected}, or a new assignment"),
            }
        });
    } else if let Some((offset, id)) =
        gaps.required_records_after_log_start(values, fetch.args.isolation, expected, requested).next()
    {
        let text = values.get(id).text;
        findings.report(Rule::PollSkip, &gaps.partition.key, &[position.by, fetch.id], || Explanation {
            what: format!(
                "A consumer at position {expected} continued at {requested} and skipped {text:?} at offset {offset}"
            ),
            expected: format!("a fetch from {expected}, or a new assignment"),
        });
    }
}
