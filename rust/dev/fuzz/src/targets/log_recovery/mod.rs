//! Fuzzes log recovery after a crash and file corruption.
//!
//! Opening the log must either fail with a corruption error or recover a prefix of the written entries that
//! includes those known to be synced. It must never panic or return entries that were not written. A
//! recovered log must accept appends and open again.

mod corruption;

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::inspect::LogFiles;
use chronik_log::{
    Disk, Entry, EntryKind, HardState, Index, LogConfig, LogError, MemDisk, Offset, PartitionLog, Snapshot,
    Term, UnsyncedPolicy,
};
use chronik_wire::batch::BatchBuilder;

use self::corruption::Corruption;
use crate::FuzzOutcome;
use crate::input::Input;

const DIR: &str = "topic-0";
/// The maximum number of entries per input.
const ENTRIES_MAX: usize = 24;
/// The maximum number of corruptions per input.
const CORRUPTIONS_MAX: usize = 4;

/// What the input wrote before the crash.
struct WrittenLog {
    entries: Vec<Entry>,
    /// The index of the last synced entry. A power loss alone must not lose it.
    synced: Index,
    /// The last index that the durable state file records as synced. If a corrupt segment loses an entry up
    /// to this index, recovery must fail instead of truncating the log.
    recorded_synced: Index,
    log_start: Offset,
}

impl WrittenLog {
    fn last_index(&self) -> Index {
        Index(self.entries.len() as u64)
    }
}

/// Writes a log, crashes the disk, corrupts files and reopens the log, all as the input describes.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let config = Arc::new(LogConfig {
        segment_bytes: 200 + 8 * u64::from(input.byte()),
        index_interval_bytes: 100,
        tail_bytes: 500,
        ..LogConfig::default()
    });
    let disk = MemDisk::new();
    let written = write_log(&mut input, &disk, &config);
    match input.below(4) {
        0 => disk.simulate_process_kill(),
        1 => disk.crash(UnsyncedPolicy::Drop),
        2 => disk.crash(UnsyncedPolicy::Keep),
        _ => disk.crash(UnsyncedPolicy::Torn { seed: input.u64() }),
    }
    let mut corrupted = Corruption::default();
    for _ in 0..input.below(CORRUPTIONS_MAX + 1) {
        corruption::corrupt_file(&mut input, &disk, DIR, &mut corrupted);
    }
    check_inspection(&disk);
    match PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::clone(&config)) {
        Ok(log) => check_recovered_log(log, &disk, &config, &written, &corrupted),
        Err(error) => {
            let expected = matches!(error, LogError::Corrupt { .. });
            assert!(expected, "expected a corruption error, got: {error}");
            assert!(corrupted.any(), "a power loss alone must not corrupt a log: {error}");
            FuzzOutcome::Rejected
        }
    }
}

/// Checks that read-only inspection handles every segment and does not change the disk usage.
fn check_inspection(disk: &MemDisk) {
    let before = disk.used_bytes();
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let files = LogFiles::open(&shared, DIR).expect("the disk works");
    for at in 0..files.segment_count() {
        assert!(files.describe_segment(at).expect("the disk works").is_some());
        let entries =
            files.open_segment_entries(at, files.log_start()).expect("the disk works").into_iter().flatten();
        // There cannot be more entries than bytes, so a higher count means that the iteration loops.
        assert!(entries.count() as u64 <= before);
    }
    assert_eq!(disk.used_bytes(), before);
}

/// Appends entries, syncs and deletes old segments, as the input describes.
fn write_log(input: &mut Input<'_>, disk: &MemDisk, config: &Arc<LogConfig>) -> WrittenLog {
    let mut log = open_log(disk, config);
    let mut written = WrittenLog {
        entries: Vec::new(),
        synced: Index::ZERO,
        recorded_synced: Index::ZERO,
        log_start: Offset(0),
    };
    let mut pending_recorded = Index::ZERO;
    for position in 0..input.below(ENTRIES_MAX) as u64 {
        let index = Index(position + 1);
        let entry = build_entry(input, index, &log);
        log.append(std::slice::from_ref(&entry)).expect("the disk has free space");
        written.entries.push(Entry { base_offset: entry_offset(&log, index), ..entry });
        let action = input.byte();
        if action & 0b1 != 0 {
            let commit = Index(index.0.min(1 + u64::from(action)));
            let hard = HardState { term: Term(2), vote: 1, commit };
            log.set_hard_state(hard, true).expect("the disk has free space");
            pending_recorded = written.synced;
        }
        if action & 0b110 == 0b110 {
            log.sync_now().expect("the disk works");
            written.synced = index;
            written.recorded_synced = pending_recorded;
        }
        if action & 0b111_1000 == 0b111_1000 {
            apply_retention(&mut log, written.synced);
        }
    }
    written.log_start = log.log_start();
    written
}

