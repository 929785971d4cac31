//! Tests the controller state machine as a whole: determinism, snapshots, retried commands and malformed
//! input.

use bytes::Bytes;
use chronik_metadata::{
    Acl, AclFilter, Action, AlterConfigs, AlterQuotas, AlterScramCredentials, BrokerListeners, Command,
    CommandId, CommandReply, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigRules, ConfigUpdate,
    Controller, CreateDelegationToken, CreatePartitions, CreateTopics, DelegationToken, DeleteTopics,
    Endpoint, MorePartitions, NewTopic, QuotaChange, QuotaValue, ScramCredential, TopicDefaults, TopicRef,
    limits,
};
use chronik_wire::codec::{DecodeErrorKind, EncodeError};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset, PartitionIndex, TopicId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use crate::common::{
    TestController, broker_registration, command_id, create_topics_action, default_new_topic,
};

fn any_topic_name() -> impl Strategy<Value = String> {
    prop_oneof![
        Just("a".to_owned()),
        Just("b".to_owned()),
        Just("c".to_owned()),
        Just("__meta".to_owned()),
        ".{0,3}"
    ]
}

fn any_config_entry() -> impl Strategy<Value = (String, Option<String>)> {
    let name =
        prop_oneof![Just("retention.ms"), Just("cleanup.policy"), Just("log.retention.ms"), Just("nonsense")];
    let value = prop_oneof![Just("1"), Just("compact"), Just("delete,compact"), Just("")];
    (name, option::of(value)).prop_map(|(name, value)| (name.to_owned(), value.map(str::to_owned)))
}

fn any_new_topic() -> impl Strategy<Value = NewTopic> {
    let nodes = vec((0..6).prop_map(NodeId), 0..4);
    (
        any_topic_name(),
        2..12_u128,
        -1..4_i32,
        -1..4_i16,
        vec(((0..3).prop_map(PartitionIndex), nodes), 0..2),
        vec(any_config_entry(), 0..2),
    )
        .prop_map(|(name, id, partitions, replication_factor, assignments, configs)| NewTopic {
            name,
            id: TopicId(id),
            partitions,
            replication_factor,
            assignments,
            configs,
        })
}

fn any_config_update() -> impl Strategy<Value = ConfigUpdate> {
    let kind = prop_oneof![
        Just(ConfigOpKind::Set),
        Just(ConfigOpKind::Delete),
        Just(ConfigOpKind::Append),
        Just(ConfigOpKind::Subtract)
    ];
    let op = (any_config_entry(), kind).prop_map(|((name, value), kind)| ConfigOp { name, kind, value });
    prop_oneof![
        vec(any_config_entry(), 0..3).prop_map(ConfigUpdate::Replace),
        vec(op, 0..3).prop_map(ConfigUpdate::Incremental)
    ]
}

fn any_partition_increase() -> impl Strategy<Value = MorePartitions> {
    let nodes = vec((0..5).prop_map(NodeId), 0..3);
    (any_topic_name(), 0..6, proptest::option::of(vec(nodes, 0..3)))
        .prop_map(|(name, count, assignments)| MorePartitions { name, count, assignments })
}

fn any_acl() -> impl Strategy<Value = Acl> {
    (1..5_u8, 2..5_u8, "[a-b]{0,2}", 2..4_u8, 2..4_u8).prop_map(
        |(resource_type, kind, name, operation, permission)| Acl {
            resource_type,
            pattern_type: kind,
            resource_name: name,
            principal: "User:u".into(),
            host: "*".into(),
            operation,
            permission,
        },
    )
}

fn any_acl_filter() -> impl Strategy<Value = AclFilter> {
    (1..4_u8, 1..5_u8, proptest::option::of("[a-b]{0,2}"), 1..4_u8).prop_map(
        |(resource_type, pattern_type, resource_name, operation)| AclFilter {
            resource_type,
            pattern_type,
            resource_name,
            principal: None,
            host: None,
            operation,
            permission: 1,
        },
    )
}

