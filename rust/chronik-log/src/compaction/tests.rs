//! Tests of compaction: against a model, with a crash at every step, and with transfers of the prefix to
//! another replica.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_wire::batch::{BatchBuilder, BatchView, Compression, ControlMarker, Record};
use chronik_wire::types::Offset;
use proptest::prelude::*;

use super::{AbortedRecords, CompactionPlan, CompactionProgress, CompactionResources, CompactionRules};
use crate::disk::{DiskFault, FaultPlan, FileScope};
use crate::{
    Disk, Entry, EntryKind, HardState, Index, LogConfig, LogError, MemDisk, PartitionLog, Snapshot, Term,
    UnsyncedPolicy,
};

/// The specification of a test batch. A record is `(key, is_tombstone)`.
#[derive(Clone, Debug)]
enum Batch {
    Records {
        codec: Compression,
        records: Vec<(u8, bool)>,
    },
    /// A single-batch transaction with its own producer id, followed by its marker.
    Transaction {
        records: Vec<(u8, bool)>,
        commits: bool,
    },
}

fn any_records() -> impl Strategy<Value = Vec<(u8, bool)>> {
    let records = |count| proptest::collection::vec((0_u8..40, proptest::bool::weighted(0.25)), count);
    // The smallest key map holds 7 keys.
    prop_oneof![7 => records(1..6), 1 => records(8..16)]
}

fn any_batch() -> impl Strategy<Value = Batch> {
    let codec = proptest::sample::select(&Compression::ALL[..]);
    prop_oneof![
        4 => (codec, any_records()).prop_map(|(codec, records)| Batch::Records { codec, records }),
        1 => (any_records(), any::<bool>())
            .prop_map(|(records, commits)| Batch::Transaction { records, commits }),
    ]
}

/// The model: everything that was appended, which is the same on every replica.
#[derive(Default)]
struct History {
    entries: Vec<Entry>,
    end: Offset,
    aborted: Vec<AbortedRecords>,
    /// The offset, key and value of each record, and a flag that is false if its transaction was aborted.
    /// Transaction markers have no key.
    records: Vec<(Offset, Option<u8>, Option<Bytes>, bool)>,
    /// The end offset of each batch.
    batch_ends: Vec<Offset>,
}

impl History {
    fn from_batches(batches: &[Batch]) -> History {
        let mut history = History::default();
        history.push(EntryKind::Noop, Bytes::new());
        for (number, batch) in (0_i64..).zip(batches) {
            let first = history.end;
            match batch {
                Batch::Records { codec, records } => {
                    history.push_batch(BatchBuilder::new().compression(*codec), records, true);
                }
                Batch::Transaction { records, commits } => {
                    let producer = 100 + number;
                    let builder = BatchBuilder::new().producer(producer, 0, 0).transactional();
                    history.push_batch(builder, records, *commits);
                    let marker = if *commits { ControlMarker::Commit } else { ControlMarker::Abort };
                    let last = history.end;
                    history.records.push((last, None, None, true));
                    let builder = BatchBuilder::new().producer(producer, 0, -1).base_offset(last);
                    history.push(EntryKind::Batch, builder.end_txn_marker(0, marker, 0).build().unwrap());
                    if !commits {
                        history.aborted.push(AbortedRecords { producer_id: producer, first, last });
                    }
                }
            }
            if number % 7 == 3 {
                history.push(EntryKind::Control, Bytes::from_static(b"anything"));
            }
        }
        history
    }

    fn push_batch(&mut self, builder: BatchBuilder, records: &[(u8, bool)], is_committed: bool) {
        let mut builder = builder.base_offset(self.end);
        for (at, (key, tombstone)) in (0_i64..).zip(records) {
            let offset = Offset(self.end.0 + at);
            let value = (!tombstone).then(|| Bytes::from(format!("value {key} {offset} {}", "x".repeat(40))));
            builder = builder.record(1_000 + offset.0, Some(&[*key]), value.as_deref());
            self.records.push((offset, Some(*key), value, is_committed));
        }
        self.push(EntryKind::Batch, builder.build().unwrap());
    }

    fn push(&mut self, kind: EntryKind, data: Bytes) {
        let index = Index(self.entries.len() as u64 + 1);
        let term = Term(1 + index.0 / 20);
        let mut entry = Entry::new(index, term, kind, data);
        entry.base_offset = self.end;
        self.end = entry.next_offset();
        if kind == EntryKind::Batch {
            self.batch_ends.push(self.end);
        }
        self.entries.push(entry);
    }

    /// Returns the offsets of the records that remain after a compaction with these bounds.
    fn retained_offsets(&self, up_to: Offset, tombstones_below: Offset, log_start: Offset) -> Vec<Offset> {
        let mut newest: BTreeMap<u8, Offset> = BTreeMap::new();
        for (offset, key, _, is_committed) in &self.records {
            if let (Some(key), true, true) = (key, is_committed, *offset < up_to) {
                newest.insert(*key, *offset);
            }
        }
        let is_retained =
            |(offset, key, value, is_committed): &&(Offset, Option<u8>, Option<Bytes>, bool)| {
                let compacted = match key {
                    Some(key) => {
                        let tombstone_expired = value.is_none() && *offset < tombstones_below;
                        *is_committed && newest.get(key) == Some(offset) && !tombstone_expired
                    }
                    None => *offset >= tombstones_below,
                };
                *offset >= log_start && (*offset >= up_to || compacted)
            };
        let mut retained: Vec<Offset> =
            self.records.iter().filter(is_retained).map(|record| record.0).collect();
        retained.dedup();
        retained
    }
}

