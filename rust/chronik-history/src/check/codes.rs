//! Checks the error code and the latency of each response (rules `wrong-code` and `late-answer`).

use std::collections::BTreeMap;

use super::bounds::OffsetBounds;
use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents};
use crate::event::{Event, Status};
use crate::operation::{Call, EARLIEST, FetchResult, LATEST, Operation};
use crate::report::Rule;
use crate::text::Text;

/// Grace period added to an operation's `bound_ms`, to allow for scheduling and network delays.
const LATE_TOLERANCE_NS: u64 = 1_000_000_000;

/// `OFFSET_OUT_OF_RANGE`.
const OUT_OF_RANGE: i16 = 1;
/// `UNKNOWN_TOPIC_OR_PARTITION` and `UNKNOWN_TOPIC_ID`.
const UNKNOWN_TOPIC: [i16; 2] = [3, 100];

/// Returns the error codes that a response to this operation may contain.
///
/// The lists exclude codes that the major clients do not expect from the API and would treat as fatal. A
/// broker must not report its own faults as `CORRUPT_MESSAGE` (2) or `INCONSISTENT_TOPIC_ID` (103), so 2 is
/// allowed only for Produce and 103 is never allowed.
fn allowed_error_codes(operation: &Operation) -> &'static [i16] {
    match operation {
        Operation::Send(_) => &[
            2, 3, 6, 7, 10, 17, 18, 19, 20, 21, 29, 32, 45, 46, 47, 48, 49, 51, 53, 56, 59, 76, 87, 90, 100,
            120,
        ],
        Operation::Fetch(_) => &[1, 3, 6, 9, 29, 56, 70, 71, 74, 75, 78, 100, 106],
        Operation::List(_) | Operation::EpochEnd(_) => &[3, 5, 6, 9, 29, 56, 74, 75, 78, 100],
        Operation::Create(_) | Operation::Delete(_) => {
            &[3, 5, 7, 17, 29, 31, 36, 37, 38, 39, 40, 41, 42, 44, 73, 89, 100]
        }
        Operation::Meta(_) => &[3, 5, 17, 29, 31, 100],
        Operation::Init(_) => &[7, 14, 15, 16, 29, 31, 42, 47, 48, 49, 50, 51, 53, 89, 90],
        Operation::End(_) => &[7, 14, 15, 16, 29, 47, 48, 49, 51, 53, 59, 90, 120],
        Operation::Join(_) => &[7, 14, 15, 16, 22, 23, 24, 25, 26, 27, 29, 30, 69, 79, 81, 82, 84, 110, 113],
        Operation::TxnOffsetCommit(_) | Operation::Commit(_) => &[
            3, 7, 12, 14, 15, 16, 22, 24, 25, 27, 28, 29, 30, 42, 47, 48, 49, 51, 53, 69, 82, 90, 100, 110,
            113, 120,
        ],
        Operation::OffsetFetch(_) => &[3, 14, 15, 16, 24, 25, 29, 30, 69, 82, 88, 100, 110, 113],
        _ => &[],
    }
}

/// Checks the error code and the latency of every response, without comparing it with other responses.
pub(super) fn check_codes_and_latency(findings: &mut Findings<'_, '_>, history: &IndexedHistory<'_>) {
    let pauses = collect_pauses(history);
    for &id in &history.in_order {
        let event = history.event(id);
        check_error_code(findings, id, event);
        check_latency(findings, id, event, &pauses);
    }
}

fn check_error_code(findings: &mut Findings<'_, '_>, id: EventId, event: &Event) {
    if event.error != 0 && !allowed_error_codes(&event.operation).contains(&event.error) {
        findings.report(Rule::WrongCode, &event.key, &[id], || Explanation {
            what: format!("A {} request returned error {}", event.operation.name(), event.error),
            expected: format!("one of {:?}, which clients can handle", allowed_error_codes(&event.operation)),
        });
        return;
    }
    match &event.operation {
        Operation::Fetch(Call { result: Some(result), .. }) => check_watermarks(findings, id, event, result),
        Operation::List(Call { args, result: Some(result) })
            if event.is_ok() && [LATEST, EARLIEST].contains(&args.timestamp) && result.offset < 0 =>
        {
            findings.report(Rule::WrongCode, &event.key, &[id], || Explanation {
                what: format!("A request for the log start or end offset succeeded with {}", result.offset),
                expected: "an offset, or an error".to_owned(),
            });
        }
        _ => {}
    }
}

fn check_watermarks(findings: &mut Findings<'_, '_>, id: EventId, event: &Event, result: &FetchResult) {
    let watermarks = || [result.hw, result.lso, result.log_start].into_iter().flatten();
    let has_watermarks = watermarks().any(|offset| offset != -1);
    if event.error != 0 && (has_watermarks || !result.records.is_empty()) {
        findings.report(Rule::WrongCode, &event.key, &[id], || Explanation {
            what: format!("Error {} was returned with watermarks or records", event.error),
            expected: "HW, LSO and log start of -1 and no records: some clients use them despite the error"
                .to_owned(),
        });
    }
    if event.is_ok() && watermarks().any(|offset| offset < 0) {
        findings.report(Rule::WrongCode, &event.key, &[id], || Explanation {
            what: "A fetch succeeded with a watermark of -1".to_owned(),
            expected: "an error, or the HW, LSO and log start: some clients take -1 for the end of the log"
                .to_owned(),
        });
    }
}

