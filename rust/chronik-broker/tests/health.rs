//! Tests of readiness, of the safe-to-stop check and of automatic readmission.

use chronik_broker::health::not_ready_reason;
use chronik_broker::limits::ELECTION_GRACE_MS;
use chronik_log::{DiskFault, FaultPlan, FileScope};
use chronik_metadata::{Action, NewTopic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_cluster::{DescribeClusterRequest, HealthCheck};
use chronik_wire::types::{NodeId, PartitionKey, TopicId};

use crate::harness::client::record_values;
use crate::harness::{Options, TestCluster};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const LONG_MS: u64 = 3 * ELECTION_GRACE_MS;

/// Starts three ready nodes. Node 1 leads the metadata and topic `t`, which has one record.
fn start() -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.produce_value("t", "0");
    NODES.into_iter().for_each(|node| wait_until_ready(&mut cluster, node));
    cluster.advance_ms(100);
    for key in [PartitionKey::META, cluster.partition_key("t", 0)] {
        assert_eq!(cluster.leader(key), Some(NodeId(1)));
    }
    cluster
}

/// Creates the topic `pair`, whose only partition is on nodes 2 and 3.
fn create_topic_with_two_replicas(cluster: &mut TestCluster) {
    let topic = NewTopic {
        name: "pair".to_owned(),
        id: TopicId(77_777),
        partitions: 1,
        replication_factor: 2,
        assignments: Vec::new(),
        configs: Default::default(),
    };
    let (broker, deadline_ms) = (cluster.node(NodeId(1)).broker.clone(), cluster.now_ms() + 5_000);
    cluster.run(async move { broker.create_topics(vec![topic], false, deadline_ms).await });
    let image = cluster.node(NodeId(1)).broker.node().image();
    assert_eq!(
        image.assignment(cluster.partition_key("pair", 0)).expect("the topic exists").replicas,
        NODES[1..]
    );
    cluster.advance_ms(100);
}

fn is_ready(cluster: &TestCluster, node: NodeId) -> bool {
    not_ready_reason(cluster.node(node).broker.node()).is_none()
}

fn wait_until_ready(cluster: &mut TestCluster, node: NodeId) {
    cluster.wait_for("the node to be ready", |cluster| is_ready(cluster, node));
}

/// Returns the problem that the node reports, which is empty if the check passes.
fn check(cluster: &mut TestCluster, node: NodeId, check: HealthCheck) -> String {
    let response = cluster.call(node, HealthCheck::VERSION, &DescribeClusterRequest::for_check(check));
    assert_eq!(response.checked_by, node.0);
    response.health_problem
}

fn restart_on_empty_disk(cluster: &mut TestCluster, node: NodeId) {
    cluster.kill(node);
    cluster.wipe_disk(node);
    cluster.restart(node);
}

#[test]
fn a_restarted_node_is_not_ready_while_a_replica_is_behind() {
    let mut cluster = start();
    cluster.kill(NodeId(3));
    cluster.produce_value("t", "1");
    let key = cluster.partition_key("t", 0);
    cluster.advance_ms(1_000);
    cluster.cut_raft_group_at(key, NodeId(3));
    cluster.restart(NodeId(3));
    cluster.advance_ms(LONG_MS);
    assert_eq!(
        check(&mut cluster, NodeId(3), HealthCheck::Ready),
        "node 3 is still catching up: it is not yet an in-sync voter of 1 partition; this affects partition t-0"
    );
    assert!(check(&mut cluster, NodeId(2), HealthCheck::SafeToStop).contains("node 3 is not in sync"));
    assert_eq!(check(&mut cluster, NodeId(3), HealthCheck::SafeToStop), "");
    cluster.heal_links();
    wait_until_ready(&mut cluster, NodeId(3));
    assert_eq!(cluster.node(NodeId(3)).host.borrow().view(key).unwrap().high_watermark.0, 2);
    assert_eq!(check(&mut cluster, NodeId(2), HealthCheck::SafeToStop), "");
}

