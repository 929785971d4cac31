//! Tests which changes to partition counts, quotas, ACLs, SCRAM credentials and delegation tokens the
//! controller accepts, and that snapshots preserve them.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::{
    Acl, AclFilter, Action, AlterQuotas, AlterScramCredentials, BrokerRegistration, Controller,
    CreateDelegationToken, CreatePartitions, DelegationToken, ItemError, MorePartitions, NewTopic,
    QuotaChange, QuotaEntity, QuotaEntityKind, QuotaValue, ReplyBody, ScramCredential, acl_kinds,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use crate::common::{TestController, broker_registration, default_new_topic};

fn create_partitions(fixture: &mut TestController, requests: Vec<MorePartitions>) -> Vec<Option<ErrorCode>> {
    let action = Action::CreatePartitions(CreatePartitions { topics: requests, live: vec![] });
    match fixture.apply(action).body {
        ReplyBody::PartitionsCreated(outcomes) => {
            outcomes.into_iter().map(|outcome| outcome.err().map(|error| error.code)).collect()
        }
        other => panic!("unexpected reply: {other:?}"),
    }
}

fn new_partitions(name: &str, count: i32, manual_assignments: Option<&[&[i32]]>) -> MorePartitions {
    let nodes = |nodes: &&[i32]| nodes.iter().copied().map(NodeId).collect();
    MorePartitions {
        name: name.into(),
        count,
        assignments: manual_assignments.map(|assignments| assignments.iter().map(nodes).collect()),
    }
}

fn controller_with_topic() -> TestController {
    let mut fixture = TestController::new(3);
    let mut new = default_new_topic("t", 7);
    (new.partitions, new.replication_factor) = (2, 2);
    assert_eq!(fixture.create_topic(new), None);
    fixture
}

#[test]
fn new_partitions_inherit_replication_factor_and_existing_ones_are_unchanged() {
    let mut fixture = controller_with_topic();
    let before = fixture.controller.image().topic("t").expect("the topic exists").partitions.clone();
    assert_eq!(create_partitions(&mut fixture, vec![new_partitions("t", 5, None)]), [None]);
    let image = fixture.controller.image();
    let after = &image.topic("t").expect("the topic exists").partitions;
    assert_eq!((after.len(), &after[..2], image.partition_count()), (5, &before[..], 5));
    assert!(after.iter().all(|partition| partition.replicas.len() == 2));
    let leaders: std::collections::BTreeSet<_> = after.iter().map(|partition| partition.designated).collect();
    assert_eq!(leaders.len(), 3, "leaders must be assigned round-robin: {after:?}");
}

#[test]
fn manual_assignments_of_new_partitions_keep_their_order() {
    let mut fixture = controller_with_topic();
    assert_eq!(
        create_partitions(&mut fixture, vec![new_partitions("t", 4, Some(&[&[3, 1], &[2, 3]]))]),
        [None]
    );
    let image = fixture.controller.image();
    let chosen: Vec<_> = image.topic("t").expect("the topic exists").partitions[2..]
        .iter()
        .map(|assignment| assignment.replicas.clone())
        .collect();
    assert_eq!(chosen, [vec![NodeId(3), NodeId(1)], vec![NodeId(2), NodeId(3)]]);
}

#[test]
fn invalid_create_partitions_returns_kafka_error_codes_and_changes_nothing() {
    let mut fixture = controller_with_topic();
    let invalid_assignment = ErrorCode::INVALID_REPLICA_ASSIGNMENT;
    let cases: Vec<(MorePartitions, ErrorCode)> = vec![
        (new_partitions("absent", 3, None), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (new_partitions("t", 2, None), ErrorCode::INVALID_PARTITIONS),
        (new_partitions("t", 1, None), ErrorCode::INVALID_PARTITIONS),
        (new_partitions("t", -1, None), ErrorCode::INVALID_PARTITIONS),
        (new_partitions("t", 10_001, None), ErrorCode::INVALID_PARTITIONS),
        (new_partitions("t", 4, Some(&[&[1, 2]])), invalid_assignment),
        (new_partitions("t", 3, Some(&[&[1]])), invalid_assignment),
        (new_partitions("t", 3, Some(&[&[1, 1]])), invalid_assignment),
        (new_partitions("t", 3, Some(&[&[1, 9]])), invalid_assignment),
        (new_partitions("t", 3, Some(&[&[]])), invalid_assignment),
    ];
    for (request, expected) in cases {
        assert_eq!(create_partitions(&mut fixture, vec![request.clone()]), [Some(expected)], "{request:?}");
    }
    let duplicate_results =
        create_partitions(&mut fixture, vec![new_partitions("t", 3, None), new_partitions("t", 4, None)]);
    assert_eq!(duplicate_results, [Some(ErrorCode::INVALID_REQUEST); 2]);
    assert_eq!(fixture.controller.image().partition_count(), 2);
}

type EntityComponent<'a> = (&'a str, Option<&'a str>);

fn quota_change(entity: &[EntityComponent<'_>], ops: &[(&str, Option<f64>)]) -> QuotaChange {
    QuotaChange {
        entity: entity.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned))).collect(),
        ops: ops.iter().map(|(name, value)| ((*name).to_owned(), value.map(QuotaValue::new))).collect(),
    }
}

