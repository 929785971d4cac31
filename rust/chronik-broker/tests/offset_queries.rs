//! Questions about offsets that have no answer, or none yet in the version they come in.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use chronik_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

#[test]
fn an_epoch_in_which_nobody_led_has_no_end() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.send("t", "v");
    let mut end_of = |leader_epoch| {
        let partitions =
            vec![OffsetForLeaderPartition { leader_epoch, ..OffsetForLeaderPartition::default() }];
        let topics = vec![OffsetForLeaderTopic { topic: "t".to_owned(), partitions }];
        let request = OffsetForLeaderEpochRequest { topics, ..OffsetForLeaderEpochRequest::default() };
        let found = cluster.call(NodeId(1), 4, &request).topics[0].partitions[0].clone();
        assert_eq!(found.error_code, ErrorCode::NONE);
        (found.leader_epoch, found.end_offset)
    };
    let now =
        (0..10).map(&mut end_of).find(|(_, end)| *end == 1).expect("the record's epoch ends behind it").0;
    assert_eq!(end_of(now + 100), (-1, -1));
}

#[test]
fn a_special_timestamp_is_known_from_its_version_on() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    for (timestamp, known_since) in [(-1, 1), (-2, 1), (-3, 7), (-4, 8), (-5, 9), (-6, 11), (-7, i16::MAX)] {
        for version in 1..=11 {
            let partitions = vec![ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() }];
            let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions }];
            let request = ListOffsetsRequest { topics, ..ListOffsetsRequest::default() };
            let found = cluster.call(NodeId(1), version, &request).topics[0].partitions[0].error_code;
            let expected =
                if version < known_since { ErrorCode::UNSUPPORTED_VERSION } else { ErrorCode::NONE };
            assert_eq!(found, expected, "timestamp {timestamp} in version {version}");
        }
    }
}
