//! Tests the controller's replies to topic, configuration and broker commands: the Kafka error code of each
//! rejection, and the state after each success.

use std::collections::BTreeSet;

use chronik_metadata::{
    Action, AlterConfigs, BrokerListeners, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource,
    ConfigSource, ConfigUpdate, Controller, CreateTopics, DeleteTopics, Endpoint, ItemError, NewTopic,
    ReplyBody, TopicDefaults, TopicRef, limits,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset, PartitionIndex, TopicId};

use crate::common::{TestController, broker_registration, create_topics_action, default_new_topic};

fn error_code(error: Option<ItemError>) -> ErrorCode {
    error.map_or(ErrorCode::NONE, |error| {
        assert!(!error.message.is_empty());
        error.code
    })
}

fn rejection_code(body: &ReplyBody) -> ErrorCode {
    body.rejection().expect("a rejection").code
}

#[test]
fn topic_names_are_validated_including_edge_cases() {
    let mut fixture = TestController::new(1);
    let long = "x".repeat(249);
    for (number, name) in ["a", "A.b_c-9", "...", "_x", "__x", &long].into_iter().enumerate() {
        assert_eq!(
            error_code(fixture.create_topic(default_new_topic(name, 10 + number as u128))),
            ErrorCode::NONE,
            "{name}"
        );
    }
    for name in ["", ".", "..", "a b", "ä", "a/b", "__meta", "__cluster_metadata", &(long + "x")] {
        assert_eq!(
            error_code(fixture.create_topic(default_new_topic(name, 99))),
            ErrorCode::INVALID_TOPIC_EXCEPTION,
            "{name}"
        );
    }
}

