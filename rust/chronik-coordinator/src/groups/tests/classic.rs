//! Tests for JoinGroup, SyncGroup, Heartbeat and LeaveGroup in classic groups.

use super::*;

#[test]
fn first_join_creates_group_and_leader_assigns() {
    let mut broker = TestBroker::new();
    let (id, request_id) = broker.send_first_join(join_request());
    let joined = broker.take_join_reply(request_id);
    assert_eq!(joined.error_code, ErrorCode::NONE);
    assert_eq!((joined.generation_id, &*joined.leader, &*joined.member_id), (1, &*id, &*id));
    assert_eq!(joined.protocol_name.as_deref(), Some("range"));
    assert_eq!(joined.protocol_type.as_deref(), Some("consumer"));
    assert_eq!(joined.members.len(), 1);
    assert_eq!(&joined.members[0].metadata[..], b"wants t", "metadata is passed on byte for byte");
    assert_eq!(broker.batches, 0, "nothing is written before the leader syncs");
    let request_id = broker.send_sync(&joined, &[(&joined.member_id, "all")]);
    let synced = broker.take_sync_reply(request_id);
    assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::NONE, &b"all"[..]));
    assert_eq!(broker.batches, 1);
    assert_eq!(broker.heartbeat(&id, 1), ErrorCode::NONE);
}

#[test]
fn join_before_version_4_does_not_require_member_id() {
    let mut broker = TestBroker::new();
    let request = JoinGroupRequest { rebalance_timeout_ms: -1, ..join_request() };
    let request_id = broker.send(GroupCall::Join(request), 0);
    let joined = broker.take_join_reply(request_id);
    assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::NONE, 1));
}

#[test]
fn second_member_waits_until_first_member_rejoins() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    assert_eq!((leader.generation_id, follower.generation_id), (2, 2));
    assert_eq!(leader.leader, leader.member_id, "the group leader does not change");
    assert_eq!(
        (leader.members.len(), follower.members.len()),
        (2, 0),
        "only the leader receives the member list"
    );
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
}

