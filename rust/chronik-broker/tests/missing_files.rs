//! Tests of files and directories that disappear from a node's disk. The affected replica neither votes nor
//! serves reads until it is replaced from its peers or the operator accepts the data loss.

use std::sync::Arc;

use chronik_log::{Disk, MemDisk, ReplicaRegistry};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::{record_values, single_record};
use crate::harness::{Options, TestCluster, store_level_1};

/// Longer than any election, and longer than the delay before a replica is replaced.
const LONG_MS: u64 = 5_000;

/// Starts a cluster whose topic `t` has small segments and, if there are several nodes, is led by node 2.
fn cluster_with_small_segments(nodes: i32) -> (TestCluster, PartitionKey) {
    create_test_topics(TestCluster::start(nodes, &Options::default()))
}

fn create_test_topics(mut cluster: TestCluster) -> (TestCluster, PartitionKey) {
    cluster.create_topic("first", 1, &[]);
    cluster.create_topic("t", 1, &[("internal.segment.bytes", "1000")]);
    let key = cluster.partition_key("t", 0);
    (cluster, key)
}

fn send_values(cluster: &mut TestCluster, count: i64) {
    for number in 0..count {
        cluster.produce_value("t", &format!("value {number}"));
    }
}

fn replica_directory(key: PartitionKey) -> String {
    format!("{}-{}", key.topic, key.partition)
}

fn segment_file_names(disk: &MemDisk, key: PartitionKey) -> Vec<String> {
    disk.list(&replica_directory(key))
        .expect("files")
        .into_iter()
        .filter(|name| name.ends_with(".log"))
        .collect()
}

fn accept_data_loss(disk: &MemDisk) {
    disk.create("node", "accept-data-loss").expect("created");
}

fn await_repair(cluster: &mut TestCluster, node: NodeId, key: PartitionKey, end: i64) {
    cluster.wait_for("the new replica to be in sync", |cluster| {
        let leadership =
            cluster.node(NodeId(1)).broker.node().with_cluster_view(|view| view.leadership(key).cloned());
        cluster.node(node).counter_values()["replicas_replaced"] == 1
            && leadership.is_some_and(|leadership| leadership.isr.len() == 3)
            && cluster.node(node).host.borrow().view(key).is_ok_and(|view| view.high_watermark.0 == end)
    });
    assert_eq!(record_values(&cluster.fetch(node, "t", 0, 500))[0], "value 0");
}

/// Checks that no acknowledged record is lost when `delete` removes files from the disk of node 3.
///
/// Nodes 2 and 3 acknowledge records that node 1 lacks, and node 3 loses its files while node 2 is down. No
/// leader may be elected until node 2 returns.
fn assert_no_data_loss(delete: impl FnOnce(&MemDisk, PartitionKey)) {
    assert_no_data_loss_in(cluster_with_small_segments(3), delete);
}

fn assert_no_data_loss_in(
    (mut cluster, key): (TestCluster, PartitionKey),
    delete: impl FnOnce(&MemDisk, PartitionKey),
) {
    let (lagging, leader, victim) = (NodeId(1), NodeId(2), NodeId(3));
    cluster.cut_link(leader, lagging);
    send_values(&mut cluster, 10);
    cluster.kill(victim);
    cluster.kill(leader);
    delete(cluster.stopped_disk(victim), key);
    cluster.heal_links();
    cluster.restart(victim);
    cluster.advance_ms(LONG_MS);
    assert_eq!(cluster.leader(key), None, "a replica without the records leads");
    assert_eq!(cluster.fetch(victim, "t", 0, 100).error_code, ErrorCode::KAFKA_STORAGE_ERROR);
    cluster.restart(leader);
    await_repair(&mut cluster, victim, key, 10);
}

#[test]
fn the_upgrade_detects_the_loss_of_a_replica_that_release_0_1_created() {
    assert_no_data_loss(|disk, key| {
        remove_and_unregister(disk, key);
        store_level_1(disk);
        // Release 0.1 truncates the state file after its second slot.
        let state = disk.open(&replica_directory(PartitionKey::META), "state").expect("a state file");
        state.truncate(512 + 72).expect("truncated");
    });
}

#[test]
fn the_upgrade_does_not_report_a_replica_as_lost_that_was_assigned_just_before_a_crash() {
    let (mut cluster, key) = cluster_with_small_segments(3);
    let node = NodeId(3);
    cluster.kill(node);
    remove_and_unregister(cluster.stopped_disk(node), key);
    store_level_1(cluster.stopped_disk(node));
    cluster.restart(node);
    cluster.advance_ms(LONG_MS);
    assert!(cluster.node(node).host.borrow().replica(key).is_some_and(|new| new.member_id().generation == 0));
}

#[test]
fn a_replica_without_its_directory_does_not_vote_and_is_replaced() {
    assert_no_data_loss(|disk, key| disk.remove_dir(&replica_directory(key)).expect("removed"));
}