fn config(segment_bytes: u64, tail_bytes: usize) -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes, index_interval_bytes: 200, tail_bytes, ..LogConfig::default() })
}

fn open_log(disk: &MemDisk, config: &Arc<LogConfig>) -> PartitionLog {
    PartitionLog::open(Arc::new(disk.clone()), "p", Arc::clone(config)).unwrap()
}

/// Appends and commits the first `until` entries of `history`, and saves a snapshot at the end of every
/// segment.
fn append_history(log: &mut PartitionLog, history: &History, until: usize) {
    for entry in &history.entries[..until] {
        if entry.index > log.last_index() {
            log.append(std::slice::from_ref(entry)).unwrap();
            let hard = HardState { term: entry.term, vote: 1, commit: entry.index };
            log.set_hard_state(hard, true).unwrap();
        }
        if let Some(boundary) = log.next_snapshot_boundary(entry.index.prev()) {
            log.queue_snapshot(&snapshot_at(log, boundary)).unwrap();
            log.run_snapshot_jobs().unwrap();
        }
    }
    log.sync_now().unwrap();
}

fn snapshot_at(log: &PartitionLog, index: Index) -> Snapshot {
    Snapshot {
        index,
        term: log.term(index).unwrap(),
        next_offset: log.offset_after_index(index).unwrap(),
        log_start: log.log_start(),
        conf_state: Bytes::new(),
        state_machine: Bytes::from_static(b"state"),
        prefix: Bytes::new(),
    }
}

fn compact(log: &mut PartitionLog, history: &History, plan: CompactionPlan) -> Result<bool, LogError> {
    run_job(log, history, plan, CompactionResources::UNLIMITED)
}

/// Runs the next job with a key map of `map_bytes`, and with space for about one file.
fn run_part(
    log: &mut PartitionLog,
    disk: &MemDisk,
    history: &History,
    plan: CompactionPlan,
    map_bytes: usize,
) -> Result<bool, LogError> {
    static IDS: AtomicU64 = AtomicU64::new(0);
    const RESERVE_BYTES: u64 = 10_000;
    disk.set_quota(Some(disk.used_bytes() + RESERVE_BYTES + 3_000));
    let unique_id = Some(IDS.fetch_add(1, Ordering::Relaxed));
    run_job(log, history, plan, CompactionResources { map_bytes, reserve_bytes: RESERVE_BYTES, unique_id })
}

fn run_job(
    log: &mut PartitionLog,
    history: &History,
    plan: CompactionPlan,
    resources: CompactionResources,
) -> Result<bool, LogError> {
    let Some(mut job) = log.begin_compaction(plan, history.aborted.iter().copied(), resources)? else {
        return Ok(false);
    };
    loop {
        let before = job.processed_bytes();
        if let CompactionProgress::Done(done) = job.step(300)? {
            let installed = log.finish_compaction(done)?;
            return log.run_snapshot_jobs().map(|()| installed);
        }
        // Throttling relies on this.
        assert!(job.processed_bytes() >= before + 300, "a step must process at least the requested bytes");
    }
}

/// Returns all batches from the log start, using reads of `max_bytes`.
fn read_all_batches(log: &PartitionLog, max_bytes: usize) -> Vec<Bytes> {
    let mut batches = Vec::new();
    let mut from = log.log_start();
    while from < log.log_end() {
        let read = log.read(from, log.log_end(), max_bytes, true).unwrap();
        assert!(read.next_offset > from, "a reader at {from} must advance");
        from = read.next_offset;
        batches.extend(read.batches);
    }
    batches
}

fn decode_records(batches: &[Bytes]) -> Vec<Record> {
    let views = batches.iter().map(|batch| BatchView::parse(batch.clone()).unwrap());
    views
        .inspect(|view| view.verify_checksum().unwrap())
        .flat_map(|view| view.records().unwrap())
        .map(Result::unwrap)
        .collect()
}

fn check_against_model(log: &PartitionLog, history: &History, plan: Option<CompactionPlan>) {
    let (up_to, tombstones_below) =
        plan.map_or((Offset::ZERO, Offset::ZERO), |plan| (plan.up_to, plan.tombstones_below));
    let first = log.log_start();
    let read: Vec<Record> = decode_records(&read_all_batches(log, 700))
        .into_iter()
        .filter(|record| record.offset >= first)
        .collect();
    let offsets: Vec<Offset> = read.iter().map(|record| record.offset).collect();
    let expected: Vec<Offset> = history
        .retained_offsets(up_to, tombstones_below, first)
        .into_iter()
        .filter(|offset| *offset < log.log_end())
        .collect();
    assert_eq!(offsets, expected, "up to {up_to}, tombstones below {tombstones_below}");
    for record in read {
        let at = history.records.partition_point(|(offset, ..)| *offset < record.offset);
        let (_, key, value, _) = &history.records[at];
        if let Some(key) = key {
            assert_eq!((record.key.as_deref(), &record.value), (Some(&[*key][..]), value));
            assert_eq!(record.timestamp, 1_000 + record.offset.0);
        }
    }
    check_lookups(log, history, &expected);
}

