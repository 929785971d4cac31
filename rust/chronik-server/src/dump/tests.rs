//! Tests of `dump` on a data directory with one topic, both intact and corrupt.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{
    Disk, Entry, EntryKind, FileDisk, HardState, Index, LogConfig, NodeIdentity, PartitionLog, Term,
};
use chronik_metadata::{
    Action, BrokerRegistration, Command, CommandId, CreateTopics, Endpoint, NewTopic, TopicDefaults,
};
use chronik_wire::batch::{BatchBuilder, Compression};
use chronik_wire::types::{DirectoryId, NodeId, Offset, TopicId};

use super::{DumpError, DumpOptions, DumpOutcome, dump};

const META: &str = "00000000000000000000000000000001-0";
const ORDERS: &str = "00000000000000000000000000000abc-0";
const NODE: NodeId = NodeId(3);
const DISK: DirectoryId = DirectoryId(0xd15c);
/// 2026-12-20T05:41:07.123Z.
const TIME_MS: i64 = 1_797_745_267_123;

/// Creates the data directory of node 3 in a cluster with one topic.
fn create_data_directory() -> tempfile::TempDir {
    let data_dir = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(FileDisk::open(data_dir.path()).unwrap());
    NodeIdentity::open(Arc::clone(&disk), DISK, NODE).unwrap();
    let endpoint = Endpoint { host: "localhost".to_owned(), port: 9092 };
    let broker = BrokerRegistration {
        id: NODE,
        incarnation: 1,
        endpoint,
        pinned: None,
        peer: None,
        rack: None,
        directory: DISK,
        votes: true,
    };
    let topic = NewTopic {
        name: "orders".to_owned(),
        id: TopicId(0xabc),
        partitions: 1,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let defaults = TopicDefaults { partitions: 1, replication_factor: 1 };
    let actions = [
        Action::SetClusterId { cluster_id: "MkU3OEVBNTcwNTJENDM2Qg".to_owned() },
        Action::RegisterBroker(broker),
        Action::CreateTopics(CreateTopics { topics: vec![topic], live: Vec::new(), defaults }),
    ];
    let commands = actions.into_iter().enumerate().map(|(index, action)| {
        let id = CommandId { node: NODE, incarnation: 1, sequence: index as u64 };
        let command = Command { id, action }.encode().unwrap();
        BatchBuilder::new()
            .base_offset(Offset(index as i64))
            .record(TIME_MS, None, Some(&command))
            .build()
            .unwrap()
    });
    write_log(&disk, META, commands.collect());
    let orders = vec![
        BatchBuilder::new()
            .compression(Compression::Gzip)
            .record(TIME_MS, Some(b"k"), Some(b"{\"customer\": 7}"))
            .record(TIME_MS, None, Some(&[0xff, 0, b'a']))
            .build()
            .unwrap(),
        BatchBuilder::new()
            .base_offset(Offset(2))
            .producer(9, 1, 4)
            .record(TIME_MS, Some(b"long"), Some(&[b'x'; 500]))
            .build()
            .unwrap(),
    ];
    write_log(&disk, ORDERS, orders);
    data_dir
}

fn write_log(disk: &Arc<dyn Disk>, dir: &str, batches: Vec<Bytes>) {
    let mut log = PartitionLog::open(Arc::clone(disk), dir, Arc::new(LogConfig::default())).unwrap();
    for (index, batch) in batches.into_iter().enumerate() {
        log.append(&[Entry::new(Index(index as u64 + 1), Term(2), EntryKind::Batch, batch)]).unwrap();
    }
    log.set_hard_state(HardState { term: Term(5), vote: 4, commit: Index(1) }, true).unwrap();
    log.sync_now().unwrap();
}

fn run_dump(options: &DumpOptions, path: &Path) -> (String, DumpOutcome) {
    let mut out = Vec::new();
    let outcome = dump(options, path, &mut out).unwrap();
    (String::from_utf8(out).unwrap(), outcome)
}

fn options_for_orders_records() -> DumpOptions {
    DumpOptions { topic: Some("orders".to_owned()), records: true, ..DumpOptions::default() }
}

fn orders_segment_path(data_dir: &Path) -> PathBuf {
    let mut files = fs::read_dir(data_dir.join(ORDERS)).unwrap().map(|entry| entry.unwrap().path());
    files.find(|path| path.extension().is_some_and(|extension| extension == "log")).unwrap()
}

#[test]
fn a_data_directory_is_listed_with_the_names_of_its_topics() {
    let data_dir = create_data_directory();
    let (text, outcome) = run_dump(&DumpOptions::default(), data_dir.path());
    assert_eq!(outcome, DumpOutcome::Clean, "{text}");
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[0], format!("node 3 of cluster MkU3OEVBNTcwNTJENDM2Qg, disk {DISK}, format 8"));
    let columns = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(columns(lines[3])[..4], ["__meta", "0", "0", "3"]);
    assert_eq!(columns(lines[4])[..4], ["orders", "0", "0", "3"]);
    assert_eq!(columns(lines[4])[6..], ["1", "-", "2", "5", ORDERS]);
    assert!(lines[6].starts_with("2 topics, 2 partitions, 2 segments, "), "{text}");
}

