//! Tests of CreateTopics and DeleteTopics, in particular of what a client can rely on once it has the
//! response.

use std::collections::BTreeMap;
use std::pin::pin;

use chronik_broker::limits::REPLICA_CHANGES_PER_TURN;

use crate::harness::{Options, TestCluster};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreatableTopicResult,
    CreateTopicsRequest,
};
use chronik_wire::messages::delete_topics::{DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

const CREATE_VERSION: i16 = 7;
const DELETE_VERSION: i16 = 6;

pub(crate) fn creatable_topic(name: &str) -> CreatableTopic {
    CreatableTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Vec::new(),
    }
}

fn create_topics_request(topics: Vec<CreatableTopic>) -> CreateTopicsRequest {
    CreateTopicsRequest { topics, timeout_ms: 5_000, validate_only: false }
}

pub(crate) fn create_topic(
    cluster: &mut TestCluster,
    node: i32,
    topic: CreatableTopic,
) -> CreatableTopicResult {
    let mut response = cluster.call(NodeId(node), CREATE_VERSION, &create_topics_request(vec![topic]));
    response.topics.pop().expect("one result")
}

pub(crate) fn delete_topics(
    cluster: &mut TestCluster,
    node: i32,
    names: &[&str],
) -> Vec<DeletableTopicResult> {
    let topics =
        names.iter().map(|name| DeleteTopicState { name: Some((*name).to_owned()), topic_id: TopicId::ZERO });
    let request = DeleteTopicsRequest { topics: topics.collect(), timeout_ms: 5_000, ..Default::default() };
    cluster.call(NodeId(node), DELETE_VERSION, &request).responses
}

fn knows_leaders(cluster: &TestCluster, node: i32, id: TopicId, partitions: i32) -> bool {
    let state = cluster.node(NodeId(node)).broker.node();
    let present = state.image().topic_by_id(id).is_some();
    let key = |index| PartitionKey::new(id, PartitionIndex(index));
    present
        && (0..partitions).all(|index| state.with_cluster_view(|view| view.live_leader(key(index)).is_some()))
}

#[test]
fn every_node_knows_every_leader_when_create_topics_returns() {
    let mut cluster = TestCluster::start(3, &Options::default());
    for round in 0..20 {
        let name = format!("t{round}");
        let result = create_topic(
            &mut cluster,
            1 + round % 3,
            CreatableTopic { num_partitions: 4, ..creatable_topic(&name) },
        );
        assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
        assert_eq!((result.num_partitions, result.replication_factor), (4, 3));
        for node in 1..=3 {
            assert!(knows_leaders(&cluster, node, result.topic_id, 4), "node {node} in round {round}");
        }
        assert_eq!(cluster.produce_value(&name, "v"), 0, "the topic accepts records immediately");
    }
}

#[test]
fn create_topics_waits_for_a_live_node_whose_metadata_lags() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.cut_raft_group_at(PartitionKey::META, NodeId(3));
    // Node 3 has no replica, so the partition's election does not wait for it.
    let assignments = vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1] }];
    let request = create_topics_request(vec![CreatableTopic { assignments, ..creatable_topic("t") }]);
    let mut pending = Box::pin(cluster.start_request(NodeId(1), false, CREATE_VERSION, &request));
    assert!(cluster.run_for_ms(100, pending.as_mut()).is_none());
    cluster.heal_links();
    let response = cluster.run(pending).expect("the connection stays open").expect("a response");
    assert!(knows_leaders(&cluster, 3, response.topics[0].topic_id, 1), "{response:?}");
}

#[test]
fn every_version_creates_and_deletes() {
    let mut cluster = TestCluster::start(1, &Options::default());
    for version in 2..=7 {
        let name = format!("v{version}");
        let result = cluster
            .call(NodeId(1), version, &create_topics_request(vec![creatable_topic(&name)]))
            .topics
            .remove(0);
        assert_eq!((result.error_code, result.name), (ErrorCode::NONE, name));
        assert_eq!(result.topic_id != TopicId::ZERO, version >= 7);
        let configs = result.configs.expect("never null");
        assert_eq!(configs.iter().any(|config| config.name == "retention.ms"), version >= 5);
        assert!(configs.iter().all(|config| !config.name.starts_with("internal.")));
    }
    for version in 1..=5 {
        let names = vec![format!("v{}", version + 1)];
        let request = DeleteTopicsRequest { topic_names: names, timeout_ms: 5_000, ..Default::default() };
        let response = cluster.call(NodeId(1), version, &request);
        assert_eq!(response.responses[0].error_code, ErrorCode::NONE, "v{version}");
    }
    assert_eq!(cluster.node(NodeId(1)).broker.node().image().topic_count(), 1);
}

