//! Tests that a log with a missing file fails to open, deletes no data, and can be salvaged.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::types::Offset;

use crate::compaction::{CompactionPlan, CompactionProgress, CompactionResources};
use crate::testing::batch_entry;
use crate::{
    Disk, DiskFault, FaultPlan, FileScope, HardState, Index, LogConfig, LogError, MemDisk, PartitionLog,
    Salvage, Snapshot, Term, UnsyncedPolicy,
};

const DIR: &str = "p";
const LAST: u64 = 20;

fn small_segment_config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 700, ..LogConfig::default() })
}

fn create_log(disk: &MemDisk) -> PartitionLog {
    let mut log = PartitionLog::open(Arc::new(disk.clone()), DIR, small_segment_config()).unwrap();
    log.set_hard_state(HardState { term: Term(1), vote: 1, commit: Index::ZERO }, true).unwrap();
    log.sync_now().unwrap();
    log
}

fn reopen(disk: &MemDisk) -> Result<PartitionLog, LogError> {
    PartitionLog::open_existing(Arc::new(disk.clone()), DIR, small_segment_config())
}

/// Appends and syncs an entry with one record, whose offset is `index - 1`.
fn append_and_sync(log: &mut PartitionLog, index: u64, term: u64) -> Result<(), LogError> {
    log.append(&[batch_entry(index, term, index as i64 - 1, 1, &[7; 60])])?;
    log.sync_now()
}

/// Returns a disk with a log whose oldest segments are compacted, and a snapshot at the end of each closed
/// segment.
fn disk_with_compacted_log() -> MemDisk {
    let disk = MemDisk::new();
    let mut log = create_log(&disk);
    (1..=LAST).for_each(|index| append_and_sync(&mut log, index, 1).unwrap());
    log.set_hard_state(HardState { commit: Index(LAST), ..log.hard_state() }, true).unwrap();
    while let Some(index) = log.next_snapshot_boundary(Index::ZERO) {
        let snapshot = Snapshot {
            index,
            term: Term(1),
            next_offset: Offset(index.0 as i64),
            log_start: Offset::ZERO,
            conf_state: Bytes::new(),
            state_machine: Bytes::new(),
            prefix: Bytes::new(),
        };
        log.queue_snapshot(&snapshot).unwrap();
        log.run_snapshot_jobs().unwrap();
    }
    let up_to = log.segments()[1].end_offset;
    let plan = CompactionPlan { up_to, tombstones_below: Offset::ZERO, file_bytes: 400 };
    let mut job = log.begin_compaction(plan, [], CompactionResources::UNLIMITED).unwrap().unwrap();
    let done = loop {
        if let CompactionProgress::Done(done) = job.step(u64::MAX).unwrap() {
            break done;
        }
    };
    log.finish_compaction(done).unwrap();
    log.run_snapshot_jobs().unwrap();
    log.sync_now().unwrap();
    assert!(log.first_index() > Index(1) && log.segments().len() >= 3);
    disk
}

fn data_files(disk: &MemDisk) -> Vec<String> {
    disk.list(DIR).unwrap().into_iter().filter(|name| !name.ends_with(".index")).collect()
}

/// Returns the files without which the log is incomplete. The only required snapshot is the one before the
/// first entry.
fn required_files(disk: &MemDisk) -> Vec<String> {
    let (snapshots, mut files): (Vec<_>, Vec<_>) =
        data_files(disk).into_iter().partition(|name| name.starts_with("snapshot"));
    files.push(snapshots[0].clone());
    files
}

#[test]
fn state_file_of_zeros_is_corrupt_once_entries_were_synced() {
    let disk = MemDisk::new();
    let mut log = create_log(&disk);
    (1..=2).for_each(|index| append_and_sync(&mut log, index, 1).unwrap());
    drop(log);
    let state = disk.open(DIR, "state").unwrap();
    state.write_at(0, &vec![0; state.len() as usize]).unwrap();
    assert!(matches!(reopen(&disk), Err(LogError::Corrupt { .. })));
}

#[test]
fn open_fails_and_deletes_nothing_when_a_required_file_is_missing() {
    for name in required_files(&disk_with_compacted_log()) {
        let disk = disk_with_compacted_log();
        disk.remove(DIR, &name).unwrap();
        disk.create(DIR, "leftover.tmp").unwrap();
        let before = data_files(&disk);
        assert!(matches!(reopen(&disk), Err(LogError::Corrupt { .. })), "without {name}");
        assert_eq!(data_files(&disk), before, "without {name}");
    }
    assert!(matches!(reopen(&MemDisk::new()), Err(LogError::Corrupt { .. })), "without a directory");
}

#[test]
fn the_last_segment_is_required_as_soon_as_its_first_entry_is_synced() {
    for last in 1..=8 {
        let disk = MemDisk::new();
        let mut log = create_log(&disk);
        (1..=last).for_each(|index| append_and_sync(&mut log, index, 1).unwrap());
        disk.crash(UnsyncedPolicy::Drop);
        let newest = data_files(&disk).into_iter().rfind(|name| name.ends_with(".log")).unwrap();
        disk.remove(DIR, &newest).unwrap();
        assert!(matches!(reopen(&disk), Err(LogError::Corrupt { .. })), "after {last} entries");
    }
}