/// Checks that lookups by timestamp find the retained records, and that compaction has not changed the end
/// offset of any leader epoch.
fn check_lookups(log: &PartitionLog, history: &History, retained: &[Offset]) {
    let data: Vec<Offset> = retained
        .iter()
        .copied()
        .filter(|offset| history.records.iter().any(|(known, key, ..)| known == offset && key.is_some()))
        .collect();
    for probe in data.iter().step_by(3) {
        let found = log.find_batch_by_timestamp(1_000 + probe.0, Offset(0), log.log_end()).unwrap().unwrap();
        let view = BatchView::parse(found.batch).unwrap();
        assert!(
            found.base_offset <= *probe && view.header().next_offset() > *probe,
            "timestamp lookup of offset {probe}"
        );
    }
    if let Some(last) = data.last() {
        let found = log.find_batch_with_max_timestamp(log.log_end()).unwrap().unwrap();
        assert!(
            found.base_offset <= *last
                && BatchView::parse(found.batch).unwrap().header().next_offset() > *last
        );
    }
    let applied = log.last_index();
    for epoch in 1..=log.term(applied).unwrap().0 {
        let end = log.epoch_end_offset(Term(epoch), applied).unwrap().unwrap();
        let of_term = history.entries.iter().filter(|entry| entry.term.0 <= epoch && entry.index <= applied);
        let expected = of_term.map(Entry::next_offset).max().unwrap_or_default();
        if expected > log.log_start() {
            assert_eq!((end.epoch, end.end_offset), (Term(epoch), expected), "end of epoch {epoch}");
        }
    }
}

/// Builds a sequence of plans with non-decreasing bounds, one for each pair of percentages. The first
/// percentage selects `up_to` among the stable batch ends. If the second is at least 50, `tombstones_below`
/// advances to the previous plan's `up_to`.
fn build_plans(history: &History, percentages: &[(usize, usize)]) -> Vec<CompactionPlan> {
    let mut plans: Vec<CompactionPlan> = Vec::new();
    for (end_percent, expiry_percent) in percentages {
        let before = plans.last().copied();
        let (previous_up_to, previous_tombstones_below) =
            before.map_or((Offset::ZERO, Offset::ZERO), |plan| (plan.up_to, plan.tombstones_below));
        let candidates: Vec<Offset> = history
            .batch_ends
            .iter()
            .copied()
            .filter(|end| *end >= previous_up_to && has_no_open_transaction_at(history, *end))
            .collect();
        let Some(up_to) = candidates.get(end_percent * candidates.len() / 100).copied() else { continue };
        let tombstones_below = if *expiry_percent < 50 { previous_tombstones_below } else { previous_up_to };
        plans.push(CompactionPlan { up_to, tombstones_below, file_bytes: 900 });
    }
    plans
}

/// Whether no transaction is open at the batch end `end`.
fn has_no_open_transaction_at(history: &History, end: Offset) -> bool {
    let marker_at =
        |offset: Offset| history.records.iter().any(|(known, key, ..)| *known == offset && key.is_none());
    !marker_at(end)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn parts_and_passes_survive_interruptions_and_end_with_the_same_bytes(
        batches in proptest::collection::vec(any_batch(), 30..80),
        percentages in proptest::collection::vec((0_usize..100, 0_usize..100), 1..5),
        events in proptest::collection::vec((0_u8..8, 0_u64..30, 200_usize..3_000), 0..30),
    ) {
        check_interrupted_parts(&History::from_batches(&batches), &percentages, &events);
    }

    #[test]
    fn replicas_with_different_compaction_schedules_return_the_same_bytes(
        batches in proptest::collection::vec(any_batch(), 8..60),
        percentages in proptest::collection::vec((0_usize..100, 0_usize..100), 1..5),
        log_start in 0_usize..60,
    ) {
        let history = History::from_batches(&batches);
        let plans = build_plans(&history, &percentages);
        let (disks, configs) = ([MemDisk::new(), MemDisk::new()], [config(600, 0), config(2_500, 1_000)]);
        let mut logs = [open_log(&disks[0], &configs[0]), open_log(&disks[1], &configs[1])];
        for log in &mut logs {
            append_history(log, &history, history.entries.len());
            check_against_model(log, &history, None);
        }
        // The first replica runs every plan and crashes after every second one. The other runs only the last
        // plan.
        for (number, plan) in plans.iter().enumerate() {
            compact(&mut logs[0], &history, *plan).unwrap();
            if number % 2 == 1 {
                disks[0].crash(UnsyncedPolicy::Torn { seed: number as u64 });
                logs[0] = open_log(&disks[0], &configs[0]);
            }
            check_against_model(&logs[0], &history, Some(*plan));
        }
        if let Some(last) = plans.last() {
            compact(&mut logs[1], &history, *last).unwrap();
            prop_assert_eq!(read_all_batches(&logs[0], 700), read_all_batches(&logs[1], 5_000));
            if log_start < 30 {
                let to = history.batch_ends[log_start * history.batch_ends.len() / 60];
                for log in &mut logs {
                    log.set_log_start(to).unwrap();
                    log.drop_segments_below_log_start().unwrap();
log.run_snapshot_jobs().unwrap();
                    check_against_model(log, &history, Some(*last));
                }
                prop_assert_eq!(read_all_batches(&logs[0], 700), read_all_batches(&logs[1], 5_000));
                for (log, (disk, config)) in logs.iter_mut().zip(disks.iter().zip(&configs)) {
                    log.sync_now().unwrap();
                    disk.simulate_process_kill();
                    *log = open_log(disk, config);
                    prop_assert_eq!(log.log_start(), to);
                    check_against_model(log, &history, Some(*last));
                }
            }
        }
    }
}

