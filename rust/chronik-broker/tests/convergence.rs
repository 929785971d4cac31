//! Tests that what nodes report converges to the state of the replicas, without client traffic and whichever messages
//! were lost.

use chronik_wire::messages::metadata::MetadataRequest;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::{Options, TestCluster};
use crate::unclean_elections::{KEY, LONG_MS, create_topic};

fn start(nodes: i32, replicas: &[i32]) -> TestCluster {
    let mut cluster = TestCluster::start(nodes, &Options::default());
    create_topic(&mut cluster, replicas);
    cluster.advance_ms(LONG_MS);
    cluster
}

fn leader_and_isr(cluster: &mut TestCluster, node: i32) -> (i32, Vec<i32>) {
    let response =
        cluster.call(NodeId(node), 12, &MetadataRequest { topics: None, ..MetadataRequest::default() });
    let partition = &response.topics[0].partitions[0];
    (partition.leader_id, partition.isr_nodes.clone())
}

#[test]
fn a_missed_step_down_is_corrected() {
    let mut cluster = start(5, &[3, 4, 5]);
    cluster.isolate(NodeId(3));
    cluster.kill(NodeId(4));
    cluster.kill(NodeId(5));
    cluster.advance_ms(LONG_MS);
    cluster.heal_links();
    cluster.advance_ms(LONG_MS);
    for node in 1..=3 {
        assert_eq!(leader_and_isr(&mut cluster, node), (-1, vec![]), "node {node}");
    }
}

#[test]
fn a_node_without_a_vote_receives_the_metadata_that_it_has_missed() {
    let mut cluster = TestCluster::start(7, &Options::default());
    let eighth = NodeId(8);
    cluster.add_node(eighth);
    cluster.advance_ms(LONG_MS);
    assert!(!cluster.node(eighth).host.borrow().is_voting(PartitionKey::META));
    cluster.isolate(eighth);
    cluster.advance_ms(LONG_MS);
    cluster.create_topic("t", 1, &[]);
    cluster.advance_ms(LONG_MS);
    cluster.heal_links();
    cluster.wait_for("the topic", |cluster| cluster.node(eighth).broker.node().image().topic("t").is_some());
}

#[test]
fn a_partition_whose_only_replica_is_closed_or_dead_is_offline() {
    for is_closed in [true, false] {
        let mut cluster = start(3, &[3]);
        if is_closed {
            cluster.node(NodeId(3)).host.borrow_mut().close_replica(KEY);
        } else {
            cluster.kill(NodeId(3));
        }
        cluster.advance_ms(LONG_MS);
        assert_eq!(leader_and_isr(&mut cluster, 1), (-1, vec![]));
    }
}

#[test]
fn a_leader_that_started_after_the_death_of_a_follower_leaves_it_out_of_the_isr() {
    let mut cluster = start(3, &[1, 2, 3]);
    (1..=3).for_each(|node| cluster.kill(NodeId(node)));
    (1..=2).for_each(|node| cluster.restart(NodeId(node)));
    cluster.wait_for("a leader", |cluster| cluster.leader(KEY).is_some());
    assert_eq!(leader_and_isr(&mut cluster, 1).1, [1, 2]);
}

#[test]
fn a_corrupt_replica_is_not_replaced_until_its_leader_proves_a_majority() {
    let mut cluster = start(3, &[1, 2, 3]);
    // The leader hibernates and stays announced, because it does not learn that both followers have stopped.
    cluster.cut_raft_group(KEY);
    for node in [2, 3] {
        cluster.node(NodeId(node)).host.borrow_mut().stop_corrupt_replica(KEY, "injected");
    }
    cluster.advance_ms(20_000);
    let image = cluster.node(NodeId(1)).broker.node().image();
    assert!(image.assignment(KEY).unwrap().target_members().all(|member| member.generation == 0));
}