#[test]
fn protocol_is_chosen_by_vote_among_those_all_members_support() {
    let mut broker = TestBroker::new();
    let join_with = |names: &[&str]| JoinGroupRequest {
        protocols: names.iter().map(|name| join_protocol(name, name)).collect(),
        ..join_request()
    };
    let (a, request_id) = broker.send_first_join(join_with(&["sticky", "range", "roundrobin"]));
    assert_eq!(broker.take_join_reply(request_id).protocol_name.as_deref(), Some("sticky"));
    let (_, b) = broker.send_first_join(join_with(&["range", "roundrobin"]));
    let (_, c) = broker.send_first_join(join_with(&["cooperative", "roundrobin", "range"]));
    let leader =
        broker.join(JoinGroupRequest { member_id: a.to_string(), ..join_with(&["range", "roundrobin"]) });
    assert_eq!(leader.protocol_name.as_deref(), Some("range"), "two votes to one");
    assert_eq!(&leader.members[0].metadata[..], b"range", "the metadata is that of the chosen protocol");
    assert_eq!((broker.take_join_reply(b).generation_id, broker.take_join_reply(c).generation_id), (2, 2));
    let incompatible = broker.join(join_with(&["cooperative"]));
    assert_eq!(incompatible.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let incompatible =
        broker.join(JoinGroupRequest { protocol_type: "connect".to_owned(), ..join_request() });
    assert_eq!(incompatible.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
}

#[test]
fn invalid_joins_are_rejected() {
    let mut broker = TestBroker::new();
    let mut assert_error = |request: JoinGroupRequest, error: ErrorCode| {
        assert_eq!(broker.join(request).error_code, error);
    };
    assert_error(JoinGroupRequest { group_id: String::new(), ..join_request() }, ErrorCode::INVALID_GROUP_ID);
    assert_error(
        JoinGroupRequest { session_timeout_ms: 0, ..join_request() },
        ErrorCode::INVALID_SESSION_TIMEOUT,
    );
    assert_error(
        JoinGroupRequest { session_timeout_ms: 1_800_001, ..join_request() },
        ErrorCode::INVALID_SESSION_TIMEOUT,
    );
    assert_error(
        JoinGroupRequest { member_id: "ghost".to_owned(), ..join_request() },
        ErrorCode::UNKNOWN_MEMBER_ID,
    );
    assert_error(
        JoinGroupRequest { protocols: Vec::new(), ..join_request() },
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
    );
    let no_type = JoinGroupRequest { protocol_type: String::new(), ..join_request() };
    assert_error(no_type, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let metadata = "x".repeat(limits::MEMBER_METADATA_BYTES_MAX);
    let oversized = JoinGroupRequest { protocols: vec![join_protocol("range", &metadata)], ..join_request() };
    assert_error(oversized, ErrorCode::INVALID_REQUEST);
    let at_limit = &metadata[..limits::MEMBER_METADATA_BYTES_MAX - "range".len()];
    let request = JoinGroupRequest { protocols: vec![join_protocol("range", at_limit)], ..join_request() };
    assert_error(request, ErrorCode::MEMBER_ID_REQUIRED);
}

#[test]
fn total_member_metadata_size_is_limited() {
    let mut broker = TestBroker::new();
    let metadata = "x".repeat(limits::MEMBER_METADATA_BYTES_MAX - "range".len());
    let large = JoinGroupRequest { protocols: vec![join_protocol("range", &metadata)], ..join_request() };
    let members = limits::GROUP_METADATA_BYTES_MAX / limits::MEMBER_METADATA_BYTES_MAX;
    for _ in 0..members {
        let request_id = broker.send(GroupCall::Join(large.clone()), 3);
        assert!(broker.take_reply(request_id).is_none_or(
            |reply| matches!(reply, GroupReply::Join(joined) if joined.error_code == ErrorCode::NONE)
        ));
    }
    let request_id = broker.send(GroupCall::Join(large), 3);
    assert_eq!(broker.take_join_reply(request_id).error_code, ErrorCode::GROUP_MAX_SIZE_REACHED);
}

#[test]
fn full_group_rejects_new_members_but_allows_rejoin() {
    let mut broker = TestBroker::with_config(config_with_test_topics(&[("group.max.size", "1")]));
    let member = broker.create_single_member_group();
    assert_eq!(broker.join(join_request()).error_code, ErrorCode::GROUP_MAX_SIZE_REACHED);
    let rejoin = broker.join(JoinGroupRequest { member_id: member.member_id, ..join_request() });
    assert_eq!((rejoin.error_code, rejoin.generation_id), (ErrorCode::NONE, 2));
}

#[test]
fn unused_pending_member_id_delays_no_rebalance_and_expires() {
    let mut broker = TestBroker::new();
    let first = broker.create_single_member_group();
    let pending = broker.join(join_request());
    assert_eq!(pending.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    let rejoin = broker.send_join(JoinGroupRequest { member_id: first.member_id.clone(), ..join_request() });
    assert_eq!(broker.take_join_reply(rejoin).generation_id, 2);
    broker.advance_clock(10_000);
    let late = broker.join(JoinGroupRequest { member_id: pending.member_id, ..join_request() });
    assert_eq!(late.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn member_is_removed_if_it_does_not_rejoin_within_rebalance_timeout() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    let rejoin = broker.send_join(JoinGroupRequest { member_id: leader.member_id.clone(), ..join_request() });
    for _ in 0..5 {
        broker.advance_clock(5_999);
        assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    }
    assert!(broker.take_reply(rejoin).is_none(), "the rebalance still waits for the follower");
    broker.advance_clock(5);
    let next = broker.take_join_reply(rejoin);
    assert_eq!((next.generation_id, next.members.len()), (3, 1));
    assert_eq!(broker.heartbeat(&follower.member_id, 3), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn session_expiry_removes_member_and_triggers_rebalance() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    broker.advance_clock(9_000);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
    broker.advance_clock(1_000);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    let next = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join_request() });
    assert_eq!((next.generation_id, next.leader), (3, follower.member_id));
}

#[test]
fn session_does_not_expire_while_join_is_parked() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    let rejoin = broker.send_join(JoinGroupRequest { member_id: leader.member_id, ..join_request() });
    for _ in 0..3 {
        broker.advance_clock(9_000);
        assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    }
    let other = broker.join(JoinGroupRequest { member_id: follower.member_id, ..join_request() });
    assert_eq!((broker.take_join_reply(rejoin).generation_id, other.generation_id), (3, 3));
}

#[test]
fn initial_rebalance_delay_is_extended_up_to_rebalance_timeout() {
    let mut broker =
        TestBroker::with_config(config_with_test_topics(&[("group.initial.rebalance.delay.ms", "3000")]));
    let (_, first) = broker.send_first_join(join_request());
    broker.advance_clock(2_000);
    let (_, second) = broker.send_first_join(join_request());
    broker.advance_clock(1_000);
    assert!(broker.take_reply(first).is_none(), "a new member extends the initial delay");
    broker.advance_clock(3_000);
    let (first, second) = (broker.take_join_reply(first), broker.take_join_reply(second));
    assert_eq!((first.generation_id, first.members.len(), second.generation_id), (1, 2, 1));

    let request =
        JoinGroupRequest { rebalance_timeout_ms: 7_000, session_timeout_ms: 60_000, ..join_request() };
    let mut broker =
        TestBroker::with_config(config_with_test_topics(&[("group.initial.rebalance.delay.ms", "3000")]));
    let (_, first) = broker.send_first_join(request.clone());
    for _ in 0..3 {
        broker.advance_clock(2_333);
        broker.send_first_join(request.clone());
    }
    broker.advance_clock(1);
    assert_eq!(
        broker.take_join_reply(first).members.len(),
        4,
        "the rebalance timeout caps the initial delay"
    );
}

#[test]
fn member_that_does_not_sync_in_time_is_removed_and_group_rebalances() {
    let mut broker = TestBroker::new();
    let first = broker.create_single_member_group();
    let (_, second) = broker.send_first_join(join_request());
    let leader = broker.join(JoinGroupRequest { member_id: first.member_id.clone(), ..join_request() });
    let follower = broker.take_join_reply(second);
    let waiting = broker.send_sync(&follower, &[]);
    for _ in 0..3 {
        broker.advance_clock(9_999);
        assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    }
    assert!(broker.take_reply(waiting).is_none());
    broker.advance_clock(3);
    assert_eq!(broker.take_sync_reply(waiting).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    let next = broker.join(JoinGroupRequest { member_id: follower.member_id, ..join_request() });
    assert_eq!((next.generation_id, next.members.len()), (3, 1));
}

#[test]
fn follower_rejoin_triggers_rebalance_only_if_its_metadata_changed() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    let rejoin = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join_request() });
    assert_eq!(
        (rejoin.error_code, rejoin.generation_id),
        (ErrorCode::NONE, 2),
        "a retried join starts no rebalance"
    );
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    let changed = JoinGroupRequest {
        member_id: follower.member_id.clone(),
        protocols: vec![join_protocol("range", "wants u")],
        ..join_request()
    };
    let waiting = broker.send_join(changed);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    let leader_response = broker.join(JoinGroupRequest { member_id: leader.member_id, ..join_request() });
    assert_eq!((leader_response.generation_id, broker.take_join_reply(waiting).generation_id), (3, 3));
}

#[test]
fn retried_join_gets_same_generation_while_rebalance_completes() {
    let mut broker = TestBroker::new();
    let first = broker.create_single_member_group();
    let (_, second) = broker.send_first_join(join_request());
    let leader = broker.join(JoinGroupRequest { member_id: first.member_id, ..join_request() });
    let follower = broker.take_join_reply(second);
    let rejoin = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join_request() });
    assert_eq!(rejoin.generation_id, follower.generation_id);
    let rejoin = broker.join(JoinGroupRequest { member_id: leader.member_id.clone(), ..join_request() });
    assert_eq!(rejoin.members, leader.members, "the leader receives the member list again");
}

