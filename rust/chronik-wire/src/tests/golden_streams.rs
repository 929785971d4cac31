//! Tests the messages and records of streams groups against golden bytes from Kafka's own encoder.

use super::golden::assert_encoding;
use crate::error_code::ErrorCode;
use crate::messages::streams_common::*;
use crate::messages::streams_group_records::*;
use crate::messages::*;

fn tasks(subtopology: &str, partition: i32) -> Vec<TaskIds> {
    vec![TaskIds { subtopology_id: subtopology.into(), partitions: vec![partition] }]
}

fn tags() -> Vec<KeyValue> {
    vec![KeyValue { key: "k".into(), value: "v".into() }]
}

fn endpoint() -> Endpoint {
    Endpoint { host: "h".into(), port: 40_000 }
}

fn changelog_topic(topic_configs: Vec<KeyValue>) -> TopicInfo {
    TopicInfo { name: "c".into(), partitions: 3, replication_factor: 2, topic_configs }
}

fn task_offset(offset: i64) -> TaskOffset {
    TaskOffset { subtopology_id: "a".into(), partition: 1, offset }
}

#[test]
fn heartbeat_request_matches_golden_bytes() {
    let subtopology = Subtopology {
        subtopology_id: "s".into(),
        source_topics: vec!["t".into()],
        source_topic_regex: vec!["x".into()],
        state_changelog_topics: vec![changelog_topic(tags())],
        repartition_sink_topics: vec!["w".into()],
        repartition_source_topics: vec![TopicInfo {
            name: "r".into(),
            partitions: 4,
            replication_factor: 5,
            topic_configs: Vec::new(),
        }],
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![0],
            source_topic_regex: vec![1],
            repartition_source_topics: vec![2],
        }],
    };
    let request = StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        member_epoch: 2,
        endpoint_information_epoch: 3,
        instance_id: Some("i".into()),
        rack_id: Some("r".into()),
        rebalance_timeout_ms: 4,
        topology: Some(Topology { epoch: 5, subtopologies: vec![subtopology] }),
        active_tasks: Some(tasks("a", 1)),
        standby_tasks: Some(tasks("b", 2)),
        warmup_tasks: Some(tasks("c", 3)),
        process_id: Some("p".into()),
        user_endpoint: Some(endpoint()),
        client_tags: Some(tags()),
        task_offsets: Some(vec![task_offset(6)]),
        task_end_offsets: Some(vec![task_offset(7)]),
        shutdown_application: true,
    };
    let bytes: &[&[u8]] = &[
        b"\x02g\x02m\0\0\0\x02\0\0\0\x03\x02i\x02r\0\0\0\x04\x01\0\0\0\x05",
        b"\x02\x02s\x02\x02t\x02\x02x\x02\x02c\0\0\0\x03\0\x02\x02\x02k\x02v\0\0\x02\x02w",
        b"\x02\x02r\0\0\0\x04\0\x05\x01\0\x02\x02\0\0\x02\0\x01\x02\0\x02\0\0\0",
        b"\x02\x02a\x02\0\0\0\x01\0\x02\x02b\x02\0\0\0\x02\0\x02\x02c\x02\0\0\0\x03\0",
        b"\x02p\x01\x02h\x9c\x40\0\x02\x02k\x02v\0\x02\x02a\0\0\0\x01\0\0\0\0\0\0\0\x06\0",
        b"\x02\x02a\0\0\0\x01\0\0\0\0\0\0\0\x07\0\x01\0",
    ];
    assert_encoding(&request, 0, bytes);
    let unchanged = StreamsGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "m".into(),
        member_epoch: 2,
        ..Default::default()
    };
    let bytes = b"\x02g\x02m\0\0\0\x02\0\0\0\0\0\0\xff\xff\xff\xff\xff\0\0\0\0\xff\0\0\0\0\0";
    assert_encoding(&unchanged, 0, &[bytes]);
}

