//! Tests of disk rollbacks: a node whose disk was restored from an older copy does not vote until it has
//! caught up. `src/shard/cluster/rollback.rs` explains the protocol.

use crate::harness::client::{record_values, single_record};
use crate::harness::{Options, TestCluster};
use chronik_log::{Disk, DiskImage, UnsyncedPolicy, is_marked_diverged};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const RESTORED: NodeId = NodeId(3);
/// Longer than any election, and longer than two disk epochs.
const LONG_MS: u64 = 3_000;

fn cluster_with_one_record(nodes: i32) -> TestCluster {
    let mut cluster = TestCluster::start(nodes, &Options::default());
    cluster.create_topic("t", 1, &[]);
    assert_eq!(cluster.produce_value("t", "a"), 0);
    cluster.advance_ms(LONG_MS);
    cluster
}

fn rollback_counts(cluster: &TestCluster) -> Vec<u64> {
    cluster.nodes.values().map(|node| node.counter_values()["disk_rollbacks"]).collect()
}

fn is_recovering(cluster: &TestCluster, node: NodeId) -> bool {
    cluster.node(node).broker.node().membership.is_recovering_from_rollback()
}

fn stop_and_copy_disk(cluster: &mut TestCluster, node: NodeId) -> DiskImage {
    cluster.kill(node);
    cluster.stopped_disk(node).capture_image()
}

fn stop_and_restore_disk(cluster: &mut TestCluster, node: NodeId, copy: &DiskImage) {
    cluster.kill(node);
    cluster.stopped_disk(node).restore_image(copy);
}

/// Returns the leader of topic `t` according to `node`.
fn leader_according_to(cluster: &TestCluster, node: NodeId) -> Option<NodeId> {
    let state = cluster.node(node).broker.node();
    let (key, _) = state.image().topic("t")?.keyed_partitions().next()?;
    state.with_cluster_view(|view| view.live_leader(key)).map(|(leader, _)| leader)
}

fn wait_and_produce(cluster: &mut TestCluster, via: NodeId, value: &str) {
    cluster.advance_ms(LONG_MS);
    let leader = leader_according_to(cluster, via).expect("a leader");
    assert_eq!(cluster.produce(leader, "t", single_record(value)).error_code, ErrorCode::NONE);
}

fn assert_serves_values(cluster: &mut TestCluster, node: NodeId, expected: &[&str]) {
    let data = cluster.fetch(node, "t", 0, 1_000);
    assert_eq!(data.error_code, ErrorCode::NONE, "node {node}");
    assert_eq!(record_values(&data), expected, "node {node}");
}

#[test]
fn a_restored_disk_elects_no_leader_that_lacks_an_acknowledged_record() {
    let mut cluster = cluster_with_one_record(3);
    let copy = stop_and_copy_disk(&mut cluster, RESTORED);
    cluster.restart(RESTORED);
    cluster.advance_ms(200);
    cluster.kill(NodeId(2));
    wait_and_produce(&mut cluster, RESTORED, "b");
    cluster.kill(NodeId(1));
    stop_and_restore_disk(&mut cluster, RESTORED, &copy);
    cluster.restart(NodeId(2));
    cluster.restart(RESTORED);
    cluster.advance_ms(LONG_MS);
    assert_eq!(rollback_counts(&cluster), [0, 1]);
    assert_eq!(leader_according_to(&cluster, NodeId(2)), None, "a node without the record leads");

    // The peer has accepted the restored disk's new history by now, so only the recovery flag on the disk
    // keeps the node from voting.
    cluster.kill(RESTORED);
    cluster.stopped_disk(RESTORED).crash(UnsyncedPolicy::Drop);
    cluster.restart(RESTORED);
    cluster.advance_ms(LONG_MS);
    assert_eq!(leader_according_to(&cluster, NodeId(2)), None, "a restart brings the vote back");

    cluster.restart(NodeId(1));
    cluster.wait_for("the recovery", |cluster| !is_recovering(cluster, RESTORED));
    cluster.advance_ms(LONG_MS);
    assert_eq!(rollback_counts(&cluster), [0, 0, 0], "node 1 reports the same rollback again");
    cluster.kill(NodeId(1));
    wait_and_produce(&mut cluster, RESTORED, "c");
    assert_serves_values(&mut cluster, RESTORED, &["a", "b", "c"]);
}

