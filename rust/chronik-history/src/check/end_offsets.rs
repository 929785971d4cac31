//! Checks the end offsets and log start offsets that responses report (rules `stale-read`, `end-went-back`,
//! `false-empty`, and `phantom` for an end offset that is too high).
//!
//! Each successful response is compared with the bounds that were proved strictly before its request was sent
//! (see `bounds`). For example:
//!
//! 1. A producer receives an `acks=all` acknowledgement for offset 9, which proves an end offset of at least
//!    10.
//! 2. Afterwards, a consumer fetches from offset 8.
//! 3. A high watermark of 8 in the response is a `stale-read`, and a response without records is a
//!    `false-empty`.
//!
//! After an `acks=1` acknowledgement of a record that is not lost, the same holds for an empty response and for the
//! latest offset. A response with records may have a lower high watermark, because it does not wait indefinitely for the
//! commit.
//!
//! The watermarks of a fetch that continues a read are compared with the bounds of an earlier time (see `continuations`).
//!
//! The weaker read consistency modes are checked only for what they guarantee. In both, the watermarks of a
//! fetch and the earliest offset may be stale. A `tail` fetch must not be falsely empty, and a `local` fetch
//! may be empty only at the end that it reports itself. The offsets that these reads return still count as
//! proof for later reads.

use std::collections::BTreeMap;

use super::bounds::{OffsetBounds, list_offsets_result};
use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, PartitionEvents, SuccessfulFetch};
use super::registers::{MinAfterRegister, Proof};
use super::values::Values;
use crate::operation::{Call, Consistency, EARLIEST, Isolation, LATEST, Operation};
use crate::report::Rule;

/// Checks the offsets in all Fetch, ListOffsets and OffsetForLeaderEpoch responses of one partition.
pub(super) fn check_end_offsets(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
    values: &Values<'_>,
    bounds: &OffsetBounds,
) {
    let send_times = index_send_times(values);
    for fetch in history.successful_fetches(partition) {
        let checker = ResponseChecker { findings, partition, bounds, send_times: &send_times, id: fetch.id };
        check_fetch(checker, &fetch);
    }
    for &id in &partition.lists {
        let checker = ResponseChecker { findings, partition, bounds, send_times: &send_times, id };
        check_list_offsets(checker, history);
    }
    check_epoch_end_offsets(findings, history, partition);
}

/// Indexes the time at which the record at each offset was first sent. Before that time, no response may
/// report an end above that offset. Offsets with conflicting values are omitted.
fn index_send_times(values: &Values<'_>) -> MinAfterRegister {
    let proofs = values.in_order.iter().filter(|(_, slot)| !slot.has_conflict).map(|(offset, slot)| {
        let value = values.get(slot.value);
        Proof { at_ns: value.first_sent_ns, number: *offset, event: value.send }
    });
    MinAfterRegister::new(proofs.collect())
}

/// The context for checking one response, whose event is `id`.
struct ResponseChecker<'j, 's, 'a> {
    findings: &'j mut Findings<'s, 'a>,
    partition: &'j PartitionEvents,
    bounds: &'j OffsetBounds,
    send_times: &'j MinAfterRegister,
    id: EventId,
}

fn check_fetch(mut checker: ResponseChecker<'_, '_, '_>, fetch: &SuccessfulFetch<'_>) {
    let result = fetch.result;
    let if_present = |watermark: Option<i64>| watermark.filter(|offset| *offset >= 0);
    let (hw, lso, log_start) = (if_present(result.hw), if_present(result.lso), if_present(result.log_start));
    checker.check_watermarks_are_consistent(fetch, hw, lso, log_start);
    if let Some(hw) = hw {
        checker.check_end_excludes_unsent_records(hw, fetch.returned_ns);
    }
    let invoked_ns = fetch.current_at_ns;
    if fetch.args.consistency == Consistency::Linearizable {
        if let Some(hw) = hw {
            checker.check_end_offset(Isolation::ReadUncommitted, hw, invoked_ns, None);
        }
        if let Some(lso) = lso {
            checker.check_end_offset(Isolation::ReadCommitted, lso, invoked_ns, None);
        }
        if let Some(log_start) = log_start {
            checker.check_log_start(log_start, invoked_ns);
        }
    }
    if fetch.reports_end_of_log() {
        match fetch.args.consistency {
            Consistency::Linearizable | Consistency::Tail => checker.check_empty_fetch(fetch),
            Consistency::Local => checker.check_empty_local_fetch(fetch),
        }
    }
}

