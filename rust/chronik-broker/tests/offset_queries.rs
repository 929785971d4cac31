//! Tests of offset queries that have no result: OffsetForLeaderEpoch for an unknown epoch or at a node that is
//! cut off, and ListOffsets with a special timestamp that the request's version does not support.

use chronik_broker::limits::GATE_WAIT_MS_MIN;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use chronik_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

#[test]
fn future_leader_epoch_has_no_end_offset() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.produce_value("t", "v");
    let mut end_of = |leader_epoch| {
        let partitions =
            vec![OffsetForLeaderPartition { leader_epoch, ..OffsetForLeaderPartition::default() }];
        let topics = vec![OffsetForLeaderTopic { topic: "t".to_owned(), partitions }];
        let request = OffsetForLeaderEpochRequest { topics, ..OffsetForLeaderEpochRequest::default() };
        let found = cluster.call(NodeId(1), 4, &request).topics[0].partitions[0].clone();
        assert_eq!(found.error_code, ErrorCode::NONE);
        (found.leader_epoch, found.end_offset)
    };
    let current_epoch =
        (0..10).map(&mut end_of).find(|(_, end)| *end == 1).expect("an epoch that ends after the record").0;
    assert_eq!(end_of(current_epoch + 100), (-1, -1));
}

/// kafka-python does not fetch a partition while it waits for this response.
#[test]
fn a_node_that_is_cut_off_promptly_fails_a_validation_that_is_meant_for_the_leader() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.isolate(NodeId(2));
    cluster.advance_ms(3_000);
    let requested =
        OffsetForLeaderPartition { current_leader_epoch: 1, leader_epoch: 1, ..Default::default() };
    let topics = vec![OffsetForLeaderTopic { topic: "t".to_owned(), partitions: vec![requested] }];
    let started_ms = cluster.now_ms();
    let response = cluster.call(NodeId(2), 4, &OffsetForLeaderEpochRequest { topics, ..Default::default() });
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert!(cluster.now_ms() - started_ms < 2 * GATE_WAIT_MS_MIN);
}

#[test]
fn special_timestamps_require_their_minimum_list_offsets_version() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    for (timestamp, min_version) in [(-1, 1), (-2, 1), (-3, 7), (-4, 8), (-5, 9), (-6, 11), (-7, i16::MAX)] {
        for version in 1..=11 {
            let partitions = vec![ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() }];
            let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions }];
            let request = ListOffsetsRequest { topics, ..ListOffsetsRequest::default() };
            let found = cluster.call(NodeId(1), version, &request).topics[0].partitions[0].error_code;
            let expected =
                if version < min_version { ErrorCode::UNSUPPORTED_VERSION } else { ErrorCode::NONE };
            assert_eq!(found, expected, "timestamp {timestamp} in version {version}");
        }
    }
}
