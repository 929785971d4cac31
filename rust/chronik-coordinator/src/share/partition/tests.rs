//! Tests of [`SharePartition`]: one test per delivery rule, and random event sequences checked against a
//! per-record model.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;
use proptest::prelude::*;

use super::window::{Persisted, RecordState};
use super::*;
use crate::share::delivery::DeliveryState;
use crate::share::limits;

const RULES: DeliveryRules = DeliveryRules {
    lock_duration_ms: 30_000,
    delivery_count_max: 5,
    in_flight_records_max: 100,
    has_dead_letter_queue: false,
};

fn acquire_request(member: &str, records_max: i64) -> AcquireRequest {
    AcquireRequest {
        member: Arc::from(member),
        records_max,
        batch_size: 500,
        mode: AcquireMode::BatchOptimized,
    }
}

fn log_batch(first: i64, last: i64) -> LogBatchRange {
    LogBatchRange { first: Offset(first), last: Offset(last), deliverable: true }
}

fn acquired_range(first: i64, last: i64, delivery_count: i16) -> AcquiredRange {
    AcquiredRange { first: Offset(first), last: Offset(last), delivery_count }
}

fn ack_range(first: i64, last: i64, kind: AcknowledgeType) -> Acknowledgement {
    Acknowledgement { first: Offset(first), last: Offset(last), types: vec![kind] }
}

fn state_batch(first: i64, last: i64, state: DeliveryState, delivery_count: i16) -> StateBatch {
    StateBatch { first: Offset(first), last: Offset(last), state, delivery_count }
}

impl SharePartition {
    /// Acquires records from a log in which every batch has ten records.
    fn fetch(&mut self, member: &str, records_max: i64, now_ms: i64) -> Vec<AcquiredRange> {
        let Some(from) = self.next_fetch_offset(&RULES) else { return Vec::new() };
        let first = from.0 / 10 * 10;
        let log: Vec<LogBatchRange> =
            (0..5).map(|batch| log_batch(first + batch * 10, first + batch * 10 + 9)).collect();
        self.acquire(&acquire_request(member, records_max), from, &log, &RULES, now_ms)
    }

    fn ack(
        &mut self,
        member: &str,
        acknowledgement: Acknowledgement,
        now_ms: i64,
    ) -> Result<AcknowledgeOutcome, ErrorCode> {
        self.acknowledge(member, &[acknowledgement], &RULES, now_ms)
    }

    /// Starts the next write and completes it successfully.
    fn complete_next_write(&mut self) -> StateWrite {
        let write = self.start_next_write().expect("something to write");
        self.on_write_complete(true);
        write
    }
}

#[test]
fn members_acquire_disjoint_records_in_whole_batches_unless_limited() {
    let mut share = SharePartition::load(Offset(0), &[]);
    assert_eq!(share.fetch("one", 5, 0), [acquired_range(0, 9, 1)]);
    assert_eq!(share.fetch("two", 15, 0), [acquired_range(10, 29, 1)]);
    let strict = AcquireRequest { mode: AcquireMode::RecordLimit, ..acquire_request("three", 3) };
    let log = [log_batch(30, 39)];
    assert_eq!(share.acquire(&strict, Offset(30), &log, &RULES, 0), [acquired_range(30, 32, 1)]);
    assert_eq!(share.acquire(&strict, Offset(33), &log, &RULES, 0), [acquired_range(33, 35, 1)]);
    assert_eq!(
        (share.start_offset(), share.end_offset(), share.in_flight_record_count()),
        (Offset(0), Offset(36), 36)
    );
    // Acquisitions are not persisted.
    assert_eq!(share.start_next_write(), None);
}