#[test]
fn invalid_topic_creation_is_rejected_with_kafka_error_codes() {
    let mut fixture = TestController::new(3);
    let manual = |assignments: &[(i32, &[i32])]| NewTopic {
        assignments: assignments
            .iter()
            .map(|(index, nodes)| (PartitionIndex(*index), nodes.iter().map(|node| NodeId(*node)).collect()))
            .collect(),
        ..default_new_topic("m", 50)
    };
    let config = |name: &str, value: Option<&str>| NewTopic {
        configs: vec![(name.into(), value.map(str::to_owned))],
        ..default_new_topic("c", 60)
    };
    assert_eq!(error_code(fixture.create_topic(default_new_topic("taken", 1_000))), ErrorCode::NONE);

    let cases = [
        (default_new_topic("taken", 1_001), ErrorCode::TOPIC_ALREADY_EXISTS),
        (default_new_topic("other", 1_000), ErrorCode::INVALID_REQUEST),
        (default_new_topic("other", 0), ErrorCode::INVALID_REQUEST),
        (default_new_topic("other", TopicId::META.0), ErrorCode::INVALID_REQUEST),
        (NewTopic { partitions: 0, ..default_new_topic("p", 2) }, ErrorCode::INVALID_PARTITIONS),
        (NewTopic { partitions: -2, ..default_new_topic("p", 2) }, ErrorCode::INVALID_PARTITIONS),
        (NewTopic { partitions: i32::MAX, ..default_new_topic("p", 2) }, ErrorCode::INVALID_PARTITIONS),
        (
            NewTopic { replication_factor: 0, ..default_new_topic("r", 3) },
            ErrorCode::INVALID_REPLICATION_FACTOR,
        ),
        (
            NewTopic { replication_factor: -2, ..default_new_topic("r", 3) },
            ErrorCode::INVALID_REPLICATION_FACTOR,
        ),
        (
            NewTopic { replication_factor: 4, ..default_new_topic("r", 3) },
            ErrorCode::INVALID_REPLICATION_FACTOR,
        ),
        (NewTopic { partitions: 1, ..manual(&[(0, &[1])]) }, ErrorCode::INVALID_REQUEST),
        (NewTopic { replication_factor: 1, ..manual(&[(0, &[1])]) }, ErrorCode::INVALID_REQUEST),
        (manual(&[(1, &[1])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (manual(&[(0, &[1]), (0, &[2])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (manual(&[(0, &[])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (manual(&[(0, &[1, 1])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (manual(&[(0, &[1, 4])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (manual(&[(0, &[1, 2]), (1, &[1])]), ErrorCode::INVALID_REPLICA_ASSIGNMENT),
        (config("no.such.key", Some("1")), ErrorCode::INVALID_CONFIG),
        (config("retention.ms", Some("soon")), ErrorCode::INVALID_CONFIG),
        (config("retention.ms", None), ErrorCode::INVALID_CONFIG),
        (config("unclean.leader.election.enable", Some("true")), ErrorCode::INVALID_CONFIG),
    ];
    let before = fixture.controller.image();
    for (new, expected) in cases {
        let description = format!("{new:?}");
        assert_eq!(error_code(fixture.create_topic(new)), expected, "{description}");
    }
    let after = fixture.controller.image();
    assert_eq!(
        (after.topic_count(), after.partition_count()),
        (before.topic_count(), before.partition_count())
    );
}

#[test]
fn topic_creation_without_brokers_fails_with_invalid_replication_factor() {
    assert_eq!(
        error_code(TestController::new(0).create_topic(default_new_topic("a", 5))),
        ErrorCode::INVALID_REPLICATION_FACTOR
    );
}

#[test]
fn topic_defaults_depend_on_proposer_config_and_broker_count() {
    for (brokers, expected) in [(1, 1), (2, 2), (3, 3), (5, 3)] {
        let mut fixture = TestController::new(brokers);
        assert_eq!(error_code(fixture.create_topic(default_new_topic("a", 5))), ErrorCode::NONE);
        let image = fixture.controller.image();
        assert_eq!(image.topic("a").expect("created").partitions[0].replicas.len(), expected);
    }
    let mut fixture = TestController::new(3);
    let defaults = TopicDefaults { partitions: 4, replication_factor: 2 };
    let action = CreateTopics { topics: vec![default_new_topic("b", 6)], live: vec![], defaults };
    let reply = fixture.apply(Action::CreateTopics(action));
    let ReplyBody::TopicsCreated(outcomes) = reply.body else { panic!("unexpected reply") };
    let created = outcomes[0].1.as_ref().expect("created");
    assert_eq!((created.id, created.partitions, created.replication_factor), (TopicId(6), 4, 2));
}

#[test]
fn a_manual_assignment_is_kept_as_given() {
    let mut fixture = TestController::new(3);
    let assignments = vec![
        (PartitionIndex(1), vec![NodeId(3), NodeId(2)]),
        (PartitionIndex(0), vec![NodeId(2), NodeId(1)]),
    ];
    assert_eq!(
        error_code(fixture.create_topic(NewTopic { assignments, ..default_new_topic("m", 5) })),
        ErrorCode::NONE
    );
    let image = fixture.controller.image();
    let partitions = &image.topic("m").expect("created").partitions;
    assert_eq!(partitions[0].replicas, [NodeId(2), NodeId(1)]);
    assert_eq!((partitions[1].designated, partitions.len()), (NodeId(3), 2));
}

#[test]
fn leaders_of_many_small_topics_spread_over_all_live_brokers() {
    let mut fixture = TestController::new(3);
    for number in 0..30 {
        fixture.create_topic(default_new_topic(&format!("t{number}"), 100 + number));
    }
    let image = fixture.controller.image();
    for node in 1..=3 {
        let led = image.topics().filter(|topic| topic.partitions[0].designated == NodeId(node)).count();
        assert_eq!(led, 10);
    }
    let live = vec![NodeId(2)];
    let defaults = TopicDefaults { partitions: 6, replication_factor: 3 };
    fixture.apply(Action::CreateTopics(CreateTopics {
        topics: vec![default_new_topic("live", 5)],
        live,
        defaults,
    }));
    let image = fixture.controller.image();
    let leaders: BTreeSet<_> =
        image.topic("live").expect("created").partitions.iter().map(|p| p.designated).collect();
    assert_eq!(leaders, BTreeSet::from([NodeId(2)]), "a broker that is down must not be chosen as leader");
}

#[test]
fn duplicate_topic_name_is_rejected_and_other_topics_are_created() {
    let mut fixture = TestController::new(1);
    let reply = fixture.apply(create_topics_action(vec![
        default_new_topic("a", 5),
        default_new_topic("b", 6),
        default_new_topic("a", 7),
    ]));
    let ReplyBody::TopicsCreated(outcomes) = reply.body else { panic!("unexpected reply") };
    let codes: Vec<_> = outcomes.iter().map(|(_, outcome)| error_code(outcome.clone().err())).collect();
    assert_eq!(codes, [ErrorCode::INVALID_REQUEST, ErrorCode::NONE, ErrorCode::INVALID_REQUEST]);
}

#[test]
fn partition_limits_are_enforced_exactly() {
    let mut fixture = TestController::new(1);
    let max = limits::PARTITIONS_PER_TOPIC_MAX as i32;
    let sized =
        |id: u128, partitions: i32| NewTopic { partitions, ..default_new_topic(&format!("t{id}"), id) };
    assert_eq!(error_code(fixture.create_topic(sized(5, max + 1))), ErrorCode::INVALID_PARTITIONS);
    for id in 5..10 {
        assert_eq!(error_code(fixture.create_topic(sized(id, max))), ErrorCode::NONE);
    }
    assert_eq!(fixture.controller.image().partition_count(), limits::PARTITIONS_MAX);
    assert_eq!(error_code(fixture.create_topic(sized(11, 1))), ErrorCode::POLICY_VIOLATION);
    fixture.apply(Action::DeleteTopics(DeleteTopics { topics: vec![TopicRef::Name("t5".into())] }));
    assert_eq!(error_code(fixture.create_topic(sized(11, 1))), ErrorCode::NONE);
}

#[test]
fn deletion_by_name_and_by_id_frees_the_name() {
    let mut fixture = TestController::new(1);
    fixture.create_topic(default_new_topic("a", 5));
    fixture.create_topic(default_new_topic("b", 6));
    let refs = [
        (TopicRef::Name("a".into()), ErrorCode::NONE),
        (TopicRef::Id(TopicId(6)), ErrorCode::NONE),
        (TopicRef::Name("a".into()), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (TopicRef::Id(TopicId(6)), ErrorCode::UNKNOWN_TOPIC_ID),
    ];
    let topics = refs.iter().map(|(topic, _)| topic.clone()).collect();
    let ReplyBody::TopicsDeleted(outcomes) =
        fixture.apply(Action::DeleteTopics(DeleteTopics { topics })).body
    else {
        panic!("unexpected reply")
    };
    for ((requested, outcome), (expected_ref, expected)) in outcomes.into_iter().zip(refs) {
        assert_eq!(requested, expected_ref);
        assert_eq!(error_code(outcome.err()), expected);
    }
    assert_eq!(fixture.controller.image().topic_count(), 0);
    assert_eq!(
        error_code(fixture.create_topic(default_new_topic("a", 7))),
        ErrorCode::NONE,
        "the name can be reused with a new id"
    );
}

fn alter_configs(fixture: &mut TestController, resource: ConfigResource, change: ConfigUpdate) -> ErrorCode {
    let resources = vec![ConfigChange { resource, change }];
    match fixture.apply(Action::AlterConfigs(AlterConfigs::new(resources))).body {
        ReplyBody::ConfigsAltered(mut outcomes) => error_code(outcomes.pop().expect("one outcome").1.err()),
        other => panic!("unexpected reply: {other:?}"),
    }
}

fn config_op(name: &str, kind: ConfigOpKind, value: Option<&str>) -> ConfigOp {
    ConfigOp { name: name.into(), kind, value: value.map(str::to_owned) }
}

fn topic_override(fixture: &TestController, name: &str) -> Option<String> {
    fixture.controller.image().topic("t").expect("created").configs.get(name).cloned()
}

#[test]
fn topic_configs_can_be_altered_incrementally_or_replaced() {
    let mut fixture = TestController::new(1);
    fixture.create_topic(default_new_topic("t", 5));
    let t = || ConfigResource::Topic("t".into());
    let set = vec![
        config_op("retention.ms", ConfigOpKind::Set, Some("1")),
        config_op("cleanup.policy", ConfigOpKind::Append, Some("compact")),
    ];
    assert_eq!(alter_configs(&mut fixture, t(), ConfigUpdate::Incremental(set)), ErrorCode::NONE);
    assert_eq!(topic_override(&fixture, "retention.ms").as_deref(), Some("1"));
    assert_eq!(
        topic_override(&fixture, "cleanup.policy").as_deref(),
        Some("delete,compact"),
        "the default is appended to"
    );

    let step = vec![
        config_op("retention.ms", ConfigOpKind::Delete, None),
        config_op("cleanup.policy", ConfigOpKind::Subtract, Some("delete")),
    ];
    assert_eq!(alter_configs(&mut fixture, t(), ConfigUpdate::Incremental(step)), ErrorCode::NONE);
    assert_eq!(topic_override(&fixture, "retention.ms"), None);
    assert_eq!(topic_override(&fixture, "cleanup.policy").as_deref(), Some("compact"));

    let replacement = ConfigUpdate::Replace(vec![("segment.ms".into(), Some("9".into()))]);
    assert_eq!(alter_configs(&mut fixture, t(), replacement), ErrorCode::NONE);
    assert_eq!(topic_override(&fixture, "cleanup.policy"), None);
    assert_eq!(topic_override(&fixture, "segment.ms").as_deref(), Some("9"));
}

#[test]
fn rejected_config_changes_change_nothing() {
    let mut fixture = TestController::new(1);
    fixture.create_topic(default_new_topic("t", 5));
    let t = || ConfigResource::Topic("t".into());
    let single_op = |name: &str, kind, value| ConfigUpdate::Incremental(vec![config_op(name, kind, value)]);
    let cases = [
        (t(), single_op("no.such", ConfigOpKind::Set, Some("1")), ErrorCode::INVALID_CONFIG),
        (t(), single_op("no.such", ConfigOpKind::Delete, None), ErrorCode::INVALID_CONFIG),
        (t(), single_op("retention.ms", ConfigOpKind::Set, Some("x")), ErrorCode::INVALID_CONFIG),
        (t(), single_op("retention.ms", ConfigOpKind::Set, None), ErrorCode::INVALID_REQUEST),
        (t(), single_op("retention.ms", ConfigOpKind::Append, Some("1")), ErrorCode::INVALID_CONFIG),
        (t(), single_op("cleanup.policy", ConfigOpKind::Append, Some("shred")), ErrorCode::INVALID_CONFIG),
        (
            t(),
            ConfigUpdate::Incremental(vec![
                config_op("segment.ms", ConfigOpKind::Set, Some("1")),
                config_op("segment.ms", ConfigOpKind::Delete, None),
            ]),
            ErrorCode::INVALID_REQUEST,
        ),
        (t(), ConfigUpdate::Replace(vec![("segment.ms".into(), None)]), ErrorCode::INVALID_REQUEST),
        (
            t(),
            ConfigUpdate::Incremental(vec![
                config_op("segment.ms", ConfigOpKind::Set, Some("1")),
                config_op("retention.ms", ConfigOpKind::Set, Some("x")),
            ]),
            ErrorCode::INVALID_CONFIG,
        ),
        (
            ConfigResource::Topic("none".into()),
            single_op("segment.ms", ConfigOpKind::Set, Some("1")),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ),
        (
            ConfigResource::Broker(Some(NodeId(9))),
            single_op("log.retention.ms", ConfigOpKind::Set, Some("1")),
            ErrorCode::BROKER_ID_NOT_REGISTERED,
        ),
        (
            ConfigResource::Group(String::new()),
            single_op("share.session.timeout.ms", ConfigOpKind::Set, Some("50000")),
            ErrorCode::INVALID_REQUEST,
        ),
        (
            ConfigResource::Group("g".into()),
            single_op("share.record.lock.duration.ms", ConfigOpKind::Set, Some("999")),
            ErrorCode::INVALID_CONFIG,
        ),
        (
            ConfigResource::Group("g".into()),
            single_op("retention.ms", ConfigOpKind::Set, Some("1")),
            ErrorCode::INVALID_CONFIG,
        ),
        (
            ConfigResource::Broker(None),
            single_op("node.id", ConfigOpKind::Set, Some("1")),
            ErrorCode::INVALID_CONFIG,
        ),
        (
            ConfigResource::Broker(None),
            single_op("retention.ms", ConfigOpKind::Set, Some("1")),
            ErrorCode::INVALID_CONFIG,
        ),
    ];
    for (resource, change, expected) in cases {
        let description = format!("{resource:?} {change:?}");
        assert_eq!(alter_configs(&mut fixture, resource, change), expected, "{description}");
    }
    assert!(fixture.controller.image().topic("t").expect("created").configs.is_empty());
    assert!(fixture.controller.image().broker_overrides(None).is_empty());
    assert_eq!(fixture.controller.image().configured_groups().len(), 0);
}

#[test]
fn broker_configs_are_stored_per_broker_and_cluster_wide() {
    let mut fixture = TestController::new(2);
    let set = |value: &str| {
        ConfigUpdate::Incremental(vec![config_op(
            "log.flush.interval.messages",
            ConfigOpKind::Set,
            Some(value),
        )])
    };
    assert_eq!(alter_configs(&mut fixture, ConfigResource::Broker(None), set("5")), ErrorCode::NONE);
    assert_eq!(
        alter_configs(&mut fixture, ConfigResource::Broker(Some(NodeId(2))), set("7")),
        ErrorCode::NONE
    );
    let image = fixture.controller.image();
    let value_on = |node: i32| {
        let resolved =
            image.resolve_broker_config("log.flush.interval.messages", NodeId(node), &Default::default());
        resolved.expect("a key").value
    };
    assert_eq!((value_on(1).as_deref(), value_on(2).as_deref()), (Some("5"), Some("7")));
}

#[test]
fn group_configs_are_kept_per_group_and_survive_a_snapshot() {
    let mut fixture = TestController::new(1);
    let g = || ConfigResource::Group("g".into());
    let key = "share.session.timeout.ms";
    let set = ConfigUpdate::Incremental(vec![config_op(key, ConfigOpKind::Set, Some("50000"))]);
    assert_eq!(alter_configs(&mut fixture, g(), set), ErrorCode::NONE);
    let restored = Controller::restore(&fixture.controller.snapshot()).expect("our own snapshot");
    for image in [fixture.controller.image(), restored.image()] {
        assert_eq!(image.configured_groups().collect::<Vec<_>>(), ["g"]);
        let resolve = |group: &str| image.resolve_group_config(group, key, NodeId(1), &Default::default());
        let (of_g, of_other) = (resolve("g").expect("a key"), resolve("other").expect("a key"));
        assert_eq!((of_g.value.as_deref(), of_g.source), (Some("50000"), ConfigSource::DynamicGroup));
        assert_eq!((of_other.value.as_deref(), of_other.source), (Some("45000"), ConfigSource::Default));
        let names: Vec<_> = of_g.synonyms.iter().map(|synonym| synonym.name.as_str()).collect();
        assert_eq!(names, [key, "group.share.session.timeout.ms"]);
    }
    let delete = ConfigUpdate::Incremental(vec![config_op(key, ConfigOpKind::Delete, None)]);
    assert_eq!(alter_configs(&mut fixture, g(), delete), ErrorCode::NONE);
    assert_eq!(fixture.controller.image().configured_groups().len(), 0);
}

#[test]
fn duplicate_config_resource_is_rejected() {
    let mut fixture = TestController::new(1);
    fixture.create_topic(default_new_topic("t", 5));
    let change = ConfigChange {
        resource: ConfigResource::Topic("t".into()),
        change: ConfigUpdate::Incremental(vec![]),
    };
    let reply = fixture.apply(Action::AlterConfigs(AlterConfigs::new(vec![change.clone(), change])));
    let ReplyBody::ConfigsAltered(outcomes) = reply.body else { panic!("unexpected reply") };
    assert!(outcomes.into_iter().all(|(_, outcome)| error_code(outcome.err()) == ErrorCode::INVALID_REQUEST));
}

#[test]
fn broker_on_unadmitted_disk_leads_no_new_partitions() {
    let mut fixture = TestController::new(3);
    let wiped = chronik_metadata::BrokerRegistration {
        votes: false,
        directory: chronik_wire::types::DirectoryId(99),
        ..broker_registration(2)
    };
    assert_eq!(fixture.apply(Action::RegisterBroker(wiped)).body, ReplyBody::Done);
    for (name, id, live) in [("all", 5, vec![]), ("seen", 6, [1, 2].map(NodeId).to_vec())] {
        let defaults = TopicDefaults { partitions: 6, replication_factor: 1 };
        fixture.apply(Action::CreateTopics(CreateTopics {
            topics: vec![default_new_topic(name, id)],
            live,
            defaults,
        }));
        let image = fixture.controller.image();
        let placed = &image.topic(name).expect("created").partitions;
        assert_eq!(placed.len(), 6);
        assert!(placed.iter().all(|partition| !partition.replicas.contains(&NodeId(2))), "{placed:?}");
    }
    fixture.create_topic(NewTopic { replication_factor: 3, ..default_new_topic("wide", 7) });
    let image = fixture.controller.image();
    let placed = &image.topic("wide").expect("created").partitions;
    assert!(placed.iter().all(|partition| partition.replicas.len() == 3), "broker 2 must still get replicas");
    assert!(placed.iter().all(|partition| partition.designated != NodeId(2)));
}

#[test]
fn broker_can_register_again_and_unregisters_only_without_replicas() {
    let mut fixture = TestController::new(2);
    let newer = chronik_metadata::BrokerRegistration { incarnation: 9, ..broker_registration(1) };
    assert_eq!(fixture.apply(Action::RegisterBroker(newer)).body, ReplyBody::Done);
    assert_eq!(fixture.controller.image().brokers[&NodeId(1)].incarnation, 9);
    let unreachable = Some(chronik_metadata::Endpoint { host: "localhost".into(), port: 0 });
    let unreachable = chronik_metadata::BrokerRegistration { peer: unreachable, ..broker_registration(3) };
    assert_eq!(
        rejection_code(&fixture.apply(Action::RegisterBroker(unreachable)).body),
        ErrorCode::INVALID_REQUEST
    );
    let empty_rack =
        chronik_metadata::BrokerRegistration { rack: Some(String::new()), ..broker_registration(3) };
    assert_eq!(
        rejection_code(&fixture.apply(Action::RegisterBroker(empty_rack)).body),
        ErrorCode::INVALID_REQUEST
    );
    let negative = chronik_metadata::BrokerRegistration { id: NodeId(-1), ..broker_registration(1) };
    assert_eq!(
        rejection_code(&fixture.apply(Action::RegisterBroker(negative)).body),
        ErrorCode::INVALID_REQUEST
    );

    fixture.create_topic(default_new_topic("t", 5));
    let with_replicas = fixture.apply(Action::UnregisterBroker { id: NodeId(1) });
    assert_eq!(rejection_code(&with_replicas.body), ErrorCode::INVALID_REQUEST);
    let unknown = fixture.apply(Action::UnregisterBroker { id: NodeId(7) });
    assert_eq!(rejection_code(&unknown.body), ErrorCode::BROKER_ID_NOT_REGISTERED);
    fixture.apply(Action::DeleteTopics(DeleteTopics { topics: vec![TopicRef::Name("t".into())] }));
    assert_eq!(fixture.apply(Action::UnregisterBroker { id: NodeId(1) }).body, ReplyBody::Done);
    assert_eq!(fixture.controller.image().brokers.len(), 1);
}

#[test]
fn named_listener_addresses_are_advertised_until_broker_unregisters() {
    let mut fixture = TestController::at_level(Level::V1, 2);
    let without = fixture.controller.snapshot();
    let host_endpoint = Endpoint { host: "localhost".into(), port: 29_092 };
    let set_listener = |id: i32, name: &str, endpoint: &Endpoint| {
        let endpoints = [(name.to_owned(), endpoint.clone())].into();
        Action::NameListeners(BrokerListeners { id: NodeId(id), endpoints })
    };
    assert_eq!(fixture.apply(set_listener(1, "HOST", &host_endpoint)).body, ReplyBody::Done);
    assert_eq!(
        rejection_code(&fixture.apply(set_listener(7, "HOST", &host_endpoint)).body),
        ErrorCode::BROKER_ID_NOT_REGISTERED
    );
    let unusable = Endpoint { port: 0, ..host_endpoint.clone() };
    assert_eq!(
        rejection_code(&fixture.apply(set_listener(2, "HOST", &unusable)).body),
        ErrorCode::INVALID_REQUEST
    );
    let with = fixture.controller.snapshot();
    assert_ne!(without[0], with[0], "only named listeners raise the snapshot version");
    let restored = Controller::restore(&with).expect("our own snapshot");
    let image = restored.image();
    let default_endpoint = |id: i32| Some(broker_registration(id).endpoint);
    assert_eq!(image.endpoint_of(NodeId(1), Some("HOST")), Some(&host_endpoint));
    assert_eq!(image.endpoint_of(NodeId(1), None).cloned(), default_endpoint(1));
    assert_eq!(
        image.endpoint_of(NodeId(2), Some("HOST")).cloned(),
        default_endpoint(2),
        "falls back to the default address"
    );
    assert_eq!(fixture.apply(Action::UnregisterBroker { id: NodeId(1) }).body, ReplyBody::Done);
    assert_eq!(fixture.controller.snapshot()[0], without[0]);
}

#[test]
fn broker_limit_is_enforced_exactly() {
    let mut fixture = TestController::new(limits::BROKERS_MAX as i32);
    let over_limit =
        fixture.apply(Action::RegisterBroker(broker_registration(limits::BROKERS_MAX as i32 + 1)));
    assert_eq!(rejection_code(&over_limit.body), ErrorCode::POLICY_VIOLATION);
    assert_eq!(
        fixture.apply(Action::RegisterBroker(broker_registration(1))).body,
        ReplyBody::Done,
        "a known broker may register again"
    );
}

#[test]
fn producer_ids_never_overlap() {
    let mut fixture = TestController::new(2);
    let block = |fixture: &mut TestController, node: i32| {
        fixture.apply(Action::AllocateProducerIds { broker: NodeId(node) }).body
    };
    assert_eq!(block(&mut fixture, 1), ReplyBody::ProducerIds { first: 0, count: 1_000 });
    assert_eq!(block(&mut fixture, 2), ReplyBody::ProducerIds { first: 1_000, count: 1_000 });
    assert_eq!(rejection_code(&block(&mut fixture, 3)), ErrorCode::BROKER_ID_NOT_REGISTERED);
}

#[test]
fn first_valid_cluster_id_cannot_be_changed() {
    let mut fixture = TestController::new(1);
    let set = |id: &str| Action::SetClusterId { cluster_id: id.into() };
    for wrong in ["", "short", "AAAAAAAAAAAAAAAAAAAAA=", "AAAAAAAAAAAAAAAAAAAAAAA"] {
        assert_eq!(rejection_code(&fixture.apply(set(wrong)).body), ErrorCode::INVALID_REQUEST, "{wrong}");
    }
    let first = "ABCDEFGHIJKLMNOPQRST-_".to_owned();
    assert_eq!(fixture.apply(set(&first)).body, ReplyBody::ClusterId(first.clone()));
    assert_eq!(fixture.apply(set("0000000000000000000000")).body, ReplyBody::ClusterId(first.clone()));
    assert_eq!(fixture.controller.image().cluster_id.as_deref(), Some(first.as_str()));
}

#[test]
fn dry_run_returns_same_reply_as_apply_and_changes_nothing() {
    let mut fixture = TestController::new(3);
    let action = create_topics_action(vec![default_new_topic("a", 5), default_new_topic("__meta", 6)]);
    let before = fixture.controller.snapshot();
    let checked = fixture.controller.dry_run(&action);
    assert_eq!(fixture.controller.snapshot(), before);
    assert_eq!(checked.offset, Offset::UNKNOWN);
    assert_eq!(fixture.apply(action).body, checked.body);
}

#[test]
fn schema_validation_settings_need_level_3() {
    let (name, value) = ("confluent.value.schema.validation".to_owned(), Some("true".to_owned()));
    for (level, expected) in [(Level::V2, ErrorCode::INVALID_CONFIG), (Level::V3, ErrorCode::NONE)] {
        let mut fixture = TestController::at_level(level, 1);
        let configs = vec![(name.clone(), value.clone())];
        let topic = NewTopic { configs: configs.clone(), ..default_new_topic("new", 10) };
        assert_eq!(error_code(fixture.create_topic(topic)), expected);

        assert_eq!(error_code(fixture.create_topic(default_new_topic("old", 11))), ErrorCode::NONE);
        let change = ConfigChange {
            resource: ConfigResource::Topic("old".into()),
            change: ConfigUpdate::Replace(configs),
        };
        fixture.apply(Action::AlterConfigs(AlterConfigs::new(vec![change])));
        let is_set = fixture.controller.image().topic("old").expect("a topic").configs.contains_key(&name);
        assert_eq!(is_set, level == Level::V3);
    }
}