/// Runs one job per event, which is `(kind, writes before a power cut, size of the key map)`.
fn check_interrupted_parts(history: &History, percentages: &[(usize, usize)], events: &[(u8, u64, usize)]) {
    let plans = build_plans(history, percentages);
    let (mut disk, config, last) = (MemDisk::new(), config(600, 0), *plans.last().unwrap());
    let (mut log, mut whole) = (open_log(&disk, &config), open_log(&MemDisk::new(), &config));
    append_history(&mut log, history, history.entries.len());
    append_history(&mut whole, history, history.entries.len());
    let (values, mut next) = (latest_values(&log, history), 0);
    for &(kind, cut, map_bytes) in events {
        let plan = *plans.get(next).unwrap_or(&last);
        if kind == 0 {
            disk.cut_power_after(cut);
        }
        let result = run_part(&mut log, &disk, history, plan, map_bytes);
        if kind == 0 {
            disk.crash(UnsyncedPolicy::Torn { seed: cut });
            // A restarted replica replays earlier plans.
            (log, next) = (open_log(&disk, &config), 0);
        } else if !result.unwrap() || kind == 1 {
            next += 1;
        } else if kind == 2 && log.first_index() > Index(1) {
            disk = MemDisk::new();
            let sender = std::mem::replace(&mut log, open_log(&disk, &config));
            transfer_prefix_and_snapshot(&sender, &mut log, None).unwrap();
            append_history(&mut log, history, history.entries.len());
        }
        assert_eq!(latest_values(&log, history), values);
    }
    while run_part(&mut log, &disk, history, last, 1_000).unwrap() {}
    check_against_model(&log, history, Some(last));
    compact(&mut whole, history, last).unwrap();
    assert_eq!(read_all_batches(&log, 700), read_all_batches(&whole, 700));
}

/// Returns the table that a `read_committed` consumer builds from the log.
fn latest_values(log: &PartitionLog, history: &History) -> BTreeMap<Option<Bytes>, Option<Bytes>> {
    let is_committed =
        |record: &Record| matches!(history.records[record.offset.0 as usize], (_, Some(_), _, true));
    let records = decode_records(&read_all_batches(log, 700)).into_iter().filter(is_committed);
    let mut values: BTreeMap<_, _> = records.map(|record| (record.key, record.value)).collect();
    values.retain(|_, value| value.is_some());
    values
}

#[test]
fn batches_with_more_keys_than_the_map_holds_are_compacted() {
    let batch = |number: u8| Batch::Records {
        codec: Compression::ALL[usize::from(number) % Compression::ALL.len()],
        records: (0..20).map(|at| ((at + 5 * number) % 17 + number, at % 11 == number)).collect(),
    };
    let history = History::from_batches(&(0..8).map(batch).collect::<Vec<_>>());
    check_interrupted_parts(&history, &[(60, 0), (99, 50)], &[(3, 0, 200); 40]);
}

#[test]
fn a_log_is_compacted_with_less_free_space_than_its_live_records_but_not_with_the_reserve() {
    let batch = |key| Batch::Records { codec: Compression::None, records: vec![(key, false)] };
    let history = History::from_batches(&Vec::from_iter((0..200).chain(0..20).map(batch)));
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(600, 0));
    append_history(&mut log, &history, history.entries.len());
    disk.set_quota(Some(disk.used_bytes() + 20_000));
    let mut ids = 0..;
    let mut resources =
        |reserve_bytes| CompactionResources { reserve_bytes, unique_id: ids.next(), map_bytes: 1 << 20 };
    for up_to in [200, 220].map(Offset) {
        let plan = CompactionPlan { up_to, tombstones_below: Offset::ZERO, file_bytes: 2_000 };
        let free_bytes = disk.available_bytes().unwrap().unwrap();
        let blocked = std::iter::repeat_with(|| run_job(&mut log, &history, plan, resources(2 * free_bytes)))
            .find(|result| !matches!(result, Ok(true)));
        assert!(matches!(blocked, Some(Err(LogError::DiskFull { .. }))), "{blocked:?}");
        while run_job(&mut log, &history, plan, resources(10_000)).unwrap() {}
        check_against_model(&log, &history, Some(plan));
        assert!(log.compacted_prefix_info().unwrap().size_bytes > 30_000);
    }
}

fn sample_history() -> History {
    let batch = |number: u8| match number % 9 {
        4 => Batch::Transaction { records: vec![(number % 5, false)], commits: number.is_multiple_of(2) },
        _ => Batch::Records {
            codec: Compression::ALL[usize::from(number) % 5],
            records: vec![(number % 11, false), (number % 7, number.is_multiple_of(3))],
        },
    };
    History::from_batches(&(0..60).map(batch).collect::<Vec<_>>())
}