#[test]
fn acquired_ranges_are_split_at_batch_boundaries() {
    let mut share = SharePartition::load(Offset(0), &[]);
    let sized_request = AcquireRequest { batch_size: 20, ..acquire_request("one", 50) };
    let log: Vec<LogBatchRange> = (0..5).map(|batch| log_batch(batch * 10, batch * 10 + 9)).collect();
    let ranges = share.acquire(&sized_request, Offset(0), &log, &RULES, 0);
    assert_eq!(ranges, [acquired_range(0, 19, 1), acquired_range(20, 39, 1), acquired_range(40, 49, 1)]);
}

#[test]
fn dead_letters_hold_the_start_offset_until_written_even_after_retention() {
    let rules = DeliveryRules { has_dead_letter_queue: true, delivery_count_max: 1, ..RULES };
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 10, 0);
    let acks = [ack_range(0, 0, AcknowledgeType::Reject), ack_range(1, 8, AcknowledgeType::Gap)];
    share.acknowledge("one", &acks, &rules, 0).expect("acquired");
    share.expire_locks(&rules, rules.lock_duration_ms);
    assert_eq!(share.dead_letters(&rules).count(), 0, "not persisted yet");
    share.on_log_start(Offset(20));
    let write = share.complete_next_write();
    let letters: Vec<_> = share.dead_letters(&rules).collect();
    let letter =
        |offset, was_rejected| DeadLetter { offset: Offset(offset), delivery_count: 1, was_rejected };
    assert_eq!(letters, [letter(0, true), letter(9, false)]);
    let mut successor = SharePartition::load(write.start, &write.batches);
    assert_eq!(successor.dead_letters(&rules).count(), 2);
    assert_eq!(successor.next_fetch_offset(&rules), Some(Offset(20)));
    successor.on_dead_letters_written(&letters);
    assert_eq!(successor.complete_next_write().start, Offset(20));
}

#[test]
fn fourth_delivery_halves_the_range_that_was_first_acquired() {
    let mut share = SharePartition::load(Offset(0), &[]);
    for count in 1..=3 {
        assert_eq!(share.fetch("one", 30, 0), [acquired_range(0, 29, count)]);
        share.release_member_records("one", &RULES);
    }
    assert_eq!(share.fetch("one", 30, 0), [acquired_range(0, 14, 4)]);
    share.ack("one", ack_range(0, 14, AcknowledgeType::Accept), 0).expect("acquired");
    share.complete_next_write();
    assert_eq!(share.fetch("one", 30, 0), [acquired_range(15, 29, 4)]);
}

#[test]
fn accepted_records_advance_the_start_offset_once_persisted() {
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 10, 0);
    assert_eq!(
        share.ack("one", ack_range(0, 4, AcknowledgeType::Accept), 0),
        Ok(AcknowledgeOutcome::AwaitingWrite(1))
    );
    let write = share.start_next_write().expect("the acknowledgement");
    assert_eq!(write, StateWrite { number: 1, start: Offset(5), complete_count: 0, batches: vec![] });
    assert_eq!(share.start_offset(), Offset(0), "unchanged until the write succeeds");
    // A duplicate acknowledgement and one from another member are rejected. A valid one joins the next write.
    let again = share.ack("one", ack_range(0, 4, AcknowledgeType::Accept), 0);
    assert_eq!(again, Err(ErrorCode::INVALID_RECORD_STATE));
    let by_other_member = share.ack("two", ack_range(5, 5, AcknowledgeType::Accept), 0);
    assert_eq!(by_other_member, Err(ErrorCode::INVALID_RECORD_STATE));
    assert_eq!(
        share.ack("one", ack_range(7, 8, AcknowledgeType::Reject), 0),
        Ok(AcknowledgeOutcome::AwaitingWrite(2))
    );
    assert_eq!(share.start_next_write(), None, "one write at a time");
    share.on_write_complete(true);
    assert_eq!(share.start_offset(), Offset(5));
    let write = share.complete_next_write();
    let rejected = state_batch(7, 8, DeliveryState::Archived, 1);
    assert_eq!(write, StateWrite { number: 2, start: Offset(5), complete_count: 2, batches: vec![rejected] });
    // Acknowledgements below the start offset are ignored without an error.
    assert_eq!(share.ack("one", ack_range(0, 4, AcknowledgeType::Accept), 0), Ok(AcknowledgeOutcome::Done));
    assert_eq!(
        share.ack("one", ack_range(9, 10, AcknowledgeType::Accept), 0),
        Err(ErrorCode::INVALID_REQUEST)
    );
}

