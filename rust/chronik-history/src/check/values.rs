//! Indexes the record values of one partition: which event sent each value, the outcome of the send, and its
//! offset.
//!
//! One pass over the sends and over all fetched records builds the tables that the other checks use. The same
//! pass reports the anomalies that show in a single record: two values at one offset, one value at two
//! offsets, a value that was never sent or whose send failed, a record that was read before it was sent, and
//! a record that `read_committed` must hide.

use foldhash::HashMap;

use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents, SuccessfulFetch};
use super::transactions::{TransactionId, Transactions};
use crate::event::{Event, Status};
use crate::operation::{ACKS_ALL, Call, Isolation, Operation, Producer, Record, SendArgs};
use crate::report::Rule;
use crate::text::Text;

/// The index of a value in [`Values`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ValueId(u32);

/// Error codes which guarantee that a Produce request stored nothing.
const NOTHING_APPENDED_ERRORS: [i16; 31] = [
    2, 3, 5, 6, 10, 17, 18, 19, 21, 29, 32, 35, 42, 43, 45, 47, 48, 49, 51, 53, 56, 59, 67, 74, 75, 76, 87,
    90, 100, 103, 120,
];

/// What the response to a send guarantees about its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendOutcome {
    /// Acknowledged with `acks=all`.
    Acknowledged,
    /// Successful with `acks=0` or `acks=1`. The records may be lost, and other records may take their
    /// offsets.
    Provisional,
    /// Definitely not stored.
    Failed,
    /// The records may have been stored, or may still be stored later.
    Unknown,
}

/// Classifies the outcome of a send. A send counts as failed only if it failed before it was sent, or with an
/// error code which guarantees that nothing was stored.
pub(super) fn send_outcome(event: &Event, args: &SendArgs) -> SendOutcome {
    match event.status {
        Status::Ok if event.error != 0 => SendOutcome::Unknown,
        Status::Ok if args.acks == ACKS_ALL => SendOutcome::Acknowledged,
        Status::Ok => SendOutcome::Provisional,
        Status::Fail if event.error == 0 || NOTHING_APPENDED_ERRORS.contains(&event.error) => {
            SendOutcome::Failed
        }
        Status::Fail | Status::Info => SendOutcome::Unknown,
    }
}

/// A record value that was sent to the partition. Each value identifies one record.
#[derive(Debug)]
pub(super) struct Value<'a> {
    pub(super) text: &'a Text,
    /// The first attempt to send the value.
    pub(super) send: EventId,
    /// The invocation time of the first attempt. No client can have read the value earlier.
    pub(super) first_sent_ns: u64,
    pub(super) index_in_batch: u32,
    /// The first attempt that was acknowledged with `acks=all`.
    pub(super) acknowledged: Option<EventId>,
    /// Whether every attempt definitely failed.
    failed: bool,
    /// Whether the value may legitimately be stored at several offsets, because it may have been resent
    /// without idempotence.
    pub(super) may_repeat: bool,
    producer: Option<Producer>,
    pub(super) transaction: Option<TransactionId>,
    /// Whether the attempts belong to different transactions. If so, it is unknown which attempt a reader
    /// sees.
    pub(super) in_multiple_transactions: bool,
    /// The offset given by the first acknowledgement or, without one, by the first fetch; -1 if it is
    /// unknown.
    pub(super) offset: i64,
    /// The event that reported `offset`, or the first send while the offset is unknown.
    pub(super) offset_reported_by: EventId,
    /// The first fetch that returned the value.
    pub(super) first_read: Option<EventId>,
    /// Whether the value has already been reported as a `duplicate`.
    pub(super) duplicated: bool,
    pub(super) is_reported_lost: bool,
}

/// The value that is stored at one offset.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slot {
    pub(super) value: ValueId,
    /// The first event that reported the value at this offset.
    pub(super) reported_by: EventId,
    /// Whether a different value was also reported at this offset.
    pub(super) has_conflict: bool,
}

/// All values of one partition, indexed by text and by offset.
#[derive(Debug, Default)]
pub(super) struct Values<'a> {
    by_text: HashMap<&'a str, ValueId>,
    all: Vec<Value<'a>>,
    slots: HashMap<i64, Slot>,
    /// The slots, sorted by offset.
    pub(super) in_order: Vec<(i64, Slot)>,
    /// The highest offset that any fetch returned, or -1 if none returned a record.
    pub(super) max_offset_read: i64,
}

