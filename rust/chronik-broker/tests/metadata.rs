//! Tests of Metadata, DescribeCluster and DescribeTopicPartitions.

use std::collections::{BTreeMap, BTreeSet};

use crate::harness::{Options, TestCluster};
use chronik_broker::CloseReason;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest,
};
use chronik_wire::messages::describe_cluster::DescribeClusterRequest;
use chronik_wire::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, TopicRequest,
};
use chronik_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use chronik_wire::types::{NodeId, TopicId};

const VERSION: i16 = 12;
const PINNED_PORT: i32 = 20_000;
const PORT: i32 = 10_000;

fn topics_request(names: &[&str], may_create: bool) -> MetadataRequest {
    let topic =
        |name: &&str| MetadataRequestTopic { name: Some((*name).to_owned()), topic_id: TopicId::ZERO };
    MetadataRequest {
        topics: Some(names.iter().map(topic).collect()),
        allow_auto_topic_creation: may_create,
        ..MetadataRequest::default()
    }
}

fn all_topics_request() -> MetadataRequest {
    MetadataRequest { topics: None, ..MetadataRequest::default() }
}

fn call_pinned(cluster: &mut TestCluster, node: NodeId, request: &MetadataRequest) -> MetadataResponse {
    let pending = cluster.start_request(node, true, VERSION, request);
    cluster.run(pending).expect("the connection stays open").expect("a response")
}

fn broker_ids(response: &MetadataResponse) -> Vec<i32> {
    response.brokers.iter().map(|broker| broker.node_id).collect()
}

fn single_topic(response: MetadataResponse) -> MetadataResponseTopic {
    assert_eq!(response.topics.len(), 1);
    response.topics.into_iter().next().expect("one topic")
}

fn options_without_auto_create() -> Options {
    let config = BTreeMap::from([("auto.create.topics.enable".to_owned(), "false".to_owned())]);
    Options { config, ..Options::default() }
}

/// Creates a topic whose only replica is on node 1.
fn create_on_node_one(cluster: &mut TestCluster, name: &str) {
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1] }],
            configs: Vec::new(),
        }],
        timeout_ms: 5_000,
        validate_only: false,
    };
    assert_eq!(cluster.call(NodeId(2), 7, &request).topics[0].error_code, ErrorCode::NONE);
}

#[test]
fn every_node_returns_the_same_metadata_in_every_version() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[]);
    for version in 0..=13 {
        let mut distinct_responses = BTreeSet::new();
        for node in 1..=3 {
            let response = cluster.call(NodeId(node), version, &topics_request(&["t"], false));
            assert_eq!(broker_ids(&response), [1, 2, 3], "v{version}");
            let first = &response.brokers[0];
            assert_eq!((first.host.as_str(), first.port), ("127.0.0.1", PORT + 1));
            assert_eq!(first.rack.as_deref(), (version >= 1).then_some("rack-1"));
            if version >= 1 {
                assert!((1..=3).contains(&response.controller_id), "v{version}");
            }
            assert_eq!(response.cluster_id.is_some(), version >= 2);
            distinct_responses.insert(format!("{response:?}"));
            let topic = single_topic(response);
            assert_eq!((topic.error_code, topic.name.as_deref()), (ErrorCode::NONE, Some("t")));
            assert_eq!(topic.topic_id != TopicId::ZERO, version >= 10);
            assert_eq!(topic.partitions.len(), 3);
            for partition in &topic.partitions {
                assert_eq!(partition.error_code, ErrorCode::NONE);
                assert!(partition.replica_nodes.contains(&partition.leader_id));
                assert_eq!(partition.isr_nodes.len(), 3, "every voter starts in sync");
                assert_eq!(partition.leader_epoch > 0, version >= 7);
            }
        }
        assert_eq!(distinct_responses.len(), 1, "v{version}: nodes differ: {distinct_responses:#?}");
    }
}

