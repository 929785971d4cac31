//! Tests that no repair deletes or outvotes the last copy of a record: volumes that vanish and return, set-aside
//! data, and unclean stops with durability `os`.

use chronik_broker::SetAsideReason;
use chronik_log::{Disk, DiskFault, DiskImage, FaultPlan, FileScope, UnsyncedPolicy, unclean_stop};
use chronik_metadata::{Action, DeleteTopics, TopicRef};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::elect_leaders::ElectLeadersRequest;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::record_values;
use crate::harness::{Options, TestCluster};
use crate::unclean_elections::{
    KEY, LONG_MS, assert_replicated, create_topic, elect, first_directory, request, start,
};

/// Longer than the longest pause between two checks of set-aside data.
const REVIEW_MS: u64 = 12_000;

/// Restarts a node on an empty directory, and returns its volume.
fn unmount(cluster: &mut TestCluster, node: i32) -> DiskImage {
    cluster.kill(NodeId(node));
    let volume = cluster.stopped_disk(NodeId(node)).capture_image();
    cluster.wipe_disk(NodeId(node));
    cluster.restart(NodeId(node));
    cluster.advance_ms(LONG_MS);
    volume
}

fn remount(cluster: &mut TestCluster, node: i32, volume: &DiskImage) {
    cluster.kill(NodeId(node));
    cluster.stopped_disk(NodeId(node)).restore_image(volume);
    cluster.restart(NodeId(node));
    cluster.advance_ms(LONG_MS);
}

fn readmit(cluster: &mut TestCluster, node: i32) {
    cluster.call_controller(NodeId(1), Action::ReadmitBroker { id: NodeId(node) });
    cluster.advance_ms(LONG_MS);
}

fn set_aside(cluster: &TestCluster, node: i32, reason: SetAsideReason) -> usize {
    let (count, bytes) = cluster.node(NodeId(node)).broker.node().set_aside.totals(reason);
    assert_eq!(count > 0, bytes > 0);
    count
}

fn has_first_directory(cluster: &TestCluster, node: i32) -> bool {
    cluster.node(NodeId(node)).disk.has_dir(&first_directory())
}

/// Readmits an empty mount point and then the original volume, as `--auto-readmit always` does.
fn readmit_twice(cluster: &mut TestCluster, node: i32) {
    let volume = unmount(cluster, node);
    readmit(cluster, node);
    remount(cluster, node, &volume);
    readmit(cluster, node);
}

#[test]
fn a_remounted_volume_keeps_its_records_and_an_unclean_election_uses_them() {
    let mut cluster = start(3, &[3]);
    readmit_twice(&mut cluster, 3);
    cluster.advance_ms(REVIEW_MS);
    assert_eq!(set_aside(&cluster, 3, SetAsideReason::Replaced), 1);
    elect(&mut cluster, ErrorCode::NONE, "a set-aside replica on node 3, with log end offset 1");
    assert_eq!(cluster.produce_value("t", "b"), 1);
    cluster.kill(NodeId(3));
    cluster.restart(NodeId(3));
    assert_replicated(&mut cluster, &[3], &["a", "b"]);
    assert_eq!(set_aside(&cluster, 3, SetAsideReason::Replaced), 0);
}

#[test]
fn a_replaced_directory_is_deleted_when_its_partition_is_fully_replicated() {
    let mut cluster = start(3, &[1, 2, 3]);
    cluster.cut_raft_group_at(KEY, NodeId(3));
    readmit_twice(&mut cluster, 3);
    cluster.advance_ms(REVIEW_MS);
    assert!(has_first_directory(&cluster, 3));
    cluster.heal_links();
    cluster.wait_for("the deletion", |cluster| !has_first_directory(cluster, 3));
    assert_eq!(set_aside(&cluster, 3, SetAsideReason::Replaced), 0);
    assert_replicated(&mut cluster, &[1, 2, 3], &["a"]);
}

#[test]
fn a_replaced_directory_is_deleted_with_its_topic() {
    let mut cluster = start(3, &[3]);
    readmit_twice(&mut cluster, 3);
    assert!(has_first_directory(&cluster, 3));
    let topics = vec![TopicRef::Id(KEY.topic)];
    cluster.call_controller(NodeId(1), Action::DeleteTopics(DeleteTopics { topics }));
    cluster.wait_for("the deletion", |cluster| !has_first_directory(cluster, 3));
}

#[test]
fn replicas_that_were_created_on_an_empty_mount_point_are_replaced() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let volume = unmount(&mut cluster, 3);
    create_topic(&mut cluster, &[1, 2, 3]);
    remount(&mut cluster, 3, &volume);
    cluster.wait_for("a vote", |cluster| cluster.node(NodeId(3)).host.borrow().is_voting(KEY));
    cluster.kill(NodeId(2));
    cluster.advance_ms(LONG_MS);
    assert_eq!(cluster.produce_value("t", "b"), 1);
}

