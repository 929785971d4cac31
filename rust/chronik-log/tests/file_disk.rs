//! Tests of `FileDisk` that need real files: resource limits, vectored writes, background removal, the page
//! cache and reopening.
#![cfg(unix)]
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod common;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use bytes::Bytes;
#[cfg(target_os = "linux")]
use chronik_log::disk::read_non_blocking;
use chronik_log::{
    Disk, DiskError, Entry, EntryKind, FileDisk, Index, LogConfig, LogError, Offset, PartitionLog, Term,
};

/// Held by a test that lowers the process-wide limit on open files, or whose file must not be evicted.
static OPEN_FILE_LIMIT: parking_lot::Mutex<()> = parking_lot::Mutex::new(());

const LIMITED_ROOT: &str = "CHRONIK_TEST_LIMITED_ROOT";

#[test]
fn append_of_many_buffers_preserves_their_order() {
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.create_dir("p").unwrap();
    let file = disk.create("p", "f").unwrap();
    let buffers: Vec<Bytes> = (0..5000_u32).map(|n| Bytes::copy_from_slice(&n.to_be_bytes())).collect();
    assert_eq!(file.append(&buffers).unwrap(), 0);
    assert_eq!(file.append(&[Bytes::new(), Bytes::from_static(b"end")]).unwrap(), 20_000);
    file.sync().unwrap();
    let reopened = disk.open("p", "f").unwrap();
    let all = reopened.read_at(0, 20_003, 0).unwrap();
    assert!(all.chunks(4).zip(&buffers).all(|(read, buffer)| read == buffer.as_ref()));
    assert_eq!(reopened.read_at(19_999, 1, 100).unwrap().len(), 4);
    assert!(matches!(reopened.read_at(20_000, 4, 4), Err(DiskError::PastEnd { .. })));
    reopened.truncate(8).unwrap();
    assert_eq!((reopened.len(), reopened.append(&buffers[..1]).unwrap()), (8, 8));
}

#[cfg(target_os = "linux")]
#[test]
fn many_files_share_few_descriptors() {
    const MAX: usize = 20;
    let _limit = OPEN_FILE_LIMIT.lock();
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.create_dir("p").unwrap();
    let create = |number: usize| disk.create("p", &number.to_string()).unwrap();
    // Begin above the limit, as after concurrent opens. The excess must not be permanent.
    let mut files: Vec<_> = (0..2 * MAX).map(create).collect();
    chronik_log::disk::limit_open_files(MAX);
    files.extend((2 * MAX..300).map(create));
    for round in 0..3_u8 {
        for (number, file) in files.iter().enumerate() {
            file.append(&[Bytes::from(vec![round, number as u8])]).unwrap();
        }
    }
    let links = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let targets = links.filter_map(|link| std::fs::read_link(link.path()).ok());
    let open = targets.filter(|target| target.starts_with(root.path().join("p"))).count();
    // Concurrent tests share the limit, so fewer than `MAX` of these files may be open.
    assert!((1..=MAX).contains(&open), "{open} files are open");
    for (number, file) in files.iter().enumerate() {
        let number = number as u8;
        assert_eq!(file.read_at(0, 6, 6).unwrap()[..], [0, number, 1, number, 2, number]);
        file.sync().unwrap();
    }
    chronik_log::disk::limit_open_files(usize::MAX);
}

#[test]
fn large_removals_unlink_immediately_and_free_space_in_the_background() {
    let large = [Bytes::from(vec![1; 20 << 20])];
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    let fill = |name: &str| {
        disk.create_dir("p").unwrap();
        disk.create("p", name).unwrap().append(&large).unwrap();
    };
    fill("a");
    disk.remove("p", "a").unwrap();
    assert!(disk.list("p").unwrap().is_empty());
    for _ in 0..3 {
        fill("a");
        disk.remove_dir("p").unwrap();
        assert!(disk.list_dirs().unwrap().is_empty() && disk.list("p").unwrap().is_empty());
    }
    disk.wait_for_removals();
    assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 0);
    // The next process completes a removal that was interrupted.
    std::fs::create_dir(root.path().join("p.removed")).unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.wait_for_removals();
    assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 0);
}