#[test]
fn leaders_of_one_topic_are_spread() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[]);
    let topic = single_topic(cluster.call(NodeId(2), VERSION, &topics_request(&["t"], false)));
    let leaders: BTreeSet<_> = topic.partitions.iter().map(|partition| partition.leader_id).collect();
    assert_eq!(leaders.len(), 3);
}

#[test]
fn null_requests_all_topics_and_an_empty_list_none_from_version_1() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("b", 1, &[]);
    cluster.create_topic("aa", 1, &[]);
    let names = |response: MetadataResponse| -> Vec<String> {
        response.topics.into_iter().filter_map(|topic| topic.name).collect()
    };
    for version in 1..=13 {
        assert_eq!(names(cluster.call(NodeId(1), version, &all_topics_request())), ["aa", "b"], "v{version}");
        assert!(
            names(cluster.call(NodeId(1), version, &topics_request(&[], false))).is_empty(),
            "v{version}"
        );
    }
    assert_eq!(names(cluster.call(NodeId(1), 0, &topics_request(&[], false))), ["aa", "b"]);
    let twice = cluster.call(NodeId(1), VERSION, &topics_request(&["b", "b"], false));
    assert_eq!(names(twice), ["b"], "a topic named twice is described once");
}

#[test]
fn concurrent_metadata_requests_share_read_index_rounds() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let follower = (1..=3)
        .map(NodeId)
        .find(|node| Some(*node) != cluster.leader(metadata_partition()))
        .expect("a follower");
    let before = cluster.node(follower).read_index_rounds();
    cluster.call(follower, VERSION, &all_topics_request());
    let rounds = cluster.node(follower).read_index_rounds() - before;
    assert_eq!(rounds, 1, "the gate is passed");

    let before = cluster.node(follower).read_index_rounds();
    let pending =
        (0..100).map(|_| cluster.start_request(follower, false, VERSION, &all_topics_request())).collect();
    assert!(cluster.run_all(pending).iter().all(Result::is_ok));
    let shared_rounds = cluster.node(follower).read_index_rounds() - before;
    assert!((1..=2).contains(&shared_rounds), "{shared_rounds} rounds for 100 requests");
}

fn metadata_partition() -> chronik_wire::types::PartitionKey {
    chronik_wire::types::PartitionKey::META
}

#[test]
fn unknown_topic_names_and_ids_get_distinct_errors_and_create_nothing() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let absent = cluster.call(
        NodeId(1),
        VERSION,
        &topics_request(&["absent", "bad name", "__consumer_offsets"], false),
    );
    let codes: Vec<_> = absent.topics.iter().map(|topic| topic.error_code).collect();
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(codes, [unknown, ErrorCode::INVALID_TOPIC_EXCEPTION, unknown]);

    cluster.create_topic("t", 1, &[]);
    let id = cluster.partition_key("t", 0).topic;
    let by_id = |id| MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: None, topic_id: id }]),
        ..MetadataRequest::default()
    };
    let found = single_topic(cluster.call(NodeId(1), VERSION, &by_id(id)));
    assert_eq!((found.error_code, found.name.as_deref()), (ErrorCode::NONE, Some("t")));
    let missing = single_topic(cluster.call(NodeId(1), VERSION, &by_id(TopicId(5))));
    assert_eq!(
        (missing.error_code, missing.name, missing.topic_id),
        (ErrorCode::UNKNOWN_TOPIC_ID, None, TopicId(5))
    );
    let zero_id = single_topic(cluster.call(NodeId(1), VERSION, &by_id(TopicId::ZERO)));
    assert_eq!(zero_id.error_code, ErrorCode::INVALID_REQUEST);
    let too_old = single_topic(cluster.call(NodeId(1), 11, &by_id(id)));
    assert_eq!((too_old.error_code, too_old.name.as_deref()), (ErrorCode::INVALID_REQUEST, Some("")));
    assert_eq!(cluster.node(NodeId(1)).broker.node().image().topic_count(), 1);
}

