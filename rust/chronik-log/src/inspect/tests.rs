//! Tests of the inspection of intact, corrupt and torn logs with several segments.

use std::sync::Arc;

use chronik_wire::types::Offset;

use super::{IndexCheck, LogFiles};
use crate::disk::{Disk, MemDisk, UnsyncedPolicy};
use crate::testing::{batch_entry, noop};
use crate::{Entry, HardState, Index, LogConfig, LogError, PartitionLog, Term};

const DIR: &str = "p";
const RECORDS: i64 = 2;

/// Writes a log of one no-op and `count` batches of two records, in small segments with index files.
fn write_log(disk: &MemDisk, count: u64) -> PartitionLog {
    let config = LogConfig { segment_bytes: 1000, index_interval_bytes: 100, ..LogConfig::default() };
    let mut log = PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::new(config)).unwrap();
    log.append(&[noop(1, 3)]).unwrap();
    for at in 0..count {
        let base = i64::try_from(at).unwrap() * RECORDS;
        log.append(&[batch_entry(at + 2, 3, base, 2, &[7; 40])]).unwrap();
    }
    log.set_hard_state(HardState { term: Term(4), vote: 2, commit: Index(count) }, true).unwrap();
    log.sync_now().unwrap();
    while let Some(mut job) = log.begin_segment_job() {
        let report = loop {
            if let Some(report) = job.step(u64::MAX) {
                break report;
            }
        };
        log.finish_segment_job(report).unwrap();
    }
    log
}

fn inspect(disk: &MemDisk) -> LogFiles {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    LogFiles::open(&disk, DIR).unwrap()
}

/// Returns all entries from offset `from` on, and the errors encountered.
fn read_entries(files: &LogFiles, from: i64) -> (Vec<Entry>, Vec<LogError>) {
    let (mut entries, mut errors) = (Vec::new(), Vec::new());
    for at in 0..files.segment_count() {
        for found in files.open_segment_entries(at, Offset(from)).unwrap().unwrap() {
            match found {
                Ok(found) => entries.push(found.entry),
                Err(error) => errors.push(error),
            }
        }
    }
    (entries, errors)
}

fn error_location(error: &LogError) -> (&str, u64) {
    match error {
        LogError::Corrupt { file, position, .. } => (file, *position),
        other => panic!("{other}"),
    }
}

#[test]
fn inspection_matches_the_open_log_and_changes_nothing() {
    let disk = MemDisk::new();
    let log = write_log(&disk, 30);
    let (names, bytes) = (disk.list(DIR).unwrap(), disk.used_bytes());
    let files = inspect(&disk);
    assert!(files.corruptions().is_empty(), "{:?}", files.corruptions());
    assert_eq!((files.log_start(), files.log_end()), (log.log_start(), log.log_end()));
    assert_eq!((files.last_term(), files.hard_state().unwrap().term), (Some(Term(3)), Term(4)));
    assert_eq!(files.segment_count(), log.segments().len());
    for (at, expected) in log.segments().iter().enumerate() {
        let found = files.describe_segment(at).unwrap().unwrap();
        assert_eq!(
            (found.first_index, found.last_entry),
            (expected.first_index, Some((expected.last_index, Term(3))))
        );
        assert_eq!((found.base_offset, found.end_offset), (expected.base_offset, expected.end_offset));
        assert_eq!(
            (found.size_bytes, found.max_timestamp_ms),
            (expected.size_bytes, expected.max_timestamp_ms)
        );
        assert_eq!(found.index, IndexCheck::Matches);
    }
    let (entries, errors) = read_entries(&files, 0);
    assert!(errors.is_empty() && entries.len() == 31);
    assert_eq!(read_entries(&files, 33).0.first().map(|entry| entry.base_offset), Some(Offset(32)));
    assert_eq!((disk.list(DIR).unwrap(), disk.used_bytes()), (names, bytes));
}

#[test]
fn segments_are_described_the_same_without_index_files() {
    let disk = MemDisk::new();
    let mut log = write_log(&disk, 30);
    let newest = inspect(&disk).newest.unwrap().max_timestamp_ms;
    log.append(&[noop(32, 3)]).unwrap();
    assert_eq!(
        inspect(&disk).newest.unwrap().max_timestamp_ms,
        newest,
        "a no-op must not change the timestamp"
    );
    let describe = || {
        let files = inspect(&disk);
        let all = (0..files.segment_count()).map(|at| files.describe_segment(at).unwrap().unwrap());
        all.map(|found| {
            let times = (found.first_timestamp_ms, found.max_timestamp_ms);
            (found.base_offset, found.end_offset, found.last_entry, times)
        })
        .collect::<Vec<_>>()
    };
    let with_index_files = describe();
    for name in disk.list(DIR).unwrap().iter().filter(|name| name.ends_with(".index")) {
        disk.remove(DIR, name).unwrap();
    }
    assert_eq!(describe(), with_index_files);
}