#[test]
fn released_records_go_to_the_next_member_with_a_higher_count_up_to_the_limit() {
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 10, 0);
    let types = (0..10)
        .map(|offset| if offset < 2 { AcknowledgeType::Release } else { AcknowledgeType::Accept })
        .collect();
    let acknowledgement = Acknowledgement { first: Offset(0), last: Offset(9), types };
    share.ack("one", acknowledgement, 0).expect("the member holds the records");
    let write = share.complete_next_write();
    let batches =
        [state_batch(0, 1, DeliveryState::Available, 1), state_batch(2, 9, DeliveryState::Acknowledged, 1)];
    assert_eq!((write.complete_count, &write.batches[..]), (8, &batches[..]));
    let log = [log_batch(0, 9)];
    for count in 2..=5_i16 {
        // In the last delivery, the records are delivered one at a time.
        for range in if count <= 4 { vec![(0, 1)] } else { vec![(0, 0), (1, 1)] } {
            let from = share.next_fetch_offset(&RULES).expect("a record is available");
            let got = share.acquire(&acquire_request("two", 100), from, &log, &RULES, 0);
            assert_eq!(got, [acquired_range(range.0, range.1, count)]);
        }
        share.ack("two", ack_range(0, 1, AcknowledgeType::Release), 0).expect("the member holds the records");
        share.complete_next_write();
    }
    assert_eq!(
        (share.start_offset(), share.in_flight_record_count()),
        (Offset(10), 0),
        "archived after five deliveries"
    );
}

#[test]
fn lock_expires_unless_renewed() {
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 10, 0);
    assert_eq!(
        share.ack("one", ack_range(0, 4, AcknowledgeType::Renew), 20_000),
        Ok(AcknowledgeOutcome::Done)
    );
    assert_eq!(share.next_deadline_ms(), Some(30_000));
    assert!(!share.expire_locks(&RULES, 29_999));
    assert!(share.expire_locks(&RULES, 30_000));
    assert_eq!(share.next_deadline_ms(), Some(50_000));
    let late = share.ack("one", ack_range(5, 9, AcknowledgeType::Accept), 30_000);
    assert_eq!(late, Err(ErrorCode::INVALID_RECORD_STATE));
    assert_eq!(share.complete_next_write().batches, [state_batch(5, 9, DeliveryState::Available, 1)]);
    assert_eq!(share.fetch("two", 5, 30_000), [acquired_range(5, 9, 2)]);
}

#[test]
fn failed_write_returns_records_to_their_member() {
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 10, 0);
    share.ack("one", ack_range(0, 9, AcknowledgeType::Accept), 0).expect("the member holds the records");
    share.start_next_write().expect("the acknowledgement");
    // The lock deadline passes, but the lock cannot expire while the write is in flight.
    assert!(!share.expire_locks(&RULES, 30_000));
    share.on_write_complete(false);
    assert_eq!((share.start_offset(), share.start_next_write()), (Offset(0), None));
    assert_eq!(share.next_deadline_ms(), Some(30_000));
    assert!(share.expire_locks(&RULES, 30_000));
    assert_eq!(share.fetch("two", 10, 30_000), [acquired_range(0, 9, 2)]);
}

#[test]
fn records_of_a_departed_member_are_redelivered() {
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 10, 0);
    share.fetch("two", 10, 0);
    assert!(share.release_member_records("one", &RULES));
    assert!(!share.release_member_records("one", &RULES));
    assert_eq!(share.fetch("three", 10, 0), [acquired_range(0, 9, 2)]);
    assert_eq!(share.fetch("three", 10, 0), [acquired_range(20, 29, 1)]);
}