#[test]
fn auto_created_topic_is_in_the_first_response_and_known_to_every_node() {
    let mut cluster = TestCluster::start(3, &Options::default());
    for (version, name) in [(1, "old"), (12, "new")] {
        let topic = single_topic(cluster.call(NodeId(2), version, &topics_request(&[name], true)));
        assert_eq!(topic.error_code, ErrorCode::NONE);
        assert_eq!(topic.partitions.len(), 1);
        assert_eq!(topic.partitions[0].replica_nodes.len(), 3);
        for node in 1..=3 {
            let seen = single_topic(cluster.call(NodeId(node), version, &topics_request(&[name], false)));
            assert_eq!(seen.partitions, topic.partitions, "node {node}");
        }
    }
    let flag_is_ignored_before_4 =
        single_topic(cluster.call(NodeId(2), 3, &topics_request(&["three"], true)));
    assert_eq!(flag_is_ignored_before_4.error_code, ErrorCode::NONE);
    let request = topics_request(&["bad name", "__meta", "__consumer_offsets", "__x"], true);
    let response = cluster.call(NodeId(2), VERSION, &request);
    let codes: Vec<_> = response.topics.iter().map(|topic| topic.error_code).collect();
    // Only brokers create internal topics. Clients may create any other name that starts with `__`.
    let invalid = ErrorCode::INVALID_TOPIC_EXCEPTION;
    assert_eq!(codes, [invalid, invalid, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::NONE]);
}

#[test]
fn concurrent_auto_creation_at_two_nodes_creates_one_topic() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let pending =
        [1, 3].map(|node| cluster.start_request(NodeId(node), false, VERSION, &topics_request(&["t"], true)));
    let responses = cluster.run_all(pending.into());
    let topics: Vec<_> = responses
        .into_iter()
        .map(|response| single_topic(response.expect("open").expect("a response")))
        .collect();
    assert_eq!(topics[0], topics[1]);
    assert_eq!(topics[0].error_code, ErrorCode::NONE);
}

#[test]
fn no_topic_is_created_when_auto_creation_is_disabled() {
    let mut cluster = TestCluster::start(1, &options_without_auto_create());
    let topic = single_topic(cluster.call(NodeId(1), 1, &topics_request(&["t"], true)));
    assert_eq!(topic.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(cluster.node(NodeId(1)).broker.node().image().topic_count(), 0);
}

#[test]
fn a_dead_node_is_dropped_and_its_replicas_are_offline() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[]);
    cluster.freeze(NodeId(3));
    cluster.wait_for("the others to lead everything", |cluster| {
        (0..3).all(|index| {
            cluster.leader(cluster.partition_key("t", index)).is_some_and(|leader| leader != NodeId(3))
        }) && cluster.node(NodeId(1)).broker.node().with_cluster_view(|view| !view.is_alive(NodeId(3)))
    });
    let response = cluster.call(NodeId(1), VERSION, &topics_request(&["t"], false));
    assert_eq!(broker_ids(&response), [1, 2]);
    for partition in single_topic(response).partitions {
        assert_eq!(partition.error_code, ErrorCode::NONE);
        assert_eq!(partition.offline_replicas, [3]);
        assert_eq!(partition.replica_nodes.len(), 3);
    }
    let fenced =
        |include_fenced_brokers| DescribeClusterRequest { include_fenced_brokers, ..Default::default() };
    assert_eq!(cluster.call(NodeId(1), 2, &fenced(false)).brokers.len(), 2);
    let all_brokers = cluster.call(NodeId(1), 2, &fenced(true)).brokers;
    let dead: Vec<_> =
        all_brokers.iter().filter(|broker| broker.is_fenced).map(|broker| broker.broker_id).collect();
    assert_eq!((all_brokers.len(), dead), (3, vec![3]));

    cluster.thaw(NodeId(3));
    cluster.wait_for("node 3 to be back", |cluster| {
        cluster.node(NodeId(1)).broker.node().with_cluster_view(|view| view.is_alive(NodeId(3)))
    });
    assert_eq!(broker_ids(&cluster.call(NodeId(1), VERSION, &all_topics_request())), [1, 2, 3]);
}