fn two_plans(history: &History) -> [CompactionPlan; 2] {
    let end = |at: usize| {
        *history.batch_ends[..at].iter().rev().find(|end| has_no_open_transaction_at(history, **end)).unwrap()
    };
    let first = CompactionPlan { up_to: end(25), tombstones_below: Offset::ZERO, file_bytes: 900 };
    [first, CompactionPlan { up_to: end(50), tombstones_below: first.up_to, file_bytes: 900 }]
}

#[test]
fn a_power_cut_at_any_step_leaves_the_old_prefix_or_the_new_one() {
    let history = sample_history();
    let [first, second] = two_plans(&history);
    let (mut old, mut new) = (0, 0);
    for cut in 0.. {
        let mut was_interrupted = false;
        // Lose all, some or none of the unsynced data.
        for policy in [UnsyncedPolicy::Drop, UnsyncedPolicy::Torn { seed: cut }, UnsyncedPolicy::Keep] {
            let disk = MemDisk::new();
            let config = config(600, 0);
            let mut log = open_log(&disk, &config);
            append_history(&mut log, &history, history.entries.len());
            compact(&mut log, &history, first).unwrap();
            disk.cut_power_after(cut);
            let done = compact(&mut log, &history, second);
            was_interrupted |= disk.is_power_cut();
            drop(log);
            disk.crash(policy);
            let mut log = open_log(&disk, &config);
            if log.compacted_prefix_info().unwrap().up_to == second.up_to {
                new += 1;
                check_against_model(&log, &history, Some(second));
            } else {
                old += 1;
                check_against_model(&log, &history, Some(first));
                assert!(done.is_err(), "cut {cut}: a completed compaction was lost");
                compact(&mut log, &history, second).unwrap();
            }
            check_against_model(&log, &history, Some(second));
            assert!(log.first_index() > Index(1), "compacted segments must be dropped");
        }
        if !was_interrupted {
            break;
        }
    }
    assert!(old > 30 && new > 9, "{old} cuts before the rename, {new} after it");
}

/// Returns a log in which a second compaction is installed, but the rename of its manifest is not yet synced.
fn log_with_unsynced_prefix(disk: &MemDisk, history: &History) -> PartitionLog {
    let [first, second] = two_plans(history);
    let mut log = open_log(disk, &config(600, 0));
    append_history(&mut log, history, history.entries.len());
    compact(&mut log, history, first).unwrap();
    let mut job = log
        .begin_compaction(second, history.aborted.iter().copied(), CompactionResources::UNLIMITED)
        .unwrap()
        .unwrap();
    let CompactionProgress::Done(done) = job.step(u64::MAX).unwrap() else {
        panic!("an unbounded step must finish")
    };
    let syncs = disk.sync_count();
    assert!(log.finish_compaction(done).unwrap());
    assert_eq!(disk.sync_count(), syncs, "finish_compaction must not sync");
    log
}

#[test]
fn no_segment_is_dropped_before_the_new_prefix_is_durable() {
    let history = sample_history();
    let [first, _] = two_plans(&history);
    let disk = MemDisk::new();
    let mut log = log_with_unsynced_prefix(&disk, &history);
    log.set_hard_state(HardState { vote: 2, ..log.hard_state() }, true).unwrap();
    log.sync_now().unwrap();
    disk.crash(UnsyncedPolicy::Drop);
    let log = open_log(&disk, &config(600, 0));
    assert_eq!(log.log_start(), Offset::ZERO);
    check_against_model(&log, &history, Some(first));
}

#[test]
fn prefix_replacement_is_completed_after_a_process_kill() {
    let history = sample_history();
    let [_, second] = two_plans(&history);
    let disk = MemDisk::new();
    let first_index = log_with_unsynced_prefix(&disk, &history).first_index();
    disk.simulate_process_kill();
    let mut log = open_log(&disk, &config(600, 0));
    log.run_snapshot_jobs().unwrap();
    assert!(log.first_index() > first_index, "compacted segments must be dropped");
    disk.crash(UnsyncedPolicy::Drop);
    check_against_model(&open_log(&disk, &config(600, 0)), &history, Some(second));
}

#[test]
fn full_disk_fails_the_compaction_but_leaves_the_log_intact() {
    let history = sample_history();
    let [first, _] = two_plans(&history);
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(600, 0));
    append_history(&mut log, &history, history.entries.len());
    for free_bytes in (0..2_000).step_by(100) {
        let used = disk.used_bytes();
        disk.set_quota(Some(used + free_bytes));
        match compact(&mut log, &history, first) {
            Err(LogError::DiskFull { .. }) => {
                assert_eq!(disk.used_bytes(), used, "partial output must be removed")
            }
            Ok(true) => break,
            other => panic!("{other:?}"),
        }
        check_against_model(&log, &history, None);
    }
    disk.set_quota(None);
    compact(&mut log, &history, first).unwrap();
    check_against_model(&log, &history, Some(first));
}

