//! Tests of a log's lifecycle as clients see it: reads during compaction, retention, timestamp lookups and
//! cold reads.

use std::collections::BTreeMap;

use crate::harness::client::{fetch_request, single_record};
use crate::harness::{Options, TestCluster};
use chronik_log::{DiskFault, FaultPlan, FileScope};
use chronik_replica::{LogTask, LogTaskKind};
use chronik_wire::batch::{BatchBuilder, split_batches};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

const NOW_MS: i64 = 1_700_000_000_000;
const HOUR_MS: i64 = 3_600_000;
const COMPACTED: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("internal.segment.bytes", "2000")];
const FETCH_VERSION: i16 = 12;

type KeyValueTable = BTreeMap<String, Option<String>>;

fn keyed_record(key: &str, value: Option<&str>) -> BatchBuilder {
    BatchBuilder::new().record(NOW_MS, Some(key.as_bytes()), value.map(str::as_bytes))
}

fn produce_keyed_records(cluster: &mut TestCluster, from: usize, count: usize) -> KeyValueTable {
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    let mut written = KeyValueTable::new();
    for number in from..from + count {
        let key = format!("key {}", number % 9);
        let value = (number % 4 != 3).then(|| format!("value {number} {}", "x".repeat(60)));
        let result = cluster.produce(leader, "t", keyed_record(&key, value.as_deref()));
        assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
        written.insert(key, value);
    }
    written
}

fn apply_records(table: &mut KeyValueTable, data: &PartitionData) -> Option<i64> {
    let mut next = None;
    for batch in split_batches(data.records.to_bytes()) {
        let batch = batch.expect("whole batches");
        batch.verify_checksum().expect("a valid checksum");
        next = Some(batch.header().next_offset().0);
        for record in batch.records().expect("records") {
            let record = record.expect("record");
            let text = |bytes: bytes::Bytes| String::from_utf8(bytes.to_vec()).expect("text");
            table.insert(text(record.key.expect("a key")), record.value.map(text));
        }
    }
    next
}

/// Consumes the whole log in small fetches. Returns the latest value of each key and the number of fetches.
fn consume_into_table(cluster: &mut TestCluster, node: NodeId) -> (KeyValueTable, usize) {
    let (mut table, mut offset, mut fetches) = (KeyValueTable::new(), 0, 0);
    loop {
        let mut request = fetch_request("t", offset, 0);
        request.topics[0].partitions[0].partition_max_bytes = 700;
        let data = cluster.fetch_with_version(node, FETCH_VERSION, request);
        assert_eq!(data.error_code, ErrorCode::NONE, "{data:?}");
        fetches += 1;
        match apply_records(&mut table, &data) {
            Some(next) => {
                assert!(next > offset, "a reader at {offset} makes progress");
                offset = next;
            }
            None => {
                assert_eq!(offset, data.high_watermark, "a reader gets to the end");
                return (table, fetches);
            }
        }
    }
}

fn run_retention(cluster: &mut TestCluster, wall_ms: i64) {
    for node in cluster.nodes.values() {
        node.host.borrow_mut().run_retention(wall_ms);
    }
    cluster.advance_ms(100);
}

/// Returns the table without its tombstones, which compaction may remove.
fn without_tombstones(table: &KeyValueTable) -> KeyValueTable {
    table
        .iter()
        .filter(|(_, value)| value.is_some())
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}

#[test]
fn readers_at_leader_and_followers_see_every_key_while_the_log_is_compacted() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &COMPACTED);
    let mut written = produce_keyed_records(&mut cluster, 0, 150);
    let nodes: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    let (_, fetches_before) = consume_into_table(&mut cluster, nodes[1]);
    run_retention(&mut cluster, NOW_MS + HOUR_MS);
    let mut tasks: BTreeMap<NodeId, LogTask> = BTreeMap::new();
    for node in &nodes {
        let task = cluster.node(*node).host.borrow_mut().take_log_task(LogTaskKind::Long);
        tasks.insert(*node, task.expect("every node has a compaction task"));
    }
    let mut rounds = 0;
    while !tasks.is_empty() {
        rounds += 1;
        let mut reports = Vec::new();
        for (node, task) in &mut tasks {
            reports.extend(task.step(3_000).map(|report| (*node, report)));
        }
        for (node, report) in reports {
            tasks.remove(&node);
            cluster.node(node).host.borrow_mut().on_log_task_done(report);
        }
        // Keep producing while compaction runs.
        written.extend(produce_keyed_records(&mut cluster, 150 + rounds * 2, 2));
        for node in &nodes {
            assert_eq!(
                without_tombstones(&consume_into_table(&mut cluster, *node).0),
                without_tombstones(&written),
                "at {node:?} in round {rounds}"
            );
        }
    }
    assert!(rounds > 5, "compaction took only {rounds} rounds");
    for node in &nodes {
        assert_eq!(cluster.node(*node).replica_counters.to_map()["compactions"], 1);
        let (table, fetches) = consume_into_table(&mut cluster, *node);
        assert_eq!(table, written, "tombstones are still there");
        assert!(fetches < fetches_before / 2, "{fetches} fetches instead of {fetches_before}");
    }
    assert!(
        cluster.node(nodes[1]).fetches_served_as_follower() > 0
            || cluster.node(nodes[2]).fetches_served_as_follower() > 0
    );
}