#[test]
fn a_replica_that_sends_but_receives_nothing_is_listed_as_offline() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.cut_link(NodeId(1), NodeId(3));
    cluster.cut_link(NodeId(2), NodeId(3));
    cluster.advance_ms(3_000);
    let response = cluster.call(NodeId(1), VERSION, &topics_request(&["t"], false));
    assert_eq!(response.topics[0].partitions[0].offline_replicas, [3]);
}

#[test]
fn a_restarted_node_without_a_quorum_reports_no_topic_as_empty() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    (1..=3).for_each(|node| cluster.kill(NodeId(node)));
    cluster.restart(NodeId(1));
    let pending = cluster.start_request(NodeId(1), false, VERSION, &topics_request(&["t", "absent"], false));
    assert!(matches!(cluster.run(pending), Err(CloseReason::CannotRespond(_))));
}

/// franz-go waits five seconds after each response before it tries the next node.
#[test]
fn isolated_node_waits_for_an_election_only_until_one_would_have_ended() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.advance_ms(1_000);
    cluster.isolate(NodeId(2));
    cluster.advance_ms(100);
    let waits = [(); 2].map(|()| {
        let started_ms = cluster.now_ms();
        assert_eq!(broker_ids(&cluster.call(NodeId(2), VERSION, &topics_request(&["t"], false))), [1, 3]);
        cluster.now_ms() - started_ms > 2 * chronik_broker::limits::GATE_WAIT_MS_MIN
    });
    assert_eq!(waits, [true, false]);
}

#[test]
fn isolated_node_lists_the_other_brokers_and_known_partitions_without_leaders() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.isolate(NodeId(2));
    cluster.wait_for("node 2 to be considered down", |cluster| {
        cluster.node(NodeId(1)).broker.node().with_cluster_view(|view| !view.is_alive(NodeId(2)))
    });
    let response = cluster.call(NodeId(2), VERSION, &topics_request(&["t", "absent"], true));
    assert_eq!(broker_ids(&response), [1, 3]);
    assert_eq!(response.controller_id, -1);
    let [known, absent] = &response.topics[..] else { panic!("{response:?}") };
    let partitions: Vec<_> =
        known.partitions.iter().map(|listed| (listed.error_code, listed.leader_id)).collect();
    assert_eq!(
        (known.error_code, partitions),
        (ErrorCode::NONE, vec![(ErrorCode::LEADER_NOT_AVAILABLE, -1)])
    );
    assert_eq!(
        absent.error_code,
        ErrorCode::LEADER_NOT_AVAILABLE,
        "an isolated node cannot know whether a topic exists"
    );
    let everything = cluster.start_request(NodeId(2), false, VERSION, &all_topics_request());
    assert!(matches!(cluster.run(everything), Err(CloseReason::CannotRespond(_))));
    let described = cluster.call(NodeId(2), 1, &DescribeClusterRequest::default());
    assert_eq!(described.error_code, ErrorCode::LEADER_NOT_AVAILABLE);
    assert_eq!(described.brokers.iter().map(|broker| broker.broker_id).collect::<Vec<_>>(), [1, 3]);

    assert_eq!(
        broker_ids(&cluster.call(NodeId(1), VERSION, &all_topics_request())),
        [1, 3],
        "the others have dropped it"
    );
    cluster.heal_links();
    cluster.wait_for("node 2 to be back", |cluster| {
        cluster.node(NodeId(1)).broker.node().with_cluster_view(|view| view.is_alive(NodeId(2)))
    });
    assert_eq!(broker_ids(&cluster.call(NodeId(2), VERSION, &all_topics_request())), [1, 2, 3]);
}

