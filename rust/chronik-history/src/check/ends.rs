//! Claims about the ends of a log: `stale-read`, `end-went-back`, `false-empty`, and the `phantom` that claims too
//! much.
//!
//! Every successful answer is held against what had been proved strictly before its question. Weak modes are held to
//! what they promise: `tail` to no false empty, `local` to nothing; what they show is as true as any other proof.

use std::collections::BTreeMap;

use super::findings::{Explanation, Findings};
use super::floors::{Floors, listed};
use super::registers::{MinAfter, Proof};
use super::subjects::{EventId, KeyEvents, Subjects, SuccessfulFetch};
use super::values::Values;
use crate::operation::{Call, Consistency, EARLIEST, Isolation, LATEST, Operation};
use crate::report::Rule;

/// Judges all claims about one partition's ends.
pub(super) fn check_end_offsets(
    findings: &mut Findings<'_, '_>,
    subjects: &Subjects<'_>,
    key: &KeyEvents,
    values: &Values<'_>,
    floors: &Floors,
) {
    let births = births(values);
    for fetch in subjects.successful_fetches(key) {
        let checker = ResponseChecker { findings, key, floors, births: &births, id: fetch.id };
        check_fetch(checker, &fetch);
    }
    for &id in &key.lists {
        let checker = ResponseChecker { findings, key, floors, births: &births, id };
        check_list_offsets(checker, subjects);
    }
    check_epoch_end_offsets(findings, subjects, key);
}

/// When the value at each offset was sent: no end above the offset can be claimed before. Offsets with two values prove
/// nothing.
fn births(values: &Values<'_>) -> MinAfter {
    let proofs = values.in_order.iter().filter(|(_, slot)| !slot.contested).map(|(offset, slot)| {
        let value = values.get(slot.value);
        Proof { at_ns: value.born_ns, number: *offset, event: value.send }
    });
    MinAfter::new(proofs.collect())
}

/// One claim under judgement.
struct ResponseChecker<'j, 's, 'a> {
    findings: &'j mut Findings<'s, 'a>,
    key: &'j KeyEvents,
    floors: &'j Floors,
    births: &'j MinAfter,
    id: EventId,
}

fn check_fetch(mut checker: ResponseChecker<'_, '_, '_>, fetch: &SuccessfulFetch<'_>) {
    let result = fetch.result;
    let given = |watermark: Option<i64>| watermark.filter(|offset| *offset >= 0);
    let (hw, lso, log_start) = (given(result.hw), given(result.lso), given(result.log_start));
    checker.not_beyond_itself(fetch, hw, lso, log_start);
    if let Some(hw) = hw {
        checker.not_beyond_births(hw, fetch.returned_ns);
    }
    let invoked_ns = fetch.event.invoked_ns;
    if fetch.args.consistency == Consistency::Linearizable {
        if let Some(hw) = hw {
            checker.end(Isolation::ReadUncommitted, hw, invoked_ns);
        }
        if let Some(lso) = lso {
            checker.end(Isolation::ReadCommitted, lso, invoked_ns);
        }
        if let Some(log_start) = log_start {
            checker.log_start(log_start, invoked_ns);
        }
    }
    if fetch.args.consistency != Consistency::Local && fetch.reports_end_of_log() {
        checker.empty(fetch);
    }
}

fn check_list_offsets(mut checker: ResponseChecker<'_, '_, '_>, subjects: &Subjects<'_>) {
    let Some((args, offset)) = listed(subjects, checker.id) else { return };
    checker.not_beyond_births(offset, subjects.returned_ns(checker.id));
    if args.consistency == Consistency::Local {
        return;
    }
    let invoked_ns = subjects.event(checker.id).invoked_ns;
    match args.timestamp {
        LATEST => checker.end(args.isolation, offset, invoked_ns),
        EARLIEST => checker.log_start(offset, invoked_ns),
        _ => {}
    }
}