#[test]
fn a_partition_without_a_running_replica_restarts_empty_only_on_request() {
    let mut cluster = start(3, &[3]);
    cluster.kill(NodeId(3));
    elect(&mut cluster, ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, "chronik-server repair");
    let response = cluster.call(NodeId(1), 2, &ElectLeadersRequest { allow_empty: true, ..request() });
    assert_eq!(response.replica_election_results[0].partition_result[0].error_code, ErrorCode::NONE);
    assert_eq!(cluster.produce_value("t", "b"), 0);
    cluster.restart(NodeId(3));
    cluster.wait_for("the old replica", |cluster| set_aside(cluster, 3, SetAsideReason::Diverged) == 1);
    assert_replicated(&mut cluster, &[1], &["b"]);

    // The fenced log is all that is left when the new one is lost too.
    unmount(&mut cluster, 1);
    elect(&mut cluster, ErrorCode::NONE, "a set-aside replica on node 3");
    assert_replicated(&mut cluster, &[3], &["a"]);
}

#[test]
fn accepting_a_corrupt_metadata_log_keeps_the_topics_that_it_lost() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let dir = format!("{}-0", PartitionKey::META.topic);
    let disk = cluster.node(NodeId(1)).disk.clone();
    let segment = disk.list(&dir).unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
    let end = disk.file_length(&dir, &segment).unwrap();
    create_topic(&mut cluster, &[1]);
    cluster.kill(NodeId(1));
    assert!(disk.flip_bit(&dir, &segment, end + 20, 0));
    // With its label, the topic would be recovered.
    disk.remove(&first_directory(), "topic").unwrap();
    disk.create("node", "accept-data-loss").unwrap();
    for _ in 0..2 {
        cluster.restart(NodeId(1));
        cluster.advance_ms(REVIEW_MS);
        assert_eq!(set_aside(&cluster, 1, SetAsideReason::UnknownTopic), 1);
        cluster.kill(NodeId(1));
    }
    cluster.restart(NodeId(1));
    cluster.advance_ms(LONG_MS);
    disk.remove_dir(&first_directory()).unwrap();
    cluster.wait_for("the metric", |cluster| set_aside(cluster, 1, SetAsideReason::UnknownTopic) == 0);
}

/// Starts three nodes with durability `os`, of which node 3 leads the topic. Its record "a" is durable.
fn start_without_syncs() -> TestCluster {
    start_replicas_without_syncs(&[3, 2, 1])
}

fn start_replicas_without_syncs(replicas: &[i32]) -> TestCluster {
    let mut cluster =
        TestCluster::start(replicas.len() as i32, &Options { never_syncs: true, ..Options::default() });
    create_topic(&mut cluster, replicas);
    cluster.advance_ms(LONG_MS);
    for node in cluster.nodes.values() {
        unclean_stop::sync_logs_and_end_unsynced_writes(&node.disk).expect("a sync");
        unclean_stop::begin_unsynced_writes(&node.disk).expect("a new file");
    }
    cluster
}

fn lose_power(cluster: &mut TestCluster, node: i32) {
    cluster.kill(NodeId(node));
    cluster.stopped_disk(NodeId(node)).crash(UnsyncedPolicy::Drop);
}

#[test]
fn a_replica_that_lost_its_page_cache_does_not_outvote_an_intact_one() {
    let mut cluster = start_without_syncs();
    cluster.isolate(NodeId(1));
    cluster.produce_value("t", "b");
    cluster.freeze(NodeId(3));
    lose_power(&mut cluster, 2);
    cluster.heal_links();
    // The suspension survives another restart.
    for _ in 0..2 {
        cluster.restart(NodeId(2));
        cluster.advance_ms(LONG_MS);
        cluster.kill(NodeId(2));
        unclean_stop::end_unsynced_writes(cluster.stopped_disk(NodeId(2))).expect("a clean stop");
    }
    cluster.restart(NodeId(2));
    cluster.advance_ms(LONG_MS);
    cluster.thaw(NodeId(3));
    cluster.wait_for("a vote", |cluster| cluster.node(NodeId(2)).host.borrow().is_voting(KEY));
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);
}

#[test]
fn a_replica_that_lost_its_page_cache_waits_for_one_that_is_short_of_descriptors() {
    let mut cluster = start_without_syncs();
    cluster.isolate(NodeId(1));
    cluster.produce_value("t", "b");
    cluster.kill(NodeId(3));
    lose_power(&mut cluster, 2);
    let disk = cluster.stopped_disk(NodeId(3)).clone();
    let scope = FileScope::everywhere().in_dir(&first_directory());
    disk.inject_fault(FaultPlan { fault: DiskFault::Open, scope, skip: 0, times: u32::MAX });
    cluster.heal_links();
    cluster.restart(NodeId(2));
    cluster.restart(NodeId(3));
    cluster.advance_ms(10 * LONG_MS);
    assert_eq!(cluster.leader(KEY), None);

    disk.clear_faults();
    cluster.wait_for("a vote", |cluster| cluster.node(NodeId(2)).host.borrow().is_voting(KEY));
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);
}

