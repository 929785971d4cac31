//! Fuzzes log compaction with valid and malformed batches, and with corrupt files.
//!
//! Compaction must either succeed or, if a file was corrupted, fail with a corruption error. It must never
//! panic. If no file was corrupted, the compacted log must keep the latest record of every key, contain no
//! record that was not written, be readable to its end, and reopen with the same content.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::compaction::{AbortedRecords, CompactionPlan, CompactionProgress, CompactionResources};
use chronik_log::{
    Disk, Entry, EntryKind, HardState, Index, LogConfig, LogError, MemDisk, Offset, PartitionLog, Snapshot,
    Term,
};
use chronik_wire::batch::{BatchBuilder, BatchView, Compression, Record};

use crate::FuzzOutcome;
use crate::input::Input;

const DIR: &str = "topic-0";
/// The maximum number of batches per input.
const BATCHES_MAX: usize = 24;
/// The number of steps within which the compaction of such a small log must finish.
const STEPS_MAX: usize = 10_000;

/// What the input wrote to the log.
#[derive(Default)]
struct WrittenLog {
    /// The records that can be decoded, by offset.
    records: BTreeMap<i64, Record>,
    /// Whether some batch has records that cannot be decoded. If so, the checks on keys are skipped.
    unreadable: bool,
    /// The end offset of each batch.
    batch_ends: Vec<Offset>,
    aborted: Vec<AbortedRecords>,
}

/// Writes a log as the input describes and compacts it twice. The input may corrupt a file between the
/// compactions.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let config = Arc::new(LogConfig {
        segment_bytes: 150 + 8 * u64::from(input.byte()),
        index_interval_bytes: 100,
        tail_bytes: 0,
        ..LogConfig::default()
    });
    let (first, second) = (input.byte(), input.byte());
    let disk = MemDisk::new();
    let mut log =
        PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::clone(&config)).expect("an empty disk opens");
    let written = write_log(&mut input, &mut log);
    if written.batch_ends.is_empty() {
        return FuzzOutcome::Rejected;
    }
    let end = |selector: u8| written.batch_ends[usize::from(selector) % written.batch_ends.len()];
    let early = CompactionPlan { up_to: end(first), tombstones_below: Offset(0), file_bytes: 400 };
    let late_end = end(second).max(early.up_to);
    let late = CompactionPlan { up_to: late_end, tombstones_below: early.up_to, file_bytes: 400 };
    run_compaction(&mut log, early, &written).expect("an intact log can be compacted");
    check_compacted_log(&log, early, &written);
    let corrupted = maybe_corrupt_file(&mut input, &disk);
    match run_compaction(&mut log, late, &written) {
        Ok(()) if corrupted => return FuzzOutcome::Accepted,
        Ok(()) => {}
        Err(error) => {
            assert!(corrupted && matches!(error, LogError::Corrupt { .. }), "unexpected error: {error}");
            return FuzzOutcome::Rejected;
        }
    }
    check_compacted_log(&log, late, &written);
    let read =
        log.read(log.log_start(), log.log_end(), usize::MAX, true).expect("a compacted log can be read");
    drop(log);
    disk.simulate_process_kill();
    let log = PartitionLog::open(Arc::new(disk.clone()), DIR, config).expect("a compacted log opens");
    let again =
        log.read(log.log_start(), log.log_end(), usize::MAX, true).expect("a reopened log can be read");
    assert_eq!(read, again);
    FuzzOutcome::Accepted
}

fn write_log(input: &mut Input<'_>, log: &mut PartitionLog) -> WrittenLog {
    let mut written = WrittenLog::default();
    for position in 0..input.below(BATCHES_MAX) as u64 {
        let index = Index(position + 1);
        let base = log.log_end();
        let batch = build_batch(input, base, &mut written);
        let entry = Entry::new(index, Term(1 + index.0 / 8), EntryKind::Batch, batch.clone());
        log.append(&[entry]).expect("the disk has free space");
        let hard = HardState { term: Term(9), vote: 1, commit: index };
        log.set_hard_state(hard, true).expect("the disk has free space");
        written.batch_ends.push(log.log_end());
        match BatchView::parse(batch).and_then(|view| view.records()) {
            Ok(records) => {
                for record in records {
                    match record {
                        Ok(record) => drop(written.records.insert(record.offset.0, record)),
                        Err(_) => written.unreadable = true,
                    }
                }
            }
            Err(_) => written.unreadable = true,
        }
        if let Some(boundary) = log.next_snapshot_boundary(index.prev()) {
            log.queue_snapshot(&snapshot_at(log, boundary)).expect("the disk has free space");
            log.run_snapshot_jobs().expect("the disk works");
        }
    }
    log.sync_now().expect("the disk works");
    written
}

