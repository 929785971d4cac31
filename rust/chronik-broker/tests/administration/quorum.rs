//! Tests of DescribeQuorum and UnregisterBroker.

use chronik_metadata::Action;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_quorum::{PartitionRequest, TopicRequest};
use chronik_wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse, UnregisterBrokerRequest};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::{Options, TestCluster};

fn describe_quorum(cluster: &mut TestCluster, node: i32, topic: &str) -> DescribeQuorumResponse {
    let partitions = vec![PartitionRequest { partition_index: 0 }];
    let topics = vec![TopicRequest { topic_name: topic.to_owned(), partitions }];
    cluster.call(NodeId(node), 2, &DescribeQuorumRequest { topics })
}

#[test]
fn every_node_returns_the_leaders_view_of_the_quorum() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let leader = cluster.leader(PartitionKey::META).expect("a leader");
    let end = cluster.node(leader).host.borrow().view(PartitionKey::META).expect("hosted").high_watermark;
    for node in 1..=3 {
        let response = describe_quorum(&mut cluster, node, "__cluster_metadata");
        assert_eq!((response.error_code, response.nodes.len()), (ErrorCode::NONE, 3));
        let partition = &response.topics[0].partitions[0];
        assert_eq!((partition.error_code, partition.leader_id), (ErrorCode::NONE, leader.0));
        assert!(partition.leader_epoch > 0 && partition.high_watermark >= end.0, "{partition:?}");
        let voters: Vec<i32> = partition.current_voters.iter().map(|voter| voter.replica_id).collect();
        assert_eq!((voters, partition.observers.len()), (vec![1, 2, 3], 0));
        for voter in &partition.current_voters {
            assert!(voter.log_end_offset >= end.0 && voter.last_fetch_timestamp > 0, "{voter:?}");
            assert!(voter.replica_directory_id.0 != 0);
        }
    }
}

#[test]
fn isolated_voter_is_reported_as_lagging() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let leader = cluster.leader(PartitionKey::META).expect("a leader");
    let isolated = *cluster.nodes.keys().find(|node| **node != leader).expect("another node");
    cluster.isolate(isolated);
    let broker = cluster.node(leader).broker.clone();
    let deadline_ms = cluster.now_ms() + 5_000;
    let action = Action::AllocateProducerIds { broker: leader };
    cluster
        .run(async move { broker.call_controller(action, deadline_ms).await })
        .expect("a majority is left");
    let response = describe_quorum(&mut cluster, leader.0, "__cluster_metadata");
    let voters = &response.topics[0].partitions[0].current_voters;
    let voter_state = |node: NodeId| voters.iter().find(|voter| voter.replica_id == node.0).expect("a voter");
    assert!(voter_state(isolated).log_end_offset < voter_state(leader).log_end_offset, "{voters:?}");
    assert!(
        voter_state(isolated).last_caught_up_timestamp < voter_state(leader).last_caught_up_timestamp,
        "{voters:?}"
    );
}

#[test]
fn a_node_that_is_distant_from_the_controller_describes_the_quorum() {
    let mut cluster = TestCluster::start(3, &Options { embedded_timeouts: true, ..Options::default() });
    let leader = cluster.leader(PartitionKey::META).expect("a leader");
    let distant = *cluster.nodes.keys().find(|node| **node != leader).expect("another node");
    cluster.slow_link_gradually([leader, distant], 2_400);
    let response = describe_quorum(&mut cluster, distant.0, "__cluster_metadata");
    assert_eq!(response.error_code, ErrorCode::NONE);
    assert_eq!(response.topics[0].partitions[0].leader_id, leader.0);
}

#[test]
fn describe_quorum_is_retried_at_the_next_controller() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let leader = cluster.leader(PartitionKey::META).expect("a leader");
    let other = *cluster.nodes.keys().find(|node| **node != leader).expect("another node");
    cluster.isolate(leader);
    let response = describe_quorum(&mut cluster, other.0, "__cluster_metadata");
    assert_eq!(response.error_code, ErrorCode::NONE);
    assert_ne!(response.topics[0].partitions[0].leader_id, leader.0);
}

#[test]
fn an_isolated_node_fails_describe_quorum_before_the_timeout_of_the_read_gate() {
    let mut cluster = TestCluster::start(3, &Options { embedded_timeouts: true, ..Options::default() });
    let leader = cluster.leader(PartitionKey::META).expect("a leader");
    let isolated = *cluster.nodes.keys().find(|node| **node != leader).expect("another node");
    cluster.isolate(isolated);
    let deadline_ms = cluster.now_ms() + cluster.node(isolated).broker.node().config.gate_cap_ms;
    let response = describe_quorum(&mut cluster, isolated.0, "__cluster_metadata");
    assert_eq!(response.error_code, ErrorCode::REQUEST_TIMED_OUT);
    assert!(cluster.now_ms() < deadline_ms);
}

#[test]
fn describe_quorum_rejects_topics_other_than_cluster_metadata() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let response = describe_quorum(&mut cluster, 1, "t");
    let partition = &response.topics[0].partitions[0];
    assert_eq!(
        (response.error_code, partition.error_code),
        (ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    );
}

#[test]
fn unregister_rejects_a_broker_with_replicas_and_an_unknown_broker() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let mut unregister = |node: i32| {
        let response = cluster.call(NodeId(1), 0, &UnregisterBrokerRequest { broker_id: node });
        response.error_code
    };
    assert_eq!(unregister(3), ErrorCode::INVALID_REQUEST, "node 3 hosts a replica");
    assert_eq!(unregister(7), ErrorCode::BROKER_ID_NOT_REGISTERED);
}