fn open_log(disk: &MemDisk, config: &Arc<LogConfig>) -> PartitionLog {
    PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::clone(config)).expect("an intact log opens")
}

fn build_entry(input: &mut Input<'_>, index: Index, log: &PartitionLog) -> Entry {
    let (kind, size) = (input.byte(), usize::from(input.byte()));
    let payload = vec![index.0 as u8; size];
    let (kind, data) = match kind % 8 {
        0 => (EntryKind::Noop, Bytes::new()),
        1 => (EntryKind::Control, Bytes::from(payload)),
        2 => (EntryKind::ConfigChange, Bytes::from(payload)),
        count => {
            let first = BatchBuilder::new().base_offset(log.log_end()).record(7, None, Some(&payload));
            let batch = (3..count).fold(first, |batch, _| batch.record(7, None, None));
            (EntryKind::Batch, batch.build().expect("a small batch can be written"))
        }
    };
    Entry::new(index, Term(1 + index.0 / 8), kind, data)
}

fn entry_offset(log: &PartitionLog, index: Index) -> Offset {
    log.offset_after_index(index.prev()).expect("the previous entry exists")
}

/// Applies retention as a replica would: advances the log start offset to the middle, saves a snapshot at a
/// segment boundary, and deletes the old segments.
fn apply_retention(log: &mut PartitionLog, synced: Index) {
    let middle = Offset((log.log_start().0 + log.log_end().0) / 2);
    log.set_log_start(middle).expect("the disk has free space");
    if let Some(index) = log.next_snapshot_boundary(log.first_index().prev()).filter(|index| *index <= synced)
    {
        let snapshot = Snapshot {
            index,
            term: log.term(index).expect("the boundary is in the log"),
            next_offset: log.offset_after_index(index).expect("the boundary is in the log"),
            log_start: log.log_start(),
            conf_state: Bytes::from_static(b"voters"),
            state_machine: Bytes::from_static(b"state"),
            prefix: Bytes::new(),
        };
        log.queue_snapshot(&snapshot).expect("the disk has free space");
    }
    log.drop_segments_below_log_start().expect("the disk works");
    log.run_snapshot_jobs().expect("the disk works");
}

/// Checks a recovered log against what was written, and checks that it accepts an append and opens again.
fn check_recovered_log(
    mut log: PartitionLog,
    disk: &MemDisk,
    config: &Arc<LogConfig>,
    written: &WrittenLog,
    corrupted: &Corruption,
) -> FuzzOutcome {
    let (first, last) = (log.first_index(), log.last_index());
    let entries = log.entries(first, last.next(), u64::MAX);
    let records = log.read(log.log_start(), log.log_end(), usize::MAX, true);
    if corrupted.forged {
        // With forged checksums the content can be anything. The only requirement is that reading it does not
        // panic.
        return FuzzOutcome::Accepted;
    }
    let entries = entries.expect("what was recovered can be read");
    records.expect("what was recovered can be read");
    assert!(last <= written.last_index(), "recovered index {last} was never written");
    for entry in &entries {
        assert_eq!(Some(entry), written.entries.get(entry.index.0 as usize - 1));
    }
    if !corrupted.state {
        assert!(
            last >= written.recorded_synced,
            "entries up to {} were synced, {last} are left",
            written.recorded_synced
        );
    }
    if !corrupted.any() {
        assert!(last >= written.synced, "entries up to {} were synced, {last} are left", written.synced);
        assert!(log.log_start() <= written.log_start);
    }
    drop(log.newest_snapshot());
    let next = Entry::new(last.next(), Term(99), EntryKind::Noop, Bytes::new());
    log.append(&[next]).expect("what was recovered can be written to");
    log.sync_now().expect("the disk works");
    drop(log);
    disk.crash(UnsyncedPolicy::Drop);
    let reopened = open_log(disk, config);
    assert_eq!((reopened.first_index(), reopened.last_index()), (first, last.next()));
    FuzzOutcome::Accepted
}

/// Returns a log with many kinds of entries, after several kinds of crash, and with each kind of corruption
/// in each of its first four files.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut log = vec![10, 23];
    for position in 0..23_u8 {
        log.extend([position, 20 + position, if position % 3 == 0 { 0x7f } else { 7 }]);
    }
    let mut seeds =
        vec![log.clone(), [&log[..], &[1, 0]].concat(), [&log[..], &[3, 0, 0, 0, 0, 0, 0, 0, 9, 0]].concat()];
    for kind in 0..corruption::KINDS as u8 {
        for file in 0..4 {
            seeds.push([&log[..], &[2, 1, kind, file, 0, 100, 3, 3, 3]].concat());
        }
    }
    seeds
}