#[test]
fn sync_and_heartbeat_reject_wrong_generation_member_or_protocol() {
    let mut broker = TestBroker::new();
    let (leader, _) = broker.create_two_member_group();
    let mut assert_error = |request: SyncGroupRequest, error: ErrorCode| {
        let request_id = broker.send(GroupCall::Sync(request), 5);
        assert_eq!(broker.take_sync_reply(request_id).error_code, error);
    };
    let valid = sync_request(&leader, &[]);
    assert_error(SyncGroupRequest { generation_id: 1, ..valid.clone() }, ErrorCode::ILLEGAL_GENERATION);
    assert_error(SyncGroupRequest { generation_id: 3, ..valid.clone() }, ErrorCode::ILLEGAL_GENERATION);
    assert_error(
        SyncGroupRequest { member_id: "ghost".into(), ..valid.clone() },
        ErrorCode::UNKNOWN_MEMBER_ID,
    );
    assert_error(
        SyncGroupRequest { group_id: "other".into(), ..valid.clone() },
        ErrorCode::UNKNOWN_MEMBER_ID,
    );
    assert_error(SyncGroupRequest { group_id: String::new(), ..valid.clone() }, ErrorCode::INVALID_GROUP_ID);
    let other = Some("roundrobin".to_owned());
    assert_error(
        SyncGroupRequest { protocol_name: other.clone(), ..valid.clone() },
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
    );
    assert_error(
        SyncGroupRequest { protocol_type: other, ..valid.clone() },
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
    );
    assert_error(SyncGroupRequest { protocol_name: None, protocol_type: None, ..valid }, ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&leader.member_id, 1), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(broker.heartbeat("ghost", 2), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn group_becomes_empty_when_last_member_leaves() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    assert_eq!(broker.leave("ghost", None), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(
        broker.heartbeat(&follower.member_id, 2),
        ErrorCode::NONE,
        "a failed leave starts no rebalance"
    );
    assert_eq!(broker.leave(&leader.member_id, None), ErrorCode::NONE);
    let alone = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join_request() });
    assert_eq!((alone.generation_id, &alone.leader), (3, &follower.member_id));
    assert_eq!(broker.leave(&follower.member_id, None), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 3), ErrorCode::UNKNOWN_MEMBER_ID);
    let next = broker.create_single_member_group();
    assert_eq!(next.generation_id, 5, "generation 4 was the empty group");
}