#[test]
fn a_lagging_replica_in_the_isr_of_a_new_leader_does_not_count() {
    let mut cluster = start();
    let key = cluster.partition_key("t", 0);
    cluster.cut_raft_group_at(key, NodeId(3));
    cluster.node(NodeId(1)).host.borrow_mut().transfer_leader(key, NodeId(2)).unwrap();
    cluster.advance_ms(100);
    assert_eq!(cluster.node(NodeId(2)).host.borrow().view(key).unwrap().in_sync, NODES);
    assert!(check(&mut cluster, NodeId(1), HealthCheck::SafeToStop).contains("node 3 is not in sync"));
}

#[test]
fn a_ready_node_stays_ready_through_lag_and_a_controller_election() {
    let mut cluster = start();
    cluster.cut_raft_group_at(cluster.partition_key("t", 0), NodeId(3));
    cluster.produce_value("t", "1");
    cluster.kill(NodeId(1));
    cluster.node(NodeId(3)).broker.on_peer_stopped(NodeId(1));
    let end_ms = cluster.now_ms() + LONG_MS;
    cluster.wait_for("the end", |cluster| {
        assert!(is_ready(cluster, NodeId(2)) && is_ready(cluster, NodeId(3)));
        cluster.now_ms() >= end_ms
    });
    cluster.kill(NodeId(2));
    cluster.wait_for("the last node to be unready", |cluster| !is_ready(cluster, NodeId(3)));
    assert!(check(&mut cluster, NodeId(3), HealthCheck::SafeToStop).contains("cannot reach a majority"));
}

#[test]
fn a_node_is_unready_while_its_metadata_replica_does_not_follow_the_controller() {
    let mut cluster = start();
    (4..=8).for_each(|node| cluster.add_node(NodeId(node)));
    for (node, votes) in [(NodeId(3), true), (NodeId(8), false)] {
        wait_until_ready(&mut cluster, node);
        assert_eq!(cluster.node(node).host.borrow().is_voting(PartitionKey::META), votes);
        // The node still exchanges heartbeats with all others, and learns of the new controller from them.
        cluster.cut_raft_group_at(PartitionKey::META, node);
        let controller = cluster.leader(PartitionKey::META).expect("a controller");
        let successor = if controller == NodeId(1) { NodeId(2) } else { NodeId(1) };
        cluster.node(controller).host.borrow_mut().transfer_leader(PartitionKey::META, successor).unwrap();
        cluster.wait_for("the node to be unready", |cluster| !is_ready(cluster, node));
        assert!(check(&mut cluster, node, HealthCheck::Ready).contains("its topics and ACLs may be stale"));
        assert!(is_ready(&cluster, controller));
        cluster.heal_links();
        wait_until_ready(&mut cluster, node);
    }
}

#[test]
fn an_offline_partition_does_not_keep_a_node_unready() {
    let mut cluster = start();
    create_topic_with_two_replicas(&mut cluster);
    cluster.kill(NodeId(3));
    cluster.kill(NodeId(2));
    cluster.restart(NodeId(2));
    wait_until_ready(&mut cluster, NodeId(2));
}

#[test]
fn a_node_waits_for_a_leader_that_cannot_reach_it_yet() {
    let mut cluster = start();
    let key = cluster.partition_key("t", 0);
    cluster.node(NodeId(1)).host.borrow_mut().transfer_leader(key, NodeId(2)).unwrap();
    cluster.advance_ms(100);
    cluster.kill(NodeId(3));
    cluster.produce_value("t", "1");
    cluster.cut_link(NodeId(2), NodeId(3));
    cluster.restart(NodeId(3));
    cluster.advance_ms(LONG_MS);
    assert!(check(&mut cluster, NodeId(3), HealthCheck::Ready).contains("t-0"));
    cluster.heal_links();
    wait_until_ready(&mut cluster, NodeId(3));
}

