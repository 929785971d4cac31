//! Tests of DeleteRecords.

use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::DeleteRecordsRequest;
use chronik_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

fn delete_records_request(topic: &str, partition: i32, offset: i64) -> DeleteRecordsRequest {
    let partitions = vec![DeleteRecordsPartition { partition_index: partition, offset }];
    let topics = vec![DeleteRecordsTopic { name: topic.to_owned(), partitions }];
    DeleteRecordsRequest { topics, timeout_ms: 1_000 }
}

fn delete_records(
    cluster: &mut TestCluster,
    node: NodeId,
    topic: &str,
    partition: i32,
    offset: i64,
) -> (ErrorCode, i64) {
    let response = cluster.call(node, 2, &delete_records_request(topic, partition, offset));
    let result = &response.topics[0].partitions[0];
    (result.error_code, result.low_watermark)
}

fn cluster_with_records(records: usize) -> (TestCluster, NodeId, NodeId) {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    for record in 0..records {
        cluster.produce_value("t", &record.to_string());
    }
    let key = cluster.partition_key("t", 0);
    let leader = cluster.leader(key).expect("a leader");
    let follower = *cluster.nodes.keys().find(|node| **node != leader).expect("a follower");
    (cluster, leader, follower)
}

#[test]
fn delete_records_advances_the_log_start_offset_at_every_replica() {
    let (mut cluster, leader, follower) = cluster_with_records(5);
    assert_eq!(delete_records(&mut cluster, leader, "t", 0, 3), (ErrorCode::NONE, 3));
    assert_eq!(cluster.list_offset(leader, "t", -2), (ErrorCode::NONE, 3));
    assert_eq!(cluster.list_offset(follower, "t", -2), (ErrorCode::NONE, 3), "the follower is not stale");
    assert_eq!(cluster.fetch(follower, "t", 2, 0).error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(
        delete_records(&mut cluster, leader, "t", 0, 1),
        (ErrorCode::NONE, 3),
        "the log start never moves back"
    );
    assert_eq!(
        delete_records(&mut cluster, leader, "t", 0, -1),
        (ErrorCode::NONE, 5),
        "-1 is the high watermark"
    );
    assert_eq!(cluster.list_offset(leader, "t", -1), (ErrorCode::NONE, 5));
}

#[test]
fn timestamp_lookup_skips_the_deleted_records_of_a_batch() {
    let (mut cluster, leader, _) = cluster_with_records(0);
    for times in [&[1_000, 1_030, 1_010][..], &[1_005, 1_020]] {
        let batch = times.iter().fold(BatchBuilder::new(), |batch, time| batch.record(*time, None, None));
        assert_eq!(cluster.produce(leader, "t", batch).error_code, ErrorCode::NONE);
    }
    assert_eq!(cluster.list_offset(leader, "t", 1_015), (ErrorCode::NONE, 1));
    assert_eq!(delete_records(&mut cluster, leader, "t", 0, 2), (ErrorCode::NONE, 2));
    assert_eq!(cluster.list_offset(leader, "t", 1_015), (ErrorCode::NONE, 4), "1,030 was deleted");
    assert_eq!(cluster.list_offset(leader, "t", 1_000), (ErrorCode::NONE, 2));
    assert_eq!(cluster.list_offset(leader, "t", 1_025), (ErrorCode::NONE, -1));
}

#[test]
fn zero_timeout_still_returns_the_new_low_watermark() {
    let (mut cluster, leader, _) = cluster_with_records(3);
    let response =
        cluster.call(leader, 2, &DeleteRecordsRequest { timeout_ms: 0, ..delete_records_request("t", 0, 2) });
    let result = &response.topics[0].partitions[0];
    assert_eq!((result.error_code, result.low_watermark), (ErrorCode::NONE, 2));
}

#[test]
fn invalid_requests_get_kafka_error_codes() {
    let (mut cluster, leader, follower) = cluster_with_records(2);
    cluster.create_topic("compacted", 1, &[("cleanup.policy", "compact")]);
    let key = cluster.partition_key("compacted", 0);
    let other = cluster.leader(key).expect("a leader");
    assert_eq!(delete_records(&mut cluster, leader, "t", 0, 3), (ErrorCode::OFFSET_OUT_OF_RANGE, -1));
    assert_eq!(delete_records(&mut cluster, leader, "t", 0, -2), (ErrorCode::OFFSET_OUT_OF_RANGE, -1));
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(delete_records(&mut cluster, leader, "t", 9, 0), (unknown, -1));
    assert_eq!(delete_records(&mut cluster, leader, "absent", 0, 0), (unknown, -1));
    assert_eq!(delete_records(&mut cluster, follower, "t", 0, 1), (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1));
    assert_eq!(delete_records(&mut cluster, other, "compacted", 0, -1), (ErrorCode::POLICY_VIOLATION, -1));
    assert_eq!(cluster.list_offset(leader, "t", -2), (ErrorCode::NONE, 0), "nothing was deleted");
}

#[test]
fn pinned_address_forwards_delete_records_to_the_leader() {
    let (mut cluster, _, follower) = cluster_with_records(3);
    let pending = cluster.start_request(follower, true, 2, &delete_records_request("t", 0, 2));
    let response = cluster.run(pending).expect("the connection stays open").expect("a response");
    let result = &response.topics[0].partitions[0];
    assert_eq!((result.error_code, result.low_watermark), (ErrorCode::NONE, 2));
}

#[test]
fn without_a_majority_nothing_is_reported_as_deleted() {
    let (mut cluster, leader, _) = cluster_with_records(2);
    cluster.isolate(leader);
    let (code, low) = delete_records(&mut cluster, leader, "t", 0, 1);
    assert!([ErrorCode::REQUEST_TIMED_OUT, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&code), "{code}");
    assert_eq!(low, -1);
}