#[test]
fn batches_and_records_are_shown_as_text() {
    let data_dir = create_data_directory();
    let (text, _) = run_dump(&options_for_orders_records(), data_dir.path());
    for expected in [
        "  offsets 0-1  records 2  time 2026-12-20T05:41:07.123Z  codec gzip  epoch ",
        "    0  2026-12-20T05:41:07.123Z  key \"k\"  value \"{\\\"customer\\\": 7}\"\n",
        "  key null  value \"\\xff\\x00a\"\n",
        "  producer 9 epoch 1 sequence 4  ",
        "xxx\"... of 500 bytes\n",
    ] {
        assert!(text.contains(expected), "no {expected:?} in\n{text}");
    }
    assert!(
        run_dump(&DumpOptions { full: true, ..options_for_orders_records() }, data_dir.path())
            .0
            .contains(&"x".repeat(500))
    );
    let from_offset_1 =
        run_dump(&DumpOptions { from: 1, limit: Some(1), ..options_for_orders_records() }, data_dir.path()).0;
    assert!(
        from_offset_1.contains("    1  2026")
            && !from_offset_1.contains("    0  2026")
            && !from_offset_1.contains("    2  2026")
    );
    let meta = DumpOptions { topic: Some("__meta".to_owned()), ..options_for_orders_records() };
    assert!(
        run_dump(&meta, data_dir.path())
            .0
            .contains("SetClusterId { cluster_id: \"MkU3OEVBNTcwNTJENDM2Qg\" }")
    );
}

#[test]
fn partition_directory_or_segment_file_can_be_dumped_directly() {
    let data_dir = create_data_directory();
    for path in [data_dir.path().join(ORDERS), orders_segment_path(data_dir.path())] {
        let (text, outcome) = run_dump(&DumpOptions { records: true, ..DumpOptions::default() }, &path);
        assert!(text.starts_with("orders partition 0: first offset 0, end 3"), "{text}");
        assert!(text.contains("customer") && outcome == DumpOutcome::Clean);
    }
    let copy_dir = tempfile::tempdir().unwrap();
    let copy = copy_dir.path().join(orders_segment_path(data_dir.path()).file_name().unwrap());
    fs::copy(orders_segment_path(data_dir.path()), &copy).unwrap();
    assert!(run_dump(&DumpOptions { records: true, ..DumpOptions::default() }, &copy).0.contains("customer"));
}

#[test]
fn corruption_is_reported_and_intact_batches_are_still_printed() {
    let data_dir = create_data_directory();
    let path = orders_segment_path(data_dir.path());
    let mut bytes = fs::read(&path).unwrap();
    let name = path.file_name().unwrap().to_str().unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::write(&path, &bytes).unwrap();
    for options in [DumpOptions::default(), options_for_orders_records()] {
        let (text, outcome) = run_dump(&options, data_dir.path());
        assert_eq!(text.matches(&format!("{ORDERS}/{name} is corrupt at byte ")).count(), 1, "{text}");
        assert_eq!(outcome, DumpOutcome::Corrupt(1), "{text}");
    }
    bytes[last] ^= 1;
    bytes[48 + 64 + 70] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let (text, outcome) = run_dump(&options_for_orders_records(), data_dir.path());
    assert_eq!(outcome, DumpOutcome::Corrupt(1), "{text}");
    assert!(text.contains(&format!("{ORDERS}/{name} is corrupt at byte 48: ")), "{text}");
    assert!(text.contains("xxx") && !text.contains("customer"));
    assert_eq!(fs::read(&path).unwrap(), bytes, "dump must not modify the file");
}

#[test]
fn missing_path_or_topic_is_reported_with_a_remedy() {
    let data_dir = create_data_directory();
    let not_found_message = |options: &DumpOptions, path: &Path| match dump(options, path, &mut Vec::new()) {
        Err(DumpError::NotFound(message)) => message,
        other => panic!("{other:?}"),
    };
    let empty = tempfile::tempdir().unwrap();
    assert!(not_found_message(&DumpOptions::default(), empty.path()).contains("is not a data directory"));
    assert!(not_found_message(&DumpOptions::default(), &empty.path().join("none")).contains("cannot open"));
    fs::rename(data_dir.path().join(META), empty.path().join(META)).unwrap();
    let parent = tempfile::tempdir().unwrap();
    fs::rename(empty.path(), parent.path().join("node-1")).unwrap();
    assert!(not_found_message(&DumpOptions::default(), parent.path()).ends_with("specify one of: node-1"));
    let other = DumpOptions { topic: Some("payments".to_owned()), ..DumpOptions::default() };
    assert!(not_found_message(&other, data_dir.path()).contains("no replica of topic payments"));
    let unnamed = run_dump(&DumpOptions::default(), data_dir.path()).0;
    assert!(unnamed.contains("unknown:00000000000000000000000000000abc"), "{unnamed}");
}

#[test]
fn closed_output_pipe_is_not_an_error() {
    struct ClosedPipe;
    impl Write for ClosedPipe {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    assert_eq!(
        dump(&DumpOptions::default(), create_data_directory().path(), &mut ClosedPipe).unwrap(),
        DumpOutcome::Clean
    );
}

#[test]
fn closed_output_pipe_does_not_hide_corruption() {
    /// A pipe that rejects every write that contains the given text.
    struct PipeClosedAt(&'static str);
    impl Write for PipeClosedAt {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if String::from_utf8_lossy(bytes).contains(self.0) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let data_dir = create_data_directory();
    let path = orders_segment_path(data_dir.path());
    let mut bytes = fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&path, &bytes).unwrap();
    // The pipe closes at the heading of the table, or at the error that follows the table.
    for text in ["snapshot", "is corrupt"] {
        let outcome = dump(&DumpOptions::default(), data_dir.path(), &mut PipeClosedAt(text)).unwrap();
        assert_eq!(outcome, DumpOutcome::Corrupt(1), "closed at {text:?}");
    }
}
