//! Checks that offsets match the order in which records were sent (rule `nonmonotonic-send`).
//!
//! - A record that any producer sends after an acknowledgement must have a higher offset than the
//!   acknowledged records.
//! - The records of one batch must have consecutive offsets.
//! - The records of an idempotent producer must be stored in the order of their sequence numbers.

use std::collections::BTreeMap;

use super::bounds::OffsetBounds;
use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents};
use super::values::{Value, Values};
use crate::operation::{Call, Operation};
use crate::report::Rule;

/// Sequence numbers that are at least this far apart are assumed to have wrapped around. The send time then
/// determines the order.
const SEQUENCE_SPAN_MAX: i32 = 1 << 30;

/// Checks the order of one partition's records.
pub(super) fn check_send_order(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    values: &Values<'_>,
    bounds: &OffsetBounds,
) {
    check_real_time_order(findings, partition, values, bounds);
    check_batch_contiguity(findings, history, partition, values);
    check_producer_order(findings, history, partition, values);
}

fn check_real_time_order(
    findings: &mut Findings<'_, '_>,
    partition: &PartitionEvents,
    values: &Values<'_>,
    bounds: &OffsetBounds,
) {
    for (offset, slot) in values.in_order.iter().filter(|(_, slot)| !slot.has_conflict) {
        let value = values.get(slot.value);
        let Some(proof) =
            bounds.acknowledged.max_before(value.first_sent_ns).filter(|proof| proof.number > *offset)
        else {
            continue;
        };
        let (text, number) = (value.text, proof.number);
        findings.report(
            Rule::NonmonotonicSend,
            &partition.key,
            &[proof.event, value.send, slot.reported_by],
            || Explanation {
                what: format!(
                    "{text:?} is stored at offset {offset}, although all offsets below {number} were \
                     acknowledged before it was sent"
                ),
                expected: format!("an offset of {number} or more"),
            },
        );
    }
}

/// Returns the value with this text if its offset is unambiguous: the offset is known, no other value was
/// seen there, the value was not seen at a second offset, and no retry can have duplicated it.
fn value_with_unique_offset<'v, 'a>(values: &'v Values<'a>, text: &str) -> Option<&'v Value<'a>> {
    let value = values.get(values.find(text)?);
    let has_conflict = values.slot_at(value.offset).is_none_or(|slot| slot.has_conflict);
    (value.offset >= 0 && !value.may_repeat && !value.duplicated && !has_conflict).then_some(value)
}

fn check_batch_contiguity(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    values: &Values<'_>,
) {
    for &id in &partition.sends {
        let Operation::Send(Call { args, .. }) = &history.event(id).operation else { continue };
        let base = |text: &str| {
            value_with_unique_offset(values, text)
                .map(|value| (value, value.offset - i64::from(value.index_in_batch)))
        };
        let mut known = args.values.iter().filter_map(|text| base(text));
        let Some((first, first_base)) = known.next() else { continue };
        let Some((other, _)) = known.find(|(_, base)| *base != first_base) else { continue };
        if other.send != id {
            // This send is a retry. The anomaly is reported once, for the first attempt.
            continue;
        }
        findings.report(
            Rule::NonmonotonicSend,
            &partition.key,
            &[id, first.offset_reported_by, other.offset_reported_by],
            || Explanation {
                what: format!(
                    "{:?} and {:?} were sent in one batch but are stored at offsets {} and {}",
                    first.text, other.text, first.offset, other.offset
                ),
                expected: "the records of a batch at consecutive offsets, in order".to_owned(),
            },
        );
    }
}

/// A value with a known offset, and the keys that give its position in the producer's send order.
struct SentValue<'v, 'a> {
    sequence: Option<i32>,
    time_and_number: (u64, u64),
    value: &'v Value<'a>,
}

fn check_producer_order(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    values: &Values<'_>,
) {
    let mut producers: BTreeMap<(i64, i16), Vec<SentValue<'_, '_>>> = BTreeMap::new();
    for &id in &partition.sends {
        let event = history.event(id);
        let Operation::Send(Call { args, .. }) = &event.operation else { continue };
        let Some(producer) = args.producer else { continue };
        for text in &args.values {
            let Some(value) = value_with_unique_offset(values, text).filter(|value| value.send == id) else {
                continue;
            };
            let index = value.index_in_batch as i32;
            let sequence = producer.sequence.map(|sequence| sequence.wrapping_add(index));
            let sent = SentValue { sequence, time_and_number: (event.invoked_ns, event.number), value };
            producers.entry((producer.id, producer.epoch)).or_default().push(sent);
        }
    }
    for ((producer, _), mut sent) in producers {
        sort_by_send_order(&mut sent);
        for [earlier, later] in sent.array_windows() {
            if earlier.value.offset > later.value.offset {
                report_reordering(findings, partition, producer, earlier.value, later.value);
            }
        }
    }
}

fn sort_by_send_order(sent: &mut [SentValue<'_, '_>]) {
    let sequences: Option<Vec<i32>> = sent.iter().map(|sent| sent.sequence).collect();
    let span = sequences.and_then(|all| Some(all.iter().max()?.wrapping_sub(*all.iter().min()?)));
    if span.is_some_and(|span| (0..SEQUENCE_SPAN_MAX).contains(&span)) {
        sent.sort_by_key(|sent| sent.sequence);
    } else {
        sent.sort_by_key(|sent| (sent.time_and_number, sent.value.index_in_batch));
    }
}

fn report_reordering(
    findings: &mut Findings<'_, '_>,
    partition: &PartitionEvents,
    producer: i64,
    earlier: &Value<'_>,
    later: &Value<'_>,
) {
    let mut events: Vec<EventId> =
        vec![earlier.send, later.send, earlier.offset_reported_by, later.offset_reported_by];
    events.sort_unstable();
    events.dedup();
    findings.report(Rule::NonmonotonicSend, &partition.key, &events, || Explanation {
        what: format!(
            "Producer {producer} sent {:?} before {:?}, but they are stored at offsets {} and {}",
            earlier.text, later.text, earlier.offset, later.offset
        ),
        expected: "the records of an idempotent producer in sequence number order".to_owned(),
    });
}