fn alter_quotas(fixture: &mut TestController, entries: Vec<QuotaChange>) -> Vec<Result<(), ItemError>> {
    match fixture.apply(Action::AlterQuotas(AlterQuotas { entries })).body {
        ReplyBody::QuotasAltered(outcomes) => outcomes,
        other => panic!("unexpected reply: {other:?}"),
    }
}

#[test]
fn quotas_can_be_set_changed_removed_and_restored_from_snapshot() {
    let mut fixture = TestController::new(1);
    let client = [("client-id", Some("a"))];
    let set = quota_change(&client, &[("producer_byte_rate", Some(10.0)), ("request_percentage", Some(0.5))]);
    let default = quota_change(&[("user", None), ("client-id", None)], &[("consumer_byte_rate", Some(5.0))]);
    assert_eq!(alter_quotas(&mut fixture, vec![set, default]), [Ok(()), Ok(())]);
    let entity = QuotaEntity::from([(QuotaEntityKind::ClientId, Some("a".to_owned()))]);
    assert_eq!(fixture.controller.image().quotas[&entity]["producer_byte_rate"].get(), 10.0);
    assert_eq!(fixture.controller.image().quotas.len(), 2);

    let restored = Controller::restore(&fixture.controller.snapshot()).expect("a snapshot");
    assert_eq!(restored, fixture.controller);

    let remove_one =
        quota_change(&client, &[("producer_byte_rate", None), ("request_percentage", Some(1.5))]);
    assert_eq!(alter_quotas(&mut fixture, vec![remove_one]), [Ok(())]);
    assert_eq!(fixture.controller.image().quotas[&entity].len(), 1);
    let remove_all = quota_change(&client, &[("request_percentage", None), ("consumer_byte_rate", None)]);
    assert_eq!(alter_quotas(&mut fixture, vec![remove_all]), [Ok(())]);
    assert!(
        !fixture.controller.image().quotas.contains_key(&entity),
        "an entity without quotas must be removed"
    );
}

#[test]
fn invalid_quotas_are_rejected_and_change_nothing() {
    let mut fixture = TestController::new(1);
    let rate = [("producer_byte_rate", Some(1.0))];
    let cases = [
        quota_change(&[], &rate),
        quota_change(&[("cow", Some("a"))], &rate),
        quota_change(&[("user", Some(""))], &rate),
        quota_change(&[("user", Some("a")), ("user", Some("b"))], &rate),
        quota_change(&[("ip", Some("1.2.3.4")), ("user", Some("a"))], &rate),
        quota_change(&[("ip", Some("1.2.3.4"))], &rate),
        quota_change(&[("user", Some("a"))], &[("connection_creation_rate", Some(1.0))]),
        quota_change(&[("user", Some("a"))], &[("nonsense", Some(1.0))]),
        quota_change(&[("user", Some("a"))], &[("nonsense", None)]),
        quota_change(&[("user", Some("a"))], &[("producer_byte_rate", Some(0.0))]),
        quota_change(&[("user", Some("a"))], &[("producer_byte_rate", Some(1.5))]),
        quota_change(&[("user", Some("a"))], &[("request_percentage", Some(f64::NAN))]),
        quota_change(&[("ip", None)], &[("connection_creation_rate", Some(3e9))]),
        quota_change(
            &[("user", Some("a"))],
            &[("consumer_byte_rate", Some(1.0)), ("producer_byte_rate", Some(-1.0))],
        ),
    ];
    for case in cases {
        let outcome = alter_quotas(&mut fixture, vec![case.clone()]).pop().expect("one outcome");
        assert_eq!(outcome.map_err(|error| error.code), Err(ErrorCode::INVALID_REQUEST), "{case:?}");
    }
    let same = || quota_change(&[("user", Some("a"))], &rate);
    assert!(alter_quotas(&mut fixture, vec![same(), same()]).iter().all(Result::is_err));
    assert!(fixture.controller.image().quotas.is_empty());
}