#[test]
fn heartbeat_response_matches_golden_bytes() {
    use streams_group_heartbeat::*;
    let partitions = TopicPartition { topic: "t".into(), partitions: vec![1] };
    let response = StreamsGroupHeartbeatResponse {
        throttle_time_ms: 1,
        error_code: ErrorCode::INVALID_REQUEST,
        error_message: Some("e".into()),
        member_id: "m".into(),
        member_epoch: 2,
        heartbeat_interval_ms: 3,
        acceptable_recovery_lag_legacy: 4,
        acceptable_recovery_lag: -1,
        topology_description_required: false,
        task_offset_interval_ms: 5,
        status: Some(vec![Status { status_code: status::ASSIGNMENT_DELAYED, status_detail: "d".into() }]),
        active_tasks: Some(tasks("a", 1)),
        standby_tasks: Some(tasks("b", 2)),
        warmup_tasks: Some(tasks("c", 3)),
        endpoint_information_epoch: 6,
        partitions_by_user_endpoint: Some(vec![EndpointToPartitions {
            user_endpoint: endpoint(),
            active_partitions: vec![partitions],
            standby_partitions: Vec::new(),
        }]),
    };
    let bytes: &[&[u8]] = &[
        b"\0\0\0\x01\0\x2a\x02e\x02m\0\0\0\x02\0\0\0\x03\0\0\0\x04\0\0\0\x05\x02\x05\x02d\0",
        b"\x02\x02a\x02\0\0\0\x01\0\x02\x02b\x02\0\0\0\x02\0\x02\x02c\x02\0\0\0\x03\0",
        b"\0\0\0\x06\x02\x02h\x9c\x40\0\x02\x02t\x02\0\0\0\x01\0\x01\0\0",
    ];
    assert_encoding(&response, 0, bytes);
    let bytes = b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\0";
    assert_encoding(&StreamsGroupHeartbeatResponse::default(), 0, &[bytes]);
}

#[test]
fn describe_request_and_response_match_golden_bytes() {
    use streams_group_describe::*;
    let request = StreamsGroupDescribeRequest {
        group_ids: vec!["g".into()],
        include_authorized_operations: true,
        ..Default::default()
    };
    assert_encoding(&request, 0, &[b"\x02\x02g\x01\0"]);
    let assignment =
        Assignment { active_tasks: tasks("a", 1), standby_tasks: tasks("b", 2), warmup_tasks: tasks("c", 3) };
    let member = Member {
        member_id: "m".into(),
        member_epoch: 2,
        instance_id: Some("i".into()),
        rack_id: Some("r".into()),
        client_id: "c".into(),
        client_host: "h".into(),
        topology_epoch: 5,
        process_id: "p".into(),
        user_endpoint: Some(Endpoint { port: 1, ..endpoint() }),
        task_offsets: vec![task_offset(6)],
        assignment,
        is_classic: true,
        ..Default::default()
    };
    let subtopology = DescribedSubtopology {
        subtopology_id: "s".into(),
        source_topics: vec!["t".into()],
        repartition_sink_topics: vec!["w".into()],
        state_changelog_topics: vec![changelog_topic(Vec::new())],
        repartition_source_topics: Vec::new(),
    };
    let group = DescribedGroup {
        error_code: ErrorCode::GROUP_ID_NOT_FOUND,
        error_message: Some("e".into()),
        group_id: "g".into(),
        group_state: "s".into(),
        group_epoch: 2,
        assignment_epoch: 3,
        topology: Some(DescribedTopology { epoch: 5, subtopologies: Some(vec![subtopology]) }),
        members: vec![member],
        authorized_operations: 7,
        ..Default::default()
    };
    let bytes: &[&[u8]] = &[
        b"\0\0\0\x01\x02\0\x45\x02e\x02g\x02s\0\0\0\x02\0\0\0\x03\x01\0\0\0\x05\x02\x02s\x02\x02t",
        b"\x02\x02w\x02\x02c\0\0\0\x03\0\x02\x01\0\x01\0\0\x02\x02m\0\0\0\x02\x02i\x02r\x02c\x02h",
        b"\0\0\0\x05\x02p\x01\x02h\0\x01\0\x01\x02\x02a\0\0\0\x01\0\0\0\0\0\0\0\x06\0\x01",
        b"\x02\x02a\x02\0\0\0\x01\0\x02\x02b\x02\0\0\0\x02\0\x02\x02c\x02\0\0\0\x03\0\0",
        b"\x01\x01\x01\0\x01\0\0\0\0\x07\0\0",
    ];
    assert_encoding(&StreamsGroupDescribeResponse { throttle_time_ms: 1, groups: vec![group] }, 0, bytes);
}

