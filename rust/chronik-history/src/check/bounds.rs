//! Computes, for any point in time, the bounds that the history proves for the offsets of one partition.
//!
//! An `acks=all` acknowledgement proves a lower bound for the high watermark, and so does any offset that a
//! client received in a response. The bound applies to every request that is sent later. The bound for the
//! last stable offset (LSO) is the same, but capped at the first offset of any transaction that may still be
//! open.
//!
//! An `acks=1` acknowledgement proves a bound only if the history shows that the record was not lost, and only for
//! responses that claim that no further record exists.

use std::collections::BTreeMap;

use super::indexed_history::{EventId, IndexedHistory, PartitionEvents};
use super::registers::{MaxRegister, MinAfterRegister, Proof};
use super::transactions::{TransactionId, Transactions};
use super::values::{SendOutcome, Values, send_outcome};
use crate::operation::{ACKS_LEADER, Call, Consistency, EARLIEST, Isolation, LATEST, ListArgs, Operation};
use crate::text::Text;

/// The proved bounds of one partition's high watermark, LSO and log start offset over time.
#[derive(Debug, Default)]
pub(super) struct OffsetBounds {
    /// The end offsets of batches acknowledged with `acks=all`, by the time of the acknowledgement.
    pub(super) acknowledged: MaxRegister,
    /// The end offsets of batches acknowledged with `acks=1` that a client has read, by the time of the
    /// acknowledgement.
    leader_acknowledged: MaxRegister,
    /// The lower bounds of the LSO that follow from `leader_acknowledged` and the open transactions.
    leader_acknowledged_lso: MaxRegister,
    /// The high watermarks that clients saw.
    pub(super) seen_hw: MaxRegister,
    /// The lower bounds of the LSO that follow from `acknowledged` and the open transactions.
    pub(super) acknowledged_lso: MaxRegister,
    /// The LSOs that clients saw, and the lower bounds that follow from `seen_hw` and the open transactions.
    pub(super) seen_lso: MaxRegister,
    /// The log start offsets that clients saw.
    pub(super) seen_log_start: MaxRegister,
    /// Offsets that were still readable, by the time at which the read was sent. Each is an upper bound for
    /// the log start offset at all earlier times.
    pub(super) readable: MinAfterRegister,
}

impl OffsetBounds {
    pub(super) fn new(
        history: &IndexedHistory<'_>,
        transactions: &Transactions,
        partition: &PartitionEvents,
        values: &Values<'_>,
    ) -> Self {
        let mut proofs = Proofs::default();
        for &id in &partition.sends {
            proofs.add_send(history, values, id);
        }
        proofs.add_fetches(history, partition);
        for &id in &partition.lists {
            proofs.add_list_offsets(history, id);
        }
        proofs.add_final_log_start(history);
        let mut bounds = Self {
            acknowledged: MaxRegister::new(proofs.acknowledged),
            leader_acknowledged: MaxRegister::new(proofs.leader_acknowledged),
            leader_acknowledged_lso: MaxRegister::default(),
            seen_hw: MaxRegister::new(proofs.seen_hw),
            acknowledged_lso: MaxRegister::default(),
            seen_lso: MaxRegister::new(proofs.seen_lso),
            seen_log_start: MaxRegister::new(proofs.seen_log_start),
            readable: MinAfterRegister::new(proofs.readable),
        };
        let spans = bounds.transaction_spans(history, transactions, partition, values);
        bounds.acknowledged_lso = MaxRegister::new(lso_lower_bounds(&bounds.acknowledged, &spans));
        bounds.leader_acknowledged_lso =
            MaxRegister::new(lso_lower_bounds(&bounds.leader_acknowledged, &spans));
        let mut seen_lso = bounds.seen_lso.steps().to_vec();
        seen_lso.extend(lso_lower_bounds(&bounds.seen_hw, &spans));
        bounds.seen_lso = MaxRegister::new(seen_lso);
        bounds
    }

    /// Returns the highest high watermark that was proved before `time_ns`.
    pub(super) fn hw_proved_before(&self, time_ns: u64) -> Option<Proof> {
        max_proof(self.acknowledged.max_before(time_ns), self.seen_hw.max_before(time_ns))
    }

    /// Returns the highest high watermark or LSO, depending on `isolation`, that follows from the acknowledgements
    /// with `acks=1` before `time_ns`.
    pub(super) fn leader_acknowledged_before(&self, isolation: Isolation, time_ns: u64) -> Option<Proof> {
        match isolation {
            Isolation::ReadUncommitted => self.leader_acknowledged.max_before(time_ns),
            Isolation::ReadCommitted => self.leader_acknowledged_lso.max_before(time_ns),
        }
    }