fn allow_topic_read_acl(pattern_type: u8, name: &str) -> Acl {
    Acl {
        resource_type: 2,
        pattern_type,
        resource_name: name.to_owned(),
        principal: "User:u".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission: 3,
    }
}

fn match_all_acl_filter() -> AclFilter {
    AclFilter {
        resource_type: acl_kinds::ANY,
        pattern_type: acl_kinds::ANY,
        resource_name: None,
        principal: None,
        host: None,
        operation: acl_kinds::ANY,
        permission: acl_kinds::ANY,
    }
}

#[test]
fn acls_are_deduplicated_matched_by_filter_and_deleted() {
    let mut fixture = TestController::new(1);
    let (literal, prefix, wildcard) = (
        allow_topic_read_acl(acl_kinds::LITERAL, "ab"),
        allow_topic_read_acl(acl_kinds::PREFIXED, "a"),
        allow_topic_read_acl(acl_kinds::LITERAL, "*"),
    );
    let acls = vec![literal.clone(), prefix.clone(), wildcard.clone(), literal.clone()];
    assert_eq!(fixture.apply(Action::CreateAcls { acls }).body, ReplyBody::AclsCreated(vec![Ok(()); 4]));
    let found = |pattern_type, name: Option<&str>| {
        let filter =
            AclFilter { pattern_type, resource_name: name.map(str::to_owned), ..match_all_acl_filter() };
        fixture.controller.image().acls.iter().filter(|acl| filter.matches(acl)).cloned().collect::<Vec<_>>()
    };
    assert_eq!(found(acl_kinds::ANY, None).len(), 3);
    assert_eq!(found(acl_kinds::ANY, Some("ab")), std::slice::from_ref(&literal));
    assert_eq!(found(acl_kinds::MATCH, Some("ab")), [wildcard.clone(), literal.clone(), prefix.clone()]);
    assert_eq!(found(acl_kinds::MATCH, Some("ac")), [wildcard.clone(), prefix.clone()]);
    assert_eq!(found(acl_kinds::PREFIXED, Some("ab")), []);
    assert_eq!(found(acl_kinds::LITERAL, None), [wildcard.clone(), literal.clone()]);
    let restored = Controller::restore(&fixture.controller.snapshot()).expect("a snapshot");
    assert_eq!(restored, fixture.controller);
    let by_prefix = AclFilter { pattern_type: acl_kinds::PREFIXED, ..match_all_acl_filter() };
    let filters = vec![by_prefix, match_all_acl_filter(), match_all_acl_filter()];
    let removed = fixture.apply(Action::DeleteAcls { filters }).body;
    assert_eq!(removed, ReplyBody::AclsDeleted(vec![vec![prefix], vec![wildcard, literal], vec![]]));
    assert!(fixture.controller.image().acls.is_empty());
}

#[test]
fn invalid_acls_are_rejected() {
    let good = allow_topic_read_acl(acl_kinds::LITERAL, "a");
    let cases = [
        Acl { resource_type: 1, ..good.clone() },
        Acl { resource_type: 8, ..good.clone() },
        Acl { resource_type: 4, ..good.clone() },
        Acl { pattern_type: acl_kinds::MATCH, ..good.clone() },
        Acl { resource_name: String::new(), ..good.clone() },
        Acl { operation: 1, ..good.clone() },
        Acl { operation: 16, ..good.clone() },
        Acl { permission: 1, ..good.clone() },
        Acl { principal: "u".to_owned(), ..good },
    ];
    let mut fixture = TestController::new(1);
    for case in cases {
        let ReplyBody::AclsCreated(outcomes) =
            fixture.apply(Action::CreateAcls { acls: vec![case.clone()] }).body
        else {
            panic!("unexpected reply")
        };
        let codes: Vec<_> = outcomes.into_iter().map(|outcome| outcome.map_err(|error| error.code)).collect();
        assert_eq!(codes, [Err(ErrorCode::INVALID_REQUEST)], "{case:?}");
    }
    assert!(fixture.controller.image().acls.is_empty());
}

