//! Tests for streams groups (KIP-1071): creating internal topics before tasks are assigned, moving tasks
//! between members, leaving and request validation.

use chronik_wire::messages::streams_common::{
    CopartitionGroup, Endpoint, KeyValue, Subtopology, TaskIds, TopicInfo, Topology,
};
use chronik_wire::messages::streams_group_heartbeat::status;

use super::*;

/// Tasks as `(subtopology id, partition)` pairs.
pub(super) type TaskList = Vec<(String, i32)>;

pub(super) fn internal_topic(name: &str, partitions: i32) -> TopicInfo {
    let topic_configs = vec![KeyValue { key: "cleanup.policy".into(), value: "compact".into() }];
    TopicInfo { name: name.into(), partitions, replication_factor: 0, topic_configs }
}

/// Returns a stateful topology. Subtopology `0` reads `t` (4 partitions) and writes the repartition topic
/// `r`. Subtopology `1` reads `r` and has the changelog topic `c`.
pub(super) fn stateful_topology() -> Topology {
    let first = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["t".into()],
        repartition_sink_topics: vec!["r".into()],
        ..Default::default()
    };
    let second = Subtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: vec![internal_topic("r", 0)],
        state_changelog_topics: vec![internal_topic("c", 0)],
        ..Default::default()
    };
    Topology { epoch: 0, subtopologies: vec![first, second] }
}

/// Returns a stateless topology with one subtopology that reads `topics`.
fn stateless_topology(topics: &[&str]) -> Topology {
    let source_topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
    let subtopology = Subtopology { subtopology_id: "0".into(), source_topics, ..Default::default() };
    Topology { epoch: 0, subtopologies: vec![subtopology] }
}

pub(super) fn join_heartbeat_request(id: &str, topology: Topology) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: id.into(),
        rebalance_timeout_ms: 60_000,
        topology: Some(topology),
        active_tasks: Some(vec![]),
        standby_tasks: Some(vec![]),
        warmup_tasks: Some(vec![]),
        process_id: Some(format!("process of {id}")),
        ..Default::default()
    }
}

pub(super) fn heartbeat_request(id: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: id.into(),
        member_epoch: epoch,
        ..Default::default()
    }
}

fn heartbeat_request_with_tasks(id: &str, epoch: i32, active: &[TaskIds]) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        active_tasks: Some(active.to_vec()),
        standby_tasks: Some(vec![]),
        warmup_tasks: Some(vec![]),
        ..heartbeat_request(id, epoch)
    }
}

pub(super) fn flatten_tasks(tasks: Option<&Vec<TaskIds>>) -> TaskList {
    let lists = tasks.into_iter().flatten();
    lists
        .flat_map(|list| list.partitions.iter().map(|partition| (list.subtopology_id.clone(), *partition)))
        .collect()
}

fn task_range(subtopology_id: &str, partitions: std::ops::Range<i32>) -> TaskList {
    partitions.map(|partition| (subtopology_id.to_owned(), partition)).collect()
}

fn status_codes(response: &StreamsGroupHeartbeatResponse) -> Vec<i8> {
    response.status.iter().flatten().map(|status| status.status_code).collect()
}

/// Builds a configuration without assignment delays and with the given static broker settings. If
/// `with_internal_topics` is true, the internal topics of `stateful_topology` already exist.
pub(super) fn streams_config(static_configs: &[(&str, &str)], with_internal_topics: bool) -> GroupsConfig {
    let mut all = vec![
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.assignment.interval.ms", "0"),
        ("group.streams.min.session.timeout.ms", "1"),
    ];
    all.extend(static_configs);
    let mut config = config_with_test_topics(&all);
    if with_internal_topics {
        config.topics = image_with_topics(&[("t", 1, 4), ("u", 2, 2), ("r", 3, 4), ("c", 4, 4)]);
    }
    config
}

impl TestBroker {
    fn call_streams_heartbeat(
        &mut self,
        request: StreamsGroupHeartbeatRequest,
        creation_errors: Option<&str>,
    ) -> (StreamsGroupHeartbeatResponse, Option<Vec<TopicInfo>>) {
        let creation_errors = creation_errors.map(str::to_owned);
        match self.call(GroupCall::StreamsHeartbeat { request, creation_errors }, 0) {
            GroupReply::StreamsHeartbeat { response, topics_to_create } => (response, topics_to_create),
            other => panic!("{other:?}"),
        }
    }