fn any_scram_change() -> impl Strategy<Value = ((String, u8), Option<ScramCredential>)> {
    let key = ("[a-b]{1,2}", 1..3_u8);
    let credential = vec(any::<u8>(), 0..3).prop_map(|salt| ScramCredential {
        salt,
        iterations: 4_096,
        stored_key: vec![1; 3],
        server_key: vec![2; 3],
    });
    (key, proptest::option::of(credential))
}

fn any_quota_change() -> impl Strategy<Value = QuotaChange> {
    let kind = prop_oneof![Just("user"), Just("client-id"), Just("ip"), Just("cow")].prop_map(str::to_owned);
    let entity = vec((kind, proptest::option::of("[a-b]{0,1}")), 0..3);
    let key = prop_oneof![Just("producer_byte_rate"), Just("request_percentage"), Just("nonsense")];
    let value = prop_oneof![Just(-1.0), Just(0.5), Just(7.0), Just(f64::NAN)];
    let op = (key.prop_map(str::to_owned), proptest::option::of(value.prop_map(QuotaValue::new)));
    (entity, vec(op, 0..3)).prop_map(|(entity, ops)| QuotaChange { entity, ops })
}

fn any_action() -> impl Strategy<Value = Action> {
    let resource = prop_oneof![
        any_topic_name().prop_map(ConfigResource::Topic),
        option::of((0..6).prop_map(NodeId)).prop_map(ConfigResource::Broker),
        "[a-b]{0,1}".prop_map(ConfigResource::Group),
    ];
    let change =
        (resource, any_config_update()).prop_map(|(resource, change)| ConfigChange { resource, change });
    let reference = prop_oneof![
        any_topic_name().prop_map(TopicRef::Name),
        (2..12_u128).prop_map(|id| TopicRef::Id(TopicId(id)))
    ];
    prop_oneof![
        "[A-Za-z]{21,22}".prop_map(|cluster_id| Action::SetClusterId { cluster_id }),
        (1..=2_u16).prop_map(|level| Action::RaiseLevel { level: Level(level) }),
        (0..6).prop_map(|id| Action::RegisterBroker(broker_registration(id))),
        (0..6).prop_map(|id| Action::UnregisterBroker { id: NodeId(id) }),
        (0..6, "[A-B]{0,1}", 0..3_u16).prop_map(|(id, name, port)| {
            let endpoints = [(name, Endpoint { host: "localhost".into(), port })].into();
            Action::NameListeners(BrokerListeners { id: NodeId(id), endpoints })
        }),
        (vec(any_new_topic(), 0..3), vec((0..6).prop_map(NodeId), 0..3)).prop_map(|(topics, live)| {
            let defaults = TopicDefaults { partitions: 2, replication_factor: -1 };
            Action::CreateTopics(CreateTopics { topics, live, defaults })
        }),
        vec(reference, 0..3).prop_map(|topics| Action::DeleteTopics(DeleteTopics { topics })),
        (vec(change, 0..3), any::<bool>()).prop_map(|(resources, is_old)| {
            let rules = if is_old { ConfigRules::First } else { ConfigRules::CURRENT };
            Action::AlterConfigs(AlterConfigs { resources, rules })
        }),
        (0..6).prop_map(|broker| Action::AllocateProducerIds { broker: NodeId(broker) }),
        vec(any_partition_increase(), 0..3)
            .prop_map(|topics| Action::CreatePartitions(CreatePartitions { topics, live: vec![] })),
        vec(any_acl(), 0..3).prop_map(|acls| Action::CreateAcls { acls }),
        vec(any_acl_filter(), 0..3).prop_map(|filters| Action::DeleteAcls { filters }),
        vec(any_scram_change(), 0..3)
            .prop_map(|changes| Action::AlterScramCredentials(AlterScramCredentials { changes })),
        ("[ab]", 0..4_i64, 0..4_i64).prop_map(|(id, expires_at_ms, forget_before_ms)| {
            let token = DelegationToken { expires_at_ms, ..DelegationToken::default() };
            Action::CreateDelegationToken(CreateDelegationToken { id, token, forget_before_ms })
        }),
        ("[ab]", any::<Option<i64>>()).prop_map(|(id, at_ms)| Action::ExpireDelegationToken { id, at_ms }),
        vec(any_quota_change(), 0..3).prop_map(|entries| Action::AlterQuotas(AlterQuotas { entries })),
    ]
}