#[test]
fn each_topic_of_a_request_succeeds_or_fails_independently() {
    let mut cluster = TestCluster::start(3, &Options::default());
    create_topic(&mut cluster, 1, creatable_topic("taken"));
    let assignment =
        |nodes: &[i32]| CreatableReplicaAssignment { partition_index: 0, broker_ids: nodes.to_vec() };
    let config =
        |name: &str, value: &str| CreatableTopicConfig { name: name.into(), value: Some(value.into()) };
    let topics = vec![
        creatable_topic("good"),
        creatable_topic("taken"),
        creatable_topic("bad name"),
        CreatableTopic { num_partitions: 0, ..creatable_topic("none") },
        CreatableTopic { replication_factor: 4, ..creatable_topic("wide") },
        CreatableTopic { assignments: vec![assignment(&[1, 9])], ..creatable_topic("lost") },
        CreatableTopic { assignments: vec![assignment(&[2, 1])], ..creatable_topic("manual") },
        CreatableTopic { configs: vec![config("retention.ms", "x")], ..creatable_topic("odd") },
        CreatableTopic { configs: vec![config("retention.ms", "7")], ..creatable_topic("short") },
        creatable_topic("twice"),
        creatable_topic("twice"),
    ];
    let results = cluster.call(NodeId(2), CREATE_VERSION, &create_topics_request(topics)).topics;
    let codes: Vec<_> = results.iter().map(|result| (result.name.as_str(), result.error_code)).collect();
    let expected = [
        ("good", ErrorCode::NONE),
        ("taken", ErrorCode::TOPIC_ALREADY_EXISTS),
        ("bad name", ErrorCode::INVALID_TOPIC_EXCEPTION),
        ("none", ErrorCode::INVALID_PARTITIONS),
        ("wide", ErrorCode::INVALID_REPLICATION_FACTOR),
        ("lost", ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        ("manual", ErrorCode::NONE),
        ("odd", ErrorCode::INVALID_CONFIG),
        ("short", ErrorCode::NONE),
        ("twice", ErrorCode::INVALID_REQUEST),
    ];
    assert_eq!(codes, expected);
    for result in &results {
        assert_eq!(result.error_message.is_some(), result.error_code != ErrorCode::NONE, "{result:?}");
    }
    let image = cluster.node(NodeId(1)).broker.node().image();
    let manual = &image.topic("manual").expect("created").partitions[0];
    assert_eq!((manual.replicas.as_slice(), manual.designated), (&[NodeId(2), NodeId(1)][..], NodeId(2)));
    assert_eq!(
        cluster.leader(cluster.partition_key("manual", 0)),
        Some(NodeId(2)),
        "the first replica leads"
    );
    let retention =
        results[8].configs.as_ref().expect("configs").iter().find(|config| config.name == "retention.ms");
    let retention = retention.expect("every key is shown");
    assert_eq!((retention.value.as_deref(), retention.config_source), (Some("7"), 1));
}

#[test]
fn a_request_that_only_validates_changes_nothing() {
    let mut cluster = TestCluster::start(3, &Options::default());
    create_topic(&mut cluster, 1, creatable_topic("taken"));
    let before = cluster.node(NodeId(1)).broker.node().image().offset;
    let create_request = CreateTopicsRequest {
        validate_only: true,
        ..create_topics_request(vec![creatable_topic("new"), creatable_topic("taken")])
    };
    for node in 1..=3 {
        let results = cluster.call(NodeId(node), CREATE_VERSION, &create_request).topics;
        assert_eq!((results[0].error_code, results[0].num_partitions), (ErrorCode::NONE, 1));
        assert_eq!(results[1].error_code, ErrorCode::TOPIC_ALREADY_EXISTS);
    }
    assert_eq!(cluster.node(NodeId(1)).broker.node().image().offset, before, "nothing was even proposed");
}

#[test]
fn defaults_come_from_the_brokers_configuration() {
    let config = BTreeMap::from([
        ("num.partitions".to_owned(), "5".to_owned()),
        ("default.replication.factor".to_owned(), "2".to_owned()),
    ]);
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    let result = create_topic(&mut cluster, 3, creatable_topic("t"));
    assert_eq!((result.num_partitions, result.replication_factor), (5, 2));
}

#[test]
fn replication_factor_two_is_rounded_up_if_the_cluster_has_three_nodes() {
    let config = [("chronik.replication.factor.round.up", "true"), ("default.replication.factor", "2")];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let options = Options { config, ..Options::default() };
    for (nodes, rounded) in [(3, 3), (2, 2)] {
        let mut cluster = TestCluster::start(nodes, &options);
        for (name, replication_factor, expected) in
            [("two", 2, rounded), ("default", -1, rounded), ("one", 1, 1)]
        {
            let topic = CreatableTopic { replication_factor, ..creatable_topic(name) };
            assert_eq!(create_topic(&mut cluster, 1, topic).replication_factor, expected, "{name}");
        }
    }
}

#[test]
fn dead_node_does_not_delay_topic_creation_or_lead_new_partitions() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.freeze(NodeId(2));
    cluster.wait_for("node 2 to be considered down", |cluster| {
        [1, 3].iter().all(|node| {
            cluster.node(NodeId(*node)).broker.node().with_cluster_view(|view| !view.is_alive(NodeId(2)))
        })
    });
    let started_ms = cluster.now_ms();
    let result = create_topic(&mut cluster, 1, CreatableTopic { num_partitions: 6, ..creatable_topic("t") });
    assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
    assert!(cluster.now_ms() - started_ms < 2_000, "took {} ms", cluster.now_ms() - started_ms);
    let image = cluster.node(NodeId(1)).broker.node().image();
    assert!(image.topic("t").expect("created").partitions.iter().all(|p| p.designated != NodeId(2)));
    cluster.thaw(NodeId(2));
    cluster.wait_for("node 2 to learn of the topic", |cluster| knows_leaders(cluster, 2, result.topic_id, 6));
}