#[test]
fn a_copy_of_a_running_node_is_detected_each_time_it_is_restored() {
    let mut cluster = cluster_with_one_record(3);
    let copy = cluster.node(RESTORED).disk.capture_image();
    cluster.create_topic("later", 2, &[]);
    wait_and_produce(&mut cluster, RESTORED, "b");
    for _ in 0..2 {
        cluster.advance_ms(LONG_MS);
        stop_and_restore_disk(&mut cluster, RESTORED, &copy);
        cluster.advance_ms(LONG_MS);
        cluster.restart(RESTORED);
        cluster.wait_for("the detection", |cluster| is_recovering(cluster, RESTORED));
        cluster.wait_for("the recovery", |cluster| !is_recovering(cluster, RESTORED));
        assert_eq!(rollback_counts(&cluster), [0, 0, 1]);
        assert_serves_values(&mut cluster, RESTORED, &["a", "b"]);
    }
}

#[test]
fn a_disk_without_its_history_follows_no_leader_until_a_peer_has_checked_it() {
    let mut cluster = cluster_with_one_record(3);
    NODES.into_iter().for_each(|node| cluster.kill(node));
    cluster.stopped_disk(RESTORED).remove("node", "history").unwrap();
    // The node receives the messages of the election, but the announcements of its disk history are lost.
    cluster.cut_link(RESTORED, NodeId(1));
    cluster.cut_link(RESTORED, NodeId(2));
    NODES.into_iter().for_each(|node| cluster.restart(node));
    let controller_at = |cluster: &TestCluster, node: NodeId| {
        let host = cluster.node(node).host.borrow();
        host.replica(PartitionKey::META).expect("the metadata replica").leader()
    };
    cluster.wait_for("an election", |cluster| controller_at(cluster, NodeId(1)).is_some());
    cluster.advance_ms(200);
    assert_eq!(controller_at(&cluster, RESTORED), None);

    cluster.heal_links();
    cluster.wait_for("the detection", |cluster| rollback_counts(cluster) == [0, 0, 1]);
    cluster.wait_for("the recovery", |cluster| !is_recovering(cluster, RESTORED));
    assert_serves_values(&mut cluster, RESTORED, &["a"]);
}

#[test]
fn a_restored_node_of_two_recovers() {
    for restored in [NodeId(1), NodeId(2)] {
        let mut cluster = cluster_with_one_record(2);
        let copy = cluster.node(restored).disk.capture_image();
        wait_and_produce(&mut cluster, restored, "b");
        cluster.advance_ms(LONG_MS);
        stop_and_restore_disk(&mut cluster, restored, &copy);
        cluster.restart(restored);
        cluster.wait_for("the detection", |cluster| is_recovering(cluster, restored));
        cluster.wait_for("the recovery", |cluster| !is_recovering(cluster, restored));
        wait_and_produce(&mut cluster, restored, "c");
        assert_serves_values(&mut cluster, restored, &["a", "b", "c"]);
    }
}

#[test]
fn a_power_failure_at_any_write_is_no_rollback() {
    let mut cluster = cluster_with_one_record(3);
    for changes in 0..24 {
        cluster.kill(RESTORED);
        cluster.restart(RESTORED);
        cluster.node(RESTORED).disk.cut_power_after(changes);
        cluster.advance_ms(1_200);
        assert_eq!(rollback_counts(&cluster), [0, 0, 0]);
        cluster.kill(RESTORED);
        cluster.stopped_disk(RESTORED).crash(UnsyncedPolicy::Drop);
        cluster.restart(RESTORED);
        cluster.advance_ms(200);
        assert_eq!(rollback_counts(&cluster), [0, 0, 0], "after {changes} changes");
    }
}

