//! Tests with files that a backup hard-links or reads, and with files that are deleted while the log is open.
#![cfg(unix)]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_log::{
    Disk, Entry, EntryKind, FileDisk, HardState, Index, LogConfig, LogError, Offset, PartitionLog, Term,
};

/// Large enough for a file to be removed in the background, in steps.
const LARGE_BYTES: u64 = 17 << 20;

fn open(root: &Path, dir: &str) -> PartitionLog {
    PartitionLog::open(Arc::new(FileDisk::open(root).unwrap()), dir, Arc::new(LogConfig::default())).unwrap()
}

fn append_and_sync(log: &mut PartitionLog, index: u64, term: u64) -> Result<(), LogError> {
    let data = crate::common::batch(Offset(index as i64 - 1), 1, 5, b"value");
    log.append(&[Entry::new(Index(index), Term(term), EntryKind::Batch, data)])?;
    log.set_hard_state(HardState { term: Term(term), vote: 1, commit: Index::ZERO }, true)?;
    log.sync_now()
}

fn filled_log(root: &Path) -> PartitionLog {
    let mut log = open(root, "p");
    (1..=5).for_each(|index| append_and_sync(&mut log, index, 1).unwrap());
    log
}

/// Yields the indexes after those of `filled_log` for up to 120 seconds, while a test waits for the log to
/// notice a change to its files.
fn next_indexes_until_timeout() -> impl Iterator<Item = u64> {
    let started = Instant::now();
    (6..).take_while(move |_| started.elapsed() < Duration::from_secs(120))
}

fn read_all_files(dir: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let files = fs::read_dir(dir).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
}

/// Hard-links the files of directory `p` into directory `copy`.
fn create_hard_link_backup(root: &Path) {
    fs::create_dir(root.join("copy")).unwrap();
    for name in read_all_files(&root.join("p")).keys() {
        fs::hard_link(root.join("p").join(name), root.join("copy").join(name)).unwrap();
    }
}

fn first_segment_path(root: &Path) -> std::path::PathBuf {
    root.join("p").join(read_all_files(&root.join("p")).keys().next().unwrap())
}

#[test]
fn a_hard_link_copy_of_a_closed_log_never_changes() {
    for (index, is_torn) in [(6, false), (3, false), (5, true)] {
        let root = tempfile::tempdir().unwrap();
        drop(filled_log(root.path()));
        if is_torn {
            let file = File::options().write(true).open(first_segment_path(root.path())).unwrap();
            file.set_len(file.metadata().unwrap().len() - 1).unwrap();
        }
        create_hard_link_backup(root.path());
        let before = read_all_files(&root.path().join("copy"));
        append_and_sync(&mut open(root.path(), "p"), index, 2).unwrap();
        assert!(read_all_files(&root.path().join("copy")) == before, "after writing entry {index}");
        let log = open(root.path(), "p");
        assert_eq!((log.last_index(), log.term(Index(index)).unwrap()), (Index(index), Term(2)));
    }
}

#[test]
fn a_hard_link_copy_of_an_open_log_stops_growing_and_opens() {
    let root = tempfile::tempdir().unwrap();
    let started = Instant::now();
    let mut log = filled_log(root.path());
    create_hard_link_backup(root.path());
    let rolled_at = next_indexes_until_timeout().find(|index| {
        append_and_sync(&mut log, *index, 1).unwrap();
        log.segments().len() == 2
    });
    assert!(started.elapsed() >= Duration::from_secs(1), "appends check the links at most once a second");
    assert_eq!(open(root.path(), "copy").last_index(), Index(rolled_at.unwrap() - 1));
}

#[test]
fn a_commit_index_alone_does_not_copy_a_linked_state_file() {
    use std::os::unix::fs::MetadataExt;

    let root = tempfile::tempdir().unwrap();
    let mut log = filled_log(root.path());
    create_hard_link_backup(root.path());
    let before = read_all_files(&root.path().join("copy"));
    let links = || fs::metadata(root.path().join("p/state")).unwrap().nlink();
    log.set_hard_state(HardState { commit: Index(4), ..log.hard_state() }, false).unwrap();
    assert_eq!(links(), 2);
    log.set_hard_state(HardState { term: Term(2), ..log.hard_state() }, true).unwrap();
    log.sync_now().unwrap();
    assert_eq!(links(), 1);
    assert!(read_all_files(&root.path().join("copy")) == before);
    assert_eq!(open(root.path(), "p").hard_state(), HardState { term: Term(2), vote: 1, commit: Index(4) });
}

#[test]
fn writes_to_a_deleted_file_fail_as_corruption() {
    for deletes_state in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let mut log = filled_log(root.path());
        fs::remove_file(if deletes_state {
            root.path().join("p/state")
        } else {
            first_segment_path(root.path())
        })
        .unwrap();
        let error =
            next_indexes_until_timeout().find_map(|index| append_and_sync(&mut log, index, 1).err()).unwrap();
        assert!(error.corrupt_file().is_some(), "{error}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_reader_does_not_see_the_truncation_of_a_log() {
    let root = tempfile::tempdir().unwrap();
    let mut log = filled_log(root.path());
    let reader = File::open(first_segment_path(root.path())).unwrap();
    let length = reader.metadata().unwrap().len();
    append_and_sync(&mut log, 2, 2).unwrap();
    assert_eq!(reader.metadata().unwrap().len(), length);
    assert_eq!(open(root.path(), "p").last_index(), Index(2));
}

#[test]
fn deletion_truncates_no_file_that_has_a_link_or_a_reader() {
    for removes_directory in [false, true] {
        let root = tempfile::tempdir().unwrap();
        let (disk, dir) = (FileDisk::open(root.path()).unwrap(), root.path().join("p"));
        disk.create_dir("p").unwrap();
        for name in ["linked", "read"] {
            File::create(dir.join(name)).unwrap().set_len(LARGE_BYTES).unwrap();
        }
        fs::hard_link(dir.join("linked"), root.path().join("link")).unwrap();
        let reader = File::open(dir.join("read")).unwrap();
        if removes_directory {
            disk.remove_dir("p").unwrap();
        } else {
            ["linked", "read"].iter().for_each(|name| disk.remove("p", name).unwrap());
        }
        disk.wait_for_removals();
        assert!(disk.list("p").unwrap().is_empty());
        assert_eq!(fs::metadata(root.path().join("link")).unwrap().len(), LARGE_BYTES);
        assert_eq!(reader.metadata().unwrap().len(), LARGE_BYTES);
    }
}

/// A descriptor opened with `O_PATH` can observe the file's length without counting as a reader.
#[cfg(target_os = "linux")]
#[test]
fn deletion_still_frees_a_large_private_file_in_steps() {
    use rustix::fs::{Mode, OFlags};

    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.create_dir("p").unwrap();
    File::create(root.path().join("p/f")).unwrap().set_len(LARGE_BYTES).unwrap();
    let observer = rustix::fs::open(root.path().join("p/f"), OFlags::PATH, Mode::empty()).unwrap();
    disk.remove("p", "f").unwrap();
    disk.wait_for_removals();
    assert_eq!(rustix::fs::fstat(&observer).unwrap().st_size, 0);
}