#[test]
fn pinned_address_lists_only_its_node_as_leader_of_every_partition_that_it_can_serve() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[]);
    create_on_node_one(&mut cluster, "alone");
    for node in 1..=3 {
        let response = call_pinned(&mut cluster, NodeId(node), &topics_request(&["t", "alone"], false));
        assert_eq!(broker_ids(&response), [node]);
        assert_eq!(response.brokers[0].port, PINNED_PORT + node);
        assert_eq!(response.controller_id, node);
        for partition in &response.topics[0].partitions {
            assert_eq!((partition.error_code, partition.leader_id), (ErrorCode::NONE, node));
            assert_eq!((&partition.replica_nodes, &partition.isr_nodes), (&vec![node], &vec![node]));
            assert!(partition.leader_epoch > 0);
        }
        let elsewhere = &response.topics[1].partitions[0];
        assert_eq!((elsewhere.error_code, elsewhere.leader_id), (ErrorCode::NONE, node));
    }
    cluster.kill(NodeId(1));
    cluster.advance_ms(2_000);
    let offline =
        &call_pinned(&mut cluster, NodeId(2), &topics_request(&["alone"], false)).topics[0].partitions[0];
    assert_eq!((offline.error_code, offline.leader_id), (ErrorCode::LEADER_NOT_AVAILABLE, -1));
}

#[test]
fn authorized_operations_are_returned_only_when_requested() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let without_operations = cluster.call(NodeId(1), 8, &topics_request(&["t"], false));
    assert_eq!(without_operations.cluster_authorized_operations, i32::MIN);
    assert_eq!(single_topic(without_operations).topic_authorized_operations, i32::MIN);
    let request = MetadataRequest {
        include_cluster_authorized_operations: true,
        include_topic_authorized_operations: true,
        ..topics_request(&["t"], false)
    };
    let with_operations = cluster.call(NodeId(1), 8, &request);
    assert!(with_operations.cluster_authorized_operations > 0);
    assert!(single_topic(with_operations).topic_authorized_operations > 0);
}

#[test]
fn describe_cluster_serves_brokers_and_rejects_other_endpoint_types() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let described = cluster.call(NodeId(2), 0, &DescribeClusterRequest::default());
    assert_eq!((described.error_code, described.brokers.len()), (ErrorCode::NONE, 3));
    assert_eq!(described.cluster_id.len(), 22);
    assert!((1..=3).contains(&described.controller_id));
    let kind = |endpoint_type| DescribeClusterRequest { endpoint_type, ..Default::default() };
    assert_eq!(cluster.call(NodeId(2), 1, &kind(2)).error_code, ErrorCode::MISMATCHED_ENDPOINT_TYPE);
    assert_eq!(cluster.call(NodeId(2), 1, &kind(3)).error_code, ErrorCode::UNSUPPORTED_ENDPOINT_TYPE);
}

fn describe_partitions_request(
    names: &[&str],
    limit: i32,
    cursor: Option<(&str, i32)>,
) -> DescribeTopicPartitionsRequest {
    DescribeTopicPartitionsRequest {
        topics: names.iter().map(|name| TopicRequest { name: (*name).to_owned() }).collect(),
        response_partition_limit: limit,
        cursor: cursor
            .map(|(topic, partition_index)| Cursor { topic_name: topic.to_owned(), partition_index }),
    }
}

#[test]
fn pagination_returns_every_partition_exactly_once() {
    let mut cluster = TestCluster::start(1, &Options::default());
    for (name, partitions) in [("c", 2), ("a", 3), ("b", 1)] {
        cluster.create_topic(name, partitions, &[]);
    }
    let expected = [("a", 0), ("a", 1), ("a", 2), ("b", 0), ("c", 0), ("c", 1)];
    for limit in 1..=7 {
        let mut seen: Vec<(String, i32)> = Vec::new();
        let mut cursor: Option<Cursor> = None;
        loop {
            let request = DescribeTopicPartitionsRequest {
                cursor: cursor.clone(),
                ..describe_partitions_request(&[], limit, None)
            };
            let response = cluster.call(NodeId(1), 0, &request);
            let got: usize = response.topics.iter().map(|topic| topic.partitions.len()).sum();
            assert!(got <= limit as usize && got > 0, "limit {limit}: {got}");
            for topic in &response.topics {
                let name = topic.name.clone().expect("named");
                seen.extend(
                    topic.partitions.iter().map(|partition| (name.clone(), partition.partition_index)),
                );
            }
            cursor = response.next_cursor;
            if cursor.is_none() {
                break;
            }
        }
        assert!(
            seen.iter().map(|(name, index)| (name.as_str(), *index)).eq(expected),
            "limit {limit}: {seen:?}"
        );
    }
}

