//! Tests of ElectLeaders.

use std::pin::pin;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ElectLeadersRequest;
use chronik_wire::messages::elect_leaders::TopicPartitions;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::{Options, TestCluster};

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

fn elect_leaders(
    cluster: &mut TestCluster,
    node: NodeId,
    kind: i8,
    partitions: Option<&[(&str, i32)]>,
) -> Vec<(String, i32, ErrorCode)> {
    let to_topic_partitions = |(topic, partition): &(&str, i32)| TopicPartitions {
        topic: (*topic).to_owned(),
        partitions: vec![*partition],
    };
    let request = ElectLeadersRequest {
        election_type: kind,
        topic_partitions: partitions.map(|partitions| partitions.iter().map(to_topic_partitions).collect()),
        timeout_ms: 5_000,
        ..Default::default()
    };
    let response = cluster.call(node, 2, &request);
    assert_eq!(response.error_code, ErrorCode::NONE);
    let results = response.replica_election_results.into_iter().flat_map(|result| {
        let topic = result.topic;
        result
            .partition_result
            .into_iter()
            .map(move |partition| (topic.clone(), partition.partition_id, partition.error_code))
    });
    results.collect()
}

fn preferred_replica(cluster: &TestCluster, key: PartitionKey) -> NodeId {
    let image = cluster.node(NodeId(1)).broker.node().image();
    image.assignment(key).expect("the partition exists").replicas[0]
}

/// Transfers the leadership of partition 0 away from its preferred replica. Returns the partition's key and
/// the preferred replica.
fn displace_preferred_leader(cluster: &mut TestCluster, topic: &str) -> (PartitionKey, NodeId) {
    let key = cluster.partition_key(topic, 0);
    let preferred = preferred_replica(cluster, key);
    assert_eq!(cluster.leader(key), Some(preferred));
    let other = *cluster.nodes.keys().find(|node| **node != preferred).expect("another node");
    cluster
        .node(preferred)
        .host
        .borrow_mut()
        .transfer_leader(key, other)
        .expect("the preferred replica leads");
    cluster.wait_for("another leader", |cluster| cluster.leader(key) == Some(other));
    (key, preferred)
}

#[test]
fn preferred_election_restores_the_preferred_leader_through_any_node() {
    for node in 1..=3 {
        let mut cluster = TestCluster::start(3, &Options::default());
        cluster.create_topic("t", 1, &[]);
        let (key, preferred) = displace_preferred_leader(&mut cluster, "t");
        let outcome = elect_leaders(&mut cluster, NodeId(node), PREFERRED, Some(&[("t", 0)]));
        assert_eq!(outcome, [("t".to_owned(), 0, ErrorCode::NONE)], "node {node}");
        let known = cluster.node(NodeId(node)).broker.node().with_cluster_view(|view| view.live_leader(key));
        assert_eq!(known.map(|(leader, _)| leader), Some(preferred), "node {node}");
        let again = elect_leaders(&mut cluster, NodeId(node), PREFERRED, Some(&[("t", 0)]));
        assert_eq!(again, [("t".to_owned(), 0, ErrorCode::ELECTION_NOT_NEEDED)]);
    }
}

#[test]
fn preferred_election_is_repeated_after_a_failed_transfer() {
    for node in 1..=3 {
        let mut cluster = TestCluster::start(3, &Options::default());
        cluster.create_topic("t", 1, &[]);
        let (key, preferred) = displace_preferred_leader(&mut cluster, "t");
        cluster.cut_raft_group_at(key, preferred);
        let request = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
        let mut response = pin!(cluster.start_request(NodeId(node), false, 2, &request));
        assert!(cluster.run_for_ms(1_000, response.as_mut()).is_none(), "node {node}");
        cluster.heal_links();
        let response = cluster.run(response).expect("an open connection").expect("a response");
        assert_eq!(response.replica_election_results[0].partition_result[0].error_code, ErrorCode::NONE);
        assert_eq!(cluster.leader(key), Some(preferred), "node {node}");
    }
}

#[test]
fn node_with_full_disk_resigns_leaderships_and_is_ineligible_until_space_is_freed() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[]);
    let full = cluster.leader(PartitionKey::META).expect("a controller");
    let partition = (0..3)
        .find(|index| preferred_replica(&cluster, cluster.partition_key("t", *index)) == full)
        .expect("each node is preferred for one partition");
    let keys = [PartitionKey::META, cluster.partition_key("t", partition)];
    cluster.advance_ms(1_000);
    let disk = cluster.node(full).disk.clone();
    disk.set_quota(Some(disk.used_bytes() + (40 << 20)));
    cluster.wait_for("other leaders", |cluster| {
        keys.iter().all(|key| cluster.leader(*key).is_some_and(|leader| leader != full))
    });
    cluster.create_topic("new", 3, &[]);
    let mut elected = || elect_leaders(&mut cluster, NodeId(2), PREFERRED, Some(&[("t", partition)]))[0].2;
    assert_eq!(elected(), ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
    cluster.advance_ms(1_000);
    disk.set_quota(None);
    cluster.advance_ms(200);
    assert_eq!(
        elect_leaders(&mut cluster, NodeId(2), PREFERRED, Some(&[("t", partition)]))[0].2,
        ErrorCode::NONE
    );
}

#[test]
fn election_for_all_partitions_reports_only_those_that_needed_it() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("quiet", 3, &[]);
    cluster.create_topic("t", 1, &[]);
    assert_eq!(elect_leaders(&mut cluster, NodeId(2), PREFERRED, None), []);
    displace_preferred_leader(&mut cluster, "t");
    let outcome = elect_leaders(&mut cluster, NodeId(2), PREFERRED, None);
    assert_eq!(outcome, [("t".to_owned(), 0, ErrorCode::NONE)]);
}

#[test]
fn impossible_elections_get_kafka_error_codes() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let outcome = elect_leaders(&mut cluster, NodeId(1), PREFERRED, Some(&[("absent", 0), ("t", 4)]));
    assert_eq!(outcome, [("absent".to_owned(), 0, unknown), ("t".to_owned(), 4, unknown)]);
    let outcome = elect_leaders(&mut cluster, NodeId(1), UNCLEAN, Some(&[("t", 0)]));
    assert_eq!(outcome, [("t".to_owned(), 0, ErrorCode::ELECTION_NOT_NEEDED)]);
    let request = ElectLeadersRequest { election_type: 7, ..Default::default() };
    assert_eq!(cluster.call(NodeId(1), 2, &request).error_code, ErrorCode::INVALID_REQUEST);
    let (key, preferred) = displace_preferred_leader(&mut cluster, "t");
    let leader = cluster.leader(key).expect("a leader");
    cluster.kill(preferred);
    cluster.wait_for("the leader to detect the failure", |cluster| {
        !cluster.node(leader).broker.node().with_cluster_view(|view| view.is_alive(preferred))
    });
    let outcome = elect_leaders(&mut cluster, leader, PREFERRED, Some(&[("t", 0)]));
    assert_eq!(outcome, [("t".to_owned(), 0, ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)]);
}