fn any_command() -> impl Strategy<Value = Command> {
    // The small range of sequence numbers makes some command ids repeat, as they do in a retry.
    (0..40_u64, any_action()).prop_map(|(sequence, action)| Command { id: command_id(sequence), action })
}

proptest! {
    #[test]
    fn commands_and_replies_round_trip(commands in vec(any_command(), 1..20)) {
        let mut controller = Controller::new();
        for (offset, command) in (0..).zip(&commands) {
            let bytes = command.encode().expect("within the size limit");
            prop_assert_eq!(&Command::decode(&bytes).expect("a valid encoding"), command);
            let reply = controller.apply(command, Offset(offset));
            let bytes = reply.encode().expect("within the size limit");
            prop_assert_eq!(CommandReply::decode(&bytes).expect("a valid encoding"), reply);
        }
    }

    #[test]
    fn same_commands_produce_identical_snapshots_across_a_restart(
        commands in vec(any_command(), 1..40),
        cut in 0..40_usize,
    ) {
        let (mut uninterrupted, mut restarted) = (Controller::new(), Controller::new());
        for (offset, command) in (0..).zip(&commands) {
            if offset as usize == cut {
                restarted = Controller::restore(&restarted.snapshot()).expect("a valid snapshot");
            }
            let reply = uninterrupted.apply(command, Offset(offset));
            prop_assert_eq!(
                restarted.apply_bytes(&command.encode().expect("encodes"), Offset(offset)).expect("decodes"),
                reply
            );
        }
        prop_assert_eq!(uninterrupted.snapshot(), restarted.snapshot());
        let restored = Controller::restore(&uninterrupted.snapshot()).expect("a valid snapshot");
        prop_assert_eq!(&restored, &uninterrupted);
        prop_assert_eq!(restored.image(), uninterrupted.image());
    }

    #[test]
    fn dry_run_predicts_the_reply_of_apply(commands in vec(any_command(), 1..20), last in any_action()) {
        let mut controller = Controller::new();
        for (offset, command) in (0..).zip(&commands) {
            controller.apply(command, Offset(offset));
        }
        let predicted = controller.dry_run(&last);
        let fresh = Command { id: command_id(1_000), action: last };
        prop_assert_eq!(controller.apply(&fresh, Offset(1_000)).body, predicted.body);
    }

    #[test]
    fn decoding_arbitrary_bytes_does_not_panic(bytes in vec(any::<u8>(), 0..200)) {
        let with_version: Bytes = std::iter::once(1).chain(bytes.iter().copied()).collect();
        for bytes in [&bytes.into(), &with_version] {
            let _ = Command::decode(bytes);
            let _ = CommandReply::decode(bytes);
            let _ = Controller::restore(bytes);
        }
    }

    #[test]
    fn corrupt_snapshot_is_rejected_or_round_trips_exactly(
        commands in vec(any_command(), 1..20),
        at in any::<prop::sample::Index>(),
        value in any::<u8>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut controller = Controller::new();
        for (offset, command) in (0..).zip(&commands) {
            controller.apply(command, Offset(offset));
        }
        let snapshot = controller.snapshot();
        let length = cut.index(snapshot.len());
        prop_assert!(Controller::restore(&snapshot.slice(..length)).is_err(), "a truncated snapshot must be rejected");
        let mut bytes = snapshot.to_vec();
        bytes[at.index(snapshot.len())] = value;
        let bytes = Bytes::from(bytes);
        if let Ok(restored) = Controller::restore(&bytes) {
            // The encoding is canonical: any accepted snapshot encodes back to the same bytes.
            prop_assert_eq!(restored.snapshot(), bytes);
        }
    }
}

