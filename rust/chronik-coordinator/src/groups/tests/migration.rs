//! Tests for the migration of a group between the classic protocol and the consumer protocol (KIP-848).
//! Members, assignments and offsets must be preserved in both directions.

use super::*;
use chronik_wire::messages::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition, read_versioned, write_versioned,
};

fn to_topic_partitions(list: &[i32]) -> Vec<TopicPartition> {
    if list.is_empty() {
        Vec::new()
    } else {
        vec![TopicPartition { topic: "t".into(), partitions: list.to_vec() }]
    }
}

/// Builds the JoinGroup request of a classic consumer that subscribes to `t` and owns the partitions `owned`.
fn classic_join_request(owned: &[i32]) -> JoinGroupRequest {
    let subscription = ConsumerProtocolSubscription {
        topics: vec!["t".into()],
        owned_partitions: to_topic_partitions(owned),
        ..Default::default()
    };
    let metadata = write_versioned(&subscription, 1).expect("encodes");
    JoinGroupRequest {
        protocols: vec![JoinGroupRequestProtocol { name: "cooperative-sticky".into(), metadata }],
        ..join_request()
    }
}

fn decode_assigned_partitions(bytes: &Bytes) -> Vec<i32> {
    let assignment: ConsumerProtocolAssignment = read_versioned(bytes.clone()).expect("an assignment");
    assignment.assigned_partitions.into_iter().flat_map(|list| list.partitions).collect()
}

/// Creates a stable classic group whose only member owns all partitions of `t`.
fn create_classic_group(broker: &mut TestBroker) -> JoinGroupResponse {
    let (_, request_id) = broker.send_first_join(classic_join_request(&[]));
    let joined = broker.take_join_reply(request_id);
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: to_topic_partitions(&[0, 1, 2, 3]),
        user_data: None,
    };
    let mut request = sync_request(&joined, &[]);
    request.assignments = vec![SyncGroupRequestAssignment {
        member_id: joined.member_id.clone(),
        assignment: write_versioned(&assignment, 1).expect("encodes"),
    }];
    let request_id = broker.send(GroupCall::Sync(request), 5);
    assert_eq!(decode_assigned_partitions(&broker.take_sync_reply(request_id).assignment), [0, 1, 2, 3]);
    joined
}

/// Rejoins and syncs a classic member of a consumer group. Returns the member's generation and its new
/// assignment.
fn rejoin_and_sync(broker: &mut TestBroker, member_id: &str, owned: &[i32]) -> (i32, Vec<i32>) {
    let joined =
        broker.join(JoinGroupRequest { member_id: member_id.to_owned(), ..classic_join_request(owned) });
    assert_eq!(joined.error_code, ErrorCode::NONE);
    assert_eq!((&*joined.leader, joined.members.len()), ("", 0), "a consumer group has no group leader");
    let request_id = broker.send_sync(&joined, &[]);
    let synced = broker.take_sync_reply(request_id);
    assert_eq!(synced.error_code, ErrorCode::NONE);
    (joined.generation_id, decode_assigned_partitions(&synced.assignment))
}