#[test]
fn pagination_resumes_after_a_deleted_topic_and_does_not_count_unknown_topics() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("a", 1, &[]);
    cluster.create_topic("c", 1, &[]);
    let resumed = cluster.call(NodeId(1), 0, &describe_partitions_request(&[], 10, Some(("b", 4))));
    assert_eq!(resumed.topics.len(), 1);
    assert_eq!(resumed.topics[0].name.as_deref(), Some("c"));

    let mixed = cluster.call(NodeId(1), 0, &describe_partitions_request(&["c", "x", "a"], 1, None));
    let got: Vec<_> = mixed.topics.iter().map(|topic| (topic.name.as_deref(), topic.error_code)).collect();
    assert_eq!(got, [(Some("a"), ErrorCode::NONE)]);
    let next = mixed.next_cursor.expect("more to come");
    assert_eq!((next.topic_name.as_str(), next.partition_index), ("c", 0));
    let rest = cluster.call(NodeId(1), 0, &describe_partitions_request(&["c", "x", "a"], 1, Some(("c", 0))));
    let got: Vec<_> = rest.topics.iter().map(|topic| (topic.name.as_deref(), topic.error_code)).collect();
    assert_eq!(got, [(Some("c"), ErrorCode::NONE), (Some("x"), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)]);
    assert!(rest.next_cursor.is_none());

    let negative = cluster.call(NodeId(1), 0, &describe_partitions_request(&["a"], 1, Some(("a", -1))));
    assert_eq!(negative.topics[0].error_code, ErrorCode::INVALID_REQUEST);
}

#[test]
fn every_leader_is_a_listed_broker_while_another_shard_changes_the_view() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[]);
    let (broker, flapping) = (cluster.node(NodeId(1)).broker.clone(), NodeId(3));
    let (node, incarnation) = (broker.node(), cluster.node(flapping).broker.node().config.incarnation);
    let now_ms = cluster.now_ms();
    // The unknown topics prolong the time between the first topic and the brokers.
    let names = ["t".to_owned()].into_iter().chain((0..1_000).map(|index| format!("unknown-{index}")));
    let topics = names.map(|name| MetadataRequestTopic { name: Some(name), ..Default::default() }).collect();
    let request =
        MetadataRequest { topics: Some(topics), allow_auto_topic_creation: false, ..Default::default() };
    std::thread::scope(|scope| {
        // Dropping the receiver stops the thread, also after a failed assertion.
        let (stop, _running) = tokio::sync::oneshot::channel::<()>();
        scope.spawn(move || {
            while !stop.is_closed() {
                node.with_cluster_view(|view| {
                    if !view.set_down(flapping) {
                        view.on_heartbeat(flapping, incarnation, u64::MAX, now_ms);
                    }
                });
            }
        });
        for _ in 0..100 {
            let response = cluster.call(NodeId(1), 12, &request);
            let is_listed = |id| response.brokers.iter().any(|broker| broker.node_id == id);
            for partition in &response.topics[0].partitions {
                assert!(partition.leader_id == -1 || is_listed(partition.leader_id), "{partition:?}");
                assert_ne!(partition.offline_replicas.contains(&flapping.0), is_listed(flapping.0));
            }
        }
    });
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    crate::harness::assert_mutant_killed(
        chronik_mutants::Mutant::UnconfirmedTopicHasNoPartitions,
        isolated_node_lists_the_other_brokers_and_known_partitions_without_leaders,
    );
}