#[test]
fn undone_acquisition_does_not_count_as_a_delivery() {
    let mut share = SharePartition::load(Offset(0), &[]);
    let got = share.fetch("one", 10, 0);
    share.undo_acquire("two", &got);
    assert!(share.has_acquired_records(), "only the holder can undo an acquisition");
    share.undo_acquire("one", &got);
    assert_eq!((share.has_acquired_records(), share.start_next_write()), (false, None));
    assert_eq!(share.fetch("two", 10, 0), [acquired_range(0, 9, 1)]);
}

#[test]
fn undeliverable_batches_and_compaction_gaps_are_archived() {
    let mut share = SharePartition::load(Offset(0), &[]);
    let marker = LogBatchRange { deliverable: false, ..log_batch(15, 15) };
    let log = [log_batch(5, 9), marker, log_batch(20, 24)];
    let got = share.acquire(&acquire_request("one", 100), Offset(0), &log, &RULES, 0);
    assert_eq!(got, [acquired_range(5, 9, 1), acquired_range(20, 24, 1)]);
    assert_eq!(share.start_offset(), Offset(5));
    let write = share.complete_next_write();
    assert_eq!((write.start, write.complete_count), (Offset(5), 10));
    // Records that are compacted after their delivery are archived when the next fetch finds the gap.
    share.release_member_records("one", &RULES);
    share.acquire(&acquire_request("two", 100), Offset(5), &[log_batch(22, 24)], &RULES, 0);
    assert_eq!((share.start_offset(), share.end_offset()), (Offset(22), Offset(25)));
}

#[test]
fn log_start_offset_advances_the_share_start_offset() {
    let mut share = SharePartition::load(Offset(0), &[]);
    share.fetch("one", 20, 0);
    share.on_log_start(Offset(12));
    assert_eq!(share.start_offset(), Offset(12));
    assert_eq!(
        share.ack("one", ack_range(0, 19, AcknowledgeType::Accept), 0),
        Ok(AcknowledgeOutcome::AwaitingWrite(1))
    );
    assert_eq!(share.complete_next_write().start, Offset(20));
    share.on_log_start(Offset(50));
    assert_eq!(
        (share.start_offset(), share.end_offset(), share.complete_next_write().start),
        (Offset(50), Offset(50), Offset(50))
    );
}

#[test]
fn new_leader_redelivers_incomplete_records() {
    let persisted =
        [state_batch(3, 4, DeliveryState::Acknowledged, 1), state_batch(8, 9, DeliveryState::Available, 2)];
    let mut share = SharePartition::load(Offset(0), &persisted);
    assert_eq!(
        (share.start_offset(), share.end_offset(), share.start_next_write()),
        (Offset(0), Offset(10), None)
    );
    let got = share.fetch("one", 100, 0);
    assert_eq!(
        got,
        [
            acquired_range(0, 2, 1),
            acquired_range(5, 7, 1),
            acquired_range(8, 9, 3),
            acquired_range(10, 49, 1)
        ]
    );
    let done = SharePartition::load(Offset(0), &[state_batch(0, 4, DeliveryState::Archived, 1)]);
    assert_eq!((done.start_offset(), done.end_offset(), done.run_count()), (Offset(5), Offset(5), 0));
}

#[test]
fn in_flight_record_limit_is_enforced() {
    let mut share = SharePartition::load(Offset(0), &[]);
    assert_eq!(share.fetch("one", 50, 0), [acquired_range(0, 49, 1)]);
    assert_eq!(share.fetch("one", 50, 0), [acquired_range(50, 99, 1)]);
    assert_eq!(share.next_fetch_offset(&RULES), None);
    share.ack("one", ack_range(60, 69, AcknowledgeType::Release), 0).expect("the member holds the records");
    share.complete_next_write();
    assert_eq!(share.next_fetch_offset(&RULES), Some(Offset(60)));
    assert_eq!(share.fetch("two", 100, 0), [acquired_range(60, 69, 2)], "no capacity for new records");
    share.ack("one", ack_range(0, 9, AcknowledgeType::Accept), 0).expect("the member holds the records");
    share.complete_next_write();
    assert_eq!(share.fetch("two", 100, 0), [acquired_range(100, 109, 1)]);
}