#[test]
fn a_node_whose_metadata_replica_has_stopped_is_unready_and_outlasts_the_election() {
    for is_election_blocked in [false, true] {
        let mut cluster = start();
        if is_election_blocked {
            cluster.cut_raft_group(PartitionKey::META);
        }
        let node = cluster.node(NodeId(1));
        let (broker, deadline_ms) = (node.broker.clone(), cluster.now_ms() + 100);
        let scope = FileScope::everywhere().in_dir("00000000000000000000000000000001-0");
        node.disk.inject_fault(FaultPlan { fault: DiskFault::Sync, scope, skip: 0, times: 1 });
        let _ = cluster.run(broker.call_controller(Action::ReadmitBroker { id: NodeId(2) }, deadline_ms));
        cluster.wait_for("the node to be unready", |cluster| !is_ready(cluster, NodeId(1)));
        assert!(
            check(&mut cluster, NodeId(1), HealthCheck::Ready).contains("has stopped its metadata replica")
        );
        let shutdown = || Box::pin(broker.node().readiness.await_metadata_stop());
        assert_eq!(
            cluster.run_for_ms(ELECTION_GRACE_MS / 2, shutdown().as_mut()).is_none(),
            is_election_blocked
        );
        assert!(cluster.run(shutdown()).contains("sync"));
    }
}

#[test]
fn a_peer_that_has_just_died_does_not_count() {
    let mut cluster = start();
    assert_eq!(check(&mut cluster, NodeId(2), HealthCheck::SafeToStop), "");
    cluster.kill(NodeId(3));
    assert_eq!(
        check(&mut cluster, NodeId(2), HealthCheck::SafeToStop),
        "node 2 is not safe to stop: the metadata quorum and 1 partition would have no in-sync majority, because \
         node 3 is down or not responding; this affects partition t-0"
    );
}

#[test]
fn a_peer_that_is_shutting_down_does_not_count() {
    let mut cluster = start();
    cluster.node(NodeId(3)).host.borrow_mut().step_down_all();
    assert!(check(&mut cluster, NodeId(2), HealthCheck::SafeToStop).contains("node 3 is not in sync"));
}

#[test]
fn a_stalled_peer_does_not_make_a_partition_look_offline() {
    let mut cluster = start();
    create_topic_with_two_replicas(&mut cluster);
    cluster.freeze(NodeId(3));
    assert!(check(&mut cluster, NodeId(2), HealthCheck::SafeToStop).contains("pair-0"));
}

#[test]
fn partitions_with_two_replicas_need_both() {
    let mut cluster = start();
    create_topic_with_two_replicas(&mut cluster);
    let problem = check(&mut cluster, NodeId(2), HealthCheck::SafeToStop);
    assert!(
        problem.contains("fewer than 3") && problem.contains("pair-0") && !problem.contains("metadata"),
        "{problem}"
    );
}

#[test]
fn checks_do_not_wake_hibernating_partitions() {
    let mut cluster = start();
    let key = cluster.partition_key("t", 0);
    let hibernates = |cluster: &TestCluster| {
        NODES.iter().all(|node| cluster.node(*node).host.borrow().replica(key).unwrap().is_hibernating())
    };
    cluster.wait_for("hibernation", hibernates);
    for kind in [HealthCheck::Ready, HealthCheck::SafeToStop] {
        assert_eq!(check(&mut cluster, NodeId(2), kind), "");
        assert!(hibernates(&cluster));
    }
    cluster.kill(NodeId(3));
    cluster.restart(NodeId(3));
    wait_until_ready(&mut cluster, NodeId(3));
}

#[test]
fn clients_cannot_request_the_checks_of_nodes() {
    let mut cluster = start();
    for kind in [HealthCheck::Replicas, HealthCheck::Readmission] {
        let response =
            cluster.call(NodeId(1), HealthCheck::VERSION, &DescribeClusterRequest::for_check(kind));
        assert_eq!(response.error_code, ErrorCode::INVALID_REQUEST);
    }
}

