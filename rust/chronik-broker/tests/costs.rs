//! Counts the work of the most frequent operations, and compares it with `costs.txt`.
//!
//! Timings are too noisy for a test, but these counts are the same in every run. A change that makes an operation more
//! expensive must therefore update that file, where a reviewer sees it: `UPDATE_COSTS=1 make test-crate CRATE=broker
//! FILTER=costs`.
//!
//! The cluster has three nodes with two shards each. The counts include all nodes, and the harness in place of their
//! sockets, which copies each request, response and peer message once. They exclude the I/O layer, whose work depends on
//! the timing of its threads.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::cell::Cell;
use std::ffi::c_void;
use std::fmt::Write;

use chronik_broker::Hosts;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::FindCoordinatorRequest;
use chronik_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use chronik_wire::testing::allocation::{CountingAllocator, allocation_count};
use chronik_wire::types::NodeId;

use crate::harness::client::{FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, single_record};
use crate::harness::{Options, TestCluster};

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/costs.txt");
const COLUMNS: [&str; 4] = ["allocations", "copies_per_byte", "thread_handoffs", "peer_messages"];
/// An optimizing compiler removes a few allocations.
const ELIDED_ALLOCATIONS_PERCENT: u64 = 3;
/// Without optimization, a load into an AVX-512 register is a call of `memcpy`. Checksums would then count as copies.
const VECTOR_BYTES_MAX: usize = 64;
const RECORD_BYTES: usize = 20_000;
const TOPIC: &str = "orders";
const GROUP: &str = "readers";

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

thread_local! {
    static COPIED_BYTES: Cell<u64> = const { Cell::new(0) };
}

/// Replaces the C library's function in this test binary, so that copies into reused buffers count too.
#[expect(unsafe_code, reason = "only the linker can intercept the copies that the compiler generates")]
#[unsafe(no_mangle)]
unsafe extern "C" fn memcpy(to: *mut c_void, from: *const c_void, bytes: usize) -> *mut c_void {
    unsafe extern "C" {
        fn memmove(to: *mut c_void, from: *const c_void, bytes: usize) -> *mut c_void;
    }
    if bytes > VECTOR_BYTES_MAX {
        COPIED_BYTES.with(|copied| copied.set(copied.get() + bytes as u64));
    }
    // SAFETY: `memmove` accepts all arguments that are valid for `memcpy`.
    unsafe { memmove(to, from, bytes) }
}

/// The allocations, copied bytes, hand-offs and peer messages so far.
type Counts = [u64; 4];

fn read_counts(cluster: Option<&TestCluster>) -> Counts {
    let (handoffs, messages) = cluster.map_or((0, 0), |cluster| (cluster.handoffs(), cluster.peer_messages));
    [allocation_count(), COPIED_BYTES.get(), handoffs, messages]
}

fn counts_since(before: Counts, cluster: &TestCluster) -> Counts {
    let after = read_counts(Some(cluster));
    std::array::from_fn(|column| after[column] - before[column])
}

/// Counts the second of two calls, because the first one fills caches. Time stands still, so no timer adds work.
fn count(cluster: &mut TestCluster, mut operation: impl FnMut(&mut TestCluster)) -> Counts {
    operation(cluster);
    let before = read_counts(Some(cluster));
    operation(cluster);
    counts_since(before, cluster)
}