impl ResponseChecker<'_, '_, '_> {
    /// The end for this isolation is at least what had been proved.
    fn end(&mut self, isolation: Isolation, end: i64, invoked_ns: u64) {
        let (name, acknowledged, seen) = match isolation {
            Isolation::ReadUncommitted => ("HW", &self.floors.acknowledged, &self.floors.seen_hw),
            Isolation::ReadCommitted => ("LSO", &self.floors.acknowledged_lso, &self.floors.seen_lso),
        };
        if let Some(proof) = acknowledged.before(invoked_ns).filter(|proof| proof.number > end) {
            let number = proof.number;
            self.findings.accuse(Rule::StaleRead, &self.key.key, &[proof.event, self.id], || Explanation {
                what: format!(
                    "The {name} was reported as {end}, but {number} was confirmed before the request"
                ),
                expected: format!("{name} {number} or more, or a retriable error"),
            });
        } else if let Some(proof) = seen.before(invoked_ns).filter(|proof| proof.number > end) {
            self.went_back(name, end, proof);
        }
    }

    /// The log start is at least what had been seen.
    fn log_start(&mut self, log_start: i64, invoked_ns: u64) {
        let seen = self.floors.seen_log_start.before(invoked_ns);
        if let Some(proof) = seen.filter(|proof| proof.number > log_start) {
            self.went_back("log start", log_start, proof);
        }
    }

    fn went_back(&mut self, name: &str, end: i64, proof: Proof) {
        let number = proof.number;
        self.findings.accuse(Rule::EndWentBack, &self.key.key, &[proof.event, self.id], || Explanation {
            what: format!("The {name} was reported as {end}, but a client saw {number} before the request"),
            expected: format!("{name} {number} or more, or a retriable error"),
        });
    }

    /// "Nothing there" is true only if nothing had been proved to be there.
    fn empty(&mut self, fetch: &SuccessfulFetch<'_>) {
        let (from, isolation) = (fetch.args.offset, fetch.args.isolation);
        let Some(proof) = self.floors.end_before(isolation, fetch.event.invoked_ns) else { return };
        // With everything deleted up to the end there is indeed nothing to see.
        let all_deleted = fetch.result.log_start.is_some_and(|log_start| log_start >= proof.number);
        if proof.number <= from || all_deleted {
            return;
        }
        self.findings.accuse(Rule::FalseEmpty, &self.key.key, &[proof.event, self.id], || Explanation {
            what: format!(
                "A fetch from {from} succeeded with no records, but end offset {} was confirmed before it was sent",
                proof.number
            ),
            expected: format!("the records from {from} on, or a retriable error"),
        });
    }

    /// No end above an offset whose record was sent only later.
    fn not_beyond_births(&mut self, end: i64, returned_ns: u64) {
        let Some(birth) = self.births.after(returned_ns).filter(|birth| birth.number < end) else { return };
        self.findings.accuse(Rule::Phantom, &self.key.key, &[self.id, birth.event], || Explanation {
            what: format!(
                "The end offset was reported as {end}, but the record at offset {} was sent only later",
                birth.number
            ),
            expected: format!("an end offset of {} or less: only committed records count", birth.number),
        });
    }

    /// An answer does not show more than its own watermarks allow.
    fn not_beyond_itself(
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
        self.findings.accuse(Rule::Phantom, &self.key.key, &[self.id], || Explanation { what, expected });
    }
}

/// Ends of epochs grow while the epoch lasts and stand still afterwards; no epoch ends above a later one.
fn check_epoch_end_offsets(findings: &mut Findings<'_, '_>, subjects: &Subjects<'_>, key: &KeyEvents) {
    let successful_response = |id: &EventId| match &subjects.event(*id).operation {
        Operation::EpochEnd(Call { args, result: Some(result) }) if subjects.event(*id).is_ok() => (result
            .epoch
            >= 0
            && result.offset >= 0)
            .then_some((*id, args.consistency, result.epoch, result.offset)),
        _ => None,
    };
    let responses: Vec<_> = key.epoch_ends.iter().filter_map(successful_response).collect();
    let mut returned = responses.clone();
    returned.sort_by_key(|(id, ..)| subjects.returned_ns(*id));
    let mut returned = returned.into_iter().peekable();
    // By epoch, the largest end seen; ascending in both.
    let mut seen: BTreeMap<i32, (i64, EventId)> = BTreeMap::new();
    for (id, consistency, epoch, offset) in responses {
        let invoked_ns = subjects.event(id).invoked_ns;
        while let Some((earlier, _, epoch, offset)) =
            returned.next_if(|(id, ..)| subjects.returned_ns(*id) < invoked_ns)
        {
            let known = seen.range(..=epoch).next_back().map_or(-1, |(_, (known, _))| *known);
            if known < offset {
                // Larger epochs that were not seen to reach as far say no more than this one.
                seen.retain(|larger, (known, _)| *larger < epoch || *known > offset);
                seen.insert(epoch, (offset, earlier));
            }
        }
        if consistency == Consistency::Local {
            continue;
        }
        let Some((known_epoch, (known, by))) = seen.range(..=epoch).next_back() else { continue };
        if *known > offset {
            findings.accuse(Rule::EndWentBack, &key.key, &[*by, id], || Explanation {
                what: format!(
                    "Epoch {epoch} was reported to end at {offset}, but epoch {known_epoch} had already reached {known}"
                ),
                expected: format!("an end offset of {known} or more: later epochs begin where earlier ones end"),
            });
        }
    }
}