#[test]
fn power_failure_during_roll_or_truncation_is_not_reported_as_corruption() {
    let write = |log: &mut PartitionLog| {
        (1..=8).try_for_each(|index| append_and_sync(log, index, 1))?;
        (2..=8).try_for_each(|index| append_and_sync(log, index, 2))
    };
    for (changes, seed) in (0..100).flat_map(|changes| (0..6).map(move |seed| (changes, seed))) {
        let disk = MemDisk::new();
        let mut log = create_log(&disk);
        disk.cut_power_after(changes);
        assert!(
            write(&mut log).is_ok() || changes < 99,
            "the last iteration must complete before the power fails"
        );
        disk.crash(UnsyncedPolicy::Torn { seed });
        reopen(&disk).unwrap();
    }
}

#[test]
fn sync_finishing_after_truncation_does_not_record_a_removed_segment() {
    let disk = MemDisk::new();
    let mut log = create_log(&disk);
    let entries: Vec<_> = (1..=8).map(|index| batch_entry(index, 1, index as i64 - 1, 1, &[7; 60])).collect();
    log.append(&entries).unwrap();
    let in_flight = log.take_sync_batch().unwrap();
    append_and_sync(&mut log, 2, 2).unwrap();
    in_flight.sync().unwrap();
    disk.crash(UnsyncedPolicy::Keep);
    assert_eq!(reopen(&disk).unwrap().last_index(), Index(2));
}

#[test]
fn compacted_files_are_removed_only_after_the_removal_of_their_manifest_is_synced() {
    let disk = disk_with_compacted_log();
    let mut log = reopen(&disk).unwrap();
    log.set_log_start(log.segments()[0].base_offset).unwrap();
    let mut expected = data_files(&disk);
    expected.retain(|name| name != "compacted");
    disk.inject_fault(FaultPlan {
        fault: DiskFault::SyncDir,
        scope: FileScope::everywhere(),
        skip: 0,
        times: 1,
    });
    assert!(log.drop_segments_below_log_start().is_err());
    assert_eq!(data_files(&disk), expected);
}

#[test]
fn a_salvaged_log_opens_with_the_newest_run_of_entries() {
    let required = required_files(&disk_with_compacted_log());
    let newest = required.iter().rfind(|name| name.starts_with('0')).unwrap();
    for name in &required {
        let disk = disk_with_compacted_log();
        disk.remove(DIR, name).unwrap();
        let salvage = Salvage::plan(&(Arc::new(disk.clone()) as Arc<dyn Disk>), DIR).unwrap();
        let kept = salvage.kept_offsets();
        salvage.apply().unwrap();
        disk.crash(UnsyncedPolicy::Drop);
        let mut log = reopen(&disk).unwrap();
        assert_eq!(log.log_start()..log.log_end(), kept, "without {name}");
        assert_eq!(kept.end == Offset(LAST as i64), name != newest, "without {name}");
        assert_eq!(kept.start == Offset::ZERO, name == newest || name == "state", "without {name}");
        assert!(!log.read(kept.start, kept.end, usize::MAX, true).unwrap().batches.is_empty());
        let next = log.last_index().next();
        append_and_sync(&mut log, next.0, 1).unwrap();
    }
}

#[test]
fn a_salvage_sets_aside_every_file_of_a_log_with_an_unreadable_segment() {
    for name in required_files(&disk_with_compacted_log()).iter().filter(|name| name.starts_with('0')) {
        let disk = disk_with_compacted_log();
        let lengths = |dir: &str| -> Vec<_> {
            let names = disk.list(dir).unwrap().into_iter().filter(|name| crate::is_log_file_name(name));
            names.map(|name| (disk.file_length(dir, &name), name)).collect()
        };
        let (before, bytes_before) = (lengths(DIR), disk.used_bytes());
        let scope = FileScope::everywhere().in_dir(DIR).with_suffix(name);
        disk.inject_fault(FaultPlan { fault: DiskFault::Read, scope, skip: 0, times: u32::MAX });
        let salvage = Salvage::plan(&(Arc::new(disk.clone()) as Arc<dyn Disk>), DIR).unwrap();
        assert_eq!(disk.used_bytes(), bytes_before, "planning only reads");
        assert_eq!(salvage.loses_last_entries(), salvage.lost_first_offsets().is_empty(), "{name}");
        let copy = salvage.apply().unwrap();
        disk.crash(UnsyncedPolicy::Drop);
        reopen(&disk).unwrap().verify_all().unwrap();
        assert_eq!(lengths(&copy), before);
        assert!(crate::is_marked_diverged(&disk, &copy).unwrap());
    }
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    let scenarios: [(Mutant, fn()); 2] = [
        (Mutant::MissingManifestIgnored, open_fails_and_deletes_nothing_when_a_required_file_is_missing),
        (Mutant::LastSegmentUnrecorded, the_last_segment_is_required_as_soon_as_its_first_entry_is_synced),
    ];
    for (mutant, scenario) in scenarios {
        let mutant_guard = chronik_mutants::inject(mutant);
        let outcome = std::panic::catch_unwind(scenario);
        drop(mutant_guard);
        assert!(outcome.is_err(), "{} survives", mutant.name());
    }
}