#[test]
fn restoring_all_nodes_to_one_instant_is_no_rollback_and_a_majority_can_start() {
    let mut cluster = cluster_with_one_record(3);
    let copies = NODES.map(|node| cluster.node(node).disk.capture_image());
    wait_and_produce(&mut cluster, RESTORED, "b");
    cluster.advance_ms(LONG_MS);
    NODES.into_iter().zip(&copies).for_each(|(node, copy)| stop_and_restore_disk(&mut cluster, node, copy));
    NODES[1..].iter().for_each(|node| cluster.restart(*node));
    wait_and_produce(&mut cluster, RESTORED, "c");
    cluster.restart(NodeId(1));
    cluster.advance_ms(LONG_MS);
    assert_eq!(rollback_counts(&cluster), [0, 0, 0]);
    assert_serves_values(&mut cluster, NodeId(1), &["a", "c"]);
}

#[test]
fn nodes_restored_to_different_times_start_once_the_operator_accepts_data_loss() {
    let mut cluster = cluster_with_one_record(3);
    let copies = NODES.map(|node| {
        wait_and_produce(&mut cluster, node, "b");
        cluster.advance_ms(LONG_MS);
        cluster.node(node).disk.capture_image()
    });
    NODES.into_iter().zip(&copies).for_each(|(node, copy)| stop_and_restore_disk(&mut cluster, node, copy));
    NODES.into_iter().for_each(|node| cluster.restart(node));
    cluster.advance_ms(LONG_MS);
    assert_eq!(rollback_counts(&cluster), [1, 1, 0]);
    cluster.kill(NodeId(1));
    let disk = cluster.stopped_disk(NodeId(1)).clone();
    disk.create("node", "accept-data-loss").unwrap();
    cluster.restart(NodeId(1));
    let history = chronik_log::DiskHistory::load(&disk).unwrap();
    assert!(history.is_recovering, "an empty file does not end the recovery");
    for node in NODES {
        cluster.kill(node);
        cluster.stopped_disk(node).create("node", "accept-data-loss").unwrap().write_at(0, b"all").unwrap();
    }
    NODES.into_iter().for_each(|node| cluster.restart(node));
    wait_and_produce(&mut cluster, RESTORED, "c");
    assert_eq!(rollback_counts(&cluster), [0, 0, 0]);
}

/// Node 2 was down from before the copy until after the restore, so no running node can know of the rollback.
#[test]
fn undetected_rollback_diverges_and_the_minority_is_replaced_but_keeps_its_files() {
    let mut cluster = cluster_with_one_record(3);
    let key = cluster.partition_key("t", 0);
    cluster.kill(NodeId(2));
    cluster.advance_ms(LONG_MS);
    let copy = cluster.node(RESTORED).disk.capture_image();
    wait_and_produce(&mut cluster, RESTORED, "b");
    cluster.advance_ms(LONG_MS);
    cluster.kill(NodeId(1));
    stop_and_restore_disk(&mut cluster, RESTORED, &copy);
    cluster.restart(NodeId(2));
    cluster.restart(RESTORED);
    wait_and_produce(&mut cluster, RESTORED, "c");

    cluster.restart(NodeId(1));
    cluster.wait_for("a new replica", |cluster| {
        let host = cluster.node(NodeId(1)).host.borrow();
        host.replica(key).is_some_and(|replica| replica.member_id().generation > 0)
    });
    cluster.wait_for("the recovery", |cluster| !is_recovering(cluster, RESTORED));
    wait_and_produce(&mut cluster, RESTORED, "d");
    for node in NODES {
        assert_serves_values(&mut cluster, node, &["a", "c", "d"]);
    }
    cluster.kill(NodeId(1));
    cluster.restart(NodeId(1));
    cluster.advance_ms(LONG_MS);
    let directory = format!("{}-{}", key.topic, key.partition);
    assert!(is_marked_diverged(&cluster.node(NodeId(1)).disk, &directory).unwrap());
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::RestoredDiskVotes,
        a_restored_disk_elects_no_leader_that_lacks_an_acknowledged_record,
    );
}