    /// Sends a heartbeat that must succeed. If the coordinator asks for topics to be created, checks that it
    /// wrote nothing and repeats the heartbeat, as the handler does, but without creating any topic.
    pub(super) fn streams_heartbeat(
        &mut self,
        request: StreamsGroupHeartbeatRequest,
    ) -> StreamsGroupHeartbeatResponse {
        let before = self.batches;
        let (mut response, topics_to_create) = self.call_streams_heartbeat(request.clone(), None);
        if topics_to_create.is_some() {
            assert_eq!((self.batches, &response), (before, &StreamsGroupHeartbeatResponse::default()));
            response = self.call_streams_heartbeat(request, Some("")).0;
        }
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        response
    }

    fn streams_heartbeat_error(&mut self, request: StreamsGroupHeartbeatRequest) -> ErrorCode {
        let before = self.batches;
        let (response, topics_to_create) = self.call_streams_heartbeat(request, None);
        assert_eq!((self.batches, topics_to_create), (before, None), "a rejected heartbeat changes nothing");
        assert!(response.error_message.is_some(), "{response:?}");
        response.error_code
    }

    fn describe_streams_group(&mut self) -> streams_group_describe::DescribedGroup {
        match self.call(GroupCall::StreamsDescribe { group_id: GROUP.to_owned() }, 0) {
            GroupReply::StreamsDescribe(described) => described,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn tasks_are_assigned_only_after_internal_topics_exist() {
    let mut broker = TestBroker::with_config(streams_config(&[], false));
    let (response, topics_to_create) =
        broker.call_streams_heartbeat(join_heartbeat_request("a", stateful_topology()), None);
    assert_eq!(response, StreamsGroupHeartbeatResponse::default());
    assert_eq!(topics_to_create, Some(vec![internal_topic("c", 4), internal_topic("r", 4)]));
    assert_eq!(
        (broker.batches, broker.log.group(GROUP)),
        (0, None),
        "nothing is written before topic creation is attempted"
    );
    // Topic creation fails. The member receives the error in its status and gets no tasks.
    let (response, topics_to_create) =
        broker.call_streams_heartbeat(join_heartbeat_request("a", stateful_topology()), Some("c: no room"));
    assert_eq!((status_codes(&response), topics_to_create), (vec![status::MISSING_INTERNAL_TOPICS], None));
    let detail = &response.status.as_ref().unwrap()[0].status_detail;
    assert_eq!(detail, "Internal topics are missing: c, r; c: no room");
    assert_eq!((response.member_epoch, flatten_tasks(response.active_tasks.as_ref())), (2, vec![]));
    assert_eq!(broker.describe_streams_group().group_state, "NotReady");
    // The topics now exist, and the next heartbeat detects them.
    broker.configure(streams_config(&[], true));
    let response = broker.streams_heartbeat(heartbeat_request("a", 2));
    assert_eq!((status_codes(&response), response.member_epoch), (vec![], 3));
    let all = [task_range("0", 0..4), task_range("1", 0..4)].concat();
    assert_eq!(flatten_tasks(response.active_tasks.as_ref()), all);
    assert_eq!(response.heartbeat_interval_ms, 5_000);
    let batches = broker.batches;
    let response = broker.streams_heartbeat(heartbeat_request("a", 3));
    assert_eq!((response.active_tasks, broker.batches), (None, batches), "nothing has changed");
    let described = broker.describe_streams_group();
    assert_eq!(
        (described.group_state.as_str(), described.group_epoch, described.assignment_epoch),
        ("Stable", 3, 3)
    );
    let subtopologies = described.topology.unwrap().subtopologies.unwrap();
    assert_eq!(
        subtopologies[1].state_changelog_topics,
        [internal_topic("c", 4)],
        "described with its computed partition count"
    );
    let member = &described.members[0];
    assert_eq!(
        (member.process_id.as_str(), flatten_tasks(Some(&member.assignment.active_tasks))),
        ("process of a", all)
    );
    assert_eq!(member.assignment, member.target_assignment);
}

#[test]
fn missing_or_mispartitioned_source_topics_are_reported_in_status() {
    let mut broker = TestBroker::with_config(streams_config(&[], false));
    let response = broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t", "z"])));
    assert_eq!(status_codes(&response), [status::MISSING_SOURCE_TOPICS]);
    let detail = &response.status.as_ref().unwrap()[0].status_detail;
    assert_eq!(detail, "Source topics z are missing.");
    let mut new_config = streams_config(&[], false);
    new_config.topics = image_with_topics(&[("t", 1, 4), ("z", 9, 6)]);
    broker.configure(new_config.clone());
    let response = broker.streams_heartbeat(heartbeat_request("a", response.member_epoch));
    assert_eq!(
        (status_codes(&response), flatten_tasks(response.active_tasks.as_ref())),
        (vec![], task_range("0", 0..6))
    );
    // A source topic is deleted, so the member is left without tasks.
    new_config.topics = image_with_topics(&[("t", 1, 4)]);
    broker.configure(new_config);
    let response = broker.streams_heartbeat(heartbeat_request("a", response.member_epoch));
    assert_eq!(status_codes(&response), [status::MISSING_SOURCE_TOPICS]);
    assert_eq!(flatten_tasks(response.active_tasks.as_ref()), []);

    let mut broker = TestBroker::with_config(streams_config(&[], false));
    let mut copartitioned = stateless_topology(&["t", "u"]);
    copartitioned.subtopologies[0].copartition_groups =
        vec![CopartitionGroup { source_topics: vec![0, 1], ..Default::default() }];
    let response = broker.streams_heartbeat(join_heartbeat_request("a", copartitioned));
    assert_eq!(status_codes(&response), [status::INCORRECTLY_PARTITIONED_TOPICS], "4 and 2 partitions");
}

#[test]
fn task_moves_only_after_previous_owner_revokes_it() {
    let mut broker = TestBroker::with_config(streams_config(&[], true));
    let first = broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    assert_eq!(flatten_tasks(first.active_tasks.as_ref()), task_range("0", 0..4));
    let second = broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    assert_eq!(
        (second.member_epoch, flatten_tasks(second.active_tasks.as_ref())),
        (3, vec![]),
        "a still owns all tasks"
    );
    let revoking = broker.streams_heartbeat(heartbeat_request_with_tasks(
        "a",
        first.member_epoch,
        first.active_tasks.as_ref().unwrap(),
    ));
    let kept = revoking.active_tasks.clone().expect("a must revoke two tasks");
    assert_eq!((revoking.member_epoch, flatten_tasks(Some(&kept)).len()), (first.member_epoch, 2));
    let waiting = broker.streams_heartbeat(heartbeat_request("b", 3));
    assert_eq!(waiting.active_tasks, None, "a has not revoked the tasks yet");
    assert_eq!(broker.describe_streams_group().group_state, "Reconciling");
    let revoked = broker.streams_heartbeat(heartbeat_request_with_tasks("a", revoking.member_epoch, &kept));
    assert_eq!((revoked.member_epoch, revoked.active_tasks), (3, None));
    let reassigned = broker.streams_heartbeat(heartbeat_request("b", 3));
    let mut all = [flatten_tasks(Some(&kept)), flatten_tasks(reassigned.active_tasks.as_ref())].concat();
    all.sort();
    assert_eq!(all, task_range("0", 0..4));
    assert_eq!(broker.describe_streams_group().group_state, "Stable");
}

#[test]
fn member_is_removed_on_revocation_or_session_timeout() {
    let mut broker =
        TestBroker::with_config(streams_config(&[("group.streams.session.timeout.ms", "60000")], true));
    let short = StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 1_000,
        ..join_heartbeat_request("a", stateless_topology(&["t"]))
    };
    let first = broker.streams_heartbeat(short);
    broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    broker.streams_heartbeat(heartbeat_request_with_tasks(
        "a",
        first.member_epoch,
        first.active_tasks.as_ref().unwrap(),
    ));
    broker.advance_clock(1_000);
    assert_eq!(
        broker.streams_heartbeat_error(heartbeat_request("a", first.member_epoch)),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
    let response = broker.streams_heartbeat(heartbeat_request("b", 3));
    assert_eq!(flatten_tasks(response.active_tasks.as_ref()), task_range("0", 0..4));
    broker.advance_clock(60_000);
    assert_eq!(
        broker.streams_heartbeat_error(heartbeat_request("b", 4)),
        ErrorCode::UNKNOWN_MEMBER_ID,
        "the session expired"
    );
    assert_eq!(broker.describe_streams_group().group_state, "Empty");
}

#[test]
fn first_assignment_waits_for_initial_rebalance_delay() {
    let mut broker = TestBroker::with_config(streams_config(
        &[("group.streams.initial.rebalance.delay.ms", "3000")],
        true,
    ));
    let first = broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    assert_eq!((status_codes(&first), first.member_epoch), (vec![status::ASSIGNMENT_DELAYED], 1));
    assert_eq!(flatten_tasks(first.active_tasks.as_ref()), []);
    let second = broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    assert_eq!(status_codes(&second), [status::ASSIGNMENT_DELAYED]);
    broker.advance_clock(2_999);
    assert_eq!(
        status_codes(&broker.streams_heartbeat(heartbeat_request("a", 1))),
        [status::ASSIGNMENT_DELAYED]
    );
    broker.advance_clock(1);
    let mut all = TaskList::new();
    for id in ["a", "b"] {
        let response = broker.streams_heartbeat(heartbeat_request(id, 1));
        assert_eq!(
            (status_codes(&response), flatten_tasks(response.active_tasks.as_ref()).len()),
            (vec![], 2)
        );
        all.extend(flatten_tasks(response.active_tasks.as_ref()));
    }
    all.sort();
    assert_eq!(all, task_range("0", 0..4), "the first assignment covers all tasks");
}

#[test]
fn reassignment_waits_for_assignment_interval() {
    let mut broker =
        TestBroker::with_config(streams_config(&[("group.streams.assignment.interval.ms", "1000")], true));
    broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    let second = broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    assert_eq!((status_codes(&second), second.member_epoch), (vec![status::ASSIGNMENT_DELAYED], 2));
    broker.advance_clock(1_000);
    assert_eq!(
        (
            status_codes(&broker.streams_heartbeat(heartbeat_request("b", 2))),
            broker.describe_streams_group().assignment_epoch
        ),
        (vec![], 3)
    );
}

#[test]
fn standby_tasks_are_assigned_to_other_processes() {
    let mut broker =
        TestBroker::with_config(streams_config(&[("group.streams.num.standby.replicas", "1")], true));
    let mut first = broker.streams_heartbeat(join_heartbeat_request("a", stateful_topology()));
    assert_eq!(flatten_tasks(first.standby_tasks.as_ref()), [], "there is no other process for standbys");
    broker.streams_heartbeat(join_heartbeat_request("b", stateful_topology()));
    for _ in 0..4 {
        let epoch = first.member_epoch;
        let response = broker.streams_heartbeat(heartbeat_request_with_tasks(
            "a",
            epoch,
            first.active_tasks.as_ref().unwrap(),
        ));
        first = StreamsGroupHeartbeatResponse {
            active_tasks: response.active_tasks.clone().or(first.active_tasks),
            ..response
        };
        broker.streams_heartbeat(heartbeat_request("b", 3));
    }
    let described = broker.describe_streams_group();
    assert_eq!(described.group_state, "Stable");
    let [a, b] = &described.members[..] else { panic!("two members") };
    for (member, other) in [(a, b), (b, a)] {
        let stateful_tasks = |tasks: &Vec<TaskIds>| {
            flatten_tasks(Some(tasks))
                .into_iter()
                .filter(|(subtopology_id, _)| subtopology_id == "1")
                .collect::<Vec<_>>()
        };
        let standbys = flatten_tasks(Some(&member.assignment.standby_tasks));
        assert_eq!(standbys, stateful_tasks(&other.assignment.active_tasks));
        assert!(!standbys.is_empty());
    }
}

#[test]
fn endpoints_are_sent_only_if_endpoint_epoch_is_stale() {
    let mut broker = TestBroker::with_config(streams_config(&[], true));
    let endpoint = Endpoint { host: "h".into(), port: 9 };
    let request = StreamsGroupHeartbeatRequest {
        user_endpoint: Some(endpoint.clone()),
        ..join_heartbeat_request("a", stateless_topology(&["t", "u"]))
    };
    let response = broker.streams_heartbeat(request);
    let all = response.partitions_by_user_endpoint.expect("a new member receives the endpoints");
    assert_eq!((all.len(), &all[0].user_endpoint), (1, &endpoint));
    let partitions: Vec<_> =
        all[0].active_partitions.iter().map(|list| (list.topic.as_str(), list.partitions.clone())).collect();
    assert_eq!(partitions, [("t", vec![0, 1, 2, 3]), ("u", vec![0, 1])], "u has only two partitions");
    let epoch = response.endpoint_information_epoch;
    let known =
        StreamsGroupHeartbeatRequest { endpoint_information_epoch: epoch, ..heartbeat_request("a", 2) };
    assert_eq!(broker.streams_heartbeat(known).partitions_by_user_endpoint, None);
    assert!(
        broker.streams_heartbeat(heartbeat_request("a", 2)).partitions_by_user_endpoint.is_some(),
        "a stale endpoint epoch gets the endpoints again"
    );
}

#[test]
fn shutdown_request_is_sent_to_members_until_group_is_empty() {
    let mut broker = TestBroker::with_config(streams_config(&[], true));
    broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    let leaving = StreamsGroupHeartbeatRequest { shutdown_application: true, ..heartbeat_request("a", -1) };
    let response = broker.streams_heartbeat(leaving);
    assert_eq!((response.member_id.as_str(), response.member_epoch), ("a", -1));
    assert_eq!(
        status_codes(&broker.streams_heartbeat(heartbeat_request("b", 3))),
        [status::SHUTDOWN_APPLICATION]
    );
    broker.streams_heartbeat(heartbeat_request("b", -1));
    let response = broker.streams_heartbeat(join_heartbeat_request("c", stateless_topology(&["t"])));
    assert_eq!(status_codes(&response), [0_i8; 0], "the shutdown request is cleared when the group is empty");
}

#[test]
fn invalid_heartbeats_are_rejected() {
    type Request = StreamsGroupHeartbeatRequest;
    let good = || join_heartbeat_request("a", stateful_topology());
    let subtopology = |change: &dyn Fn(&mut Subtopology)| {
        let mut topology = stateful_topology();
        change(&mut topology.subtopologies[1]);
        join_heartbeat_request("a", topology)
    };
    let invalid = [
        Request { member_id: String::new(), ..good() },
        Request { member_id: "x".repeat(limits::NAME_BYTES_MAX + 1), ..good() },
        Request { rack_id: Some(String::new()), ..good() },
        Request { instance_id: Some("i".into()), ..good() },
        Request { process_id: Some("x".repeat(limits::CLIENT_BYTES_MAX + 1)), ..good() },
        Request { rebalance_timeout_ms: -1, ..good() },
        Request { topology: None, ..good() },
        Request { active_tasks: None, ..good() },
        Request { warmup_tasks: Some(vec![TaskIds::default()]), ..good() },
        Request { active_tasks: Some(vec![TaskIds::default()]), ..good() },
        Request { member_epoch: -2, ..good() },
        Request { member_epoch: -3, ..good() },
        Request { member_epoch: 1, ..good() },
        subtopology(&|subtopology| subtopology.source_topic_regex = vec!["x.*".into()]),
        // The next two requests cannot be stored: the first has a topology that is too large for one record,
        // and the second has so many small tags that a replica would exceed its memory limit for decoding the
        // record.
        subtopology(&|subtopology| {
            subtopology.state_changelog_topics[0].name = "x".repeat(limits::RECORD_BYTES_MAX)
        }),
        Request { client_tags: Some(vec![KeyValue::default(); 6_000]), ..good() },
    ];
    let topologies = [
        subtopology(&|subtopology| subtopology.subtopology_id = "0".into()),
        subtopology(&|subtopology| subtopology.state_changelog_topics[0].partitions = 3),
        subtopology(&|subtopology| subtopology.repartition_source_topics[0].partitions = -3),
        subtopology(&|subtopology| subtopology.repartition_source_topics[0].name = "nobody writes it".into()),
        subtopology(&|subtopology| subtopology.repartition_source_topics.clear()),
        subtopology(&|subtopology| {
            subtopology.copartition_groups =
                vec![CopartitionGroup { repartition_source_topics: vec![7], ..Default::default() }];
        }),
        subtopology(&|subtopology| subtopology.repartition_source_topics[0].partitions = i32::MAX),
        join_heartbeat_request("a", Topology { epoch: -1, ..stateful_topology() }),
        join_heartbeat_request(
            "a",
            Topology { epoch: 0, subtopologies: vec![Subtopology::default(); 2_000] },
        ),
    ];
    let mut broker = TestBroker::with_config(streams_config(&[], false));
    for request in invalid {
        assert_eq!(
            broker.streams_heartbeat_error(request.clone()),
            ErrorCode::INVALID_REQUEST,
            "{request:?}"
        );
    }
    for request in topologies {
        assert_eq!(
            broker.streams_heartbeat_error(request.clone()),
            ErrorCode::STREAMS_INVALID_TOPOLOGY,
            "{request:?}"
        );
    }
    assert_eq!(broker.streams_heartbeat_error(heartbeat_request("a", 1)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(broker.streams_heartbeat_error(heartbeat_request("a", -1)), ErrorCode::GROUP_ID_NOT_FOUND);
    broker.configure(streams_config(&[("group.streams.max.size", "1")], true));
    broker.streams_heartbeat(good());
    assert_eq!(
        broker.streams_heartbeat_error(join_heartbeat_request("b", stateful_topology())),
        ErrorCode::GROUP_MAX_SIZE_REACHED
    );
    assert_eq!(broker.streams_heartbeat_error(heartbeat_request("b", 2)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.streams_heartbeat_error(heartbeat_request("b", -1)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.streams_heartbeat_error(heartbeat_request("a", 7)), ErrorCode::FENCED_MEMBER_EPOCH);
    let unknown_tasks = [TaskIds { subtopology_id: "1".into(), partitions: vec![4] }];
    assert_eq!(
        broker.streams_heartbeat_error(heartbeat_request_with_tasks("a", 2, &unknown_tasks)),
        ErrorCode::INVALID_REQUEST
    );
    assert_eq!(
        broker.streams_heartbeat_error(join_heartbeat_request("a", stateless_topology(&["t"]))),
        ErrorCode::INVALID_REQUEST,
        "the topology differs from the group's"
    );
}

#[test]
fn member_recovers_from_lost_heartbeat_response() {
    let mut broker = TestBroker::with_config(streams_config(&[], true));
    broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    broker.streams_heartbeat(heartbeat_request("a", -1));
    let lost = broker.streams_heartbeat(heartbeat_request("b", 3));
    assert_eq!((lost.member_epoch, flatten_tasks(lost.active_tasks.as_ref()).len()), (4, 4));
    assert_eq!(
        broker.streams_heartbeat(heartbeat_request_with_tasks("b", 3, &[])).member_epoch,
        4,
        "the response with epoch 4 was lost"
    );
    let fenced = StreamsGroupHeartbeatRequest { active_tasks: None, ..heartbeat_request("b", 3) };
    assert_eq!(
        broker.streams_heartbeat_error(fenced),
        ErrorCode::FENCED_MEMBER_EPOCH,
        "an old epoch requires the owned tasks"
    );
    let rejoined = broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    assert_eq!(
        flatten_tasks(rejoined.active_tasks.as_ref()).len(),
        4,
        "a rejoining member receives its full assignment"
    );
}

#[test]
fn commit_is_validated_against_assignment_epoch_of_task() {
    let mut broker = TestBroker::with_config(streams_config(&[], true));
    broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    let commit = |id: &str, epoch| OffsetCommitRequest {
        group_id: GROUP.into(),
        member_id: id.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![OffsetCommitRequestPartition { committed_offset: 5, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    assert_eq!(broker.commit_with_version(commit("a", 2), 9), ErrorCode::NONE);
    assert_eq!(broker.commit_with_version(commit("a", 2), 8), ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(broker.commit_with_version(commit("a", 3), 9), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(broker.commit_with_version(commit("b", 2), 9), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.commit_with_version(commit("", -1), 9), ErrorCode::UNKNOWN_MEMBER_ID);
    // Another member joins and leaves, which bumps the epoch. `a` can still commit with its old epoch for a
    // task that it has owned throughout.
    broker.streams_heartbeat(join_heartbeat_request("b", stateless_topology(&["t"])));
    broker.streams_heartbeat(heartbeat_request("b", -1));
    broker.streams_heartbeat(heartbeat_request("a", 2));
    assert_eq!(broker.commit_with_version(commit("a", 2), 9), ErrorCode::NONE);
    assert_eq!(
        broker.commit_with_version(commit("a", 1), 9),
        ErrorCode::STALE_MEMBER_EPOCH,
        "the task was assigned after epoch 1"
    );
    broker.streams_heartbeat(heartbeat_request("a", -1));
    assert_eq!(
        broker.commit_with_version(commit("", -1), 9),
        ErrorCode::NONE,
        "an empty group accepts commits from non-members"
    );
}

#[test]
fn empty_classic_and_streams_groups_can_replace_each_other() {
    let mut broker = TestBroker::with_config(streams_config(&[], true));
    let join = || JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), metadata: Bytes::new() }],
        ..Default::default()
    };
    let joined = |reply: GroupReply| match reply {
        GroupReply::Join(response) => (response.error_code, response.member_id),
        other => panic!("{other:?}"),
    };
    let (error, member_id) = joined(broker.call(GroupCall::Join(join()), 2));
    assert_eq!(error, ErrorCode::NONE);
    assert_eq!(
        broker.streams_heartbeat_error(join_heartbeat_request("a", stateless_topology(&["t"]))),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    let leave = LeaveGroupRequest { group_id: GROUP.into(), member_id, ..Default::default() };
    broker.call(GroupCall::Leave(leave), 2);
    broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    assert_eq!(joined(broker.call(GroupCall::Join(join()), 2)).0, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let listed = |broker: &mut TestBroker| match broker
        .call(GroupCall::List { states_filter: vec![], types_filter: vec!["Streams".into()] }, 5)
    {
        GroupReply::List(groups) => groups.into_iter().map(|group| group.group_state).collect::<Vec<_>>(),
        other => panic!("{other:?}"),
    };
    assert_eq!(listed(&mut broker), ["Stable"]);
    let delete = || GroupCall::DeleteGroup { group_id: GROUP.to_owned() };
    assert_eq!(broker.call(delete(), 2), GroupReply::DeleteGroup(ErrorCode::NON_EMPTY_GROUP));
    broker.streams_heartbeat(heartbeat_request("a", -1));
    for invalid_join in [
        JoinGroupRequest { member_id: "who".into(), ..join() },
        JoinGroupRequest { protocols: Vec::new(), ..join() },
    ] {
        assert_ne!(joined(broker.call(GroupCall::Join(invalid_join), 2)).0, ErrorCode::NONE);
        assert_eq!(listed(&mut broker), ["Empty"], "a rejected join does not replace the streams group");
    }
    assert_eq!(joined(broker.call(GroupCall::Join(join()), 2)).0, ErrorCode::NONE);
    assert_eq!(listed(&mut broker), Vec::<String>::new());

    let mut broker = TestBroker::with_config(streams_config(&[], true));
    broker.streams_heartbeat(join_heartbeat_request("a", stateless_topology(&["t"])));
    broker.streams_heartbeat(heartbeat_request("a", -1));
    assert_eq!(broker.call(delete(), 2), GroupReply::DeleteGroup(ErrorCode::NONE));
    assert_eq!(broker.log.group(GROUP), None);
}