#[test]
fn unbounded_step_finishes_a_job_that_has_already_begun() {
    let history = sample_history();
    let [plan, _] = two_plans(&history);
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(700, 0));
    append_history(&mut log, &history, history.entries.len());
    let mut job = log
        .begin_compaction(plan, history.aborted.iter().copied(), CompactionResources::UNLIMITED)
        .unwrap()
        .unwrap();
    assert!(matches!(job.step(1).unwrap(), CompactionProgress::Working));
    assert!(matches!(job.step(u64::MAX).unwrap(), CompactionProgress::Done(_)));
}

#[test]
fn descriptor_exhaustion_fails_the_compaction_but_leaves_the_log_intact() {
    let history = sample_history();
    let [plan, _] = two_plans(&history);
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(700, 0));
    append_history(&mut log, &history, history.entries.len());
    let mut job = log
        .begin_compaction(plan, history.aborted.iter().copied(), CompactionResources::UNLIMITED)
        .unwrap()
        .unwrap();
    disk.limit_open_files(Some(0));
    let result = job.step(u64::MAX);
    assert!(result.as_ref().is_err_and(LogError::is_transient), "{result:?}");
    disk.limit_open_files(None);
    log.set_hard_state(HardState { vote: 2, ..log.hard_state() }, true).unwrap();
    log.sync_now().unwrap();
    check_against_model(&log, &history, None);

    let mut job = log
        .begin_compaction(plan, history.aborted.iter().copied(), CompactionResources::UNLIMITED)
        .unwrap()
        .unwrap();
    let CompactionProgress::Done(done) = job.step(u64::MAX).unwrap() else {
        panic!("an unbounded step must finish")
    };
    disk.limit_open_files(Some(0));
    assert!(log.finish_compaction(done).unwrap(), "installing the result needs no descriptor");
    disk.limit_open_files(None);
    check_against_model(&log, &history, Some(plan));
}

#[test]
fn corruption_is_reported_and_never_copied() {
    let history = sample_history();
    let [first, second] = two_plans(&history);
    for seed in 0..60 {
        let disk = MemDisk::new();
        let config = config(600, 0);
        let mut log = open_log(&disk, &config);
        append_history(&mut log, &history, history.entries.len());
        compact(&mut log, &history, first).unwrap();
        let flipped = disk.flip_random_bit(seed, &FileScope::everywhere()).unwrap();
        match compact(&mut log, &history, second) {
            Ok(_) => {
                disk.flip_bit("p", &flipped.name, flipped.byte, flipped.bit);
                check_against_model(&log, &history, Some(second));
            }
            Err(error) => assert!(matches!(error, LogError::Corrupt { .. }), "{error}"),
        }
    }
}

#[test]
fn failed_sync_fails_the_job_but_leaves_the_log_intact() {
    let history = sample_history();
    let [first, _] = two_plans(&history);
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(600, 0));
    append_history(&mut log, &history, history.entries.len());
    disk.inject_fault(FaultPlan {
        fault: DiskFault::Sync,
        scope: FileScope::everywhere(),
        skip: 0,
        times: 1,
    });
    assert!(compact(&mut log, &history, first).is_err(), "the sync error must reach the caller");
    check_against_model(&log, &history, None);
}

/// Returns the names of the prefix's files that end with `suffix`.
fn prefix_file_names(disk: &MemDisk, suffix: &str) -> Vec<String> {
    let has_suffix = |name: &String| name.starts_with("compacted-") && name.ends_with(suffix);
    disk.list("p").unwrap().into_iter().filter(has_suffix).collect()
}

/// Runs all pending segment jobs, and stops at the first error.
fn run_segment_jobs(log: &mut PartitionLog) -> Result<(), LogError> {
    while let Some(mut job) = log.begin_segment_job() {
        let report = std::iter::from_fn(|| Some(job.step(100))).flatten().next().unwrap();
        log.finish_segment_job(report)?;
    }
    Ok(())
}

#[test]
fn open_skips_indexed_prefix_files_and_a_background_job_verifies_them() {
    let history = sample_history();
    let [first, second] = two_plans(&history);
    let disk = MemDisk::new();
    let config = config(600, 0);
    let mut log = open_log(&disk, &config);
    append_history(&mut log, &history, history.entries.len());
    for plan in [first, second] {
        compact(&mut log, &history, plan).unwrap();
        assert!(prefix_file_names(&disk, ".log").len() > 1);
        assert_eq!(
            prefix_file_names(&disk, ".index").len(),
            prefix_file_names(&disk, ".log").len(),
            "old index files must be removed"
        );
    }
    let mut log = open_log(&disk, &config);
    check_against_model(&log, &history, Some(second));
    run_segment_jobs(&mut log).unwrap();
    assert!(log.begin_segment_job().is_none());

    let victim = &prefix_file_names(&disk, ".log")[0];
    assert!(disk.flip_bit("p", victim, 130, 1));
    let mut job = log.begin_recheck(log.file_at(&format!("p/{victim}")).unwrap()).unwrap();
    assert!(
        matches!(job.step(u64::MAX), Err(LogError::Corrupt { .. })),
        "a recheck must find the corruption"
    );
    let mut log = open_log(&disk, &config);
    assert!(
        matches!(run_segment_jobs(&mut log), Err(LogError::Corrupt { .. })),
        "the check after opening must find the corruption"
    );
    log.remove_index_files().unwrap();
    assert!(prefix_file_names(&disk, ".index").is_empty());
    let opened = PartitionLog::open(Arc::new(disk.clone()), "p", Arc::clone(&config));
    assert!(
        matches!(opened, Err(LogError::Corrupt { .. })),
        "without index files, opening must find the corruption"
    );
}