#[test]
fn group_records_match_golden_bytes() {
    let epoch = StreamsGroupMetadataValue { epoch: 2, metadata_hash: 3, ..Default::default() };
    assert_encoding(&epoch, 0, &[b"\0\0\0\x02\0\0\0\0\0\0\0\x03\0"]);
    let validated = StreamsGroupMetadataValue {
        validated_topology_epoch: 4,
        last_assignment_configs: Some(tags()),
        ..epoch
    };
    assert_encoding(
        &validated,
        0,
        &[b"\0\0\0\x02\0\0\0\0\0\0\0\x03\x02\0\x04\0\0\0\x04\x01\x06\x02\x02k\x02v\0"],
    );
    let target = StreamsGroupTargetAssignmentMetadataValue { assignment_epoch: 2, assignment_timestamp: 3 };
    assert_encoding(&target, 0, &[b"\0\0\0\x02\x01\0\x08\0\0\0\0\0\0\0\x03"]);
    let topology = Topology {
        epoch: 5,
        subtopologies: vec![Subtopology {
            subtopology_id: "s".into(),
            source_topics: vec!["t".into()],
            state_changelog_topics: vec![changelog_topic(tags())],
            repartition_sink_topics: vec!["w".into()],
            copartition_groups: vec![CopartitionGroup { source_topics: vec![0], ..Default::default() }],
            ..Default::default()
        }],
    };
    let bytes: &[&[u8]] = &[
        b"\0\0\0\x05\x02\x02s\x02\x02t\x01\x02\x02c\0\0\0\x03\0\x02\x02\x02k\x02v\0\0",
        b"\x02\x02w\x01\x02\x02\0\0\x01\x01\0\0\0",
    ];
    assert_encoding(&topology, 0, bytes);
}

#[test]
fn member_records_match_golden_bytes() {
    let member = StreamsGroupMemberMetadataValue {
        instance_id: None,
        rack_id: Some("r".into()),
        client_id: "c".into(),
        client_host: "h".into(),
        rebalance_timeout_ms: 4,
        topology_epoch: 5,
        process_id: "p".into(),
        user_endpoint: Some(endpoint()),
        client_tags: tags(),
    };
    let bytes = b"\0\x02r\x02c\x02h\0\0\0\x04\0\0\0\x05\x02p\x01\x02h\x9c\x40\0\x02\x02k\x02v\0\0";
    assert_encoding(&member, 0, &[bytes]);
    let target = StreamsGroupTargetAssignmentMemberValue {
        active_tasks: tasks("a", 1),
        standby_tasks: tasks("b", 2),
        warmup_tasks: tasks("c", 3),
    };
    let bytes = b"\x02\x02a\x02\0\0\0\x01\0\x02\x02b\x02\0\0\0\x02\0\x02\x02c\x02\0\0\0\x03\0\0";
    assert_encoding(&target, 0, &[bytes]);
    let owned = |subtopology: &str, partition, assignment_epochs| {
        vec![OwnedTaskIds {
            subtopology_id: subtopology.into(),
            partitions: vec![partition],
            assignment_epochs,
        }]
    };
    let current = StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: 2,
        previous_member_epoch: 1,
        state: 2,
        active_tasks: owned("a", 1, Some(vec![7])),
        standby_tasks: owned("b", 2, None),
        active_tasks_pending_revocation: owned("c", 3, Some(vec![8])),
        ..Default::default()
    };
    let bytes: &[&[u8]] = &[
        b"\0\0\0\x02\0\0\0\x01\x02\x02\x02a\x02\0\0\0\x01\x01\0\x05\x02\0\0\0\x07",
        b"\x02\x02b\x02\0\0\0\x02\x01\0\x01\0\x01\x02\x02c\x02\0\0\0\x03\x01\0\x05\x02\0\0\0\x08\x01\x01\0",
    ];
    assert_encoding(&current, 0, bytes);
}