#[test]
fn removing_many_directories_only_renames_them_before_returning() {
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    // The removal thread waits for this handle to close, so it cannot reach the directories yet.
    disk.create_dir("kept").unwrap();
    let reader = disk.create("kept", "a").unwrap();
    reader.append(&[Bytes::from(vec![1; 20 << 20])]).unwrap();
    let dirs: Vec<String> = (0..40).map(|number| format!("p{number}")).collect();
    for dir in &dirs[1..] {
        disk.create_dir(dir).unwrap();
        disk.create(dir, "a").unwrap();
    }
    disk.remove("kept", "a").unwrap();
    disk.remove_dirs(&dirs).unwrap();
    assert_eq!(disk.list_dirs().unwrap(), ["kept"]);
    assert!(root.path().join("p39.removed/a").exists());
    drop(reader);
    disk.wait_for_removals();
    assert_eq!(std::fs::read_dir(root.path()).unwrap().count(), 1);
}

#[test]
fn open_handle_reads_a_file_after_it_is_unlinked() {
    let _limit = OPEN_FILE_LIMIT.lock();
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.create_dir("p").unwrap();
    let reader = disk.create("p", "a").unwrap();
    reader.append(&[Bytes::from(vec![1; 20 << 20])]).unwrap();
    disk.remove("p", "a").unwrap();
    assert_eq!(reader.read_at((20 << 20) - 4, 4, 4).unwrap()[..], [1; 4]);
    drop(reader);
    disk.wait_for_removals();
}

#[test]
fn files_and_directories_are_created_renamed_listed_and_removed() {
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    assert!(disk.list("p").unwrap().is_empty());
    disk.create_dir("p").unwrap();
    disk.create_dir("p").unwrap();
    disk.create("p", "a").unwrap();
    assert!(matches!(disk.create("p", "a"), Err(DiskError::AlreadyExists { .. })));
    assert!(matches!(disk.open("p", "b"), Err(DiskError::NotFound { .. })));
    disk.rename("p", "a", "b").unwrap();
    disk.sync_dir("p").unwrap();
    assert_eq!(disk.list("p").unwrap(), ["b"]);
    assert_eq!(disk.list_dirs().unwrap(), ["p"]);
    disk.remove("p", "b").unwrap();
    disk.remove_dir("p").unwrap();
    disk.remove_dir("p").unwrap();
    assert!(disk.list_dirs().unwrap().is_empty());
    assert!(disk.available_bytes().unwrap().is_some());
}

#[test]
fn file_backed_log_is_read_back_without_the_tail_cache() {
    let root = tempfile::tempdir().unwrap();
    let config = Arc::new(LogConfig { segment_bytes: 64 << 10, tail_bytes: 0, ..LogConfig::default() });
    let open = || {
        let disk = Arc::new(FileDisk::open(root.path()).unwrap());
        PartitionLog::open(disk, "topic-0", Arc::clone(&config)).unwrap()
    };
    let mut log = open();
    let payload = vec![9; 3000];
    for index in 1..=200 {
        let batch = common::batch(log.log_end(), 10, i64::try_from(index).unwrap(), &payload);
        log.append(&[Entry::new(Index(index), Term(1), EntryKind::Batch, batch)]).unwrap();
    }
    log.sync_now().unwrap();
    for log in [log, open()] {
        assert!(log.segments().len() > 5);
        let mut offset = Offset(0);
        let mut batches = 0;
        while offset < log.log_end() {
            let read = log.read(offset, log.log_end(), 20_000, true).unwrap();
            assert!(read.bytes <= 20_000 && read.next_offset > offset);
            batches += read.batches.len();
            offset = read.next_offset;
        }
        assert_eq!(batches, 200);
    }
}

/// Runs in a child process whose files cannot grow beyond 64 KiB; see the test below.
fn append_until_disk_full(root: &Path) {
    let disk = Arc::new(FileDisk::open(root).unwrap());
    let mut log = PartitionLog::open(disk.clone(), "topic-0", Arc::default()).unwrap();
    let rejection = loop {
        let batch = common::batch(log.log_end(), 1, 1, &[1; 5000]);
        let entry = Entry::new(log.last_index().next(), Term(1), EntryKind::Batch, batch);
        if let Err(error) = log.append(&[entry]) {
            break error;
        }
    };
    assert!(matches!(rejection, LogError::DiskFull { .. }), "{rejection}");
    let (last, size) = (log.last_index(), log.size_bytes());
    assert!(last > Index(5));
    let segment = disk.list("topic-0").unwrap().remove(0);
    assert_eq!(
        disk.open("topic-0", &segment).unwrap().len(),
        size,
        "the rejected write must leave nothing behind"
    );
    log.sync_now().unwrap();
    drop(log);
    let log = PartitionLog::open(disk, "topic-0", Arc::default()).unwrap();
    assert_eq!((log.last_index(), log.recovery_report().truncated_bytes), (last, 0));
    println!("rejected after {last}");
}