#[test]
fn a_node_on_an_empty_disk_is_not_ready_and_does_not_count() {
    let mut cluster = start();
    restart_on_empty_disk(&mut cluster, NodeId(3));
    cluster.advance_ms(LONG_MS);
    assert!(check(&mut cluster, NodeId(3), HealthCheck::Ready).contains("has no vote"));
    assert!(check(&mut cluster, NodeId(2), HealthCheck::SafeToStop).contains("node 3 is not voting"));
}

#[test]
fn every_disk_can_be_replaced_as_soon_as_the_previous_node_is_ready() {
    let mut cluster = start();
    // In the second round, a node receives no metadata before it is readmitted.
    for node in NODES.into_iter().chain(NODES) {
        restart_on_empty_disk(&mut cluster, node);
        cluster.node(node).broker.readmit_when_safe();
        wait_until_ready(&mut cluster, node);
    }
    cluster.produce_value("t", "1");
    assert_eq!(record_values(&cluster.fetch(NodeId(1), "t", 0, 1_000)), ["0", "1"]);
}

#[test]
fn readmission_waits_while_a_partition_needs_the_lost_disk() {
    let mut cluster = start();
    cluster.cut_raft_group_at(cluster.partition_key("t", 0), NodeId(2));
    cluster.produce_value("t", "1");
    restart_on_empty_disk(&mut cluster, NodeId(3));
    cluster.node(NodeId(3)).broker.readmit_when_safe();
    cluster.advance_ms(LONG_MS);
    assert!(check(&mut cluster, NodeId(3), HealthCheck::Ready).contains("cannot be readmitted safely"));
    assert!(!cluster.node(NodeId(1)).broker.node().image().is_eligible_voter(NodeId(3)));
    cluster.heal_links();
    wait_until_ready(&mut cluster, NodeId(3));
}

#[test]
fn the_replacement_of_a_dead_node_is_ready_and_can_stop_without_an_outage() {
    let mut cluster = start();
    cluster.kill(NodeId(3));
    cluster.advance_ms(1_000);
    cluster.add_node(NodeId(4));
    wait_until_ready(&mut cluster, NodeId(4));
    cluster.advance_ms(LONG_MS);
    cluster.kill(NodeId(4));
    cluster.advance_ms(LONG_MS);
    assert!(is_ready(&cluster, NodeId(1)) && is_ready(&cluster, NodeId(2)));
    assert!(cluster.leader(PartitionKey::META).is_some());
}

#[test]
fn a_node_that_the_minimum_isr_needs_is_not_safe_to_stop() {
    let mut cluster = start();
    cluster.create_topic("strict", 1, &[("min.insync.replicas", "3")]);
    cluster.advance_ms(100);
    assert_eq!(
        check(&mut cluster, NodeId(2), HealthCheck::SafeToStop),
        "node 2 is not safe to stop: 1 partition would reject writes, because min.insync.replicas requires more \
         replicas than would remain; this affects partition strict-0"
    );
}

/// A volume without free inodes has free bytes.
#[test]
fn the_health_check_fails_while_writes_fail() {
    let mut cluster = start();
    let disk = cluster.node(NodeId(3)).disk.clone();
    disk.limit_open_files(Some(0));
    let (broker, deadline_ms) = (cluster.node(NodeId(1)).broker.clone(), cluster.now_ms() + 2_000);
    let topic = NewTopic {
        name: "new".to_owned(),
        id: TopicId(88_888),
        partitions: 1,
        replication_factor: 3,
        assignments: Vec::new(),
        configs: Default::default(),
    };
    cluster.run(async move { broker.create_topics(vec![topic], false, deadline_ms).await });
    assert!(
        check(&mut cluster, NodeId(3), HealthCheck::Ready).starts_with("node 3 cannot write to its disk")
    );
    disk.limit_open_files(None);
    cluster.advance_ms(LONG_MS);
    assert_eq!(check(&mut cluster, NodeId(3), HealthCheck::Ready), "");
}
