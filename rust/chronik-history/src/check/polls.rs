//! What one reader gets in a row: ascending offsets within an answer, and, after an assignment, no gap and no
//! repetition from answer to answer.

use std::collections::BTreeMap;

use super::findings::{Explanation, Findings};
use super::gaps::Gaps;
use super::subjects::{EventId, Subjects, SuccessfulFetch};
use super::values::Values;
use crate::operation::Operation;
use crate::report::Rule;

/// Judges the order in which one partition's records reach their readers.
pub(super) fn check_polls(
    findings: &mut Findings<'_, '_>,
    subjects: &Subjects<'_>,
    gaps: &Gaps<'_>,
    values: &Values<'_>,
) {
    for fetch in subjects.successful_fetches(gaps.key) {
        check_offsets_ascend(findings, gaps, &fetch);
    }
    check_consumer_positions(findings, subjects, gaps, values);
}

fn check_offsets_ascend(findings: &mut Findings<'_, '_>, gaps: &Gaps<'_>, fetch: &SuccessfulFetch<'_>) {
    let mut least = fetch.args.offset;
    for record in &fetch.result.records {
        if record.offset < least {
            findings.accuse(Rule::NonmonotonicPoll, &gaps.key.key, &[fetch.id], || Explanation {
                what: format!(
                    "A response contains offset {}, but the next offset must be at least {least}",
                    record.offset
                ),
                expected: "ascending offsets, starting at the requested offset".to_owned(),
            });
            return;
        }
        least = record.offset.saturating_add(1);
    }
}

/// Where an assigned reader stands.
#[derive(Debug, Clone, Copy)]
struct Position {
    offset: i64,
    /// The assignment or answer that brought it there, and when that was over.
    by: EventId,
    since_ns: u64,
}

fn check_consumer_positions(
    findings: &mut Findings<'_, '_>,
    subjects: &Subjects<'_>,
    gaps: &Gaps<'_>,
    values: &Values<'_>,
) {
    if gaps.key.assigns.is_empty() {
        return;
    }
    let mut steps: Vec<EventId> = gaps.key.assigns.iter().chain(&gaps.key.fetches).copied().collect();
    steps.sort_by_key(|id| (subjects.event(*id).invoked_ns, subjects.event(*id).number));
    let mut positions: BTreeMap<(&str, &str), Position> = BTreeMap::new();
    for id in steps {
        let event = subjects.event(id);
        let reader = (event.process.as_str(), event.client.as_str());
        if let Operation::Assign(call) = &event.operation {
            let since_ns = event.returned_ns.unwrap_or(event.invoked_ns);
            match call.args.position {
                Some(offset) => drop(positions.insert(reader, Position { offset, by: id, since_ns })),
                None => drop(positions.remove(&reader)),
            }
            continue;
        }
        let (Some(fetch), Some(position)) = (subjects.successful_fetch(id), positions.get_mut(&reader))
        else {
            continue;
        };
        if fetch.is_redirect() {
            continue;
        }
        if event.invoked_ns < position.since_ns {
            // Two fetches at once: nobody can say what comes after what.
            positions.remove(&reader);
            continue;
        }
        check_fetch_offset(findings, gaps, values, *position, &fetch);
        *position = Position { offset: fetch.next_offset(), by: id, since_ns: fetch.returned_ns };
    }
}

fn check_fetch_offset(
    findings: &mut Findings<'_, '_>,
    gaps: &Gaps<'_>,
    values: &Values<'_>,
    position: Position,
    fetch: &SuccessfulFetch<'_>,
) {
    let (expected, requested) = (position.offset, fetch.args.offset);
    if requested < expected {
        findings.accuse(Rule::NonmonotonicPoll, &gaps.key.key, &[position.by, fetch.id], || Explanation {
            what: format!("A consumer at position {expected} moved back to {requested}"),
            expected: format!("a fetch from {expected}, or a new assignment"),
        });
    } else if let Some((offset, id)) =
        gaps.visible_from_start(values, fetch.args.isolation, expected, requested).next()
    {
        let text = values.get(id).text;
        findings.accuse(Rule::PollSkip, &gaps.key.key, &[position.by, fetch.id], || Explanation {
            what: format!(
                "A consumer at position {expected} continued at {requested} and skipped {text:?} at offset {offset}"
            ),
            expected: format!("a fetch from {expected}, or a new assignment"),
        });
    }
}