    /// Returns the lowest end of the log that a request sent at `time_ns` may be told for `isolation`.
    pub(super) fn end_proved_before(&self, isolation: Isolation, time_ns: u64) -> Option<Proof> {
        let committed = match isolation {
            Isolation::ReadUncommitted => self.hw_proved_before(time_ns),
            Isolation::ReadCommitted => {
                max_proof(self.acknowledged_lso.max_before(time_ns), self.seen_lso.max_before(time_ns))
            }
        };
        max_proof(committed, self.leader_acknowledged_before(isolation, time_ns))
    }

    /// Returns the highest log start offset that any client saw, or 0 if none was seen.
    pub(super) fn log_start_max(&self) -> i64 {
        self.seen_log_start.overall_max().map_or(0, |proof| proof.number)
    }

    /// Returns the interval during which each transaction may have been open in this partition, with a lower
    /// bound for its first offset. The bound is the actual offset if it is known, and otherwise the high
    /// watermark that was proved before the send.
    fn transaction_spans(
        &self,
        history: &IndexedHistory<'_>,
        transactions: &Transactions,
        partition: &PartitionEvents,
        values: &Values<'_>,
    ) -> BTreeMap<TransactionId, OpenTransactionSpan> {
        let mut spans: BTreeMap<TransactionId, OpenTransactionSpan> = BTreeMap::new();
        for &id in &partition.sends {
            let event = history.event(id);
            let Operation::Send(Call { args, .. }) = &event.operation else { continue };
            let Some(transaction) = args.transaction.as_ref().and_then(|name| transactions.find(name)) else {
                continue;
            };
            let known_offset =
                args.values.first().and_then(|text| values.find(text)).map(|value| values.get(value).offset);
            let lower_bound = self.hw_proved_before(event.invoked_ns).map_or(0, |proof| proof.number);
            let first_offset = known_offset.filter(|offset| *offset >= 0).unwrap_or(lower_bound);
            let state = transactions.get(transaction);
            let span = spans.entry(transaction).or_insert(OpenTransactionSpan {
                opened_ns: event.invoked_ns,
                opened_by: id,
                last_sent_ns: event.invoked_ns,
                first_offset,
                closed_ns: state.closed_ns,
                closed_by: state.closed_by,
            });
            span.first_offset = span.first_offset.min(first_offset);
            span.last_sent_ns = span.last_sent_ns.max(event.invoked_ns);
        }
        spans
    }
}

/// Returns lower bounds of the LSO over time: each proved end offset, capped at the first offset of the
/// oldest transaction that may have been open. The LSO never decreases, so each bound also holds at all later
/// times.
fn lso_lower_bounds(ends: &MaxRegister, spans: &BTreeMap<TransactionId, OpenTransactionSpan>) -> Vec<Proof> {
    let mut changes: Vec<(u64, LsoChange, i64, EventId)> = Vec::new();
    for proof in ends.steps() {
        changes.push((proof.at_ns, LsoChange::HighWatermark, proof.number, proof.event));
    }
    for span in spans.values() {
        changes.push((span.opened_ns, LsoChange::Opened, span.first_offset, span.opened_by));
        // A transaction with a send after its end may have been reopened, so it is treated as never closed.
        if let Some(closed_by) = span.closed_by.filter(|_| span.closed_ns >= span.last_sent_ns) {
            changes.push((span.closed_ns, LsoChange::Closed, span.first_offset, closed_by));
        }
    }
    changes.sort_unstable();
    // The first offsets of the transactions that may be open, each with the number of transactions that start
    // there.
    let mut open: BTreeMap<i64, u32> = BTreeMap::new();
    let mut hw = 0;
    let mut proofs = Vec::new();
    for (at_ns, change, number, event) in changes {
        match change {
            LsoChange::Opened => *open.entry(number).or_insert(0) += 1,
            LsoChange::HighWatermark => hw = hw.max(number),
            LsoChange::Closed => {
                if let Some(count) = open.get_mut(&number) {
                    *count -= 1;
                    if *count == 0 {
                        open.remove(&number);
                    }
                }
            }
        }
        let oldest = open.first_key_value().map_or(i64::MAX, |(offset, _)| *offset);
        proofs.push(Proof { at_ns, number: hw.min(oldest), event });
    }
    proofs
}

fn max_proof(left: Option<Proof>, right: Option<Proof>) -> Option<Proof> {
    match (left, right) {
        (Some(left), Some(right)) => Some(if right.number > left.number { right } else { left }),
        (left, right) => left.or(right),
    }
}

/// An event that affects the LSO. At equal times the variants apply in declaration order, so a transaction
/// that opens caps the LSO before the high watermark advances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LsoChange {
    Opened,
    HighWatermark,
    Closed,
}

#[derive(Debug)]
struct OpenTransactionSpan {
    opened_ns: u64,
    opened_by: EventId,
    last_sent_ns: u64,
    first_offset: i64,
    closed_ns: u64,
    closed_by: Option<EventId>,
}

