//! Compares the replicas of a partition with each other (rule `replica-divergence`).
//!
//! Unless the topic is compacted, log dumps must be equal wherever their offset ranges overlap. State hashes
//! must be equal at the same applied index. Each dump is also compared with the records that clients saw.

use std::collections::BTreeMap;

use super::findings::{Explanation, Findings};
use super::gaps::GapContext;
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents};
use super::values::{Values, report_never_sent_value};
use crate::operation::{Call, DumpResult, Isolation, Operation, Record};
use crate::report::Rule;

/// Checks the log dumps and state hashes of one partition.
pub(super) fn check_replicas(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    gaps: &GapContext<'_>,
    values: &mut Values<'_>,
) {
    let mut dumps: Vec<(EventId, &DumpResult)> = gaps
        .partition
        .dumps
        .iter()
        .filter_map(|id| match &history.event(*id).operation {
            Operation::Dump(Call { result: Some(result), .. }) => Some((*id, result)),
            _ => None,
        })
        .collect();
    dumps.sort_by_key(|(_, dump)| dump.log_start);
    if !history.is_compacted(gaps.partition) {
        compare_dumps(findings, gaps.partition, &dumps);
    }
    for (id, dump) in &dumps {
        compare_dump_with_clients(findings, gaps, values, *id, dump);
    }
    compare_state_hashes(findings, history, gaps.partition);
}

/// The union of the overlapping dumps compared so far. It is reset when the next dump starts after `end`.
#[derive(Default)]
struct MergedDumps<'d> {
    records: Vec<(&'d Record, EventId)>,
    end: i64,
    by: Option<EventId>,
}

fn compare_dumps(
    findings: &mut Findings<'_, '_>,
    partition: &PartitionEvents,
    dumps: &[(EventId, &DumpResult)],
) {
    let mut merged = MergedDumps::default();
    for (id, dump) in dumps {
        if dump.log_start > merged.end {
            merged = MergedDumps { records: Vec::new(), end: dump.log_start, by: None };
        }
        let common_end = merged.end.min(dump.hw);
        let begin = merged.records.partition_point(|(record, _)| record.offset < dump.log_start);
        let known = merged.records.get(begin..).unwrap_or(&[]);
        let known =
            known.get(..known.partition_point(|(record, _)| record.offset < common_end)).unwrap_or(&[]);
        let count = dump.records.partition_point(|record| record.offset < common_end);
        let (common, rest) = dump.records.split_at(count);
        if let Some((known, found)) = first_difference(known, common) {
            let by = known.map(|(_, by)| by).or(merged.by).unwrap_or(*id);
            findings.report(Rule::ReplicaDivergence, &partition.key, &[by, *id], || Explanation {
                what: format!(
                    "One replica holds {}, another {}",
                    describe_record(known.map(|(record, _)| record)),
                    describe_record(found)
                ),
                expected: format!("the same records below offset {common_end} on both"),
            });
        }
        if dump.hw > merged.end {
            merged.end = dump.hw;
            merged.records.extend(rest.iter().map(|record| (record, *id)));
            merged.by = Some(*id);
        }
    }
}

type Difference<'d> = (Option<(&'d Record, EventId)>, Option<&'d Record>);

fn first_difference<'d>(known: &[(&'d Record, EventId)], found: &'d [Record]) -> Option<Difference<'d>> {
    let equal = known.iter().zip(found).take_while(|((known, _), found)| *known == *found).count();
    let (known, found) = (known.get(equal).copied(), found.get(equal));
    (known.is_some() || found.is_some()).then_some((known, found))
}

fn describe_record(record: Option<&Record>) -> String {
    record.map_or("no further record".to_owned(), |record| {
        format!("{:?} at offset {}", record.value, record.offset)
    })
}

/// Checks that a dump contains only values that were sent, and every record that clients saw in its offset
/// range.
fn compare_dump_with_clients(
    findings: &mut Findings<'_, '_>,
    gaps: &GapContext<'_>,
    values: &mut Values<'_>,
    id: EventId,
    dump: &DumpResult,
) {
    let mut position = dump.log_start;
    let mut missing = Vec::new();
    for record in &dump.records {
        missing.extend(gaps.required_records_after_log_start(
            values,
            Isolation::ReadUncommitted,
            position,
            record.offset,
        ));
        position = record.offset.saturating_add(1);
        if values.find(&record.value).is_none() {
            report_never_sent_value(findings, gaps.partition, id, record);
        }
        let Some(slot) = values.slot_at(record.offset).filter(|slot| !slot.has_conflict) else { continue };
        let client_value = values.get(slot.value).text;
        if *client_value != record.value {
            findings.report(Rule::InconsistentOffset, &gaps.partition.key, &[slot.reported_by, id], || {
                Explanation {
                    what: format!(
                        "A replica holds {:?} at offset {}, but clients saw {client_value:?}",
                        record.value, record.offset
                    ),
                    expected: "one value per offset, permanently and on every replica".to_owned(),
                }
            });
        }
    }
    missing.extend(gaps.required_records_after_log_start(
        values,
        Isolation::ReadUncommitted,
        position,
        dump.hw,
    ));
    for (offset, value) in missing {
        let value = values.get_mut(value);
        let text = value.text;
        if value.first_read.is_some() {
            findings.report(
                Rule::ReplicaDivergence,
                &gaps.partition.key,
                &[value.offset_reported_by, id],
                || Explanation {
                    what: format!("A replica holds nothing at offset {offset}, but clients saw {text:?}"),
                    expected: format!("{text:?} at offset {offset} on every replica"),
                },
            );
        } else if !std::mem::replace(&mut value.is_reported_lost, true) {
            findings.report(Rule::LostWrite, &gaps.partition.key, &[value.offset_reported_by, id], || Explanation {
                what: format!(
                    "{text:?} was acknowledged at offset {offset}, but a replica past that offset does not have it"
                ),
                expected: format!("{text:?} at offset {offset} on every replica"),
            });
        }
    }
}

fn compare_state_hashes(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
) {
    let mut hashes: BTreeMap<u64, (u64, EventId)> = BTreeMap::new();
    for &id in &partition.states {
        let Operation::State(Call { result: Some(result), .. }) = &history.event(id).operation else {
            continue;
        };
        let (hash, by) = *hashes.entry(result.applied).or_insert((result.hash, id));
        if hash != result.hash {
            findings.report(Rule::ReplicaDivergence, &partition.key, &[by, id], || Explanation {
                what: format!("Two replicas that applied index {} have different states", result.applied),
                expected: "equal states at the same applied index: the state depends only on the log"
                    .to_owned(),
            });
        }
    }
}
