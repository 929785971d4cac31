//! The values of one partition: who sent each, what became of it, where it sits.
//!
//! One pass over the acknowledged sends and over all records read fills the tables that the other rules ask, and finds
//! what can be found record by record: two values at one offset, one value at two, values nobody sent or whose send
//! had failed, records read before they were sent, and what `read_committed` must hide.

use super::findings::{Explanation, Findings};
use super::hash::FastMap;
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents, SuccessfulFetch};
use super::transactions::{TransactionId, Transactions};
use crate::event::{Event, Status};
use crate::operation::{ACKS_ALL, Call, Isolation, Operation, Producer, Record, SendArgs};
use crate::report::Rule;
use crate::text::Text;

/// Place of a value in [`Values`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ValueId(u32);

/// Error codes after which a Produce certainly stored nothing.
const NOTHING_APPENDED_ERRORS: [i16; 31] = [
    2, 3, 5, 6, 10, 17, 18, 19, 21, 29, 32, 35, 42, 43, 45, 47, 48, 49, 51, 53, 56, 59, 67, 74, 75, 76, 87,
    90, 100, 103, 120,
];

/// What a send promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendOutcome {
    /// Acknowledged with `acks=all`.
    Acknowledged,
    /// Acknowledged by the leader alone: another record may take the offset.
    Provisional,
    /// Certainly not stored.
    Failed,
    /// Stored, or not, or later.
    Unknown,
}

/// What became of a send. A failure counts only with a code that leaves nothing open.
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

/// One value of a partition.
#[derive(Debug)]
pub(super) struct Value<'a> {
    pub(super) text: &'a Text,
    /// First attempt to send it.
    pub(super) send: EventId,
    /// When that attempt was invoked: nobody can have seen the value before.
    pub(super) first_sent_ns: u64,
    /// Its place in its batch.
    pub(super) index_in_batch: u32,
    /// The first attempt that was acknowledged with `acks=all`.
    pub(super) acknowledged: Option<EventId>,
    /// Every attempt failed for sure.
    failed: bool,
    /// It may rightly sit at several offsets.
    pub(super) may_repeat: bool,
    producer: Option<Producer>,
    pub(super) transaction: Option<TransactionId>,
    /// Attempts belong to different transactions: nobody can say which of them a reader sees.
    pub(super) in_multiple_transactions: bool,
    /// Where it sits, as the first one said who knew; -1 if nobody did.
    pub(super) offset: i64,
    /// Who said so.
    pub(super) offset_reported_by: EventId,
    /// The first fetch that showed it.
    pub(super) first_read: Option<EventId>,
    /// It was seen at two offsets.
    pub(super) duplicated: bool,
    /// It was accused of being lost already.
    pub(super) is_reported_lost: bool,
}

/// What sits at one offset.
#[derive(Debug, Clone, Copy)]
pub(super) struct Slot {
    pub(super) value: ValueId,
    /// Who said so first.
    pub(super) reported_by: EventId,
    /// Somebody else said something else.
    pub(super) has_conflict: bool,
}

/// All values of one partition.
#[derive(Debug, Default)]
pub(super) struct Values<'a> {
    by_text: FastMap<&'a str, ValueId>,
    all: Vec<Value<'a>>,
    slots: FastMap<i64, Slot>,
    /// The slots in order of their offsets.
    pub(super) in_order: Vec<(i64, Slot)>,
    /// Largest offset that a fetch showed, -1 if none.
    pub(super) max_offset_read: i64,
}

impl<'a> Values<'a> {
    /// Takes in all sends and fetches of a partition.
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

    /// The value of this id.
    pub(super) fn get(&self, id: ValueId) -> &Value<'a> {
        // Ids come from `add_send` and from nowhere else.
        &self.all[id.0 as usize]
    }

    /// The value of this id, to be marked.
    pub(super) fn get_mut(&mut self, id: ValueId) -> &mut Value<'a> {
        &mut self.all[id.0 as usize]
    }

    /// The value of this text.
    pub(super) fn find(&self, text: &str) -> Option<ValueId> {
        self.by_text.get(text).copied()
    }

    /// All values in the order of their first sending.
    pub(super) fn ids(&self) -> impl Iterator<Item = ValueId> + use<> {
        (0..self.all.len() as u32).map(ValueId)
    }

    /// What sits at this offset.
    pub(super) fn slot_at(&self, offset: i64) -> Option<Slot> {
        self.slots.get(&offset).copied()
    }

    /// The known slots from one offset up to and without another.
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
                // Another attempt. Only the same numbers of the same producer keep it from being stored again.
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
                self.record_offset(findings, partition, value, base.saturating_add(index as i64), id);
            }
        }
    }

    /// Somebody says that the value sits at the offset.
    fn record_offset(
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
            report_garbage(findings, partition, fetch.id, record);
            return;
        };
        self.record_offset(findings, partition, id, record.offset, fetch.id);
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
        let has_single_transaction = value.transaction.is_some() && !value.in_multiple_transactions;
        if has_single_transaction && fetch.args.isolation == Isolation::ReadCommitted {
            transactions.check_read_committed_record(
                findings,
                history,
                partition,
                fetch,
                record,
                self.get(id),
            );
        }
    }
}

/// A value that nobody sent.
pub(super) fn report_garbage(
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

/// A send that had failed for sure, and its record is there.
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
        report_garbage(findings, partition, fetch.id, record);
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