/// Makes a disk look as if the node had not yet created the replica of `key`.
fn remove_and_unregister(disk: &MemDisk, key: PartitionKey) {
    disk.remove_dir(&replica_directory(key)).expect("removed");
    let registry = ReplicaRegistry::open(Arc::new(disk.clone())).expect("a registry");
    registry.remove([(key, 0)]).expect("unregistered");
}

#[test]
fn a_replica_without_its_last_segment_does_not_vote_and_is_replaced() {
    assert_no_data_loss(|disk, key| {
        disk.remove(&replica_directory(key), &segment_file_names(disk, key).pop().expect("a segment"))
            .expect("removed");
    });
}

#[test]
fn a_missing_or_corrupt_registry_does_not_hide_a_missing_replica() {
    assert_no_data_loss(|disk, key| {
        disk.remove_dir(&replica_directory(key)).expect("removed");
        disk.remove("node", "replicas").expect("removed");
    });
    assert_no_data_loss(|disk, key| {
        disk.remove_dir(&replica_directory(key)).expect("removed");
        assert!(disk.flip_bit("node", "replicas", 40, 0));
    });
}

#[test]
fn a_node_without_a_registry_keeps_its_replicas() {
    let (mut cluster, key) = cluster_with_small_segments(3);
    let node = NodeId(3);
    send_values(&mut cluster, 3);
    cluster.kill(node);
    cluster.stopped_disk(node).remove("node", "replicas").expect("removed");
    cluster.restart(node);
    cluster.create_topic("new", 1, &[]);
    cluster.advance_ms(LONG_MS);
    assert_eq!(cluster.node(node).counter_values()["replicas_replaced"], 0);
    assert!(cluster.node(node).host.borrow().view(key).is_ok());
}