#[test]
fn without_a_majority_create_topics_times_out_promptly() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.isolate(NodeId(1));
    let started_ms = cluster.now_ms();
    let create_request =
        CreateTopicsRequest { timeout_ms: 700, ..create_topics_request(vec![creatable_topic("t")]) };
    let results = cluster.call(NodeId(1), CREATE_VERSION, &create_request).topics;
    assert_eq!(results[0].error_code, ErrorCode::REQUEST_TIMED_OUT);
    assert!(cluster.now_ms() - started_ms < 1_500);
    assert_eq!(
        create_topic(&mut cluster, 2, creatable_topic("u")).error_code,
        ErrorCode::NONE,
        "the majority can still create topics"
    );
}

#[test]
fn a_deleted_topic_is_gone_at_every_node_and_its_name_is_free() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let first = create_topic(&mut cluster, 1, creatable_topic("t")).topic_id;
    cluster.produce_value("t", "old");
    let deleted = delete_topics(&mut cluster, 2, &["t"]);
    assert_eq!((deleted[0].error_code, deleted[0].topic_id), (ErrorCode::NONE, first));
    for node in 1..=3 {
        let image = cluster.node(NodeId(node)).broker.node().image();
        assert!(image.topic("t").is_none() && image.topic_by_id(first).is_none(), "node {node}");
    }
    let second = create_topic(&mut cluster, 3, creatable_topic("t")).topic_id;
    assert_ne!(first, second);
    assert_eq!(cluster.produce_value("t", "new"), 0, "the new topic starts at offset 0");
}

#[test]
fn each_topic_deletion_is_validated_independently() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let kept = create_topic(&mut cluster, 1, creatable_topic("kept")).topic_id;
    let gone = create_topic(&mut cluster, 1, creatable_topic("gone")).topic_id;
    let state = |name: Option<&str>, topic_id| DeleteTopicState { name: name.map(str::to_owned), topic_id };
    let topics = vec![
        state(Some("absent"), TopicId::ZERO),
        state(None, TopicId(77)),
        state(Some("kept"), kept),
        state(None, TopicId::ZERO),
        state(None, gone),
        state(Some("kept"), TopicId::ZERO),
        state(Some("kept"), TopicId::ZERO),
    ];
    let request = DeleteTopicsRequest { topics, timeout_ms: 5_000, ..Default::default() };
    let results = cluster.call(NodeId(1), DELETE_VERSION, &request).responses;
    let codes: Vec<_> = results.iter().map(|result| result.error_code).collect();
    let invalid = ErrorCode::INVALID_REQUEST;
    assert_eq!(
        codes,
        [
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::UNKNOWN_TOPIC_ID,
            invalid,
            invalid,
            ErrorCode::NONE,
            invalid
        ]
    );
    assert_eq!((results[1].name.as_deref(), results[1].topic_id), (None, TopicId(77)));
    assert_eq!((results[4].name.as_deref(), results[4].topic_id), (Some("gone"), gone));
    assert_eq!(cluster.node(NodeId(1)).broker.node().image().topic_count(), 1);
}