/// The unsorted proofs from which [`OffsetBounds`] is built.
#[derive(Debug, Default)]
struct Proofs {
    acknowledged: Vec<Proof>,
    leader_acknowledged: Vec<Proof>,
    seen_hw: Vec<Proof>,
    seen_lso: Vec<Proof>,
    seen_log_start: Vec<Proof>,
    readable: Vec<Proof>,
}

impl Proofs {
    fn add_send(&mut self, history: &IndexedHistory<'_>, values: &Values<'_>, id: EventId) {
        let event = history.event(id);
        let Operation::Send(Call { args, result: Some(result) }) = &event.operation else { return };
        let Some(base) = result.offset.filter(|offset| *offset >= 0) else { return };
        let number = base.saturating_add(args.values.len() as i64);
        let proof = Proof { at_ns: history.returned_ns(id), number, event: id };
        // If the batch may have been sent twice, the record that a client read may be a later copy of a lost one.
        let has_survived = |(text, offset): (&Text, i64)| {
            let value = values.find(text).map(|value| values.get(value));
            value.is_some_and(|value| value.offset == offset && !value.may_repeat && args.producer.is_none())
        };
        match send_outcome(event, args) {
            SendOutcome::Acknowledged => self.acknowledged.push(proof),
            SendOutcome::Provisional
                if args.acks == ACKS_LEADER
                    && !args.ungated
                    && args.values.iter().zip(base..number).any(has_survived) =>
            {
                self.leader_acknowledged.push(proof);
            }
            _ => {}
        }
    }

    fn add_fetches(&mut self, history: &IndexedHistory<'_>, partition: &PartitionEvents) {
        for fetch in history.successful_fetches(partition) {
            let proof_of = |number| Proof { at_ns: fetch.returned_ns, number, event: fetch.id };
            let result = fetch.result;
            let after_last = result.records.last().map_or(-1, |record| record.offset.saturating_add(1));
            let is_committed = fetch.args.isolation == Isolation::ReadCommitted;
            let lso = result.lso.unwrap_or(-1).max(if is_committed { after_last } else { -1 });
            let hw = result.hw.unwrap_or(-1).max(after_last);
            if hw >= 0 {
                self.seen_hw.push(proof_of(hw));
            }
            if lso >= 0 {
                self.seen_lso.push(proof_of(lso));
            }
            if let Some(log_start) = result.log_start.filter(|log_start| *log_start >= 0) {
                self.seen_log_start.push(proof_of(log_start));
            }
            // Only a linearizable read proves that an offset is still readable. In the weaker modes, a
            // lagging replica may serve records that other replicas have already deleted.
            if !fetch.is_redirect() && fetch.args.consistency == Consistency::Linearizable {
                let number =
                    result.log_start.filter(|start| *start >= 0).unwrap_or(i64::MAX).min(fetch.args.offset);
                self.readable.push(Proof { at_ns: fetch.current_at_ns, number, event: fetch.id });
            }
        }
    }

    fn add_list_offsets(&mut self, history: &IndexedHistory<'_>, id: EventId) {
        let Some((args, offset)) = list_offsets_result(history, id) else { return };
        let proof = Proof { at_ns: history.returned_ns(id), number: offset, event: id };
        match (args.timestamp, args.isolation) {
            (LATEST, Isolation::ReadUncommitted) => self.seen_hw.push(proof),
            (LATEST, Isolation::ReadCommitted) => self.seen_lso.push(proof),
            (EARLIEST, _) if args.consistency != Consistency::Linearizable => self.seen_log_start.push(proof),
            (EARLIEST, _) => {
                self.seen_log_start.push(proof);
                self.readable.push(Proof { at_ns: history.event(id).invoked_ns, ..proof });
            }
            _ => {}
        }
    }

    /// Adds the only proof of a readable offset that the weaker modes provide. Any one of their reads may be
    /// stale, but the final phase reads every replica. The highest log start offset that it shows is therefore
    /// at least the one at its beginning.
    fn add_final_log_start(&mut self, history: &IndexedHistory<'_>) {
        let Some(final_ns) = history.final_phase_ns else { return };
        let highest = self.seen_log_start.iter().max_by_key(|proof| (proof.number, proof.at_ns));
        if let Some(proof) = highest.filter(|proof| history.event(proof.event).invoked_ns > final_ns) {
            self.readable.push(Proof { at_ns: final_ns, ..*proof });
        }
    }
}

/// Returns the arguments and the offset of a successful ListOffsets request, or `None` if it returned no
/// offset.
pub(super) fn list_offsets_result<'a>(
    history: &IndexedHistory<'a>,
    id: EventId,
) -> Option<(&'a ListArgs, i64)> {
    let event = history.event(id);
    match &event.operation {
        Operation::List(Call { args, result: Some(result) }) if event.is_ok() && result.offset >= 0 => {
            Some((args, result.offset))
        }
        _ => None,
    }
}
