//! Tests of scrubbing: corruption of any file is found, and changes to the log are not mistaken for it.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::batch::BatchBuilder;

use crate::compaction::{CompactionPlan, CompactionProgress, CompactionResources};
use crate::{
    Disk, Entry, EntryKind, FileDisk, HardState, Index, LogConfig, LogError, MemDisk, Offset, PartitionLog,
    ScrubFile, ScrubJob, Snapshot, Term,
};

const DIR: &str = "p";

fn open(disk: Arc<dyn Disk>) -> Result<PartitionLog, LogError> {
    PartitionLog::open(disk, DIR, Arc::new(LogConfig { segment_bytes: 400, ..LogConfig::default() }))
}

/// Appends a batch with one record. Two of them fill a segment.
fn append(log: &mut PartitionLog, index: u8, term: u8) {
    let batch = BatchBuilder::new().base_offset(Offset(i64::from(index) - 1));
    let batch = batch.record(0, Some(&[index]), Some(&vec![0; term.into()])).build().unwrap();
    log.append(&[Entry::new(Index(index.into()), Term(term.into()), EntryKind::Batch, batch)]).unwrap();
    log.sync_now().unwrap();
}

fn snapshot_at(index: u8) -> Snapshot {
    Snapshot {
        index: Index(index.into()),
        term: Term(1),
        next_offset: Offset(index.into()),
        log_start: Offset::ZERO,
        conf_state: Bytes::new(),
        state_machine: Bytes::from_static(b"state"),
        prefix: Bytes::new(),
    }
}

fn compact(log: &mut PartitionLog, up_to: i64) {
    let plan = CompactionPlan { up_to: Offset(up_to), tombstones_below: Offset::ZERO, file_bytes: 200 };
    let mut job = log.begin_compaction(plan, [], CompactionResources::UNLIMITED).unwrap().unwrap();
    loop {
        if let CompactionProgress::Done(done) = job.step(1 << 20).unwrap() {
            assert!(log.finish_compaction(done).unwrap());
            return log.run_snapshot_jobs().unwrap();
        }
    }
}

fn delete_records(log: &mut PartitionLog, below: i64) {
    log.set_log_start(Offset(below)).unwrap();
    log.drop_segments_below_log_start().unwrap();
    log.run_snapshot_jobs().unwrap();
}

/// Returns a log with two compacted files, snapshots at 2 and 4, a closed segment and an active one.
fn log_with_every_kind_of_file(disk: Arc<dyn Disk>) -> PartitionLog {
    let mut log = open(disk).unwrap();
    (1..=6).for_each(|index| append(&mut log, index, 1));
    log.set_hard_state(HardState { term: Term(2), vote: 7, commit: Index(4) }, true).unwrap();
    log.sync_now().unwrap();
    for index in [2, 4] {
        log.queue_snapshot(&snapshot_at(index)).unwrap();
    }
    compact(&mut log, 2);
    assert_eq!(log.scrub_files().len(), 8);
    log
}

fn run(job: &mut ScrubJob) -> Result<(), LogError> {
    while !job.step(100)?.is_complete {}
    Ok(())
}

fn faults(log: &PartitionLog) -> Vec<(ScrubFile, LogError)> {
    let fault = |file| Some((file, run(&mut log.begin_scrub(file).unwrap()).err()?));
    log.scrub_files().into_iter().filter_map(fault).collect()
}

#[test]
fn every_flipped_byte_and_every_missing_file_is_found() {
    let disk = MemDisk::new();
    let log = log_with_every_kind_of_file(Arc::new(disk.clone()));
    for name in disk.list(DIR).unwrap().into_iter().filter(|name| !name.ends_with(".index")) {
        let is_found =
            || matches!(&faults(&log)[..], [(_, fault)] if fault.corrupt_file().unwrap().ends_with(&name));
        let is_padding = |byte: &u64| name == "state" && byte % 512 >= 72;
        for byte in (0..disk.file_length(DIR, &name).unwrap()).filter(|byte| !is_padding(byte)) {
            disk.flip_bit(DIR, &name, byte, 0);
            assert!(is_found(), "byte {byte} of {name}");
            disk.flip_bit(DIR, &name, byte, 0);
        }
        disk.rename(DIR, &name, "elsewhere").unwrap();
        assert!(is_found(), "{name}");
        disk.rename(DIR, "elsewhere", &name).unwrap();
    }
    assert!(faults(&log).is_empty());
}

#[test]
fn a_job_that_fails_because_the_log_changed_is_not_current() {
    let changes: [fn(&mut PartitionLog); 5] = [
        |log| append(log, 6, 2),
        |log| compact(log, 4),
        |log| delete_records(log, 1),
        |log| delete_records(log, 4),
        |log| log.install_snapshot(&snapshot_at(9)).unwrap(),
    ];
    for change in changes {
        let root = tempfile::tempdir().unwrap();
        let mut log = log_with_every_kind_of_file(Arc::new(FileDisk::open(root.path()).unwrap()));
        let mut jobs: Vec<_> =
            log.scrub_files().into_iter().filter_map(|file| log.begin_scrub(file)).collect();
        assert!(jobs.iter().all(|job| log.is_scrub_current(job)));
        change(&mut log);
        jobs.retain_mut(|job| run(job).is_err());
        assert!(!jobs.is_empty() && !jobs.iter().any(|job| log.is_scrub_current(job)), "{jobs:?}");
        assert!(faults(&log).is_empty());
    }
}

#[test]
fn the_log_opens_after_each_local_repair() {
    let (required, optional) = (crate::snapshot::file_name(Index(2)), crate::snapshot::file_name(Index(4)));
    for (name, byte) in
        [("state", 20), ("state", 532), ("state", 1044), ("compacted", 20), (&optional, 20), (&required, 20)]
    {
        let disk = MemDisk::new();
        let mut log = log_with_every_kind_of_file(Arc::new(disk.clone()));
        disk.flip_bit(DIR, name, byte, 0);
        let (file, fault) = faults(&log).remove(0);
        let is_repaired = log.repair_locally(file, &fault).unwrap();
        assert_eq!((is_repaired, faults(&log).is_empty()), (name != required, name != required), "{name}");
        if name == optional {
            delete_records(&mut log, 4);
        }
        let expected = is_repaired.then_some((log.hard_state(), Index(6)));
        drop(log);
        assert_eq!(
            open(Arc::new(disk)).ok().map(|log| (log.hard_state(), log.last_index())),
            expected,
            "{name}"
        );
    }
}

#[test]
fn a_state_file_that_reads_as_zeros_is_found() {
    let disk = MemDisk::new();
    let log = log_with_every_kind_of_file(Arc::new(disk.clone()));
    disk.open(DIR, "state").unwrap().write_at(0, &[0; 1024]).unwrap();
    assert!(matches!(faults(&log)[..], [(ScrubFile::State, _)]));
}