/// The start and end times, in nanoseconds, of the intervals during which each node was paused, by node id.
type Pauses = BTreeMap<i32, Vec<(u64, u64)>>;

fn collect_pauses(history: &IndexedHistory<'_>) -> Pauses {
    let mut pauses = Pauses::new();
    for &id in &history.in_order {
        let event = history.event(id);
        let Operation::Fault(call) = &event.operation else { continue };
        for node in &call.args.paused {
            pauses.entry(*node).or_default().push((event.invoked_ns, event.returned_ns.unwrap_or(u64::MAX)));
        }
    }
    pauses
}

fn check_latency(findings: &mut Findings<'_, '_>, id: EventId, event: &Event, pauses: &Pauses) {
    let (Some(bound_ms), Some(returned_ns)) = (event.operation.latency_bound_ms(), event.returned_ns) else {
        return;
    };
    let elapsed_ns = returned_ns.saturating_sub(event.invoked_ns);
    let bound_ns = bound_ms.saturating_mul(1_000_000).saturating_add(LATE_TOLERANCE_NS);
    if event.status == Status::Info || elapsed_ns <= bound_ns {
        return;
    }
    let paused_ns: u64 = event
        .node
        .and_then(|node| pauses.get(&node))
        .into_iter()
        .flatten()
        .map(|(from, to)| to.min(&returned_ns).saturating_sub(*from.max(&event.invoked_ns)))
        .fold(0, u64::saturating_add);
    if elapsed_ns <= bound_ns.saturating_add(paused_ns) {
        return;
    }
    findings.report(Rule::LateAnswer, &event.key, &[id], || Explanation {
        what: format!("A {} request returned after {} ms", event.operation.name(), elapsed_ns / 1_000_000),
        expected: format!("a response or an error within {bound_ms} ms plus a grace period of 1000 ms"),
    });
}

/// Checks that the out-of-range and unknown-topic errors of one partition were true when they were returned.
pub(super) fn check_partition_errors(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    bounds: &OffsetBounds,
) {
    for &id in &partition.fetches {
        let event = history.event(id);
        if let (OUT_OF_RANGE, Operation::Fetch(call)) = (event.error, &event.operation) {
            check_out_of_range_error(findings, partition, bounds, id, event, call.args.offset);
        }
    }
    let Some((served_ns, served_by)) = first_successful_response(history, partition) else { return };
    let deleted_ns = history
        .deleted
        .get(partition.topic_id())
        .map_or(u64::MAX, |delete| history.event(*delete).invoked_ns);
    for &id in
        partition.sends.iter().chain(&partition.fetches).chain(&partition.lists).chain(&partition.epoch_ends)
    {
        let event = history.event(id);
        let is_known_to_exist = served_ns < event.invoked_ns && history.returned_ns(id) < deleted_ns;
        if UNKNOWN_TOPIC.contains(&event.error) && is_known_to_exist {
            findings.report(Rule::WrongCode, &partition.key, &[served_by, id], || Explanation {
                what: format!(
                    "Error {} reports that the partition does not exist, but it had been served before",
                    event.error
                ),
                expected: "error 6, or for ListOffsets 5, until the metadata is known to be current"
                    .to_owned(),
            });
        }
    }
}

/// Reports an `OFFSET_OUT_OF_RANGE` error for an offset that was provably in range. The error makes a
/// consumer reset its position, so a broker may return it only if it is true.
fn check_out_of_range_error(
    findings: &mut Findings<'_, '_>,
    partition: &PartitionEvents,
    bounds: &OffsetBounds,
    id: EventId,
    event: &Event,
    offset: i64,
) {
    let Some(returned_ns) = event.returned_ns else { return };
    let Some(end) = bounds.hw_proved_before(event.invoked_ns).filter(|end| end.number >= offset) else {
        return;
    };
    let Some(start) = bounds.readable.min_after(returned_ns).filter(|start| start.number <= offset) else {
        return;
    };
    findings.report(Rule::WrongCode, &partition.key, &[end.event, id, start.event], || Explanation {
        what: format!(
            "Offset {offset} was reported as out of range, but end offset {} was confirmed and the log start was {} \
             or lower even after the request",
            end.number, start.number
        ),
        expected: "the records, or error 78 or 6 if the replica is behind".to_owned(),
    });
}

/// Returns the time and the event of the earliest successful response, which proves that the partition
/// exists.
fn first_successful_response(
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
) -> Option<(u64, EventId)> {
    partition
        .sends
        .iter()
        .chain(&partition.fetches)
        .chain(&partition.lists)
        .filter(|id| history.event(**id).is_ok())
        .map(|id| (history.returned_ns(*id), *id))
        .min()
}

/// Returns the key for anomalies that do not belong to a partition.
pub(super) fn empty_key() -> Text {
    Text::default()
}
