//! Tests of automatic leader and replica balancing, and of the replication throttles' settings.

use crate::harness::client::{PRODUCE_VERSION, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster};
use chronik_metadata::{
    Action, AlterConfigs, AlterReassignment, AlterReassignments, Assignment, ConfigChange, ConfigResource,
    ConfigUpdate, ReplyBody,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::FindCoordinatorRequest;
use chronik_wire::types::{NodeId, PartitionIndex};

const ONE: NodeId = NodeId(1);
const THREE: NodeId = NodeId(3);
const FOUR: NodeId = NodeId(4);
const CHECK_EVERY_SECOND: (&str, &str) = ("leader.imbalance.check.interval.seconds", "1");
const CONTINUOUS: (&str, &str) = ("chronik.auto.replica.rebalance.enable", "true");
const DEAD_AFTER_5_SECONDS: (&str, &str) = ("chronik.dead.node.timeout.ms", "5000");
const ALL_TOPICS: (&str, &str) = ("chronik.replication.throttled.all.topics", "true");

/// Starts a cluster whose topic `t` has 12 partitions, with a replica of each on every node.
fn start(nodes: i32, config: &[(&str, &str)]) -> TestCluster {
    let config = config.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let mut cluster = TestCluster::start(nodes, &Options { config, ..Options::default() });
    cluster.create_topic("t", 12, &[]);
    cluster
}

/// Replaces the dynamic configuration of a resource. Returns false if the controller rejects it.
fn configure(cluster: &mut TestCluster, resource: ConfigResource, config: &[(&str, &str)]) -> bool {
    let config = config.iter().map(|&(name, value)| (name.to_owned(), Some(value.to_owned()))).collect();
    let change = ConfigChange { resource, change: ConfigUpdate::Replace(config) };
    let reply = cluster.call_controller(ONE, Action::AlterConfigs(AlterConfigs::new(vec![change])));
    matches!(reply, ReplyBody::ConfigsAltered(results) if results[0].1.is_ok())
}

fn assignments(cluster: &TestCluster, topic: &str) -> Vec<Assignment> {
    cluster.node(ONE).broker.node().image().topic(topic).expect("the topic exists").partitions.clone()
}

/// Returns the number of replicas of `t` on nodes 1 to 4, including those that are being added or removed.
fn replica_counts(cluster: &TestCluster) -> [usize; 4] {
    let all = assignments(cluster, "t");
    [1, 2, 3, 4].map(|node| all.iter().filter(|partition| partition.replicas.contains(&NodeId(node))).count())
}

fn leader_counts(cluster: &TestCluster) -> [usize; 4] {
    let leaders = || (0..12).filter_map(|index| cluster.leader(cluster.partition_key("t", index)));
    [1, 2, 3, 4].map(|node| leaders().filter(|leader| leader.0 == node).count())
}

fn sum_counter(cluster: &TestCluster, name: &str) -> u64 {
    cluster.nodes.values().map(|node| node.replica_counters.to_map()[name]).sum()
}

fn await_leaders_off_node_3(cluster: &mut TestCluster) {
    cluster.wait_for("other leaders", |cluster| leader_counts(cluster)[..2].iter().sum::<usize>() == 12);
}

/// Writes 20 KB to each partition of `t`.
fn fill_topic(cluster: &mut TestCluster) {
    for index in (0..12).cycle().take(60) {
        let leader = cluster.leader(cluster.partition_key("t", index)).expect("a leader");
        let request = produce_request("t", index, single_record(&"x".repeat(3_930)), -1, 1_000);
        let response = cluster.call(leader, PRODUCE_VERSION, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
}

#[test]
fn leaders_return_to_a_restarted_node_unless_balancing_is_disabled() {
    for (is_enabled, expected) in [("true", 4), ("false", 0)] {
        let mut cluster = start(3, &[CHECK_EVERY_SECOND, ("auto.leader.rebalance.enable", is_enabled)]);
        cluster.kill(THREE);
        await_leaders_off_node_3(&mut cluster);
        cluster.restart(THREE);
        cluster.advance_ms(900);
        assert_eq!(leader_counts(&cluster)[2], 0, "the interval has not passed");
        cluster.advance_ms(2_000);
        assert_eq!(leader_counts(&cluster)[2], expected);
    }
}

fn assert_no_group_wakes(cluster: &mut TestCluster) {
    cluster.advance_ms(2_000);
    let wakes = sum_counter(cluster, "group_wakes");
    cluster.advance_ms(3_000);
    assert_eq!(sum_counter(cluster, "group_wakes"), wakes);
    assert!(cluster.nodes.values().all(|node| !node.host.borrow().needs_ticks()));
}

#[test]
fn a_balanced_cluster_keeps_hibernating() {
    assert_no_group_wakes(&mut start(3, &[CHECK_EVERY_SECOND, CONTINUOUS]));
}

#[test]
fn a_stopping_node_takes_no_leadership_back() {
    let mut cluster = start(3, &[CHECK_EVERY_SECOND]);
    cluster.node(THREE).host.borrow_mut().step_down_all();
    assert_no_group_wakes(&mut cluster);
    assert_eq!(leader_counts(&cluster)[2], 0);
}

#[test]
fn a_full_node_takes_leadership_back_only_when_it_has_space() {
    let mut cluster = start(3, &[CHECK_EVERY_SECOND]);
    let disk = cluster.node(THREE).disk.clone();
    disk.set_quota(Some(disk.used_bytes() + (40 << 20)));
    await_leaders_off_node_3(&mut cluster);
    assert_no_group_wakes(&mut cluster);
    disk.set_quota(None);
    cluster.wait_for("even leaders", |cluster| leader_counts(cluster) == [4, 4, 4, 0]);
}

#[test]
fn no_transfer_starts_to_a_replica_that_is_in_the_isr_but_behind() {
    let mut cluster = start(3, &[CHECK_EVERY_SECOND]);
    let key = cluster.partition_key("t", 0);
    let preferred = cluster.leader(key).expect("a leader");
    cluster.node(preferred).host.borrow_mut().step_down(key).expect("it leads");
    cluster.wait_for("another leader", |cluster| cluster.leader(key).is_some_and(|node| node != preferred));
    cluster.node(preferred).host.borrow_mut().close_replica(key);
    cluster.produce_value("t", "missed");
    let transfers = sum_counter(&cluster, "leader_transfers");
    cluster.advance_ms(3_000);
    assert_eq!(sum_counter(&cluster, "leader_transfers"), transfers);
}

#[test]
fn a_new_node_gets_replicas_and_leaders_once_continuous_balancing_is_enabled() {
    let mut cluster = start(3, &[CHECK_EVERY_SECOND]);
    cluster.produce_value("t", "kept");
    cluster.add_node(FOUR);
    cluster.advance_ms(3_000);
    assert_eq!(replica_counts(&cluster), [12, 12, 12, 0]);
    assert!(configure(&mut cluster, ConfigResource::Broker(None), &[CONTINUOUS]));
    cluster
        .wait_for("balance", |cluster| (replica_counts(cluster), leader_counts(cluster)) == ([9; 4], [3; 4]));
    assert_eq!(record_values(&cluster.fetch(FOUR, "t", 0, 1_000)), ["kept"]);
    assert_no_group_wakes(&mut cluster);
}

#[test]
fn partitions_without_a_leader_do_not_make_a_balanced_cluster_move_replicas() {
    let mut cluster = start(3, &[CHECK_EVERY_SECOND, CONTINUOUS]);
    cluster.add_node(FOUR);
    cluster
        .wait_for("balance", |cluster| (replica_counts(cluster), leader_counts(cluster)) == ([9; 4], [3; 4]));
    let before = assignments(&cluster, "t");
    // Without these three, node 4 has more replicas than each of the others.
    for (index, _) in (0..).zip(&before).filter(|(_, known)| !known.replicas.contains(&FOUR)) {
        let key = cluster.partition_key("t", index);
        cluster.cut_raft_group(key);
        // A hibernating group would not notice the cut.
        let leader = cluster.leader(key).expect("a leader");
        cluster.call(leader, PRODUCE_VERSION, &produce_request("t", index, single_record("lost"), -1, 100));
    }
    cluster.advance_ms(9_000);
    assert_eq!(leader_counts(&cluster).iter().sum::<usize>(), 9);
    assert_eq!(assignments(&cluster, "t"), before);
}

#[test]
fn replicas_leave_a_dead_node_after_the_timeout_and_come_back_with_it() {
    let mut cluster = start(3, &[CONTINUOUS, DEAD_AFTER_5_SECONDS]);
    cluster.add_node(FOUR);
    cluster.wait_for("balance", |cluster| replica_counts(cluster) == [9; 4]);
    cluster.kill(THREE);
    cluster.advance_ms(5_000);
    assert_eq!(replica_counts(&cluster), [9; 4]);
    cluster.wait_for("the repair", |cluster| replica_counts(cluster) == [12, 12, 0, 12]);
    cluster.restart(THREE);
    cluster.wait_for("balance", |cluster| replica_counts(cluster) == [9; 4]);
}

#[test]
fn a_dead_node_keeps_its_replicas_until_another_node_can_take_them() {
    let mut cluster = start(3, &[CONTINUOUS, DEAD_AFTER_5_SECONDS]);
    let before = assignments(&cluster, "t");
    cluster.kill(THREE);
    cluster.advance_ms(9_000);
    assert_eq!(assignments(&cluster, "t"), before);
    cluster.add_node(FOUR);
    cluster.wait_for("the repair", |cluster| replica_counts(cluster) == [12, 12, 0, 12]);
}

#[test]
fn moves_to_a_node_that_dies_are_replaced() {
    let blocked = ("leader.replication.throttled.rate", "0");
    let mut cluster = start(3, &[CONTINUOUS, DEAD_AFTER_5_SECONDS, ALL_TOPICS, blocked]);
    cluster.add_node(FOUR);
    cluster.advance_ms(3_000);
    assert_eq!(replica_counts(&cluster), [12, 12, 12, 9]);
    cluster.kill(FOUR);
    cluster.wait_for("the old replicas", |cluster| replica_counts(cluster) == [12, 12, 12, 0]);
}

#[test]
fn internal_topics_grow_to_their_configured_replication_factor() {
    let mut cluster = start(1, &[("offsets.topic.num.partitions", "4")]);
    cluster.call(ONE, 3, &FindCoordinatorRequest { key: "group".to_owned(), ..Default::default() });
    for (node, factor) in [(2, 2), (3, 3), (4, 3)] {
        cluster.add_node(NodeId(node));
        cluster.advance_ms(3_000);
        for partition in assignments(&cluster, "__consumer_offsets") {
            assert_eq!((partition.replicas.len(), partition.is_reassigning()), (factor, false));
        }
    }
    assert_eq!(replica_counts(&cluster), [12, 0, 0, 0], "other topics keep their replication factor");
}

/// Returns the time in which node 4 copies `t`, which is 80 KB from each of three leaders.
fn copy_duration_ms(node: Option<NodeId>, rate: (&str, &str), replicas: (&str, &str)) -> u64 {
    let mut cluster = start(3, &[]);
    fill_topic(&mut cluster);
    cluster.add_node(FOUR);
    assert!(configure(&mut cluster, ConfigResource::Broker(node), &[rate]));
    assert!(configure(&mut cluster, ConfigResource::Topic("t".to_owned()), &[replicas]));
    let partitions = (0..12).map(|index| AlterReassignment {
        topic: "t".to_owned(),
        partition: PartitionIndex(index),
        replicas: Some([1, 2, 3, 4].map(NodeId).to_vec()),
    });
    let alter =
        AlterReassignments { partitions: partitions.collect(), allow_replication_factor_change: true };
    let started_ms = cluster.now_ms();
    cluster.call_controller(ONE, Action::AlterReassignments(alter));
    cluster.wait_for("the copies", |cluster| {
        assignments(cluster, "t").iter().all(|partition| partition.replication_factor() == 4)
    });
    cluster.now_ms() - started_ms
}

#[test]
fn the_leader_rate_limits_each_sending_node() {
    let rate = ("leader.replication.throttled.rate", "20000");
    let elapsed_ms = copy_duration_ms(None, rate, ("leader.replication.throttled.replicas", "*"));
    assert!((3_600..=4_400).contains(&elapsed_ms), "{elapsed_ms} ms");
}

#[test]
fn the_follower_rate_limits_the_total_of_the_listed_replicas_from_all_leaders() {
    let rate = ("follower.replication.throttled.rate", "20000");
    // In the second case, two leaders finish early and leave their shares to the third.
    let cases = [("*", 10_800..13_200), ("0:4,1:4,2:4,3:4,6:4, 9:4", 5_400..6_600), ("0:3", 0..500)];
    for (replicas, expected_ms) in cases {
        let elapsed_ms =
            copy_duration_ms(Some(FOUR), rate, ("follower.replication.throttled.replicas", replicas));
        assert!(expected_ms.contains(&elapsed_ms), "{replicas}: {elapsed_ms} ms");
    }
}