fn check_list_offsets(mut checker: ResponseChecker<'_, '_, '_>, history: &IndexedHistory<'_>) {
    let Some((args, offset)) = list_offsets_result(history, checker.id) else { return };
    checker.check_end_excludes_unsent_records(offset, history.returned_ns(checker.id));
    let invoked_ns = history.event(checker.id).invoked_ns;
    match args.timestamp {
        LATEST => {
            let by_leader = checker.bounds.leader_acknowledged_before(args.isolation, invoked_ns);
            checker.check_end_offset(args.isolation, offset, invoked_ns, by_leader);
        }
        EARLIEST if args.consistency == Consistency::Linearizable => {
            checker.check_log_start(offset, invoked_ns)
        }
        _ => {}
    }
}

impl ResponseChecker<'_, '_, '_> {
    /// Checks that the reported high watermark or last stable offset (LSO), depending on `isolation`, is at
    /// least the bound that was proved before the request, and at least the bound `by_leader` of the writes with
    /// `acks=1`.
    fn check_end_offset(
        &mut self,
        isolation: Isolation,
        end: i64,
        invoked_ns: u64,
        by_leader: Option<Proof>,
    ) {
        let (name, acknowledged, seen) = match isolation {
            Isolation::ReadUncommitted => ("HW", &self.bounds.acknowledged, &self.bounds.seen_hw),
            Isolation::ReadCommitted => ("LSO", &self.bounds.acknowledged_lso, &self.bounds.seen_lso),
        };
        if let Some(proof) =
            acknowledged.max_before(invoked_ns).into_iter().chain(by_leader).find(|proof| proof.number > end)
        {
            let number = proof.number;
            self.findings.report(Rule::StaleRead, &self.partition.key, &[proof.event, self.id], || {
                Explanation {
                    what: format!(
                        "The {name} was reported as {end}, but {number} was confirmed before the request"
                    ),
                    expected: format!("{name} {number} or more, or a retriable error"),
                }
            });
        } else if let Some(proof) = seen.max_before(invoked_ns).filter(|proof| proof.number > end) {
            self.report_regression(name, end, proof);
        }
    }

    /// Checks that the reported log start offset is not lower than one that a client saw before the request.
    fn check_log_start(&mut self, log_start: i64, invoked_ns: u64) {
        let seen = self.bounds.seen_log_start.max_before(invoked_ns);
        if let Some(proof) = seen.filter(|proof| proof.number > log_start) {
            self.report_regression("log start", log_start, proof);
        }
    }

    fn report_regression(&mut self, name: &str, end: i64, proof: Proof) {
        let number = proof.number;
        self.findings.report(Rule::EndWentBack, &self.partition.key, &[proof.event, self.id], || {
            Explanation {
                what: format!(
                    "The {name} was reported as {end}, but a client saw {number} before the request"
                ),
                expected: format!("{name} {number} or more, or a retriable error"),
            }
        });
    }

    /// Checks that no record was known to exist at or above the offset of a fetch that returned nothing.
    fn check_empty_fetch(&mut self, fetch: &SuccessfulFetch<'_>) {
        let (from, isolation) = (fetch.args.offset, fetch.args.isolation);
        let Some(proof) = self.bounds.end_proved_before(isolation, fetch.event.invoked_ns) else { return };
        // An empty response is correct if all records up to the proved end have been deleted.
        let all_deleted = fetch.result.log_start.is_some_and(|log_start| log_start >= proof.number);
        if proof.number <= from || all_deleted {
            return;
        }
        self.findings.report(Rule::FalseEmpty, &self.partition.key, &[proof.event, self.id], || Explanation {
            what: format!(
                "A fetch from {from} succeeded with no records, but end offset {} was confirmed before it was sent",
                proof.number
            ),
            expected: format!("the records from {from} on, or a retriable error"),
        });
    }

    /// Checks that a `local` fetch that returned nothing was at the end of its replica's log.
    fn check_empty_local_fetch(&mut self, fetch: &SuccessfulFetch<'_>) {
        let from = fetch.args.offset;
        let first_readable = from.max(fetch.result.log_start.unwrap_or(from));
        let Some(end) = fetch.reported_end().filter(|end| *end > first_readable) else { return };
        self.findings.report(Rule::FalseEmpty, &self.partition.key, &[self.id], || Explanation {
            what: format!("A fetch from {from} succeeded with no records, but reported end offset {end}"),
            expected: format!("the records from {from} on, or a retriable error"),
        });
    }

    /// Checks that the reported end offset does not cover a record that was sent only after the response
    /// arrived.
    fn check_end_excludes_unsent_records(&mut self, end: i64, returned_ns: u64) {
        let Some(later_send) =
            self.send_times.min_after(returned_ns).filter(|later_send| later_send.number < end)
        else {
            return;
        };
        self.findings.report(Rule::Phantom, &self.partition.key, &[self.id, later_send.event], || {
            Explanation {
                what: format!(
                    "The end offset was reported as {end}, but the record at offset {} was sent only later",
                    later_send.number
                ),
                expected: format!(
                    "an end offset of {} or less: only committed records count",
                    later_send.number
                ),
            }
        });
    }

    /// Checks that the records, the LSO and the log start offset of a fetch do not exceed that response's own
    /// watermarks.
    fn check_watermarks_are_consistent(
        &mut self,
        fetch: &SuccessfulFetch<'_>,
        hw: Option<i64>,
        lso: Option<i64>,
        log_start: Option<i64>,
    ) {
        let last = fetch.result.records.last().map_or(-1, |record| record.offset);
        let is_committed = fetch.args.isolation == Isolation::ReadCommitted;
        let (hw_or_more, lso_or_more) = (hw.unwrap_or(i64::MAX), lso.unwrap_or(i64::MAX));
        let (what, expected) = if last >= hw_or_more {
            (format!("Record {last} was returned with a HW of {hw_or_more}"), "only records below the HW")
        } else if is_committed && last >= lso_or_more {
            (
                format!("A read_committed fetch returned record {last} with an LSO of {lso_or_more}"),
                "only records below the LSO",
            )
        } else if lso.is_some_and(|lso| lso > hw_or_more) {
            (format!("The LSO, {lso_or_more}, is above the HW, {hw_or_more}"), "an LSO up to the HW")
        } else if log_start.is_some_and(|log_start| log_start > hw_or_more) {
            ("The log starts above its HW".to_owned(), "a log start up to the HW")
        } else {
            return;
        };
        let expected = expected.to_owned();
        self.findings
            .report(Rule::Phantom, &self.partition.key, &[self.id], || Explanation { what, expected });
    }
}

