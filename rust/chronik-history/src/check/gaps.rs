//! Detects records that exist but were not returned to a reader (rules `lost-write`, `unseen`, `poll-skip`
//! and `torn-txn`).
//!
//! A fetch response covers every offset from the fetch offset up to the reader's next position. If it omits a
//! known record in that range, the record is lost if no client ever read it, and skipped if some client did.
//!
//! A response may omit control records, aborted records under `read_committed`, and any record of a compacted
//! topic. It may also omit records below a log start offset that some client saw, but only before its first
//! record, because retention deletes only a prefix of the log.

use super::bounds::OffsetBounds;
use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents, SuccessfulFetch};
use super::transactions::Transactions;
use super::values::{Value, ValueId, Values};
use crate::operation::Isolation;
use crate::report::Rule;

/// The facts about a partition that determine whether a response may omit a record.
pub(super) struct GapContext<'g> {
    pub(super) partition: &'g PartitionEvents,
    pub(super) transactions: &'g Transactions,
    /// The highest log start offset that any client saw.
    log_start: i64,
    is_compacted: bool,
}

impl<'g> GapContext<'g> {
    pub(super) fn new(
        history: &IndexedHistory<'_>,
        transactions: &'g Transactions,
        partition: &'g PartitionEvents,
        bounds: &OffsetBounds,
    ) -> Self {
        Self {
            partition,
            transactions,
            log_start: bounds.log_start_max(),
            is_compacted: history.is_compacted(partition),
        }
    }

    /// Returns the known records in `from..to` that a reader who starts at `from` must receive. Records below
    /// the log start offset are excluded, because they may have been deleted.
    pub(super) fn required_records_after_log_start<'v>(
        &'v self,
        values: &'v Values<'_>,
        isolation: Isolation,
        from: i64,
        to: i64,
    ) -> impl Iterator<Item = (i64, ValueId)> + 'v {
        self.required_records(values, isolation, from.max(self.log_start), to)
    }

    /// Returns the known records in `from..to` that a reader must receive after it has received the record
    /// before `from`.
    fn required_records<'v>(
        &'v self,
        values: &'v Values<'_>,
        isolation: Isolation,
        from: i64,
        to: i64,
    ) -> impl Iterator<Item = (i64, ValueId)> + 'v {
        let known = if from < to && !self.is_compacted { values.slots_between(from, to) } else { &[] };
        known
            .iter()
            .filter(move |(_, slot)| self.is_visible(values.get(slot.value), isolation))
            .map(|(offset, slot)| (*offset, slot.value))
    }

    fn is_visible(&self, value: &Value<'_>, isolation: Isolation) -> bool {
        if value.in_multiple_transactions {
            return isolation == Isolation::ReadUncommitted;
        }
        match (value.transaction, isolation) {
            (None, _) | (Some(_), Isolation::ReadUncommitted) => true,
            (Some(transaction), Isolation::ReadCommitted) => {
                self.transactions.get(transaction).is_known_committed()
            }
        }
    }
}

/// Checks one partition for records that a fetch response omitted, or that no client had read by the end of
/// the final phase, in which every partition is read from start to end.
pub(super) fn check_gaps(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    gaps: &GapContext<'_>,
    values: &mut Values<'_>,
) {
    for fetch in history.successful_fetches(gaps.partition) {
        if !fetch.is_redirect() {
            check_fetch_for_gaps(findings, gaps, values, &fetch);
        }
    }
    check_final_phase(findings, history, gaps, values);
}

fn check_fetch_for_gaps(
    findings: &mut Findings<'_, '_>,
    gaps: &GapContext<'_>,
    values: &mut Values<'_>,
    fetch: &SuccessfulFetch<'_>,
) {
    let mut position = fetch.args.offset;
    let mut returned_offsets: Vec<i64> = fetch.result.records.iter().map(|record| record.offset).collect();
    // Records that are out of order are reported by `polls`, not here.
    returned_offsets.sort_unstable();
    returned_offsets.push(fetch.next_offset());
    let mut skips = Vec::new();
    for stop in returned_offsets {
        if position == fetch.args.offset {
            skips.extend(gaps.required_records_after_log_start(values, fetch.args.isolation, position, stop));
        } else {
            skips.extend(gaps.required_records(values, fetch.args.isolation, position, stop));
        }
        position = position.max(stop.saturating_add(1));
    }
    let mut is_skip_reported = false;
    for (offset, id) in skips {
        let value = values.get_mut(id);
        if is_torn_transaction(gaps, value, fetch.args.isolation) {
            report_torn_transaction(findings, gaps, value, offset, fetch.id);
        } else if value.first_read.is_none() {
            if !std::mem::replace(&mut value.is_reported_lost, true) {
                report_lost_write(findings, gaps, value, offset, fetch.id);
            }
        } else if !std::mem::replace(&mut is_skip_reported, true) {
            report_skipped_record(findings, gaps, value, offset, fetch.id);
        }
    }
}

