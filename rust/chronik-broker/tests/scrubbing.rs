//! Tests of scrubbing: its pace, and what happens to a replica in which it finds corruption.

use chronik_broker::ScrubStatus;
use chronik_log::{Disk, DiskFault, FaultPlan, FileScope};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::record_values;
use crate::harness::{Options, TestCluster};

const RATE: &str = "chronik.scrub.bytes.per.second";
/// Longer than a pass and the time slots of all replicas together.
const LONG_MS: u64 = 10_000;

/// Starts a cluster that scrubs continuously, and whose topic `t` has one record.
fn start(nodes: i32, config: &[(&str, &str)]) -> (TestCluster, PartitionKey) {
    let config = [("log.dirs", "/data"), ("chronik.scrub.interval.ms", "500")].iter().chain(config);
    let config = config.map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let mut cluster = TestCluster::start(nodes, &Options { config, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    cluster.produce_value("t", "first");
    let key = cluster.partition_key("t", 0);
    (cluster, key)
}

fn directory(key: PartitionKey) -> String {
    format!("{}-{}", key.topic, key.partition)
}

fn segments(cluster: &TestCluster, node: i32, key: PartitionKey) -> Vec<String> {
    let mut names = cluster.node(NodeId(node)).disk.list(&directory(key)).expect("files");
    names.retain(|name| name.ends_with(".log"));
    names
}

fn flip_segment_bit(cluster: &TestCluster, node: i32, key: PartitionKey) {
    let segment = &segments(cluster, node, key)[0];
    assert!(cluster.node(NodeId(node)).disk.flip_bit(&directory(key), segment, 60, 0));
}

/// Causes corruption that cannot be repaired in place.
fn remove_segment(cluster: &TestCluster, node: i32, key: PartitionKey) {
    let segment = &segments(cluster, node, key)[0];
    cluster.node(NodeId(node)).disk.remove(&directory(key), segment).expect("the file exists");
}

fn contents(cluster: &TestCluster, node: i32, key: PartitionKey, name: &str) -> bytes::Bytes {
    let file = cluster.node(NodeId(node)).disk.open(&directory(key), name).expect("the file exists");
    file.read_at(0, file.len() as usize, file.len() as usize).expect("a read")
}

fn restart_all(cluster: &mut TestCluster) {
    let nodes: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    nodes.iter().for_each(|node| cluster.kill(*node));
    nodes.iter().for_each(|node| cluster.restart(*node));
    cluster.advance_ms(3_000);
}

fn status(cluster: &TestCluster, node: i32) -> ScrubStatus {
    cluster.node(NodeId(node)).broker.node().scrub.get().expect("the node scrubs")
}

fn stops(cluster: &TestCluster, node: i32) -> u64 {
    cluster.node(NodeId(node)).replica_counters.replicas_stopped.get()
}

/// Whether a new replica has taken over the vote of the original one.
fn is_replaced(cluster: &TestCluster, node: i32, key: PartitionKey) -> bool {
    cluster.node(NodeId(node)).host.borrow().replica(key).is_some_and(|replica| {
        replica.member_id().generation > 0 && replica.membership().voters.contains(&replica.member_id())
    })
}

#[test]
fn a_corrupt_leader_or_follower_is_replaced_before_the_next_failure() {
    for (node, other) in [(1, 2), (2, 3), (3, 2)] {
        let (mut cluster, key) = start(3, &[]);
        remove_segment(&cluster, node, key);
        cluster.wait_for("the replacement", |cluster| is_replaced(cluster, node, key));
        assert_eq!(status(&cluster, node).corrupt_replicas, 0);
        cluster.kill(NodeId(other));
        cluster.kill(NodeId(node));
        cluster.restart(NodeId(node));
        cluster.advance_ms(3_000);
        assert_eq!(record_values(&cluster.fetch(NodeId(node), "t", 0, 500)), ["first"]);
    }
}

#[test]
fn a_corrupt_replica_keeps_running_while_the_majority_needs_it() {
    let (mut cluster, key) = start(3, &[]);
    cluster.kill(NodeId(3));
    remove_segment(&cluster, 2, key);
    cluster.advance_ms(LONG_MS);
    assert_eq!((status(&cluster, 2).corrupt_replicas, stops(&cluster, 2)), (1, 0));
    assert_eq!(cluster.produce_value("t", "second"), 1);
    cluster.restart(NodeId(3));
    cluster.wait_for("the replacement", |cluster| is_replaced(cluster, 2, key));
}

#[test]
fn two_corrupt_replicas_are_replaced_one_after_the_other() {
    for nodes in [[1, 2], [1, 3], [2, 3]] {
        let (mut cluster, key) = start(3, &[]);
        // A restart empties the cache of recent entries, so that a corrupt leader cannot send them.
        for node in nodes.map(NodeId) {
            cluster.kill(node);
            cluster.restart(node);
        }
        cluster.advance_ms(2_000);
        let leader = cluster.leader(key).expect("a leader");
        cluster.node(leader).host.borrow_mut().transfer_leader(key, NodeId(nodes[0])).expect("a transfer");
        cluster.advance_ms(1_000);
        nodes.iter().for_each(|node| remove_segment(&cluster, *node, key));
        cluster.wait_for("both replacements", |cluster| {
            nodes.iter().all(|node| is_replaced(cluster, *node, key))
        });
    }
}

#[test]
fn one_bad_bit_in_each_replica_is_repaired_from_the_others() {
    for (nodes, is_metadata) in [(2, false), (3, false), (3, true)] {
        let (mut cluster, topic) = start(nodes, &[]);
        let values = ["first", "second", "third"];
        values[1..].iter().for_each(|value| _ = cluster.produce_value("t", value));
        cluster.advance_ms(1_000);
        let key = if is_metadata { PartitionKey::META } else { topic };
        let name = segments(&cluster, 1, key).remove(0);
        let last = contents(&cluster, 1, key, &name).len() as u64 - 1;
        // The last payload; an entry's header and the file's header; the same entry as on node 1.
        for (node, byte) in
            [(1, last), (2, 60), (2, 20), (3, last)].into_iter().filter(|(node, _)| *node <= nodes)
        {
            assert!(cluster.node(NodeId(node)).disk.flip_bit(&directory(key), &name, byte, 0));
        }
        cluster.wait_for("the repairs", |cluster| {
            (1..=nodes).all(|node| status(cluster, node).repaired_files > 0)
        });
        assert!((1..=nodes).all(|node| stops(&cluster, node) == 0));
        restart_all(&mut cluster);
        for node in 1..=nodes {
            assert_eq!(record_values(&cluster.fetch(NodeId(node), "t", 0, 500)), values);
            assert_eq!(status(&cluster, node).corrupt_files, 0);
        }
    }
}

#[test]
fn a_zeroed_range_of_several_entries_is_repaired() {
    let (mut cluster, key) = start(2, &[]);
    (0..10).for_each(|number| _ = cluster.produce_value("t", &number.to_string()));
    let name = segments(&cluster, 2, key).remove(0);
    let file = cluster.node(NodeId(2)).disk.open(&directory(key), &name).expect("the file exists");
    file.write_at(512, &[0; 512]).expect("a write");
    cluster.wait_for("the repair", |cluster| status(cluster, 2).repaired_files == 1);
    restart_all(&mut cluster);
    assert_eq!(record_values(&cluster.fetch(NodeId(2), "t", 0, 500)).len(), 11);
}

#[test]
fn a_bad_bit_in_a_header_of_every_replica_is_repaired_after_a_restart() {
    let (mut cluster, key) = start(2, &[(RATE, "0")]);
    restart_all(&mut cluster);
    let name = segments(&cluster, 1, key).remove(0);
    // The log begins with the empty entry of its first leader.
    for (node, byte) in [(1, 80), (2, 80 + 64)] {
        assert!(cluster.node(NodeId(node)).disk.flip_bit(&directory(key), &name, byte, 0));
    }
    restart_all(&mut cluster);
    // Node 1 cannot reach its second entry before its first is repaired, so the other replica may be copied again.
    cluster.advance_ms(LONG_MS);
    assert_eq!(status(&cluster, 1).repaired_files, 1);
    assert_eq!(record_values(&cluster.fetch(NodeId(2), "t", 0, 500)), ["first"]);
}

/// Flips a bit of the record that has `value`.
fn corrupt_record(cluster: &TestCluster, node: i32, key: PartitionKey, value: &str) {
    let flip = |name: &String| {
        let found = contents(cluster, node, key, name)
            .windows(value.len())
            .position(|bytes| bytes == value.as_bytes());
        found.is_some_and(|byte| {
            cluster.node(NodeId(node)).disk.flip_bit(&directory(key), name, byte as u64, 0)
        })
    };
    assert!(segments(cluster, node, key).iter().any(flip));
}

#[test]
fn corruption_that_a_read_or_the_start_finds_in_every_replica_is_repaired_without_scrubbing() {
    for is_found_by_start in [false, true] {
        let (mut cluster, key) = start(3, &[(RATE, "0")]);
        let values = ["first", "second", "third"];
        values[1..].iter().for_each(|value| _ = cluster.produce_value("t", value));
        restart_all(&mut cluster);
        (1..).zip(values).for_each(|(node, value)| corrupt_record(&cluster, node, key, value));
        if is_found_by_start {
            restart_all(&mut cluster);
        } else {
            (1..=3).for_each(|node| _ = cluster.fetch(NodeId(node), "t", 0, 100));
        }
        cluster.advance_ms(3_000);
        for node in 1..=3 {
            assert_eq!(record_values(&cluster.fetch(NodeId(node), "t", 0, 500)), values);
            assert_eq!((status(&cluster, node).repaired_files, stops(&cluster, node)), (1, 0));
        }
    }
}

#[test]
fn a_replica_with_an_unreadable_file_is_copied_again() {
    for (nodes, restarts) in [(3, false), (3, true), (2, false), (2, true)] {
        let (mut cluster, key) = start(nodes, &[]);
        let scope = FileScope::everywhere().in_dir(&directory(key)).with_suffix(".log");
        cluster.node(NodeId(2)).disk.inject_fault(FaultPlan {
            fault: DiskFault::Read,
            scope,
            skip: 0,
            times: u32::MAX,
        });
        if restarts {
            restart_all(&mut cluster);
        }
        cluster.wait_for("the replacement", |cluster| is_replaced(cluster, 2, key));
        assert_eq!(record_values(&cluster.fetch(NodeId(2), "t", 0, 500)), ["first"]);
    }
}

#[test]
fn no_replica_stops_while_all_have_the_same_entry_corrupt() {
    let (mut cluster, key) = start(3, &[]);
    restart_all(&mut cluster);
    (1..=3).for_each(|node| flip_segment_bit(&cluster, node, key));
    cluster.advance_ms(3 * LONG_MS);
    assert!((1..=3).all(|node| (status(&cluster, node).corrupt_replicas, stops(&cluster, node)) == (1, 0)));
    assert_eq!(cluster.produce_value("t", "second"), 1);
}

#[test]
fn a_single_node_replaces_its_corrupt_metadata_log_with_a_snapshot() {
    let (mut cluster, _) = start(1, &[]);
    flip_segment_bit(&cluster, 1, PartitionKey::META);
    cluster.wait_for("the repair", |cluster| status(cluster, 1).repaired_files == 1);
    restart_all(&mut cluster);
    assert_eq!(cluster.produce_value("t", "second"), 1);
}

#[test]
fn an_irreplaceable_replica_is_reported_and_keeps_running() {
    let (mut cluster, key) = start(1, &[]);
    flip_segment_bit(&cluster, 1, key);
    cluster.advance_ms(LONG_MS);
    assert_eq!((status(&cluster, 1).corrupt_replicas, stops(&cluster, 1)), (1, 0));
    assert_eq!(cluster.produce_value("t", "second"), 1);
    flip_segment_bit(&cluster, 1, key);
    cluster.wait_for("the restored file", |cluster| status(cluster, 1).corrupt_replicas == 0);
}

#[test]
fn the_identity_and_a_state_file_are_repaired_without_another_replica() {
    let (mut cluster, _) = start(1, &[]);
    let disk = cluster.node(NodeId(1)).disk.clone();
    let metadata = directory(PartitionKey::META);
    for (repairs, (dir, name, byte)) in
        (1..).zip([("node", "identity", 20), ("node", "identity", 4116), (&metadata, "state", 1044)])
    {
        assert!(disk.flip_bit(dir, name, byte, 0));
        cluster.wait_for("the repair", |cluster| status(cluster, 1).repaired_files == repairs);
    }
    cluster.kill(NodeId(1));
    cluster.restart(NodeId(1));
    cluster.advance_ms(1_000);
    assert_eq!(cluster.produce_value("t", "second"), 1);
}

#[test]
fn only_a_repeated_read_error_counts_as_corruption() {
    for (fault, times, expected) in
        [(DiskFault::Read, 2, (0, 0)), (DiskFault::Read, 3, (1, 0)), (DiskFault::Open, 3, (0, 3))]
    {
        let (mut cluster, key) = start(1, &[]);
        let scope = FileScope::everywhere().in_dir(&directory(key)).with_suffix(".log");
        cluster.node(NodeId(1)).disk.inject_fault(FaultPlan { fault, scope, skip: 0, times });
        cluster.advance_ms(LONG_MS);
        assert_eq!((status(&cluster, 1).corrupt_files, status(&cluster, 1).errors), expected);
    }
}

#[test]
fn scrubbing_keeps_its_rate_and_wakes_no_partition() {
    let (mut cluster, key) = start(3, &[(RATE, "1000000")]);
    for _ in 0..8 {
        cluster.produce_value("t", &"x".repeat(500_000));
    }
    let passes = status(&cluster, 1).passes;
    cluster.wait_for("a pass over all records", |cluster| status(cluster, 1).passes == passes + 2);
    assert!(cluster.node(NodeId(1)).host.borrow().replica(key).expect("a replica").is_hibernating());
    let wakes = |cluster: &TestCluster| cluster.node(NodeId(1)).replica_counters.group_wakes.get();
    let (before, wakes_before, started_ms) = (status(&cluster, 1), wakes(&cluster), cluster.now_ms());
    cluster.wait_for("partial progress", |cluster| {
        let (done, total) = status(cluster, 1).pass_bytes;
        total / 4 < done && done < total
    });
    cluster.wait_for("the end of the pass", |cluster| status(cluster, 1).passes > before.passes);
    let bytes_per_ms = (status(&cluster, 1).read_bytes - before.read_bytes) / (cluster.now_ms() - started_ms);
    assert!((800..=1_000).contains(&bytes_per_ms), "{bytes_per_ms}");
    assert_eq!(wakes(&cluster), wakes_before);
}

#[test]
fn passes_begin_once_per_interval() {
    let (mut cluster, _) = start(1, &[("chronik.scrub.interval.ms", "4000")]);
    cluster.advance_ms(LONG_MS);
    assert_eq!(status(&cluster, 1).passes, 2);
}

#[test]
fn a_node_in_memory_or_with_a_rate_of_zero_does_not_scrub() {
    for cluster in [TestCluster::start(1, &Options::default()), start(1, &[(RATE, "0")]).0] {
        assert_eq!(cluster.node(NodeId(1)).broker.node().scrub.get(), None);
    }
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    crate::harness::assert_mutant_killed(
        chronik_mutants::Mutant::CorruptEntryNotRepaired,
        one_bad_bit_in_each_replica_is_repaired_from_the_others,
    );
}

#[test]
fn a_pass_continues_after_a_restart() {
    let (mut cluster, _) = start(1, &[(RATE, "50000"), ("chronik.scrub.interval.ms", "60000")]);
    for topic in ["a", "b", "c", "d", "e", "f"] {
        cluster.create_topic(topic, 1, &[]);
        cluster.produce_value(topic, &"x".repeat(5_000));
    }
    // The pass takes about 40 s. No run is long enough for it, or even for the interval before it.
    cluster.advance_ms(85_000);
    assert_eq!(status(&cluster, 1).passes, 0);
    let has_finished = (0..4).any(|_| {
        restart_all(&mut cluster);
        cluster.advance_ms(20_000);
        eprintln!(
            "DBG {:?} {:?}",
            status(&cluster, 1),
            chronik_log::scrub_position::read(&cluster.node(NodeId(1)).disk)
        );
        status(&cluster, 1).passes == 1
    });
    assert!(has_finished);
}