#[test]
fn timestamp_lookup_works_in_a_compacted_log() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &COMPACTED);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    for number in 0..60_i64 {
        let key = format!("key {}", number % 6);
        let value = "x".repeat(100);
        let batch = BatchBuilder::new().record(NOW_MS + number, Some(key.as_bytes()), Some(value.as_bytes()));
        cluster.produce(leader, "t", batch);
    }
    run_retention(&mut cluster, NOW_MS + HOUR_MS);
    for node in cluster.nodes.values() {
        let mut task = node.host.borrow_mut().take_log_task(LogTaskKind::Long).expect("a compaction task");
        let report =
            std::iter::repeat_with(|| task.step(1 << 20)).flatten().next().expect("the task finishes");
        node.host.borrow_mut().on_log_task_done(report);
    }
    let nodes: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    for node in nodes {
        let first = cluster.fetch(node, "t", 0, 0);
        let first =
            split_batches(first.records.to_bytes()).next().expect("a batch").expect("a complete batch");
        let base = first.header().base_offset.0;
        assert!(base > 20, "superseded records were removed: {base}");
        // The timestamp of a removed record resolves to the first remaining record.
        assert_eq!(cluster.list_offset(node, "t", NOW_MS), (ErrorCode::NONE, base));
        assert_eq!(cluster.list_offset(node, "t", NOW_MS + 59), (ErrorCode::NONE, 59));
        assert_eq!(cluster.list_offset(node, "t", NOW_MS + 60), (ErrorCode::NONE, -1));
        assert_eq!(cluster.list_offset(node, "t", -3), (ErrorCode::NONE, 59), "the largest timestamp");
        assert_eq!(cluster.list_offset(node, "t", -2), (ErrorCode::NONE, 0), "the log still begins at 0");
    }
}

#[test]
fn retention_uses_the_largest_timestamp_of_a_segment_and_the_log_size() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[("retention.ms", "60000"), ("internal.segment.bytes", "2000")]);
    produce_keyed_records(&mut cluster, 0, 60);
    let log_start = |cluster: &mut TestCluster, node| cluster.list_offset(node, "t", -2).1;
    let nodes: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    run_retention(&mut cluster, NOW_MS + 60_000);
    assert_eq!(log_start(&mut cluster, nodes[1]), 0, "not older than the limit");
    run_retention(&mut cluster, NOW_MS + 60_001);
    for node in &nodes {
        assert_eq!(
            log_start(&mut cluster, *node),
            60,
            "retention also deletes the last segment of an idle partition"
        );
    }

    cluster.create_topic("u", 1, &[("retention.ms", "-1"), ("internal.segment.bytes", "2000")]);
    let leader = cluster.leader(cluster.partition_key("u", 0)).expect("a leader");
    for _ in 0..40 {
        cluster.produce(leader, "u", single_record(&"x".repeat(100)));
    }
    run_retention(&mut cluster, NOW_MS + 1_000 * HOUR_MS);
    assert_eq!(cluster.list_offset(nodes[0], "u", -2), (ErrorCode::NONE, 0), "-1 keeps everything");

    cluster.create_topic("v", 1, &[("retention.bytes", "4000"), ("internal.segment.bytes", "2000")]);
    let leader = cluster.leader(cluster.partition_key("v", 0)).expect("a leader");
    for _ in 0..60 {
        cluster.produce(leader, "v", single_record(&"x".repeat(100)));
    }
    run_retention(&mut cluster, NOW_MS);
    let start = cluster.list_offset(nodes[2], "v", -2).1;
    assert!((20..50).contains(&start), "about two segments are left: {start}");
}

#[test]
fn log_append_time_is_used_for_lookups_and_retention() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let configs = [
        ("message.timestamp.type", "LogAppendTime"),
        ("retention.ms", "60000"),
        ("internal.segment.bytes", "2000"),
    ];
    cluster.create_topic("t", 1, &configs);
    let began_ms = NOW_MS + cluster.now_ms() as i64;
    for _ in 0..10 {
        // The producer's clock is a year behind.
        let batch = BatchBuilder::new().record(NOW_MS - 365 * 24 * HOUR_MS, Some(b"k"), Some(b"v"));
        assert_eq!(cluster.produce(NodeId(1), "t", batch).error_code, ErrorCode::NONE);
        cluster.advance_ms(100);
    }
    assert_eq!(cluster.list_offset(NodeId(1), "t", began_ms), (ErrorCode::NONE, 0));
    assert_eq!(cluster.list_offset(NodeId(1), "t", began_ms + 500).1, 5);
    let now_ms = NOW_MS + cluster.now_ms() as i64;
    run_retention(&mut cluster, now_ms);
    assert_eq!(cluster.list_offset(NodeId(1), "t", -2).1, 0, "the records are recent by the broker's clock");
}

#[test]
fn uncached_records_are_served_after_a_cold_read() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    produce_keyed_records(&mut cluster, 0, 5);
    // The Raft group hibernates, and its log keeps no entries in memory.
    cluster.advance_ms(3_000);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    let scope = FileScope::everywhere().with_suffix(".log");
    let cold = FaultPlan { fault: DiskFault::ColdRead, scope, skip: 0, times: 3 };
    cluster.node(leader).disk.inject_fault(cold);
    let (_, fetches) = consume_into_table(&mut cluster, leader);
    assert!(fetches > 0);
    assert_eq!(cluster.node(leader).counter_values()["cold_reads"], 3);
}