/// Whether a `read_committed` reader missed `value` although a record of the same transaction was returned to
/// some `read_committed` reader.
fn is_torn_transaction(gaps: &GapContext<'_>, value: &Value<'_>, isolation: Isolation) -> bool {
    isolation == Isolation::ReadCommitted
        && !value.in_multiple_transactions
        && value.transaction.is_some_and(|id| gaps.transactions.get(id).first_read.is_some())
}

fn report_torn_transaction(
    findings: &mut Findings<'_, '_>,
    gaps: &GapContext<'_>,
    value: &Value<'_>,
    offset: i64,
    by: EventId,
) {
    let Some(transaction) = value.transaction.map(|id| gaps.transactions.get(id)) else { return };
    let events: Vec<EventId> =
        [Some(value.send), transaction.first_read, Some(by)].into_iter().flatten().collect();
    let (text, name) = (value.text, &transaction.name);
    findings.report(Rule::TornTxn, &gaps.partition.key, &events, || Explanation {
        what: format!(
            "A read_committed consumer skipped {text:?} at offset {offset}, although another record of transaction \
             {name:?} was returned"
        ),
        expected: "all records of a transaction, or none".to_owned(),
    });
}

fn report_lost_write(
    findings: &mut Findings<'_, '_>,
    gaps: &GapContext<'_>,
    value: &Value<'_>,
    offset: i64,
    by: EventId,
) {
    let text = value.text;
    findings.report(Rule::LostWrite, &gaps.partition.key, &[value.offset_reported_by, by], || Explanation {
        what: format!(
            "{text:?} was acknowledged at offset {offset}, but a consumer read past that offset without receiving it"
        ),
        expected: format!("{text:?} at offset {offset}: an acknowledged record survives every fault"),
    });
}

fn report_skipped_record(
    findings: &mut Findings<'_, '_>,
    gaps: &GapContext<'_>,
    value: &Value<'_>,
    offset: i64,
    by: EventId,
) {
    let text = value.text;
    let events: Vec<EventId> =
        [Some(value.offset_reported_by), value.first_read, Some(by)].into_iter().flatten().collect();
    findings.report(Rule::PollSkip, &gaps.partition.key, &events, || Explanation {
        what: format!("A consumer skipped {text:?} at offset {offset}, which other consumers read"),
        expected: format!("{text:?} among the records"),
    });
}

/// Checks that every record acknowledged before the final phase was read by some client by the end of the
/// history. Records are exempt if their topic is compacted or deleted, if they are below the log start
/// offset, or if their transaction is not known to have committed.
fn check_final_phase(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    gaps: &GapContext<'_>,
    values: &mut Values<'_>,
) {
    let Some(final_ns) = history.final_phase_ns else { return };
    if gaps.is_compacted || history.deleted.contains_key(gaps.partition.topic_id()) {
        return;
    }
    for id in values.ids() {
        let value = values.get(id);
        let Some(acknowledged) = value.acknowledged else { continue };
        let is_expected = value.first_read.is_none()
            && !value.is_reported_lost
            && !value.in_multiple_transactions
            && history.returned_ns(acknowledged) < final_ns
            && (value.offset < 0 || value.offset >= gaps.log_start);
        let transaction = value.transaction.map(|id| gaps.transactions.get(id));
        if !is_expected || transaction.is_some_and(|transaction| !transaction.is_known_committed()) {
            continue;
        }
        let (text, offset, largest) = (value.text, value.offset, values.max_offset_read);
        let (rule, what) = if transaction.is_some_and(|transaction| transaction.first_read.is_some()) {
            (Rule::TornTxn, "was never read, though another record of its transaction was".to_owned())
        } else if offset >= 0 && offset < largest {
            (Rule::LostWrite, format!("was never read, although consumers reached offset {largest}"))
        } else {
            (Rule::Unseen, "was not read by any consumer by the end of the final phase".to_owned())
        };
        findings.report(rule, &gaps.partition.key, &[acknowledged], || Explanation {
            what: format!("{text:?}, acknowledged at offset {offset}, {what}"),
            expected: "delivered to every consumer that reads the whole log".to_owned(),
        });
    }
}
