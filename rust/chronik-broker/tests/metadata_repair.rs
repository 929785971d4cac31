//! Tests that a node whose metadata log is corrupt keeps its other replicas (see `shard/metadata_repair`).

use chronik_log::{Disk, MemDisk, UnsyncedPolicy, unclean_stop};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::record_values;
use crate::harness::{Options, TestCluster};
use crate::unclean_elections::{LONG_MS, create_topic};

fn directory() -> String {
    format!("{}-0", PartitionKey::META.topic)
}

fn segment(disk: &MemDisk) -> String {
    disk.list(&directory())
        .expect("files")
        .into_iter()
        .find(|name| name.ends_with(".log"))
        .expect("a segment")
}

type Corruption = fn(&MemDisk);

/// The first entry, the vote, the whole log, that log together with the list of replicas, and a blank state.
const CORRUPTIONS: [Corruption; 5] = [
    |disk| assert!((0..2).all(|bit| disk.flip_bit(&directory(), &segment(disk), 60, bit))),
    |disk| assert!((0..2).all(|bit| disk.flip_bit(&directory(), "state", 20, bit))),
    |disk| disk.remove_dir(&directory()).expect("removed"),
    |disk| disk.remove_dir(&directory()).and_then(|()| disk.remove("node", "replicas")).expect("removed"),
    |disk| drop(disk.create_or_replace(&directory(), "state").expect("emptied")),
];

/// Starts a cluster whose topic has the record "a", and its only replica on node 1.
fn start(nodes: i32) -> TestCluster {
    let mut cluster = TestCluster::start(nodes, &Options::default());
    create_topic(&mut cluster, &[1]);
    cluster.advance_ms(LONG_MS);
    cluster
}

fn corrupt(cluster: &mut TestCluster, node: i32, corruption: Corruption) -> MemDisk {
    cluster.kill(NodeId(node));
    let disk = cluster.stopped_disk(NodeId(node)).clone();
    corruption(&disk);
    disk
}

fn is_recovering(cluster: &TestCluster, node: i32) -> bool {
    cluster.node(NodeId(node)).broker.node().membership.is_recovering_from_rollback()
}

fn assert_topic_continues(cluster: &mut TestCluster) {
    cluster.advance_ms(LONG_MS);
    assert_eq!(cluster.produce_value("t", "b"), 1);
    assert_eq!(record_values(&cluster.fetch(NodeId(1), "t", 0, 0)), ["a", "b"]);
}

#[test]
fn the_log_is_copied_from_the_peers() {
    for nodes in [2, 3] {
        for corruption in CORRUPTIONS {
            let mut cluster = start(nodes);
            corrupt(&mut cluster, 1, corruption);
            cluster.restart(NodeId(1));
            assert!(is_recovering(&cluster, 1));
            assert_topic_continues(&mut cluster);
            assert!(!is_recovering(&cluster, 1));
        }
    }
}

#[test]
fn logs_that_were_cut_do_not_elect_a_controller() {
    for (nodes, is_founded_alone) in [(2, false), (3, false), (3, true)] {
        let mut cluster = start(if is_founded_alone { 1 } else { nodes });
        (cluster.nodes.len() as i32 + 1..=nodes).for_each(|node| cluster.add_node(NodeId(node)));
        cluster.advance_ms(LONG_MS);
        (3..=nodes).for_each(|node| cluster.kill(NodeId(node)));
        (1..=2).for_each(|node| drop(corrupt(&mut cluster, node, CORRUPTIONS[0])));
        for node in 1..=2 {
            cluster.restart(NodeId(node));
            cluster.advance_ms(LONG_MS);
            assert_eq!(cluster.leader(PartitionKey::META), None);
        }
    }
}

#[test]
fn a_single_node_recovers_its_topics_only_with_consent() {
    for corruption in CORRUPTIONS {
        let mut cluster = start(1);
        let before = cluster.node(NodeId(1)).broker.node().image();
        let disk = corrupt(&mut cluster, 1, corruption);
        assert!(cluster.expect_start_error(NodeId(1)).is_corruption());
        disk.create("node", "accept-data-loss").unwrap();
        cluster.restart(NodeId(1));
        assert_topic_continues(&mut cluster);
        let after = cluster.node(NodeId(1)).broker.node().image();
        assert_eq!((&after.cluster_id, after.topic("t")), (&before.cluster_id, before.topic("t")));
    }
}

#[test]
fn an_interrupted_rebuild_is_finished() {
    for writes in 0..40 {
        let mut cluster = start(1);
        let disk = corrupt(&mut cluster, 1, CORRUPTIONS[0]);
        disk.create("node", "accept-data-loss").unwrap().sync().unwrap();
        disk.sync_dir("node").unwrap();
        unclean_stop::begin_unsynced_writes(&disk).unwrap();
        unclean_stop::sync_logs_and_end_unsynced_writes(&disk).unwrap();
        disk.cut_power_after(writes);
        cluster.start_and_drop(NodeId(1));
        disk.crash(UnsyncedPolicy::Drop);
        cluster.restart(NodeId(1));
        assert_topic_continues(&mut cluster);
    }
}

/// Flips a bit in the payload of the last entry.
const BAD_BIT: Corruption = |disk| {
    let (dir, name) = (directory(), segment(disk));
    assert!(disk.flip_bit(&dir, &name, disk.file_length(&dir, &name).expect("a length") - 1, 0));
};

#[test]
fn one_bad_entry_is_fetched_while_a_third_node_is_down() {
    let mut cluster = start(3);
    cluster.kill(NodeId(3));
    corrupt(&mut cluster, 1, BAD_BIT);
    cluster.restart(NodeId(1));
    assert!(!is_recovering(&cluster, 1));
    assert_topic_continues(&mut cluster);
    assert!(cluster.leader(PartitionKey::META).is_some());
}

#[test]
fn a_cut_log_suspends_no_other_replica() {
    let mut cluster = TestCluster::start(5, &Options::default());
    create_topic(&mut cluster, &[3, 4, 5]);
    cluster.advance_ms(LONG_MS);
    cluster.kill(NodeId(5));
    corrupt(&mut cluster, 3, CORRUPTIONS[0]);
    cluster.restart(NodeId(3));
    cluster.advance_ms(LONG_MS);
    assert!(!cluster.node(NodeId(3)).host.borrow().is_voting(PartitionKey::META));
    assert_eq!(cluster.produce_value("t", "b"), 1);
}

#[test]
fn the_log_is_cut_at_the_next_start_if_no_peer_has_the_entry() {
    let mut cluster = start(3);
    let disks = [1, 2, 3].map(|node| corrupt(&mut cluster, node, BAD_BIT));
    (1..=3).for_each(|node| cluster.restart(NodeId(node)));
    cluster.wait_for("the marker", |_| disks.iter().any(|disk| unclean_stop::is_metadata_cut(disk).unwrap()));
}