#[test]
fn file_size_limit_rejects_the_append_and_leaves_the_log_intact() {
    if let Some(root) = std::env::var_os(LIMITED_ROOT) {
        return append_until_disk_full(Path::new(&root));
    }
    let name = "file_size_limit_rejects_the_append_and_leaves_the_log_intact";
    let stdout = run_test_with_ulimit(name, "-f 64");
    assert!(stdout.contains("rejected after"), "the limit was never reached: {stdout}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_directory_is_synced_while_no_descriptor_is_left() {
    let Some(root) = std::env::var_os(LIMITED_ROOT) else {
        let stdout = run_test_with_ulimit("a_directory_is_synced_while_no_descriptor_is_left", "-n 64");
        return assert!(stdout.contains("synced with"), "the test did not run: {stdout}");
    };
    let disk = FileDisk::open(Path::new(&root)).unwrap();
    disk.create_dir("p").unwrap();
    let others: Vec<_> = std::iter::from_fn(|| std::fs::File::open("/dev/null").ok()).collect();
    assert!(disk.create("p", "f").is_err());
    disk.sync_dir("p").unwrap();
    println!("synced with {} open files", others.len());
}

#[test]
fn listing_a_directory_closes_an_idle_log_file_when_no_descriptor_is_left() {
    let Some(root) = std::env::var_os(LIMITED_ROOT) else {
        let test = "listing_a_directory_closes_an_idle_log_file_when_no_descriptor_is_left";
        let output = run_test_with_ulimit(test, "-n 64");
        return assert!(output.contains("listed with"), "the test did not run: {output}");
    };
    let disk = FileDisk::open(Path::new(&root)).unwrap();
    disk.create_dir("p").unwrap();
    let _idle = disk.create("p", "f").unwrap();
    let others: Vec<_> = std::iter::from_fn(|| std::fs::File::open("/dev/null").ok()).collect();
    assert_eq!(disk.list("p").unwrap(), ["f"]);
    println!("listed with {} other open files", others.len());
}

/// Runs `test` in a child process with the `ulimit` option `limit` and its own directory, and returns its
/// standard output.
fn run_test_with_ulimit(test: &str, limit: &str) -> String {
    let root = tempfile::tempdir().unwrap();
    let script = format!("trap '' XFSZ; ulimit {limit}; exec \"$0\" --exact --nocapture {test}");
    let output = Command::new("bash")
        .args(["-c", &script])
        .arg(std::env::current_exe().unwrap())
        .env(LIMITED_ROOT, root.path())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{stdout}{}", String::from_utf8_lossy(&output.stderr));
    stdout.into_owned()
}

#[cfg(target_os = "linux")]
#[test]
fn non_blocking_read_reports_the_uncached_range_and_succeeds_after_prefetch() {
    let root = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(root.path()).unwrap();
    disk.create_dir("p").unwrap();
    let file = disk.create("p", "a").unwrap();
    let content: Vec<u8> = (0..1 << 20).map(|at| (at % 251) as u8).collect();
    file.append(&[Bytes::from(content.clone())]).unwrap();
    file.sync().unwrap();
    let opened = std::fs::File::open(root.path().join("p/a")).unwrap();
    rustix::fs::fadvise(&opened, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    let read = || read_non_blocking(|| file.read_at(300_000, 1_000, 1_000));
    let mut missed = 0;
    // Loop, because the kernel may evict the pages again at any time.
    let found = loop {
        let (found, cold) = read();
        let Some(bytes) = cold else { break found };
        assert!(matches!(found, Err(DiskError::NotCached { .. })));
        missed += 1;
        bytes.prefetch(0, || ());
    };
    assert_eq!(found.unwrap(), content[300_000..301_000]);
    println!("missed {missed} times");
    assert_eq!(
        file.read_at(700_000, 10, 10).unwrap(),
        content[700_000..700_010],
        "a blocking read must succeed"
    );
}