#[test]
fn missing_or_corrupt_index_file_of_a_prefix_file_is_rebuilt() {
    let history = sample_history();
    let [first, _] = two_plans(&history);
    let disk = MemDisk::new();
    let config = config(600, 0);
    let mut log = open_log(&disk, &config);
    append_history(&mut log, &history, history.entries.len());
    compact(&mut log, &history, first).unwrap();
    let contents = || {
        let read = |name: &String| {
            let file = disk.open("p", name).unwrap();
            file.read_at(0, file.len() as usize, 0).unwrap()
        };
        prefix_file_names(&disk, ".index").iter().map(read).collect::<Vec<_>>()
    };
    let written = contents();
    disk.remove("p", &prefix_file_names(&disk, ".index")[0]).unwrap();
    assert!(disk.flip_bit("p", &prefix_file_names(&disk, ".index")[0], 90, 1));
    assert_ne!(contents(), written);
    check_against_model(&open_log(&disk, &config), &history, Some(first));
    assert_eq!(contents(), written);
}

/// Transfers the prefix of `from` to `to` and installs its snapshot. Flips a bit in chunk number
/// `corrupt_chunk`, if given.
fn transfer_prefix_and_snapshot(
    from: &PartitionLog,
    to: &mut PartitionLog,
    corrupt_chunk: Option<usize>,
) -> Result<(), LogError> {
    let snapshot = from.snapshot_before_first_entry()?.unwrap();
    assert!(!snapshot.prefix.is_empty());
    let mut next_position = to.begin_receiving_compacted_prefix(&snapshot.prefix)?;
    let mut chunk_count = 0;
    while let Some(position) = next_position {
        let mut chunk = from.read_compacted_chunk(position, usize::MAX)?.unwrap();
        if corrupt_chunk == Some(chunk_count) {
            let mut bad = chunk.to_vec();
            bad[60] ^= 1;
            chunk = Bytes::from(bad);
        }
        next_position = to.receive_compacted_chunk(position, chunk)?;
        chunk_count += 1;
    }
    to.install_snapshot(&Snapshot::decode(&snapshot.encode()).unwrap())
}

#[test]
fn lagging_replica_receives_the_prefix_and_returns_the_same_bytes() {
    let history = sample_history();
    let [first, second] = two_plans(&history);
    let (sender_disk, receiver_disk) = (MemDisk::new(), MemDisk::new());
    let config = config(600, 0);
    let mut sender = open_log(&sender_disk, &config);
    append_history(&mut sender, &history, history.entries.len());
    let mut receiver = open_log(&receiver_disk, &config);
    append_history(&mut receiver, &history, 5);
    for (plan, corrupt_chunk) in [(first, Some(1)), (second, None)] {
        compact(&mut sender, &history, plan).unwrap();
        transfer_prefix_and_snapshot(&sender, &mut receiver, corrupt_chunk).unwrap();
        assert_eq!(receiver.first_index(), sender.first_index());
        assert_eq!(receiver.compacted_prefix_info().map(|info| info.up_to), Some(plan.up_to));
        append_history(&mut receiver, &history, history.entries.len());
        check_against_model(&receiver, &history, Some(plan));
        assert_eq!(read_all_batches(&receiver, 700), read_all_batches(&sender, 700));
        receiver_disk.simulate_process_kill();
        receiver = open_log(&receiver_disk, &config);
        check_against_model(&receiver, &history, Some(plan));
        // Reset the receiver to an empty log for the next round.
        receiver.destroy().unwrap();
        receiver = open_log(&receiver_disk, &config);
    }
}

#[test]
fn prefix_transfer_can_be_repeated_after_a_crash() {
    let history = sample_history();
    let [first, _] = two_plans(&history);
    let config = config(600, 0);
    let sender_disk = MemDisk::new();
    let mut sender = open_log(&sender_disk, &config);
    append_history(&mut sender, &history, history.entries.len());
    compact(&mut sender, &history, first).unwrap();
    for cut in 0.. {
        let disk = MemDisk::new();
        let mut receiver = open_log(&disk, &config);
        append_history(&mut receiver, &history, 8);
        disk.cut_power_after(cut);
        let installed = transfer_prefix_and_snapshot(&sender, &mut receiver, None);
        let was_interrupted = disk.is_power_cut();
        drop(receiver);
        disk.crash(if cut % 2 == 0 { UnsyncedPolicy::Drop } else { UnsyncedPolicy::Torn { seed: cut } });
        let mut receiver = open_log(&disk, &config);
        if receiver.first_index() != sender.first_index() {
            assert!(installed.is_err(), "cut {cut}");
            assert_eq!(receiver.last_index(), Index(8), "the old log must be intact");
            receiver.read(Offset::ZERO, receiver.log_end(), 10_000, true).unwrap();
            transfer_prefix_and_snapshot(&sender, &mut receiver, None).unwrap();
        }
        append_history(&mut receiver, &history, history.entries.len());
        check_against_model(&receiver, &history, Some(first));
        if !was_interrupted {
            break;
        }
    }
}