#[test]
fn run_count_grows_with_state_changes_and_is_bounded() {
    let rules = DeliveryRules { in_flight_records_max: i64::MAX, ..RULES };
    let mut share = SharePartition::load(Offset(0), &[]);
    let runs = limits::RUNS_BEFORE_NEW_RECORDS_MAX as i64;
    share.acquire(&acquire_request("one", i64::MAX), Offset(0), &[log_batch(0, runs * 10)], &rules, 0);
    assert_eq!(share.run_count(), 1);
    let kind = |offset| if offset % 2 == 0 { AcknowledgeType::Accept } else { AcknowledgeType::Reject };
    let alternating_acks = |first: i64, count: i64| Acknowledgement {
        first: Offset(first),
        last: Offset(first + count - 1),
        types: (first..first + count).map(kind).collect(),
    };
    // Offset 0 stays acquired, so that the start offset cannot advance and drop runs.
    let too_many = share.acknowledge("one", &[alternating_acks(1, limits::RUNS_MAX as i64)], &rules, 0);
    assert_eq!(too_many, Err(ErrorCode::INVALID_REQUEST));
    share.acknowledge("one", &[alternating_acks(1, runs - 3)], &rules, 0).expect("within the run limit");
    share.complete_next_write();
    assert!(share.next_fetch_offset(&rules).is_some());
    share.acknowledge("one", &[alternating_acks(runs - 2, 2)], &rules, 0).expect("within the run limit");
    share.complete_next_write();
    assert_eq!((share.run_count() as i64, share.next_fetch_offset(&rules)), (runs + 1, None));
    share
        .acknowledge("one", &[ack_range(0, 0, AcknowledgeType::Accept)], &rules, 0)
        .expect("the member holds the record");
    share.complete_next_write();
    assert_eq!(share.run_count(), 1);
}

/// A random event. `member` and `kind` are indexes into `MEMBERS` and `KINDS`.
#[derive(Debug, Clone)]
enum Event {
    Fetch {
        member: usize,
        records_max: i64,
        strict: bool,
        batches: usize,
    },
    Acknowledge {
        member: usize,
        position: usize,
        length: i64,
        kind: usize,
    },
    Write,
    Written(bool),
    /// The coordinator persists the write, but the leader sees a failure.
    WriteResponseLost,
    Leave(usize),
    Wait(i64),
    LogStart(i64),
    Crash,
}

fn any_events() -> impl Strategy<Value = Vec<Event>> {
    let member = || 0_usize..3;
    let event = prop_oneof![
        6 => (member(), 1_i64..12, any::<bool>(), 1_usize..4).prop_map(|(member, records_max, strict, batches)| {
            Event::Fetch { member, records_max, strict, batches }
        }),
        8 => (member(), 0_usize..40, 1_i64..8, 0_usize..5)
            .prop_map(|(member, position, length, kind)| Event::Acknowledge { member, position, length, kind }),
        4 => Just(Event::Write),
        4 => prop_oneof![4 => Just(true), 1 => Just(false)].prop_map(Event::Written),
        1 => Just(Event::WriteResponseLost),
        1 => member().prop_map(Event::Leave),
        2 => prop_oneof![Just(1_i64), Just(15_000), Just(30_000)].prop_map(Event::Wait),
        1 => (0_i64..30).prop_map(Event::LogStart),
        1 => Just(Event::Crash),
    ];
    proptest::collection::vec(event, 1..150)
}