/// Checks the OffsetForLeaderEpoch responses. The end offset of an epoch must not be lower than one that was
/// reported before the request for the same or an earlier epoch.
fn check_epoch_end_offsets(
    findings: &mut Findings<'_, '_>,
    history: &IndexedHistory<'_>,
    partition: &PartitionEvents,
) {
    let successful_response = |id: &EventId| match &history.event(*id).operation {
        Operation::EpochEnd(Call { result: Some(result), .. }) if history.event(*id).is_ok() => {
            (result.epoch >= 0 && result.offset >= 0).then_some((*id, result.epoch, result.offset))
        }
        _ => None,
    };
    let responses: Vec<_> = partition.epoch_ends.iter().filter_map(successful_response).collect();
    let mut returned = responses.clone();
    returned.sort_by_key(|(id, ..)| history.returned_ns(*id));
    let mut returned = returned.into_iter().peekable();
    // The highest end offset seen for each epoch. Offsets increase with the epoch.
    let mut seen: BTreeMap<i32, (i64, EventId)> = BTreeMap::new();
    for (id, epoch, offset) in responses {
        let invoked_ns = history.event(id).invoked_ns;
        while let Some((earlier, epoch, offset)) =
            returned.next_if(|(id, ..)| history.returned_ns(*id) < invoked_ns)
        {
            let known = seen.range(..=epoch).next_back().map_or(-1, |(_, (known, _))| *known);
            if known < offset {
                // Remove the entries of later epochs whose offset is not higher, because this entry implies
                // them.
                seen.retain(|larger, (known, _)| *larger < epoch || *known > offset);
                seen.insert(epoch, (offset, earlier));
            }
        }
        let Some((known_epoch, (known, by))) = seen.range(..=epoch).next_back() else { continue };
        if *known > offset {
            findings.report(Rule::EndWentBack, &partition.key, &[*by, id], || Explanation {
                what: format!(
                    "Epoch {epoch} was reported to end at {offset}, but epoch {known_epoch} had already reached {known}"
                ),
                expected: format!("an end offset of {known} or more: later epochs begin where earlier ones end"),
            });
        }
    }
}