#[test]
fn retried_command_is_applied_only_once() {
    let mut fixture = TestController::new(3);
    let command = Command { id: command_id(500), action: Action::AllocateProducerIds { broker: NodeId(1) } };
    let first = fixture.controller.apply(&command, Offset(10));
    let again = fixture.controller.apply(&command, Offset(11));
    assert_eq!(first, again);
    assert_eq!(again.offset, Offset(10), "the reply must carry the original offset");
    let image = fixture.controller.image();
    assert_eq!((image.next_producer_id, image.offset), (1_000, Offset(11)));
    assert_eq!(fixture.controller.cached_reply(command.id), Some(&first));

    let other_incarnation = CommandId { incarnation: 8, ..command.id };
    fixture.controller.apply(&Command { id: other_incarnation, ..command }, Offset(12));
    assert_eq!(fixture.controller.image().next_producer_id, 2_000, "another incarnation is not a retry");
}

#[test]
fn reply_cache_evicts_oldest_reply_above_count_limit() {
    let mut fixture = TestController::new(1);
    let first = fixture.next_offset as u64;
    for _ in 0..limits::CACHED_REPLIES_MAX {
        fixture.apply(Action::AllocateProducerIds { broker: NodeId(1) });
    }
    assert!(fixture.controller.cached_reply(command_id(first)).is_some());
    fixture.apply(Action::AllocateProducerIds { broker: NodeId(1) });
    assert!(fixture.controller.cached_reply(command_id(first)).is_none());
    assert!(fixture.controller.cached_reply(command_id(first + 1)).is_some());
    assert_eq!(
        Controller::restore(&fixture.controller.snapshot()).expect("a valid snapshot"),
        fixture.controller
    );
}

#[test]
fn reply_cache_enforces_item_limit_and_keeps_newest_reply() {
    let mut fixture = TestController::new(1);
    let names: Vec<_> = (0..limits::ITEMS_PER_COMMAND_MAX).map(|_| TopicRef::Id(TopicId(77))).collect();
    for _ in 0..3 {
        fixture.apply(Action::DeleteTopics(DeleteTopics { topics: names.clone() }));
    }
    let last = fixture.next_offset as u64 - 1;
    assert!(fixture.controller.cached_reply(command_id(last)).is_some());
    assert!(fixture.controller.cached_reply(command_id(last - 1)).is_none());
    assert_eq!(
        Controller::restore(&fixture.controller.snapshot()).expect("a valid snapshot"),
        fixture.controller
    );
}

#[test]
fn commands_above_item_or_size_limit_are_rejected() {
    let mut fixture = TestController::new(1);
    let refs =
        |count: usize| Action::DeleteTopics(DeleteTopics { topics: vec![TopicRef::Id(TopicId(9)); count] });
    assert!(fixture.apply(refs(limits::ITEMS_PER_COMMAND_MAX)).body.rejection().is_none());
    assert!(fixture.apply(refs(limits::ITEMS_PER_COMMAND_MAX + 1)).body.rejection().is_some());
    let huge = Command { id: command_id(1), action: refs(limits::COMMAND_BYTES_MAX) };
    assert!(matches!(huge.encode(), Err(EncodeError::TooLong { .. })));
}

#[test]
fn undecodable_command_changes_nothing() {
    let mut fixture = TestController::new(1);
    fixture.apply(create_topics_action(vec![default_new_topic("a", 5)]));
    let at = Offset(fixture.next_offset);
    let before = fixture.controller.image();
    assert!(fixture.controller.apply_bytes(&Bytes::from_static(b"GET / HTTP/1.1"), at).is_err());
    assert_eq!(fixture.controller.image(), before);
}