/// Generates a log. Undeliverable batches represent markers and aborted transactions, and gaps represent
/// compaction.
fn any_log() -> impl Strategy<Value = Vec<LogBatchRange>> {
    let batch = (0_i64..3, 1_i64..7, prop_oneof![5 => Just(true), 1 => Just(false)]);
    proptest::collection::vec(batch, 1..20).prop_map(|batches| {
        let mut next = 0;
        let ranges = batches.into_iter().map(|(gap, length, deliverable)| {
            let first = next + gap;
            next = first + length;
            LogBatchRange { first: Offset(first), last: Offset(next - 1), deliverable }
        });
        ranges.collect()
    })
}

const MEMBERS: [&str; 3] = ["one", "two", "three"];
const KINDS: [AcknowledgeType; 5] = [
    AcknowledgeType::Gap,
    AcknowledgeType::Accept,
    AcknowledgeType::Release,
    AcknowledgeType::Reject,
    AcknowledgeType::Renew,
];
const TIGHT_RULES: DeliveryRules =
    DeliveryRules { delivery_count_max: 3, in_flight_records_max: 20, ..RULES };

/// The expected state of each record, by offset.
#[derive(Debug, Default)]
struct Model {
    locks: BTreeMap<i64, (usize, i64)>,
    delivery_counts: BTreeMap<i64, i16>,
    /// Acknowledgements that await their write, as `(write number, is final, member, lock expiry)`.
    acknowledging: BTreeMap<i64, (u64, bool, usize, i64)>,
    /// Offsets whose final acknowledgement was confirmed to the member.
    confirmed: std::collections::BTreeSet<i64>,
}

struct Simulation {
    log: Vec<LogBatchRange>,
    share: SharePartition,
    /// The coordinator's start offset and state batches.
    persisted: (Offset, Vec<StateBatch>),
    in_flight_write: Option<StateWrite>,
    model: Model,
    now_ms: i64,
}

impl Simulation {
    fn step(&mut self, event: &Event) {
        match *event {
            Event::Fetch { member, records_max, strict, batches } => {
                self.fetch(member, records_max, strict, batches)
            }
            Event::Acknowledge { member, position, length, kind } => {
                self.acknowledge(member, position, length, kind)
            }
            Event::Write => {
                let taken = self.share.start_next_write();
                assert!(taken.is_none() || self.in_flight_write.is_none(), "one write at a time");
                self.in_flight_write = taken.or(self.in_flight_write.take());
            }
            Event::Written(written) => self.complete_write(written, written),
            Event::WriteResponseLost => self.complete_write(true, false),
            Event::Leave(member) => {
                self.share.release_member_records(MEMBERS[member], &TIGHT_RULES);
                self.model.locks.retain(|_, (holder, _)| *holder != member);
            }
            Event::Wait(ms) => {
                self.now_ms += ms;
                self.share.expire_locks(&TIGHT_RULES, self.now_ms);
                let now_ms = self.now_ms;
                self.model.locks.retain(|_, (_, until_ms)| *until_ms > now_ms);
            }
            Event::LogStart(start) => {
                self.share.on_log_start(Offset(start));
                self.model.locks.retain(|offset, _| *offset >= start);
                self.model.acknowledging.retain(|offset, _| *offset >= start);
            }
            Event::Crash => {
                self.share = SharePartition::load(self.persisted.0, &self.persisted.1);
                self.in_flight_write = None;
                self.model.locks.clear();
                self.model.acknowledging.clear();
                self.model.delivery_counts.clear();
            }
        }
        self.check_invariants();
    }