#[test]
fn a_node_without_its_identity_does_not_start_and_deletes_nothing() {
    let metadata = replica_directory(PartitionKey::META);
    let losses: [(&[&str], &[&str], &str); 3] = [
        (&[], &["identity"], "node/identity"),
        (&["node"], &[], "node/identity"),
        (&["node", &metadata], &[], "node/identity"),
    ];
    for (nodes, (directories, files, expected)) in
        [1, 3].into_iter().flat_map(|n| losses.map(|loss| (n, loss)))
    {
        let ((mut cluster, key), node) = (cluster_with_small_segments(nodes), NodeId(nodes));
        cluster.kill(node);
        let disk = cluster.stopped_disk(node).clone();
        accept_data_loss(&disk);
        directories.iter().for_each(|dir| disk.remove_dir(dir).expect("removed"));
        files.iter().for_each(|name| disk.remove("node", name).expect("removed"));
        for _ in 0..2 {
            let error = cluster.expect_start_error(node).to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(!segment_file_names(&disk, key).is_empty());
    }
}

#[test]
fn with_fewer_than_three_replicas_the_operator_can_accept_the_loss() {
    // A single node loses the records. With two replicas, the lost one is copied again without the operator.
    for (nodes, end) in [(1, 0), (2, 10)] {
        let ((mut cluster, key), node) = (cluster_with_small_segments(nodes), NodeId(nodes));
        send_values(&mut cluster, 10);
        cluster.kill(node);
        cluster.stopped_disk(node).remove_dir(&replica_directory(key)).expect("removed");
        cluster.restart(node);
        cluster.advance_ms(LONG_MS);
        let expected = if nodes == 1 { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE };
        assert_eq!(cluster.fetch(node, "t", 0, 100).error_code, expected);
        cluster.kill(node);
        accept_data_loss(cluster.stopped_disk(node));
        cluster.restart(node);
        cluster.advance_ms(LONG_MS);
        let leader = cluster.leader(key).expect("a leader");
        assert_eq!(cluster.produce(leader, "t", single_record("next")).base_offset, end);
        assert_eq!(cluster.fetch(node, "t", end, 500).high_watermark, end + 1);
        assert!(
            !cluster.node(node).disk.list("node").expect("files").contains(&"accept-data-loss".to_owned())
        );
    }
}

#[test]
fn empty_accept_data_loss_file_does_not_apply_to_a_repairable_replica() {
    assert_no_data_loss(|disk, key| {
        disk.remove_dir(&replica_directory(key)).expect("removed");
        accept_data_loss(disk);
    });
}

#[test]
fn an_accepted_loss_is_taken_only_if_no_replica_is_intact() {
    for (nodes, corrupt, keeps_all) in
        [(2, 1, true), (3, 1, true), (3, 2, true), (2, 2, false), (3, 3, false)]
    {
        let (mut cluster, key) = cluster_with_small_segments(nodes);
        send_values(&mut cluster, 30);
        for node in (1..=corrupt).map(NodeId) {
            cluster.kill(node);
            let disk = cluster.stopped_disk(node);
            disk.remove(&replica_directory(key), &segment_file_names(disk, key)[0]).expect("removed");
            disk.create("node", "accept-data-loss").expect("created").write_at(0, b"all").expect("written");
        }
        (1..=corrupt).for_each(|node| cluster.restart(NodeId(node)));
        cluster.advance_ms(3 * LONG_MS);
        for node in (1..=nodes).map(NodeId) {
            let fetched = cluster.fetch(node, "t", 29, 500);
            assert_eq!(
                (fetched.log_start_offset == 0, fetched.high_watermark),
                (keeps_all, 30),
                "{corrupt} of {nodes}"
            );
        }
    }
}

#[test]
fn the_metadata_of_three_nodes_is_salvaged_and_votes_if_all_losses_are_accepted() {
    for nodes in [1, 3] {
        let ((mut cluster, _), node) = (cluster_with_small_segments(nodes), NodeId(nodes));
        cluster.kill(node);
        let disk = cluster.stopped_disk(node).clone();
        disk.remove(&replica_directory(PartitionKey::META), "state").expect("removed");
        accept_data_loss(&disk);
        if nodes == 3 {
            disk.create_or_replace("node", "accept-data-loss")
                .expect("created")
                .write_at(0, b"all\n")
                .expect("written");
        }
        cluster.restart(node);
        assert!(!cluster.node(node).broker.node().membership.is_recovering_from_rollback());
        cluster.wait_for("the metadata", |cluster| {
            cluster.node(node).broker.node().image().topic("t").is_some()
        });
    }
}

/// Restarts nodes 1 and 2, which empties their caches of recent entries, and returns the new leader.
fn restart_and_elect(cluster: &mut TestCluster, key: PartitionKey) -> NodeId {
    for node in [NodeId(1), NodeId(2)] {
        cluster.kill(node);
        cluster.restart(node);
    }
    cluster.advance_ms(LONG_MS);
    cluster.leader(key).expect("a leader")
}

#[test]
fn leader_that_finds_a_segment_missing_during_replication_is_replaced() {
    let (mut cluster, key) = cluster_with_small_segments(3);
    cluster.kill(NodeId(3));
    send_values(&mut cluster, 30);
    let leader = restart_and_elect(&mut cluster, key);
    let disk = &cluster.node(leader).disk;
    disk.remove(&replica_directory(key), &segment_file_names(disk, key)[1]).expect("removed");
    cluster.restart(NodeId(3));
    await_repair(&mut cluster, leader, key, 30);
}

#[test]
fn replica_is_replaced_when_a_fetch_or_timestamp_lookup_finds_a_segment_missing() {
    for by_timestamp in [false, true] {
        let (mut cluster, key) = cluster_with_small_segments(3);
        send_values(&mut cluster, 30);
        let id = restart_and_elect(&mut cluster, key);
        let disk = &cluster.node(id).disk;
        disk.remove(&replica_directory(key), &segment_file_names(disk, key)[0]).expect("removed");
        let error_code = if by_timestamp {
            cluster.list_offset(id, "t", 0).0
        } else {
            cluster.fetch(id, "t", 0, 100).error_code
        };
        assert_eq!(error_code, ErrorCode::KAFKA_STORAGE_ERROR);
        await_repair(&mut cluster, id, key, 30);
    }
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    crate::harness::assert_mutant_killed(
        Mutant::MissingReplicaIsNew,
        a_replica_without_its_directory_does_not_vote_and_is_replaced,
    );
}

#[test]
fn a_lost_closed_segment_is_fetched_without_replacing_the_replica() {
    let ((mut cluster, key), node) = (cluster_with_small_segments(3), NodeId(3));
    send_values(&mut cluster, 30);
    cluster.advance_ms(10_000);
    cluster.node(node).host.borrow_mut().write_index_files(|| true);
    cluster.kill(node);
    let (disk, dir) = (cluster.stopped_disk(node).clone(), replica_directory(key));
    let name = segment_file_names(&disk, key).remove(1);
    let length = disk.file_length(&dir, &name);
    disk.remove(&dir, &name).expect("removed");
    cluster.restart(node);
    cluster.advance_ms(1_000);
    // The harness verifies no files in the background, so a read has to find the loss.
    (0..30).for_each(|offset| drop(cluster.fetch(node, "t", offset, 0)));
    cluster.wait_for("the repair", |_| disk.file_length(&dir, &name) == length);
    assert_eq!(
        cluster.node(node).host.borrow().replica(key).map(|replica| replica.member_id().generation),
        Some(0)
    );
    cluster.kill(node);
    cluster.restart(node);
    cluster.advance_ms(1_000);
    assert_eq!(cluster.node(node).replica_counters.index_files_refused.get(), 0);
    assert_eq!(cluster.fetch(node, "t", 0, 500).error_code, ErrorCode::NONE);
}
