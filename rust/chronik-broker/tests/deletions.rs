//! Tests that a deleted topic is gone at every node once its deletion is acknowledged, or its name is in use again.

use chronik_metadata::Action;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic};
use chronik_wire::types::NodeId;

use crate::harness::client::single_record;
use crate::harness::{Options, TestCluster};
use crate::reassignments::{finish_node_removal, start_node_removal};
use crate::topics::{creatable_topic, create_topic, delete_topics};

fn cluster_with_orders_on(nodes: i32, replicas: &[i32]) -> TestCluster {
    let mut cluster = TestCluster::start(nodes, &Options::default());
    let assignments = vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: replicas.to_vec() }];
    let created = create_topic(&mut cluster, 1, CreatableTopic { assignments, ..creatable_topic("orders") });
    assert_eq!(created.error_code, ErrorCode::NONE);
    cluster.produce_value("orders", "old");
    cluster
}

fn cut_off(cluster: &mut TestCluster, inside: &[i32], outside: &[i32]) {
    for (a, b) in inside.iter().flat_map(|a| outside.iter().map(move |b| (NodeId(*a), NodeId(*b)))) {
        cluster.cut_link(a, b);
        cluster.cut_link(b, a);
    }
}

fn delete_orders(cluster: &mut TestCluster) -> ErrorCode {
    delete_topics(cluster, 1, &["orders"])[0].error_code
}

fn create_orders(cluster: &mut TestCluster, node: i32) -> ErrorCode {
    create_topic(cluster, node, creatable_topic("orders")).error_code
}

fn has_pending_deletion(cluster: &TestCluster) -> bool {
    !cluster.node(NodeId(1)).broker.node().image().deletions.is_empty()
}

#[test]
fn a_deletion_is_pending_while_a_majority_of_the_replicas_is_cut_off() {
    let mut cluster = cluster_with_orders_on(5, &[4, 5, 3]);
    cut_off(&mut cluster, &[4, 5], &[1, 2, 3]);
    let result = delete_topics(&mut cluster, 1, &["orders"]).remove(0);
    assert_eq!(result.error_code, ErrorCode::REQUEST_TIMED_OUT);
    let message = result.error_message.unwrap();
    assert!(
        message.contains("nodes 4, 5 are unavailable") && message.contains("chronik-server remove"),
        "{message}"
    );
    assert_eq!(cluster.produce(NodeId(4), "orders", single_record("late")).error_code, ErrorCode::NONE);

    // No time is long enough, and neither retry may look like a success.
    cluster.advance_ms(20_000);
    assert_eq!(delete_orders(&mut cluster), ErrorCode::REQUEST_TIMED_OUT);
    assert_eq!(create_orders(&mut cluster, 2), ErrorCode::REQUEST_TIMED_OUT);

    cluster.heal_links();
    cluster.wait_for("the controller completes the deletion", |cluster| !has_pending_deletion(cluster));
    assert_eq!(delete_orders(&mut cluster), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(create_orders(&mut cluster, 2), ErrorCode::NONE);
    assert_eq!(cluster.produce_value("orders", "new"), 0);
}

#[test]
fn a_cut_off_minority_cannot_serve_a_deleted_topic_even_with_a_restarted_replica() {
    let mut cluster = cluster_with_orders_on(5, &[5, 4, 3]);
    cut_off(&mut cluster, &[5], &[1, 2, 3, 4]);
    assert_eq!(delete_orders(&mut cluster), ErrorCode::NONE);
    cluster.kill(NodeId(4));
    cluster.heal_links();
    cut_off(&mut cluster, &[4, 5], &[1, 2, 3]);
    cluster.restart(NodeId(4));
    cluster.advance_ms(3_000);
    for node in [NodeId(4), NodeId(5)] {
        assert!(cluster.fetch(node, "orders", 0, 0).error_code.is_error());
        assert!(cluster.produce(node, "orders", single_record("lost")).error_code.is_error());
    }
}

#[test]
fn recreating_a_topic_waits_for_no_timer_with_one_node_of_three_down() {
    for replicas in [&[1, 2, 3][..], &[2, 3]] {
        let mut cluster = cluster_with_orders_on(3, replicas);
        cluster.kill(NodeId(3));
        cluster.advance_ms(2_000);
        let started_ms = cluster.now_ms();
        assert_eq!(delete_orders(&mut cluster), ErrorCode::NONE);
        assert_eq!(delete_orders(&mut cluster), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        assert_eq!(create_orders(&mut cluster, 2), ErrorCode::NONE);
        assert!(cluster.now_ms() - started_ms < 100, "{} ms", cluster.now_ms() - started_ms);
    }
}

#[test]
fn removing_a_lost_node_completes_the_deletion_of_its_topic() {
    let mut cluster = cluster_with_orders_on(3, &[3]);
    cluster.kill(NodeId(3));
    assert_eq!(delete_orders(&mut cluster), ErrorCode::REQUEST_TIMED_OUT);
    start_node_removal(&mut cluster, 3).unwrap();
    finish_node_removal(&mut cluster, 3).unwrap();
    assert_eq!(create_orders(&mut cluster, 1), ErrorCode::NONE);
}

#[test]
fn a_new_disk_confirms_a_deletion_only_after_its_readmission() {
    let mut cluster = cluster_with_orders_on(3, &[3]);
    cluster.kill(NodeId(3));
    cluster.wipe_disk(NodeId(3));
    cluster.restart(NodeId(3));
    cluster.wait_for("node 3 registers", |cluster| {
        cluster.node(NodeId(1)).broker.node().image().awaits_readmission(NodeId(3))
    });
    assert_eq!(delete_orders(&mut cluster), ErrorCode::REQUEST_TIMED_OUT);
    cluster.call_controller(NodeId(1), Action::ReadmitBroker { id: NodeId(3) });
    cluster.wait_for("the controller completes the deletion", |cluster| !has_pending_deletion(cluster));
}

#[test]
fn a_cluster_at_the_previous_level_keeps_no_pending_deletion() {
    let mut cluster = TestCluster::start_at_previous_level(3, &Options::default());
    cluster.create_topic("orders", 1, &[]);
    assert_eq!(delete_orders(&mut cluster), ErrorCode::NONE);
    assert!(!has_pending_deletion(&cluster));
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed as kills;
    use chronik_mutants::Mutant;

    kills(Mutant::DeletionIgnoresReplicas, a_deletion_is_pending_while_a_majority_of_the_replicas_is_cut_off);
}