#[test]
fn topic_names_that_collide_in_metrics_are_rejected() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("a.b_c", 1, &[]);
    let mut created = |name: &str| {
        let topics = vec![creatable_topic(name)];
        let request = CreateTopicsRequest { topics, timeout_ms: 1_000, ..CreateTopicsRequest::default() };
        cluster.call(NodeId(1), CREATE_VERSION, &request).topics[0].error_code
    };
    assert_eq!(created("a_b.c"), ErrorCode::INVALID_TOPIC_EXCEPTION);
    assert_eq!(created("a.b_c"), ErrorCode::TOPIC_ALREADY_EXISTS);
    assert_eq!(created("a.b-c"), ErrorCode::NONE);
}

#[test]
fn deletion_can_be_switched_off() {
    let config = BTreeMap::from([("delete.topic.enable".to_owned(), "false".to_owned())]);
    let mut cluster = TestCluster::start(1, &Options { config, ..Options::default() });
    create_topic(&mut cluster, 1, creatable_topic("t"));
    assert_eq!(delete_topics(&mut cluster, 1, &["t"])[0].error_code, ErrorCode::TOPIC_DELETION_DISABLED);
    assert_eq!(cluster.node(NodeId(1)).broker.node().image().topic_count(), 1);
}

#[test]
fn await_topics_resends_a_lost_request_to_a_peer() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let id = cluster.partition_key("t", 0).topic;
    let broker = cluster.node(NodeId(1)).broker.clone();
    let applied = broker.node().image().offset;
    let (started_ms, deadline_ms) = (cluster.now_ms(), cluster.now_ms() + 30_000);
    // The first request from node 1 to node 3 is lost, but the outage is too short for either node to be
    // considered down.
    cluster.cut_link(NodeId(1), NodeId(3));
    let mut known =
        Box::pin(async move { broker.await_topic_propagation(applied, &[id], deadline_ms).await });
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(std::future::Future::poll(known.as_mut(), &mut context).is_pending());
    cluster.advance_ms(20);
    cluster.heal_links();
    assert!(cluster.run(known), "every node knows the topic");
    assert!(cluster.now_ms() - started_ms < 1_000, "after {} ms", cluster.now_ms() - started_ms);
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::TopicIdReused, a_deleted_topic_is_gone_at_every_node_and_its_name_is_free);
}

#[test]
fn minimum_isr_of_the_transaction_log_applies_above_a_majority() {
    for (configured, expected) in [("2", "1"), ("3", "3")] {
        let config = [("transaction.state.log.min.isr".to_owned(), configured.to_owned())].into();
        let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
        let name = "__transaction_state";
        let topic = CreatableTopic {
            name: name.to_owned(),
            num_partitions: 1,
            replication_factor: -1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() };
        cluster.call(NodeId(1), CREATE_VERSION, &request);
        let image = cluster.node(NodeId(1)).broker.node().image();
        assert_eq!(image.topic(name).expect("created").configs["min.insync.replicas"], expected);
    }
}

/// Sends a request to a single node, and returns each number of replicas that its other tasks see until the response.
fn replica_counts_during<R: Request>(cluster: &mut TestCluster, version: i16, request: &R) -> Vec<usize> {
    let mut response = pin!(cluster.start_request(NodeId(1), false, version, request));
    let mut counts = Vec::new();
    while cluster.run_one_pass(response.as_mut()).is_pending() {
        assert!(counts.len() < 1_000, "no response");
        let host = cluster.node(NodeId(1)).host.borrow();
        counts.push(host.partition_keys().filter(|key| *key != PartitionKey::META).count());
    }
    counts.dedup();
    counts
}

#[test]
fn a_shard_runs_its_other_work_while_it_creates_and_deletes_a_large_topic() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let step = REPLICA_CHANGES_PER_TURN;
    let topic = CreatableTopic { num_partitions: 3 * step as i32, ..creatable_topic("t") };
    let counts = replica_counts_during(&mut cluster, CREATE_VERSION, &create_topics_request(vec![topic]));
    assert_eq!(counts, [0, step, 2 * step, 3 * step]);
    let topics = vec![DeleteTopicState { name: Some("t".to_owned()), topic_id: TopicId::ZERO }];
    let request = DeleteTopicsRequest { topics, timeout_ms: 5_000, ..Default::default() };
    assert_eq!(replica_counts_during(&mut cluster, DELETE_VERSION, &request), [3 * step, 2 * step, step, 0]);
}