/// Builds a batch of one to four records over eight keys. The input may replace the records with arbitrary
/// bytes.
fn build_batch(input: &mut Input<'_>, base: Offset, written: &mut WrittenLog) -> Bytes {
    let shape = input.byte();
    let codec = Compression::ALL[usize::from(shape) % Compression::ALL.len()];
    let count = 1 + usize::from(shape / 8 % 4);
    let mut builder = BatchBuilder::new().base_offset(base).compression(codec);
    if shape & 0x80 != 0 {
        let producer_id = i64::from(input.byte());
        builder = builder.producer(producer_id, 0, 0).transactional();
        let last = Offset(base.0 + count as i64 - 1);
        if input.byte() & 1 == 1 {
            written.aborted.push(AbortedRecords { producer_id, first: base, last });
        }
    }
    for _ in 0..count {
        let key = [input.byte() % 8];
        let value = input.byte();
        let value = (!value.is_multiple_of(4)).then(|| vec![value; usize::from(value)]);
        builder = builder.record(1_000 + base.0, Some(&key), value.as_deref());
    }
    let mut batch = builder.build_mut().expect("a small batch can be written");
    if shape & 0x40 != 0 {
        // Arbitrary record bytes with a valid checksum, as a faulty or malicious producer could send them.
        let from = batch.len().min(61);
        let garbage = input.take(batch.len() - from).to_vec();
        batch[from..from + garbage.len()].copy_from_slice(&garbage);
        let crc = crc32c::crc32c(&batch[21..]);
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
    }
    batch.freeze()
}

fn snapshot_at(log: &PartitionLog, index: Index) -> Snapshot {
    Snapshot {
        index,
        term: log.term(index).expect("the boundary is in the log"),
        next_offset: log.offset_after_index(index).expect("the boundary is in the log"),
        log_start: log.log_start(),
        conf_state: Bytes::new(),
        state_machine: Bytes::new(),
        prefix: Bytes::new(),
    }
}

fn maybe_corrupt_file(input: &mut Input<'_>, disk: &MemDisk) -> bool {
    if input.byte() & 1 == 0 {
        return false;
    }
    let names = disk.list(DIR).unwrap_or_default();
    let Some(name) = names.get(input.below(names.len())) else { return false };
    let length = disk.file_length(DIR, name).unwrap_or(0).max(1);
    disk.flip_bit(DIR, name, u64::from(input.u16()) % length, input.byte() % 8)
}

fn run_compaction(
    log: &mut PartitionLog,
    plan: CompactionPlan,
    written: &WrittenLog,
) -> Result<(), LogError> {
    let Some(mut job) =
        log.begin_compaction(plan, written.aborted.iter().copied(), CompactionResources::UNLIMITED)?
    else {
        return Ok(());
    };
    for _ in 0..STEPS_MAX {
        if let CompactionProgress::Done(done) = job.step(500)? {
            assert!(log.finish_compaction(done)?, "nothing else happened to the log");
            log.run_snapshot_jobs()?;
            return Ok(());
        }
    }
    panic!("the compaction does not finish");
}

/// Checks that the log can be read from start to end, contains only records that were written, and keeps the
/// latest record of each key unless that is an expired tombstone.
fn check_compacted_log(log: &PartitionLog, plan: CompactionPlan, written: &WrittenLog) {
    let mut from = log.log_start();
    let mut remaining: BTreeMap<i64, Record> = BTreeMap::new();
    while from < log.log_end() {
        let read = log.read(from, log.log_end(), 300, true).expect("an intact log can be read");
        assert!(read.next_offset > from, "a read at {from} made no progress");
        from = read.next_offset;
        for batch in read.batches {
            let view = BatchView::parse(batch).expect("a read returns complete batches");
            view.verify_checksum().expect("the checksum is valid");
            let records = view.records().into_iter().flatten().flatten();
            remaining.extend(records.map(|record| (record.offset.0, record)));
        }
    }
    if written.unreadable {
        return;
    }
    for (offset, record) in &remaining {
        assert_eq!(written.records.get(offset), Some(record), "the log has a record that was not written");
    }
    let aborted =
        |offset: i64| written.aborted.iter().any(|range| range.first.0 <= offset && offset <= range.last.0);
    let mut newest = BTreeMap::new();
    for (offset, record) in written.records.range(..plan.up_to.0).filter(|(offset, _)| !aborted(**offset)) {
        newest.insert(record.key.clone(), (*offset, record.value.is_some()));
    }
    for (offset, has_value) in newest.values().copied() {
        let retained = has_value || offset >= plan.tombstones_below.0;
        assert_eq!(remaining.contains_key(&offset), retained, "the newest record of a key, at {offset}");
    }
}

/// Returns logs with every codec and batch shape: valid, with malformed records, and with a corrupt file.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (shape, corrupt) in [(0_u8, 0_u8), (8, 0), (0x80, 0), (0x40, 0), (0x18, 1), (0x90, 1)] {
        let mut seed = vec![10, 9, 19, 23];
        for position in 0..23_u8 {
            seed.push(shape.wrapping_add(position % 5));
            seed.extend((0..12).map(|byte| position.wrapping_mul(31).wrapping_add(byte)));
        }
        seed.extend([corrupt, 1, 0, 100, 3]);
        seeds.push(seed);
    }
    seeds
}