#[test]
fn leave_before_version_3_returns_member_error_at_top_level() {
    let mut broker = TestBroker::new();
    let member = broker.create_single_member_group();
    let leave = |member_id: &str| LeaveGroupRequest {
        group_id: GROUP.to_owned(),
        member_id: member_id.to_owned(),
        ..Default::default()
    };
    for (member_id, error) in [("ghost", ErrorCode::UNKNOWN_MEMBER_ID), (&*member.member_id, ErrorCode::NONE)]
    {
        match broker.call(GroupCall::Leave(leave(member_id)), 2) {
            GroupReply::Leave(response) => assert_eq!(response.error_code, error),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn disconnected_client_does_not_block_rebalance() {
    let mut broker = TestBroker::new();
    let first = broker.create_single_member_group();
    broker.send_first_join(join_request());
    let leader_response = broker.join(JoinGroupRequest { member_id: first.member_id, ..join_request() });
    assert_eq!(leader_response.members.len(), 2, "the member stays until its session expires");
    let waiting = broker.send_sync(&leader_response, &[]);
    assert_eq!(broker.take_sync_reply(waiting).error_code, ErrorCode::NONE);
    for _ in 0..2 {
        broker.advance_clock(5_000);
        broker.heartbeat(&leader_response.member_id, 2);
    }
    assert_eq!(broker.heartbeat(&leader_response.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn duplicate_join_or_sync_fails_the_earlier_parked_request() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    let first = broker.send_join(JoinGroupRequest { member_id: leader.member_id.clone(), ..join_request() });
    let second = broker.send_join(JoinGroupRequest { member_id: leader.member_id, ..join_request() });
    assert_eq!(broker.take_join_reply(first).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join_request() });
    assert_eq!(broker.take_join_reply(second).generation_id, 3);
    let rejoin = JoinGroupResponse { generation_id: 3, ..follower };
    let first = broker.send_sync(&rejoin, &[]);
    let second = broker.send_sync(&rejoin, &[]);
    assert_eq!(broker.take_sync_reply(first).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    assert!(broker.take_reply(second).is_none());
}

#[test]
fn oversized_assignment_fails_sync_and_group_rebalances() {
    let mut broker = TestBroker::new();
    let (_, request_id) = broker.send_first_join(join_request());
    let joined = broker.take_join_reply(request_id);
    let huge = "x".repeat(limits::RECORD_BYTES_MAX);
    let request_id = broker.send_sync(&joined, &[(&joined.member_id, &huge)]);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::UNKNOWN_SERVER_ERROR);
    assert_eq!(broker.heartbeat(&joined.member_id, 1), ErrorCode::REBALANCE_IN_PROGRESS);
    let next = broker.join(JoinGroupRequest { member_id: joined.member_id, ..join_request() });
    assert_eq!(next.generation_id, 2);
}

/// Checks that each scenario fails when its mutant is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    super::assert_kills_mutant(
        Mutant::SessionsNeverEnd,
        session_expiry_removes_member_and_triggers_rebalance,
    );
}