/// Runs each operation in a new cluster. The record of a produce and of a fetch has `record_bytes`.
fn count_operations(record_bytes: usize) -> [(&'static str, Counts); 4] {
    let config = [("offsets.topic.num.partitions".to_owned(), "1".to_owned())].into();
    let options = Options { config, other_shards: 1, defers_syncs: true, ..Options::default() };
    let before = read_counts(None);
    let mut cluster = TestCluster::start(3, &options);
    let start = counts_since(before, &cluster);

    cluster.create_topic(TOPIC, 8, &[]);
    let coordinator = find_coordinator(&mut cluster);
    // Clients connect to the last shard, so this partition's requests cross between the shards.
    let mut keys = (0..8).map(|partition| cluster.partition_key(TOPIC, partition));
    let key = keys.find(|key| Hosts::shard_of(*key, 2) == 0).expect("a partition is on shard 0");
    let (partition, leader) = (key.partition.0, cluster.leader(key).expect("there is a leader"));

    let request = produce_request(TOPIC, partition, single_record(&"x".repeat(record_bytes)), -1, 1_000);
    let produce = count(&mut cluster, |cluster| {
        let response = cluster.call_without_time(leader, PRODUCE_VERSION, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    });

    let (follower, mut request) = (NodeId(leader.0 % 3 + 1), fetch_request(TOPIC, 1, 0));
    request.topics[0].partitions[0].partition = partition;
    let fetch = count(&mut cluster, |cluster| {
        let response = cluster.call_without_time(follower, FETCH_VERSION, &request);
        assert!(response.responses[0].partitions[0].records.len() > record_bytes);
    });

    let commit = count(&mut cluster, |cluster| {
        let response = cluster.call_without_time(coordinator, 8, &commit_request());
        assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
    });
    [("produce", produce), ("follower_fetch", fetch), ("offset_commit", commit), ("cluster_start", start)]
}

/// Returns the group's coordinator once it accepts commits.
fn find_coordinator(cluster: &mut TestCluster) -> NodeId {
    let request = FindCoordinatorRequest { key: GROUP.to_owned(), ..FindCoordinatorRequest::default() };
    let coordinator = NodeId(cluster.call(NodeId(1), 3, &request).node_id);
    let response = cluster.call(coordinator, 8, &commit_request());
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
    coordinator
}

fn commit_request() -> OffsetCommitRequest {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset: 1, ..Default::default() }];
    OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic { name: TOPIC.to_owned(), partitions, ..Default::default() }],
        ..OffsetCommitRequest::default()
    }
}

/// Returns the rows of `costs.txt`. The compiler copies structs too, so the copies of a record are derived from two
/// runs that differ only in its size.
fn measure() -> Vec<(&'static str, Counts)> {
    // The first cluster of a process also initializes static tables.
    count_operations(RECORD_BYTES);
    let (larger, counted) = (count_operations(2 * RECORD_BYTES), count_operations(RECORD_BYTES));
    let rows = counted.into_iter().zip(larger).map(|((name, mut counts), (_, larger))| {
        counts[1] = ((larger[1] as f64 - counts[1] as f64) / RECORD_BYTES as f64).round() as u64;
        (name, counts)
    });
    rows.collect()
}

fn format_table(rows: &[(&str, Counts)]) -> String {
    let mut table = format!("{:<16}{}\n", "operation", COLUMNS.map(|name| format!("{name:>17}")).concat());
    for (name, counts) in rows {
        writeln!(table, "{name:<16}{}", counts.map(|count| format!("{count:>17}")).concat())
            .expect("a string");
    }
    table
}

#[test]
fn operations_cost_what_is_recorded() {
    let mut rows = measure();
    if std::env::var_os("UPDATE_COSTS").is_some() {
        std::fs::write(RECORDED, format_table(&rows)).expect("costs.txt is writable");
    }
    let recorded = std::fs::read_to_string(RECORDED).expect("costs.txt is readable");
    for ((_, [allocations, ..]), line) in rows.iter_mut().zip(recorded.lines().skip(1)) {
        let expected: u64 =
            line.split_whitespace().nth(1).and_then(|text| text.parse().ok()).expect("a count");
        if (expected - expected * ELIDED_ALLOCATIONS_PERCENT / 100..expected).contains(allocations) {
            *allocations = expected;
        }
    }
    let measured = format_table(&rows);
    assert!(
        measured == recorded,
        "the costs have changed from\n{recorded}to\n{measured}If that is intended, run this test with UPDATE_COSTS=1, \
         and give the reason for a higher count in the commit message."
    );
}