impl<'a> Values<'a> {
    /// Indexes all sends and fetches of a partition, and reports the anomalies that show in a single record.
    pub(super) fn new(
        findings: &mut Findings<'_, 'a>,
        history: &IndexedHistory<'a>,
        transactions: &mut Transactions,
        partition: &PartitionEvents,
    ) -> Self {
        let mut values = Self { max_offset_read: -1, ..Self::default() };
        for &id in &partition.sends {
            values.add_send(history, transactions, id);
        }
        for &id in &partition.sends {
            values.add_acknowledgement(findings, history, partition, id);
        }
        for fetch in history.successful_fetches(partition) {
            for record in &fetch.result.records {
                values.add_fetched_record(findings, history, transactions, partition, &fetch, record);
            }
        }
        values.in_order = values.slots.iter().map(|(offset, slot)| (*offset, *slot)).collect();
        values.in_order.sort_unstable_by_key(|(offset, _)| *offset);
        values
    }

    pub(super) fn get(&self, id: ValueId) -> &Value<'a> {
        // Only `add_send` creates ids, so indexing cannot panic.
        &self.all[id.0 as usize]
    }

    pub(super) fn get_mut(&mut self, id: ValueId) -> &mut Value<'a> {
        &mut self.all[id.0 as usize]
    }

    /// Returns the id of the value with this text, or `None` if it was never sent.
    pub(super) fn find(&self, text: &str) -> Option<ValueId> {
        self.by_text.get(text).copied()
    }

    /// Returns the ids of all values, in the order in which they were first sent.
    pub(super) fn ids(&self) -> impl Iterator<Item = ValueId> + use<> {
        (0..self.all.len() as u32).map(ValueId)
    }

    /// Returns the value at `offset` and the event that first reported it, or `None` if no value is known to
    /// be stored there.
    pub(super) fn slot_at(&self, offset: i64) -> Option<Slot> {
        self.slots.get(&offset).copied()
    }

    /// Returns the known slots with offsets in `from..to`.
    pub(super) fn slots_between(&self, from: i64, to: i64) -> &[(i64, Slot)] {
        let begin = self.in_order.partition_point(|(offset, _)| *offset < from);
        let count =
            self.in_order.get(begin..).map_or(0, |rest| rest.partition_point(|(offset, _)| *offset < to));
        self.in_order.get(begin..begin + count).unwrap_or(&[])
    }

    fn add_send(&mut self, history: &IndexedHistory<'a>, transactions: &Transactions, id: EventId) {
        let event = history.event(id);
        let Operation::Send(Call { args, .. }) = &event.operation else { return };
        let outcome = send_outcome(event, args);
        let transaction = args.transaction.as_ref().and_then(|name| transactions.find(name));
        for (index, text) in args.values.iter().enumerate() {
            let new = ValueId(self.all.len() as u32);
            let known = *self.by_text.entry(text).or_insert(new);
            if known == new {
                self.all.push(Value {
                    text,
                    send: id,
                    first_sent_ns: event.invoked_ns,
                    index_in_batch: index as u32,
                    acknowledged: None,
                    failed: outcome == SendOutcome::Failed,
                    may_repeat: args.may_repeat,
                    producer: args.producer,
                    transaction,
                    in_multiple_transactions: false,
                    offset: -1,
                    offset_reported_by: id,
                    first_read: None,
                    duplicated: false,
                    is_reported_lost: false,
                });
            }
            let value = self.get_mut(known);
            if known != new {
                // This is a retry. The broker deduplicates it only if producer id, epoch and sequence number
                // are unchanged.
                let same_batch = args.producer.is_some() && args.producer == value.producer;
                value.may_repeat |= args.may_repeat || !same_batch;
                value.in_multiple_transactions |= value.transaction != transaction;
                value.failed &= outcome == SendOutcome::Failed;
            }
            if outcome == SendOutcome::Acknowledged {
                value.acknowledged.get_or_insert(id);
            }
        }
    }

    fn add_acknowledgement(
        &mut self,
        findings: &mut Findings<'_, 'a>,
        history: &IndexedHistory<'a>,
        partition: &PartitionEvents,
        id: EventId,
    ) {
        let event = history.event(id);
        let Operation::Send(Call { args, result: Some(result) }) = &event.operation else { return };
        let Some(base) = result.offset.filter(|offset| *offset >= 0) else { return };
        if send_outcome(event, args) != SendOutcome::Acknowledged {
            return;
        }
        for (index, text) in args.values.iter().enumerate() {
            if let Some(value) = self.find(text) {
                self.assign_value_offset(findings, partition, value, base.saturating_add(index as i64), id);
            }
        }
    }

    /// Records that the event `by` reported the value at `offset`. Reports an anomaly if the offset already
    /// has another value, or if the value already has another offset.
    fn assign_value_offset(
        &mut self,
        findings: &mut Findings<'_, 'a>,
        partition: &PartitionEvents,
        id: ValueId,
        offset: i64,
        reported_by: EventId,
    ) {
        let slot = self.slots.entry(offset).or_insert(Slot { value: id, reported_by, has_conflict: false });
        if slot.value != id && !slot.has_conflict {
            slot.has_conflict = true;
            let slot = *slot;
            let (first, second) = (self.get(slot.value).text, self.get(id).text);
            findings.report(
                Rule::InconsistentOffset,
                &partition.key,
                &[slot.reported_by, reported_by],
                || Explanation {
                    what: format!(
                        "Offset {offset} held {first:?} in one operation and {second:?} in another"
                    ),
                    expected: "one value per offset, permanently and on every replica".to_owned(),
                },
            );
        }
        let value = self.get_mut(id);
        if value.offset == -1 {
            value.offset = offset;
            value.offset_reported_by = reported_by;
        } else if value.offset != offset && !value.may_repeat && !value.duplicated {
            value.duplicated = true;
            let (text, first, send, first_by) =
                (value.text, value.offset, value.send, value.offset_reported_by);
            findings.report(Rule::Duplicate, &partition.key, &[send, first_by, reported_by], || {
                Explanation {
                    what: format!(
                        "{text:?} was sent once but is stored at offset {first} and at offset {offset}"
                    ),
                    expected: "stored once, however often it was retried".to_owned(),
                }
            });
        }
    }

    fn add_fetched_record(
        &mut self,
        findings: &mut Findings<'_, 'a>,
        history: &IndexedHistory<'a>,
        transactions: &mut Transactions,
        partition: &PartitionEvents,
        fetch: &SuccessfulFetch<'a>,
        record: &Record,
    ) {
        self.max_offset_read = self.max_offset_read.max(record.offset);
        let Some(id) = self.find(&record.value) else {
            report_never_sent_value(findings, partition, fetch.id, record);
            return;
        };
        self.assign_value_offset(findings, partition, id, record.offset, fetch.id);
        let value = self.get_mut(id);
        let is_first_read = value.first_read.is_none();
        value.first_read.get_or_insert(fetch.id);
        if value.first_sent_ns > fetch.returned_ns {
            let send = value.send;
            findings.report(Rule::Phantom, &partition.key, &[fetch.id, send], || Explanation {
                what: format!("{:?} was read at offset {} before it was sent", record.value, record.offset),
                expected: "only records that a client had already sent".to_owned(),
            });
        } else if value.failed && is_first_read {
            report_failed_send_was_stored(findings, history, partition, value, fetch, record);
        }
        if let Some(transaction) = value.transaction
            && !value.in_multiple_transactions
            && fetch.args.isolation == Isolation::ReadCommitted
        {
            transactions.check_read_committed_record(
                findings,
                history,
                partition,
                fetch,
                record,
                (transaction, value.send),
            );
        }
    }
}

/// Reports a record whose value no client sent to the partition.
pub(super) fn report_never_sent_value(
    findings: &mut Findings<'_, '_>,
    partition: &PartitionEvents,
    by: EventId,
    record: &Record,
) {
    findings.report(Rule::Garbage, &partition.key, &[by], || Explanation {
        what: format!(
            "Offset {} holds {:?}, which no client sent to this partition",
            record.offset, record.value
        ),
        expected: "a value that some client sent to this partition".to_owned(),
    });
}

/// Reports a record that was read although every attempt to send it definitely failed.
fn report_failed_send_was_stored(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    value: &Value<'_>,
    fetch: &SuccessfulFetch<'_>,
    record: &Record,
) {
    let error = history.event(value.send).error;
    if error == 0 {
        report_never_sent_value(findings, partition, fetch.id, record);
        return;
    }
    findings.report(Rule::WrongCode, &partition.key, &[value.send, fetch.id], || Explanation {
        what: format!(
            "The send of {:?} returned error {error}, which means that nothing was stored, but the record is stored \
             at offset {}",
            record.value, record.offset
        ),
        expected: "error 7 or 20 (outcome unknown); otherwise a retry stores the record twice".to_owned(),
    });
}