    fn fetch(&mut self, member: usize, records_max: i64, strict: bool, batches: usize) {
        let Some(from) = self.share.next_fetch_offset(&TIGHT_RULES) else { return };
        let batches_read: Vec<LogBatchRange> =
            self.log.iter().filter(|batch| batch.last >= from).take(batches).copied().collect();
        let mode = if strict { AcquireMode::RecordLimit } else { AcquireMode::BatchOptimized };
        let request = AcquireRequest { member: Arc::from(MEMBERS[member]), records_max, batch_size: 4, mode };
        let before = self.share.clone();
        let ranges = self.share.acquire(&request, from, &batches_read, &TIGHT_RULES, self.now_ms);
        let total: i64 = ranges.iter().map(|range| range.last.0 - range.first.0 + 1).sum();
        assert!(!strict || total <= records_max);
        assert!(
            total > 0
                || batches_read
                    .iter()
                    .all(|batch| !batch.deliverable || self.share.start_offset() > batch.last)
                || before.in_flight_record_count() > 0,
            "nothing was acquired although records were available"
        );
        for range in ranges {
            for offset in range.first.0..=range.last.0 {
                let within = |batch: &LogBatchRange| (batch.first.0..=batch.last.0).contains(&offset);
                assert!(
                    batches_read.iter().any(|batch| batch.deliverable && within(batch)),
                    "{offset} is a record"
                );
                assert!(
                    !self.model.confirmed.contains(&offset),
                    "{offset} was redelivered after its acknowledgement"
                );
                assert!(
                    !self.model.acknowledging.contains_key(&offset),
                    "{offset} has a pending acknowledgement"
                );
                let previous_lock =
                    self.model.locks.insert(offset, (member, self.now_ms + TIGHT_RULES.lock_duration_ms));
                assert_eq!(previous_lock, None, "{offset} is already locked");
                let count = self.model.delivery_counts.entry(offset).or_insert(range.delivery_count - 1);
                *count += 1;
                assert_eq!(*count, range.delivery_count);
                assert!(*count <= TIGHT_RULES.delivery_count_max);
            }
        }
    }

    fn acknowledge(&mut self, member: usize, position: usize, length: i64, kind: usize) {
        let first = position as i64;
        let records = first.max(self.share.start_offset().0)..first + length;
        let owned = |offset: i64| self.model.locks.get(&offset).is_some_and(|(holder, _)| *holder == member);
        let legal =
            records.clone().all(owned) && (records.is_empty() || records.end <= self.share.end_offset().0);
        let acknowledgement = ack_range(first, first + length - 1, KINDS[kind]);
        let outcome = self.share.acknowledge(MEMBERS[member], &[acknowledgement], &TIGHT_RULES, self.now_ms);
        assert_eq!(outcome.is_ok(), legal, "{outcome:?}");
        let Ok(accepted) = outcome else { return };
        for offset in records {
            match accepted {
                AcknowledgeOutcome::Done => {
                    self.model.locks.insert(offset, (member, self.now_ms + TIGHT_RULES.lock_duration_ms));
                }
                AcknowledgeOutcome::AwaitingWrite(number) => {
                    let (_, until_ms) = self.model.locks.remove(&offset).expect("owned");
                    let is_final = KINDS[kind] != AcknowledgeType::Release;
                    self.model.acknowledging.insert(offset, (number, is_final, member, until_ms));
                }
            }
        }
    }

    fn complete_write(&mut self, is_persisted: bool, success_reported: bool) {
        let Some(write) = self.in_flight_write.take() else { return };
        if is_persisted {
            let start = self.persisted.0.max(write.start);
            self.persisted = (start, delivery::merge_batches(&self.persisted.1, &write.batches, start));
            let done = delivery::count_complete_records(&self.persisted.1, start);
            assert!(
                start > write.start || done >= write.complete_count,
                "the persisted state covers the write's complete count"
            );
        }
        self.share.on_write_complete(success_reported);
        let settled: Vec<i64> = self
            .model
            .acknowledging
            .iter()
            .filter(|(_, entry)| entry.0 == write.number)
            .map(|entry| *entry.0)
            .collect();
        for offset in settled {
            let (_, is_final, member, until_ms) =
                self.model.acknowledging.remove(&offset).expect("the offset is pending");
            match (success_reported, is_final) {
                (true, true) => {
                    self.model.confirmed.insert(offset);
                }
                (true, false) => {}
                (false, _) => {
                    self.model.locks.insert(offset, (member, until_ms));
                }
            }
        }
        self.share.expire_locks(&TIGHT_RULES, self.now_ms);
        let now_ms = self.now_ms;
        self.model.locks.retain(|_, (_, until_ms)| *until_ms > now_ms);
    }