#[test]
fn level_never_decreases_and_selects_snapshot_version() {
    let mut fixture = TestController::at_level(Level::V1, 1);
    assert_eq!((fixture.controller.image().level, fixture.controller.snapshot()[0]), (Level::V1, 6));
    for level in [Level::V2, Level::V1] {
        assert_eq!(fixture.apply(Action::RaiseLevel { level }).body, chronik_metadata::ReplyBody::Done);
        assert_eq!((fixture.controller.image().level, fixture.controller.snapshot()[0]), (Level::V2, 10));
    }
    assert_eq!(Controller::restore(&fixture.controller.snapshot()).as_ref(), Ok(&fixture.controller));
}

#[test]
fn command_reply_and_snapshot_encodings_are_stable() {
    let mut controller = Controller::new();
    let endpoints = [("INSIDE".to_owned(), Endpoint { host: "localhost".into(), port: 7 })].into();
    let set_listeners = Action::NameListeners(BrokerListeners { id: NodeId(1), endpoints });
    let actions = [
        Action::RegisterBroker(broker_registration(1)),
        set_listeners,
        create_topics_action(vec![default_new_topic("a", 5)]),
    ];
    let mut encodings = Vec::new();
    for (offset, action) in (0..).zip(actions) {
        let command = Command { id: command_id(offset as u64), action };
        let reply = controller.apply(&command, Offset(offset));
        encodings.extend([command.encode().unwrap(), reply.encode().unwrap()]);
    }
    encodings.push(controller.snapshot());
    let hash = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = encodings.concat().iter().fold(0xcbf2_9ce4_8422_2325, hash);
    assert_eq!(hash, 0x949e_2d99_0046_129a);
}

#[test]
fn decoding_reports_unsupported_version_and_trailing_bytes() {
    let mut bytes = Command { id: command_id(1), action: Action::UnregisterBroker { id: NodeId(1) } }
        .encode()
        .expect("within the size limit")
        .to_vec();
    let decode_error = |bytes: &[u8]| Command::decode(&Bytes::copy_from_slice(bytes)).unwrap_err().kind;
    let current_version = bytes[0];
    for found in [current_version - 1, current_version + 1] {
        bytes[0] = found;
        assert_eq!(decode_error(&bytes), DecodeErrorKind::UnsupportedVersion { version: found.into() });
    }
    bytes[0] = current_version;
    bytes.push(0);
    assert_eq!(decode_error(&bytes), DecodeErrorKind::SurplusBytes { surplus: 1 });
}

#[test]
fn a_pending_deletion_reserves_the_name_and_survives_a_snapshot() {
    let mut fixture = TestController::new(3);
    assert_eq!(fixture.create_topic(default_new_topic("orders", 7)), None);
    fixture.apply(Action::StartDeletions(DeleteTopics { topics: vec![TopicRef::Name("orders".to_owned())] }));
    let snapshot = fixture.controller.snapshot();
    // The version, and the deletions at the end: the name, the id and one quorum of two of the nodes 1 to 3.
    let quorum = [0, 0, 0, 1, 0, 0, 0, 3, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, 2];
    let deletions = [b"\0\0\0\x01\0\0\0\x06orders".as_slice(), &7_u128.to_be_bytes(), &quorum].concat();
    assert!(snapshot[0] == 13 && snapshot.ends_with(&deletions), "{snapshot:?}");
    fixture.controller = Controller::restore(&snapshot).unwrap();
    let rejection = fixture.create_topic(default_new_topic("orders", 8));
    assert_eq!(rejection.map(|error| error.code), Some(ErrorCode::REQUEST_TIMED_OUT));

    let complete = || Action::CompleteDeletions { topics: vec![TopicId(7)] };
    fixture.apply(complete());
    assert_eq!(fixture.create_topic(default_new_topic("orders", 8)), None);
    fixture.apply(Action::StartDeletions(DeleteTopics { topics: vec![TopicRef::Id(TopicId(8))] }));
    fixture.apply(complete());
    assert_eq!(fixture.controller.image().deletions.len(), 1, "a late completion concerns the earlier topic");
}