#[test]
fn new_topics_and_partitions_use_every_rack_before_reusing_one() {
    let mut fixture = TestController::new(0);
    let racks = [(1, "a"), (2, "a"), (3, "a"), (4, "b"), (5, "b"), (6, "c")];
    for (id, rack) in racks {
        fixture.apply(Action::RegisterBroker(BrokerRegistration {
            rack: Some(rack.into()),
            ..broker_registration(id)
        }));
    }
    for (name, id) in [("t", 11), ("u", 12), ("v", 13)] {
        assert_eq!(
            fixture.create_topic(NewTopic {
                partitions: 5,
                replication_factor: 3,
                ..default_new_topic(name, id)
            }),
            None
        );
        assert_eq!(create_partitions(&mut fixture, vec![new_partitions(name, 17, None)]), [None]);
    }
    let image = fixture.controller.image();
    let rack_of = |node: &NodeId| racks.iter().find(|(id, _)| *id == node.0).expect("a broker").1;
    for topic in image.topics() {
        assert_eq!(topic.partitions.len(), 17);
        for partition in &topic.partitions {
            let used: BTreeSet<&str> = partition.replicas.iter().map(rack_of).collect();
            assert_eq!(used.len(), 3, "{:?}", partition.replicas);
        }
    }
    let mut leaders = BTreeMap::new();
    for partition in image.topics().flat_map(|topic| &topic.partitions) {
        *leaders.entry(partition.designated).or_insert(0) += 1;
    }
    assert!(leaders.values().all(|led| (8..=9).contains(led)), "leaders must be balanced: {leaders:?}");
}

#[test]
fn scram_credentials_are_stored_by_user_and_mechanism_and_survive_restart() {
    let mut fixture = TestController::new(3);
    let credential = |salt: u8| ScramCredential {
        salt: vec![salt],
        iterations: 4_096,
        stored_key: vec![3; 32],
        server_key: vec![4; 32],
    };
    let mut alter = |changes: Vec<(&str, u8, Option<ScramCredential>)>| {
        let changes = changes.into_iter().map(|(user, kind, to)| ((user.to_owned(), kind), to)).collect();
        let reply = fixture.apply(Action::AlterScramCredentials(AlterScramCredentials { changes }));
        let ReplyBody::ScramCredentialsAltered(outcomes) = reply.body else { panic!("{reply:?}") };
        outcomes.into_iter().map(|outcome| outcome.err().map(|error| error.code)).collect::<Vec<_>>()
    };
    let set =
        alter(vec![("alice", 1, Some(credential(1))), ("alice", 2, Some(credential(2))), ("bob", 1, None)]);
    assert_eq!(set, [None, None, Some(ErrorCode::RESOURCE_NOT_FOUND)]);
    assert_eq!(alter(vec![("alice", 1, None)]), [None]);
    let restored = Controller::restore(&fixture.controller.snapshot()).expect("a valid snapshot");
    let stored = &restored.image().scram_credentials;
    assert_eq!(
        stored.iter().map(|((user, kind), _)| (user.as_str(), *kind)).collect::<Vec<_>>(),
        [("alice", 2)]
    );
    assert_eq!(stored[&("alice".to_owned(), 2)], credential(2));
    assert!(!format!("{stored:?}").contains("_key"), "the Debug output reveals keys");
}

#[test]
fn delegation_tokens_survive_restart_unless_expired_or_purged() {
    let mut fixture = TestController::new(3);
    for (id, expires_at_ms, forget_before_ms) in [("old", 10, 0), ("kept", 20, 0), ("ended", 30, 20)] {
        let token = DelegationToken { expires_at_ms, ..DelegationToken::default() };
        fixture.apply(Action::CreateDelegationToken(CreateDelegationToken {
            id: id.to_owned(),
            token,
            forget_before_ms,
        }));
    }
    let mut expire =
        |id: &str, at_ms| fixture.apply(Action::ExpireDelegationToken { id: id.to_owned(), at_ms }).body;
    assert_eq!([expire("kept", Some(25)), expire("ended", None)], [ReplyBody::Done, ReplyBody::Done]);
    assert!(expire("ended", Some(40)).rejection().is_some(), "a late renewal restored a removed token");
    let restored = Controller::restore(&fixture.controller.snapshot()).expect("a valid snapshot");
    let stored = &restored.image().delegation_tokens;
    assert_eq!(
        stored.iter().map(|(id, token)| (id.as_str(), token.expires_at_ms)).collect::<Vec<_>>(),
        [("kept", 25)]
    );
}