    /// Checks the invariants of the window, and that its locks match the model.
    fn check_invariants(&self) {
        let mut locks = BTreeMap::new();
        let mut previous: Option<(i64, super::window::RecordRun)> = None;
        for (range, run) in self.share.window.runs() {
            assert!(!range.is_empty());
            let expected_first = previous.as_ref().map_or(self.share.start_offset().0, |(end, _)| *end);
            assert_eq!(range.start, expected_first, "no gap and no overlap");
            assert!(
                previous.as_ref().is_none_or(|(_, before)| before != run),
                "equal adjacent runs are merged"
            );
            if let RecordState::Acquired(lock) = &run.state {
                let member = MEMBERS.iter().position(|name| **name == *lock.member).expect("a member");
                locks.extend(range.clone().map(|offset| (offset, (member, lock.expires_ms))));
            }
            if let RecordState::Acknowledging { write, .. } = &run.state {
                assert!(range.clone().all(|offset| {
                    self.model.acknowledging.get(&offset).is_some_and(|entry| entry.0 == *write)
                }));
            }
            if let (RecordState::Available, Persisted::Writing(number)) = (&run.state, run.persisted) {
                assert_eq!(self.in_flight_write.as_ref().map(|write| write.number), Some(number));
            }
            previous = Some((range.end, run.clone()));
        }
        assert_eq!(previous.map_or(self.share.start_offset().0, |(end, _)| end), self.share.end_offset().0);
        assert_eq!(locks, self.model.locks);
        let first = self.share.window.runs().next();
        assert!(
            first.is_none_or(|(_, run)| !matches!(run.state, RecordState::Complete(_))),
            "the first run is incomplete"
        );
        // Every acknowledgement that was confirmed to a member is in the coordinator's state.
        for offset in &self.model.confirmed {
            let done = *offset < self.persisted.0.0
                || self.persisted.1.iter().any(|state_batch| {
                    state_batch.state.is_final()
                        && (state_batch.first.0..=state_batch.last.0).contains(offset)
                });
            assert!(done, "{offset} was confirmed but is not persisted");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    /// No record is held by two members simultaneously, and no record is redelivered after its final
    /// acknowledgement was confirmed, even with failed writes and crashes. Every record is eventually
    /// completed.
    #[test]
    fn share_partition_matches_a_per_record_model(log in any_log(), events in any_events()) {
        let share = SharePartition::load(Offset(0), &[]);
        let persisted = (Offset(0), Vec::new());
        let mut simulation = Simulation {
            log,
            share,
            persisted,
            in_flight_write: None,
            model: Model::default(),
            now_ms: 0,
        };
        for event in &events {
            simulation.step(event);
        }
        let end = simulation.log.last().map_or(0, |batch| batch.last.0 + 1);
        for _ in 0..1_000 {
            if simulation.share.start_offset().0 >= end && simulation.persisted.0 == simulation.share.start_offset() {
                break;
            }
            simulation.fetch(0, 100, false, 100);
            for offset in simulation.model.locks.keys().copied().collect::<Vec<_>>() {
                let (member, _) = simulation.model.locks[&offset];
                simulation.acknowledge(member, usize::try_from(offset).expect("the offset is not negative"), 1, 1);
            }
            simulation.step(&Event::Write);
            simulation.step(&Event::Written(true));
        }
        prop_assert!(simulation.share.start_offset().0 >= end, "every record is completed");
        prop_assert_eq!(simulation.persisted.0, simulation.share.start_offset());
    }
}