#[test]
fn classic_group_upgrades_when_consumer_joins_and_downgrades_when_it_leaves() {
    let mut broker = TestBroker::new();
    let old = create_classic_group(&mut broker);
    let commit_by = OffsetCommitRequest {
        member_id: old.member_id.clone(),
        generation_id_or_member_epoch: 1,
        ..commit_request(0, 7)
    };
    broker.commit(commit_by);
    let mut new = new_consumer("new", &["t"]);
    assert_eq!(new.send_heartbeat(&mut broker), ErrorCode::NONE);
    assert_eq!((new.epoch, new.owned.len()), (2, 0), "the classic member still owns all partitions");
    assert_eq!(broker.fetch_offset(0, false).0, 7, "offsets survive the upgrade");
    let described = broker.describe_consumer_group();
    assert_eq!(described.members.iter().map(|member| member.member_type).collect::<Vec<_>>(), [0, 1]);
    assert_eq!(broker.heartbeat(&old.member_id, 1), ErrorCode::REBALANCE_IN_PROGRESS);

    let (generation, assigned) = rejoin_and_sync(&mut broker, &old.member_id, &[0, 1, 2, 3]);
    assert_eq!((generation, assigned.len()), (1, 2), "the member must first revoke two partitions");
    assert_eq!(broker.heartbeat(&old.member_id, 1), ErrorCode::REBALANCE_IN_PROGRESS);
    let (generation, kept) = rejoin_and_sync(&mut broker, &old.member_id, &assigned);
    assert_eq!((generation, &kept), (2, &assigned));
    assert_eq!(broker.heartbeat(&old.member_id, 2), ErrorCode::NONE);
    new.send_heartbeat(&mut broker);
    assert_eq!(new.owned.len(), 2);
    let commit_by = |epoch: i32, partition: i32| OffsetCommitRequest {
        member_id: old.member_id.clone(),
        generation_id_or_member_epoch: epoch,
        ..commit_request(partition, 8)
    };
    assert_eq!(
        broker.commit(commit_by(1, 0)),
        ErrorCode::NONE,
        "partition 0 has been owned since generation 1"
    );
    assert_eq!(broker.commit(commit_by(1, 3)), ErrorCode::ILLEGAL_GENERATION, "partition 3 was revoked");
    assert_eq!(broker.commit(commit_by(2, 0)), ErrorCode::NONE);
    broker.fail_over();
    assert_eq!(broker.heartbeat(&old.member_id, 2), ErrorCode::NONE);

    broker.consumer_heartbeat(ConsumerGroupHeartbeatRequest {
        member_epoch: -1,
        ..new.full_heartbeat_request()
    });
    assert_eq!(
        broker.describe_consumer_group().error_code,
        ErrorCode::GROUP_ID_NOT_FOUND,
        "the group was downgraded"
    );
    assert_eq!(broker.heartbeat(&old.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    broker.fail_over();
    assert_eq!(
        broker.heartbeat(&old.member_id, 2),
        ErrorCode::REBALANCE_IN_PROGRESS,
        "the pending rebalance survives a failover"
    );
    let joined =
        broker.join(JoinGroupRequest { member_id: old.member_id.clone(), ..classic_join_request(&kept) });
    assert_eq!((joined.generation_id, joined.leader, joined.members.len()), (3, old.member_id, 1));
    assert_eq!(broker.fetch_offset(0, false).0, 8);
}

#[test]
fn migration_policy_controls_upgrade_and_downgrade() {
    for (policy, upgrades, downgrades) in
        [("disabled", false, false), ("upgrade", true, false), ("downgrade", false, true)]
    {
        let mut broker =
            TestBroker::with_config(config_with_test_topics(&[("group.consumer.migration.policy", policy)]));
        let old = create_classic_group(&mut broker);
        let error = new_consumer("new", &["t"]).send_heartbeat(&mut broker);
        assert_eq!(error == ErrorCode::NONE, upgrades, "{policy}");
        assert!(upgrades || error == ErrorCode::GROUP_ID_NOT_FOUND);
        assert_eq!(broker.heartbeat(&old.member_id, 1) == ErrorCode::NONE, !upgrades);

        let mut broker =
            TestBroker::with_config(config_with_test_topics(&[("group.consumer.migration.policy", policy)]));
        let mut new = new_consumer("new", &["t"]);
        new.send_heartbeat(&mut broker);
        let first_response = broker.join(classic_join_request(&[]));
        if policy == "disabled" {
            assert_eq!(first_response.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        } else {
            assert_eq!(first_response.error_code, ErrorCode::MEMBER_ID_REQUIRED);
            let joined = broker
                .join(JoinGroupRequest { member_id: first_response.member_id, ..classic_join_request(&[]) });
            assert_eq!(joined.error_code, ErrorCode::NONE, "{policy}");
        }
        broker.consumer_heartbeat(ConsumerGroupHeartbeatRequest {
            member_epoch: -1,
            ..new.full_heartbeat_request()
        });
        let is_classic = broker.describe_consumer_group().error_code == ErrorCode::GROUP_ID_NOT_FOUND;
        assert_eq!(is_classic, downgrades, "{policy}");
    }
}

#[test]
fn group_with_undecodable_metadata_or_other_protocol_type_is_not_upgraded() {
    let mut broker = TestBroker::new();
    broker.create_single_member_group();
    assert_eq!(new_consumer("new", &["t"]).send_heartbeat(&mut broker), ErrorCode::GROUP_ID_NOT_FOUND);
    let mut broker = TestBroker::new();
    let (_, request_id) = broker
        .send_first_join(JoinGroupRequest { protocol_type: "connect".into(), ..classic_join_request(&[]) });
    broker.take_join_reply(request_id);
    assert_eq!(new_consumer("new", &["t"]).send_heartbeat(&mut broker), ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn empty_group_changes_type_regardless_of_policy() {
    let mut broker =
        TestBroker::with_config(config_with_test_topics(&[("group.consumer.migration.policy", "disabled")]));
    let old = create_classic_group(&mut broker);
    broker.leave(&old.member_id, None);
    broker.commit(commit_request(0, 7));
    let mut new = new_consumer("new", &["t"]);
    assert_eq!(new.send_heartbeat(&mut broker), ErrorCode::NONE);
    broker.consumer_heartbeat(ConsumerGroupHeartbeatRequest {
        member_epoch: -1,
        ..new.full_heartbeat_request()
    });
    let old = create_classic_group(&mut broker);
    assert_eq!(old.generation_id, 1);
    assert_eq!(broker.fetch_offset(0, false).0, 7, "offsets survive a change of group type");
}

#[test]
fn upgrade_fails_parked_joins_with_rebalance_in_progress() {
    let mut broker = TestBroker::new();
    let old = create_classic_group(&mut broker);
    let (id, waiting) = broker.send_first_join(classic_join_request(&[]));
    assert_eq!(new_consumer("new", &["t"]).send_heartbeat(&mut broker), ErrorCode::NONE);
    assert_eq!(broker.take_join_reply(waiting).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    let (generation, _) = rejoin_and_sync(&mut broker, &id, &[]);
    assert_eq!(generation, broker.describe_consumer_group().group_epoch);
    assert_eq!(broker.heartbeat(&old.member_id, 1), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn classic_member_of_consumer_group_gets_classic_error_codes() {
    let mut broker = TestBroker::new();
    let old = create_classic_group(&mut broker);
    new_consumer("new", &["t"]).send_heartbeat(&mut broker);
    assert_eq!(broker.heartbeat("ghost", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(
        broker.heartbeat("new", 2),
        ErrorCode::UNKNOWN_MEMBER_ID,
        "this member uses the consumer protocol"
    );
    assert_eq!(broker.heartbeat(&old.member_id, 5), ErrorCode::ILLEGAL_GENERATION);
    let request_id = broker.send_sync(&JoinGroupResponse { generation_id: 5, ..old.clone() }, &[]);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::ILLEGAL_GENERATION);
    let request_id = broker.send_sync(&old, &[]);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    let wrong_protocol = SyncGroupRequest { protocol_name: Some("range".into()), ..sync_request(&old, &[]) };
    let request_id = broker.send(GroupCall::Sync(wrong_protocol), 5);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    for mut other in [classic_join_request(&[]), join_request()] {
        other.protocols[0].name = "another".into();
        let pending = broker.join(other.clone());
        assert_eq!(pending.error_code, ErrorCode::MEMBER_ID_REQUIRED);
        other.member_id = pending.member_id;
        assert_eq!(broker.join(other).error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    assert_eq!(broker.leave("ghost", None), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.leave(&old.member_id, None), ErrorCode::NONE);
    assert_eq!(broker.describe_consumer_group().members.len(), 1);
}

#[test]
fn classic_member_that_does_not_rejoin_in_time_is_removed() {
    let mut broker = TestBroker::new();
    let old = create_classic_group(&mut broker);
    let mut new = new_consumer("new", &["t"]);
    new.send_heartbeat(&mut broker);
    for _ in 0..4 {
        assert_eq!(broker.heartbeat(&old.member_id, 1), ErrorCode::REBALANCE_IN_PROGRESS);
        new.send_heartbeat(&mut broker);
        broker.advance_clock(7_500);
    }
    assert_eq!(broker.heartbeat(&old.member_id, 1), ErrorCode::UNKNOWN_MEMBER_ID);
    new.send_heartbeat(&mut broker);
    assert_eq!(new.owned.len(), 4);
}

#[test]
fn static_member_can_change_protocol_on_restart() {
    let mut broker = TestBroker::new();
    let with_instance_id =
        |request: JoinGroupRequest| JoinGroupRequest { group_instance_id: Some("s".into()), ..request };
    let old = broker.join(with_instance_id(classic_join_request(&[])));
    let request_id = broker.send_sync(&old, &[]);
    broker.take_sync_reply(request_id);
    let mut new = new_consumer("new", &["t"]);
    new.base_request.instance_id = Some("s".into());
    assert_eq!(new.send_heartbeat(&mut broker), ErrorCode::NONE);
    assert_eq!(new.owned.len(), 4);
    assert_eq!(broker.describe_consumer_group().members.len(), 1, "the new member replaces the classic one");
    let mut other = new_consumer("other", &["t"]);
    broker.heartbeat_until_stable(&mut [&mut new, &mut other]);
    let restarted = broker.join(with_instance_id(classic_join_request(&[])));
    assert_eq!(restarted.error_code, ErrorCode::NONE);
    let types: Vec<_> =
        broker.describe_consumer_group().members.iter().map(|member| member.member_type).collect();
    assert_eq!(types.iter().sum::<i8>(), 1, "one member of each protocol");
    assert_eq!(new.send_heartbeat(&mut broker), ErrorCode::FENCED_INSTANCE_ID);
}