/// Compacts a log with the batch `first`, which has the key 1, and a tombstone for that key. Returns the offsets of the
/// remaining batches that have records.
fn compact_with_expired_tombstone(first: Bytes) -> Vec<i64> {
    let mut history = History::default();
    history.push(EntryKind::Batch, first);
    history.push_batch(BatchBuilder::new(), &[(1, true)], true);
    history.push_batch(BatchBuilder::new(), &[(2, false)], true);
    let mut log = open_log(&MemDisk::new(), &config(1 << 20, 0));
    append_history(&mut log, &history, history.entries.len());
    let plan = CompactionPlan { up_to: history.end, tombstones_below: history.end, file_bytes: 1 << 20 };
    assert!(compact(&mut log, &history, plan).unwrap());
    let batches = read_all_batches(&log, usize::MAX).into_iter();
    batches.map(|batch| BatchView::parse(batch).unwrap().header().base_offset.0).collect()
}

#[test]
fn a_batch_of_any_decompressed_size_is_compacted() {
    let value = vec![0; chronik_wire::limits::MAX_DECOMPRESSED_BYTES + 1];
    let batch = BatchBuilder::new().compression(Compression::Zstd).record(0, Some(&[1]), Some(&value));
    assert_eq!(compact_with_expired_tombstone(batch.build().unwrap()), [2]);
}

#[test]
fn tombstones_are_kept_after_a_batch_that_cannot_be_decoded() {
    let mut batch = BatchBuilder::new().record(0, Some(&[1]), Some(b"old")).build_mut().unwrap();
    // The header count of the record becomes negative.
    *batch.last_mut().unwrap() = 1;
    let crc = chronik_wire::crc::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    assert_eq!(compact_with_expired_tombstone(batch.freeze()), [0, 1, 2]);
}

#[test]
fn outdated_compaction_result_is_discarded() {
    let history = sample_history();
    let [first, second] = two_plans(&history);
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(600, 0));
    append_history(&mut log, &history, history.entries.len());
    let mut late = log
        .begin_compaction(first, history.aborted.iter().copied(), CompactionResources::UNLIMITED)
        .unwrap()
        .unwrap();
    let done = loop {
        if let CompactionProgress::Done(done) = late.step(1_000).unwrap() {
            break done;
        }
    };
    compact(&mut log, &history, second).unwrap();
    assert!(!log.finish_compaction(done).unwrap());
    check_against_model(&log, &history, Some(second));
    assert!(
        log.begin_compaction(first, [], CompactionResources::UNLIMITED).unwrap().is_none(),
        "the later plan covers the earlier one"
    );
    disk.simulate_process_kill();
    check_against_model(&open_log(&disk, &config(600, 0)), &history, Some(second));
}

#[test]
fn compaction_candidate_respects_dirty_ratio_lags_and_limit() {
    let history = sample_history();
    let disk = MemDisk::new();
    let mut log = open_log(&disk, &config(600, 0));
    append_history(&mut log, &history, history.entries.len());
    let rules = CompactionRules::default();
    let now_ms = 1_000 + history.end.0;
    let full_end = log.due_compaction_end(now_ms, &rules, history.end).unwrap();
    let active = log.segments().last().unwrap().base_offset;
    assert_eq!(full_end, active, "all but the active segment");
    let half = Offset(full_end.0 / 2);
    assert!(log.due_compaction_end(now_ms, &rules, half).unwrap() <= half, "not beyond the limit");
    let lag = CompactionRules { min_lag_ms: 40, ..rules };
    let old = log.due_compaction_end(now_ms, &lag, history.end).unwrap();
    assert!(
        old < full_end && old.0 > now_ms - 1_000 - 40 - 40,
        "only what is old enough: {old} of {full_end}"
    );
    let never = CompactionRules { min_lag_ms: u64::MAX, ..rules };
    assert_eq!(log.due_compaction_end(now_ms, &never, history.end), None);

    compact(
        &mut log,
        &history,
        CompactionPlan { up_to: old, tombstones_below: Offset::ZERO, file_bytes: 900 },
    )
    .unwrap();
    let strict = CompactionRules { min_dirty_millionths: 900_000, ..rules };
    assert_eq!(log.due_compaction_end(now_ms, &strict, history.end), None, "the dirty ratio is too low");
    let overdue = CompactionRules { max_lag_ms: Some(1), ..strict };
    assert_eq!(log.due_compaction_end(now_ms, &overdue, history.end), Some(full_end));
    log.roll_older_than(now_ms, 1);
    assert_eq!(
        log.next_snapshot_boundary(log.last_index()),
        Some(log.last_index()),
        "the active segment is closed"
    );
}

/// Checks that the power cut test fails when its mutant (an injected bug) is active.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    let mutant = Mutant::OldFilesDeletedEarly;
    let mutant_guard = chronik_mutants::inject(mutant);
    let outcome = std::panic::catch_unwind(a_power_cut_at_any_step_leaves_the_old_prefix_or_the_new_one);
    drop(mutant_guard);
    assert!(outcome.is_err(), "{} survives", mutant.name());
}