#[test]
fn corrupt_entry_is_reported_and_the_other_entries_are_read() {
    let disk = MemDisk::new();
    let log = write_log(&disk, 30);
    let files = inspect(&disk);
    let name = files.describe_segment(1).unwrap().unwrap().name;
    let all = read_entries(&files, 0).0;
    let stored = files.open_segment_entries(1, Offset::ZERO).unwrap().unwrap().nth(1).unwrap().unwrap();
    drop(log);
    // Flip a bit in the entry's magic, in a header field and in the payload.
    for byte in [0, 20, 100] {
        assert!(disk.flip_bit(DIR, &name, stored.position + byte, 1));
        let (entries, errors) = read_entries(&inspect(&disk), 0);
        assert_eq!(
            errors.iter().map(error_location).collect::<Vec<_>>(),
            [(&*format!("{DIR}/{name}"), stored.position)]
        );
        let others: Vec<_> = all.iter().filter(|entry| entry.index != stored.entry.index).cloned().collect();
        assert_eq!(entries, others, "byte {byte}");
        disk.flip_bit(DIR, &name, stored.position + byte, 1);
    }
    assert!(disk.flip_bit(DIR, "state", 20, 1));
    assert_eq!(inspect(&disk).corruptions().iter().map(error_location).collect::<Vec<_>>(), [("p/state", 0)]);
    assert_eq!(inspect(&disk).log_end(), Offset(60), "the segments must still be inspected");
}

#[test]
fn corrupt_index_file_is_reported() {
    let disk = MemDisk::new();
    write_log(&disk, 30);
    let index = disk.list(DIR).unwrap().into_iter().find(|name| name.ends_with(".index")).unwrap();
    assert!(disk.flip_bit(DIR, &index, 50, 1));
    let segment = inspect(&disk).describe_segment(0).unwrap().unwrap();
    assert_eq!(segment.index, IndexCheck::Mismatch);
    assert_eq!(
        segment.corruptions.iter().map(error_location).collect::<Vec<_>>(),
        [(&*format!("{DIR}/{index}"), 0)]
    );
    assert!(segment.end_offset > segment.base_offset, "its end is read from the segment");
}

#[test]
fn torn_tail_is_corruption_only_if_it_was_synced() {
    let disk = MemDisk::new();
    let mut log = write_log(&disk, 30);
    log.append(&[batch_entry(32, 3, 60, 2, &[7; 400])]).unwrap();
    let files = inspect(&disk);
    assert_eq!(files.log_end(), Offset(62));
    let newest = files.describe_segment(files.segment_count() - 1).unwrap().unwrap();
    assert_eq!(newest.index, IndexCheck::MatchesStart);
    let name = disk.list(DIR).unwrap().into_iter().rfind(|name| name.ends_with(".log")).unwrap();
    for missing in [1, 300, 500] {
        let last = disk.open(DIR, &name).unwrap();
        last.truncate(last.len() - missing).unwrap();
        let files = inspect(&disk);
        assert!(files.corruptions().is_empty(), "{missing}: {:?}", files.corruptions());
        assert_eq!(files.log_end(), Offset(60), "{missing}");
        let (entries, errors) = read_entries(&files, 0);
        assert!(errors.is_empty() && entries.len() == 31);
        log = {
            drop(log);
            disk.crash(UnsyncedPolicy::Keep);
            let mut log = PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::default()).unwrap();
            log.append(&[batch_entry(32, 3, 60, 2, &[7; 400])]).unwrap();
            log
        };
    }
    drop(log);
    let last = disk.open(DIR, &name).unwrap();
    last.truncate(last.len() - 700).unwrap();
    let reasons: Vec<_> = inspect(&disk).corruptions().iter().map(ToString::to_string).collect();
    assert!(reasons.iter().any(|reason| reason.contains("synced through")), "{reasons:?}");
}

#[test]
fn single_segment_file_can_be_inspected_by_name() {
    let disk = MemDisk::new();
    write_log(&disk, 30);
    let name = inspect(&disk).describe_segment(1).unwrap().unwrap().name;
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let files = LogFiles::open_file(&disk, DIR, &name).unwrap().unwrap();
    let entries = read_entries(&files, 0).0;
    assert_eq!(entries.first().map(|entry| entry.base_offset), Some(files.log_start()));
    assert_eq!(entries.last().map(Entry::next_offset), Some(files.log_end()));
    assert!(LogFiles::open_file(&disk, DIR, "state").unwrap().is_none());
}

#[test]
fn a_log_without_entries_begins_and_ends_at_its_snapshot() {
    let disk = MemDisk::new();
    let snapshot = crate::Snapshot {
        index: Index(9),
        term: Term(4),
        next_offset: Offset(6),
        log_start: Offset(6),
        conf_state: Default::default(),
        state_machine: Default::default(),
        prefix: Default::default(),
    };
    write_log(&disk, 2).install_snapshot(&snapshot).unwrap();
    let files = inspect(&disk);
    assert_eq!((files.segment_count(), files.log_start(), files.log_end()), (0, Offset(6), Offset(6)));
}
