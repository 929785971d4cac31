//! Tests of CreatePartitions.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::CreatePartitionsRequest;
use chronik_wire::messages::create_partitions::{CreatePartitionsAssignment, CreatePartitionsTopic};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

/// A topic name, the new total number of partitions, and optionally the replicas of each new partition.
type PartitionIncrease<'a> = (&'a str, i32, Option<&'a [&'a [i32]]>);

fn create_partitions(
    cluster: &mut TestCluster,
    node: i32,
    version: i16,
    (name, count, manual_assignments): PartitionIncrease<'_>,
    validate_only: bool,
) -> ErrorCode {
    let assigned = |nodes: &&[i32]| CreatePartitionsAssignment { broker_ids: nodes.to_vec() };
    let topic = CreatePartitionsTopic {
        name: name.to_owned(),
        count,
        assignments: manual_assignments.map(|assignments| assignments.iter().map(assigned).collect()),
    };
    let request = CreatePartitionsRequest { topics: vec![topic], timeout_ms: 5_000, validate_only };
    cluster.call(NodeId(node), version, &request).results[0].error_code
}

#[test]
fn new_partitions_have_leaders_known_to_every_node_and_accept_records() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    for (version, count) in [(0, 2), (1, 3), (2, 4), (3, 5)] {
        assert_eq!(create_partitions(&mut cluster, 2, version, ("t", count, None), false), ErrorCode::NONE);
        let newest = cluster.partition_key("t", count - 1);
        for (node, state) in &cluster.nodes {
            let leader = state.broker.node().with_cluster_view(|view| view.live_leader(newest));
            assert!(leader.is_some(), "node {node} knows the leader when the response arrives");
        }
    }
    let newest = cluster.partition_key("t", 4);
    let leader = cluster.leader(newest).expect("a leader");
    let request = crate::harness::client::produce_request(
        "t",
        4,
        crate::harness::client::single_record("x"),
        -1,
        1_000,
    );
    let response = cluster.call(leader, 9, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}

#[test]
fn manual_replica_assignment_is_used() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    assert_eq!(create_partitions(&mut cluster, 1, 3, ("t", 2, Some(&[&[3, 1, 2]])), false), ErrorCode::NONE);
    let key = cluster.partition_key("t", 1);
    assert_eq!(cluster.leader(key), Some(NodeId(3)), "the first replica leads");
}

#[test]
fn validate_only_reports_the_result_and_changes_nothing() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 2, &[]);
    assert_eq!(create_partitions(&mut cluster, 2, 3, ("t", 3, None), true), ErrorCode::NONE);
    assert_eq!(create_partitions(&mut cluster, 2, 3, ("t", 2, None), true), ErrorCode::INVALID_PARTITIONS);
    let image = cluster.node(NodeId(2)).broker.node().image();
    assert_eq!(image.topic("t").expect("the topic exists").partitions.len(), 2);
}

#[test]
fn invalid_partition_increases_get_kafka_error_codes() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 2, &[]);
    let cases: [(PartitionIncrease<'_>, ErrorCode); 5] = [
        (("absent", 3, None), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (("t", 1, None), ErrorCode::INVALID_PARTITIONS),
        (("t", 4, Some(&[&[1, 2, 3]])), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (("t", 3, Some(&[&[1, 2, 9]])), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (("__consumer_offsets", 99, None), ErrorCode::INVALID_TOPIC_EXCEPTION),
    ];
    for (increase, expected) in cases {
        assert_eq!(create_partitions(&mut cluster, 2, 3, increase, false), expected, "{increase:?}");
    }
}