#[test]
fn a_replica_that_lost_its_page_cache_elects_only_the_best_log_across_a_cut_link() {
    let mut cluster = start_without_syncs();
    cluster.cut_link(NodeId(1), NodeId(3));
    cluster.cut_link(NodeId(3), NodeId(1));
    cluster.advance_ms(LONG_MS);
    cluster.produce_value("t", "b");
    lose_power(&mut cluster, 2);
    cluster.advance_ms(LONG_MS);
    // Node 3 reports its log, but only node 1 can request votes.
    cluster.cut_raft_group_at(KEY, NodeId(3));
    cluster.restart(NodeId(2));
    cluster.advance_ms(50_000);
    assert_eq!(cluster.leader(KEY), None);

    cluster.heal_links();
    cluster.cut_link(NodeId(1), NodeId(3));
    cluster.wait_for("the election of node 3", |cluster| cluster.leader(KEY) == Some(NodeId(3)));
    cluster.heal_links();
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);
}

#[test]
fn a_lost_vote_does_not_elect_a_leader_without_an_acknowledged_record() {
    let mut cluster = start_replicas_without_syncs(&[1, 2, 3, 4, 5]);
    let [leader, forgetful, late, bystander, candidate] = [1, 2, 3, 4, 5].map(NodeId);
    let term = |cluster: &TestCluster, node| {
        cluster.node(node).host.borrow().replica(KEY).map(|replica| replica.term())
    };
    // The candidate gets one vote, and its request for another stays on a slow link.
    [leader, late, bystander].into_iter().for_each(|node| cluster.hold_link(candidate, node));
    cluster.cut_link(forgetful, leader);
    cluster.node(leader).host.borrow_mut().transfer_leader(KEY, candidate).unwrap();
    cluster.wait_for("the vote", |cluster| term(cluster, forgetful) > term(cluster, leader));
    cluster.freeze(candidate);
    lose_power(&mut cluster, forgetful.0);
    cluster.heal_links();
    cluster.restart(forgetful);
    cluster.advance_ms(LONG_MS);
    assert!(term(&cluster, forgetful) < term(&cluster, candidate));

    cluster.cut_link(leader, late);
    cluster.produce_value("t", "b");
    cluster.release_link(candidate, late);
    cluster.thaw(candidate);
    cluster.advance_ms(10);
    assert!(!cluster.node(candidate).host.borrow().replica(KEY).unwrap().is_leader());
    cluster.heal_links();
    [leader, bystander].into_iter().for_each(|node| cluster.release_link(candidate, node));
    assert_replicated(&mut cluster, &[1, 2, 3, 4, 5], &["a", "b"]);
}

#[test]
fn after_all_nodes_stopped_uncleanly_the_best_log_wins() {
    for intact in 1..=3 {
        let mut cluster = start_without_syncs();
        cluster.produce_value("t", "b");
        cluster.advance_ms(100);
        cluster.kill(NodeId(intact));
        let others = (1..=3).filter(|node| *node != intact);
        others.clone().for_each(|node| lose_power(&mut cluster, node));
        others.for_each(|node| cluster.restart(NodeId(node)));
        cluster.advance_ms(LONG_MS);
        assert!(cluster.nodes.values().all(|node| !node.host.borrow().is_voting(KEY)));
        cluster.restart(NodeId(intact));
        let started_ms = cluster.now_ms();
        cluster.wait_for("all votes", |cluster| {
            cluster.nodes.values().all(|node| node.host.borrow().is_voting(KEY))
        });
        assert!(cluster.now_ms() - started_ms < 5_000);
        assert_eq!(record_values(&cluster.fetch(NodeId(1), "t", 0, 1_000)), ["a", "b"]);
    }
}

#[test]
fn suspended_replicas_that_missed_their_leader_stepping_down_vote_again() {
    let mut cluster = start_without_syncs();
    let followers = [NodeId(1), NodeId(2)];
    followers.into_iter().for_each(|node| cluster.kill(node));
    followers.into_iter().for_each(|node| cluster.restart(node));
    let is_leader_announced = |cluster: &TestCluster| {
        let announced =
            |node| cluster.node(node).broker.node().with_cluster_view(|view| view.live_leader(KEY));
        followers.into_iter().all(|node| announced(node).is_some())
    };
    cluster.wait_for("the announcement of node 3", is_leader_announced);
    cluster.isolate(NodeId(3));
    cluster.advance_ms(LONG_MS);
    cluster.heal_links();
    cluster.wait_for("all votes", |cluster| {
        cluster.nodes.values().all(|node| node.host.borrow().is_voting(KEY))
    });
    assert_replicated(&mut cluster, &[1, 2, 3], &["a"]);
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::ReplacedDataDeleted,
        a_remounted_volume_keeps_its_records_and_an_unclean_election_uses_them,
    );
    assert_mutant_killed(
        Mutant::LostVoteIgnored,
        a_lost_vote_does_not_elect_a_leader_without_an_acknowledged_record,
    );
    assert_mutant_killed(
        Mutant::VoteFloorIgnored,
        a_replica_that_lost_its_page_cache_elects_only_the_best_log_across_a_cut_link,
    );
    assert_mutant_killed(
        Mutant::UncleanStopIgnored,
        a_replica_that_lost_its_page_cache_does_not_outvote_an_intact_one,
    );
}
