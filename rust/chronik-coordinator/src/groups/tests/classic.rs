//! Joining, syncing, living and leaving in a classic group.

use super::*;

#[test]
fn the_first_join_makes_the_group_and_its_leader_assigns() {
    let mut broker = TestBroker::new();
    let (id, request_id) = broker.send_first_join(join());
    let joined = broker.joined(request_id);
    assert_eq!(joined.error_code, ErrorCode::NONE);
    assert_eq!((joined.generation_id, &*joined.leader, &*joined.member_id), (1, &*id, &*id));
    assert_eq!(joined.protocol_name.as_deref(), Some("range"));
    assert_eq!(joined.protocol_type.as_deref(), Some("consumer"));
    assert_eq!(joined.members.len(), 1);
    assert_eq!(&joined.members[0].metadata[..], b"wants t", "metadata is passed on byte for byte");
    assert_eq!(broker.batches, 0, "nothing is settled yet");
    let request_id = broker.send_sync(&joined, &[(&joined.member_id, "all")]);
    let synced = broker.synced(request_id);
    assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::NONE, &b"all"[..]));
    assert_eq!(broker.batches, 1);
    assert_eq!(broker.heartbeat(&id, 1), ErrorCode::NONE);
}

#[test]
fn clients_before_version_4_need_no_second_join() {
    let mut broker = TestBroker::new();
    let request = JoinGroupRequest { rebalance_timeout_ms: -1, ..join() };
    let request_id = broker.send(GroupCall::Join(request), 0);
    let joined = broker.joined(request_id);
    assert_eq!((joined.error_code, joined.generation_id), (ErrorCode::NONE, 1));
}

#[test]
fn a_second_member_waits_until_the_first_joins_again() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    assert_eq!((leader.generation_id, follower.generation_id), (2, 2));
    assert_eq!(leader.leader, leader.member_id, "the leader stays");
    assert_eq!((leader.members.len(), follower.members.len()), (2, 0), "the leader alone needs the members");
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
}

#[test]
fn the_protocol_is_the_one_most_members_like_best_of_those_all_support() {
    let mut broker = TestBroker::new();
    let offer = |names: &[&str]| JoinGroupRequest {
        protocols: names.iter().map(|name| protocol(name, name)).collect(),
        ..join()
    };
    let (a, request_id) = broker.send_first_join(offer(&["sticky", "range", "roundrobin"]));
    assert_eq!(broker.joined(request_id).protocol_name.as_deref(), Some("sticky"));
    let (_, b) = broker.send_first_join(offer(&["range", "roundrobin"]));
    let (_, c) = broker.send_first_join(offer(&["cooperative", "roundrobin", "range"]));
    let leader =
        broker.join(JoinGroupRequest { member_id: a.to_string(), ..offer(&["range", "roundrobin"]) });
    assert_eq!(leader.protocol_name.as_deref(), Some("range"), "two votes to one");
    assert_eq!(&leader.members[0].metadata[..], b"range", "metadata of the protocol chosen");
    assert_eq!((broker.joined(b).generation_id, broker.joined(c).generation_id), (2, 2));
    let incompatible = broker.join(offer(&["cooperative"]));
    assert_eq!(incompatible.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let incompatible = broker.join(JoinGroupRequest { protocol_type: "connect".to_owned(), ..join() });
    assert_eq!(incompatible.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
}

#[test]
fn joins_that_cannot_be_are_refused() {
    let mut broker = TestBroker::new();
    let mut assert_error = |request: JoinGroupRequest, error: ErrorCode| {
        assert_eq!(broker.join(request).error_code, error);
    };
    assert_error(JoinGroupRequest { group_id: String::new(), ..join() }, ErrorCode::INVALID_GROUP_ID);
    assert_error(JoinGroupRequest { session_timeout_ms: 0, ..join() }, ErrorCode::INVALID_SESSION_TIMEOUT);
    assert_error(
        JoinGroupRequest { session_timeout_ms: 1_800_001, ..join() },
        ErrorCode::INVALID_SESSION_TIMEOUT,
    );
    assert_error(JoinGroupRequest { member_id: "ghost".to_owned(), ..join() }, ErrorCode::UNKNOWN_MEMBER_ID);
    assert_error(
        JoinGroupRequest { protocols: Vec::new(), ..join() },
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
    );
    let no_type = JoinGroupRequest { protocol_type: String::new(), ..join() };
    assert_error(no_type, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let metadata = "x".repeat(limits::MEMBER_METADATA_BYTES_MAX);
    let too_much = JoinGroupRequest { protocols: vec![protocol("range", &metadata)], ..join() };
    assert_error(too_much, ErrorCode::INVALID_REQUEST);
    let just_enough = &metadata[..limits::MEMBER_METADATA_BYTES_MAX - "range".len()];
    let request = JoinGroupRequest { protocols: vec![protocol("range", just_enough)], ..join() };
    assert_error(request, ErrorCode::MEMBER_ID_REQUIRED);
}

#[test]
fn the_metadata_of_all_members_together_is_bounded() {
    let mut broker = TestBroker::new();
    let metadata = "x".repeat(limits::MEMBER_METADATA_BYTES_MAX - "range".len());
    let large = JoinGroupRequest { protocols: vec![protocol("range", &metadata)], ..join() };
    let members = limits::GROUP_METADATA_BYTES_MAX / limits::MEMBER_METADATA_BYTES_MAX;
    for _ in 0..members {
        let request_id = broker.send(GroupCall::Join(large.clone()), 3);
        assert!(broker.take(request_id).is_none_or(
            |reply| matches!(reply, GroupReply::Join(joined) if joined.error_code == ErrorCode::NONE)
        ));
    }
    let request_id = broker.send(GroupCall::Join(large), 3);
    assert_eq!(broker.joined(request_id).error_code, ErrorCode::GROUP_MAX_SIZE_REACHED);
}

#[test]
fn a_full_group_lets_nobody_in_but_its_members() {
    let mut broker = TestBroker::with_config(config(&[("group.max.size", "1")]));
    let member = broker.alone();
    assert_eq!(broker.join(join()).error_code, ErrorCode::GROUP_MAX_SIZE_REACHED);
    let again = broker.join(JoinGroupRequest { member_id: member.member_id, ..join() });
    assert_eq!((again.error_code, again.generation_id), (ErrorCode::NONE, 2));
}

#[test]
fn an_id_nobody_comes_back_with_is_forgotten_and_holds_up_nobody_longer() {
    let mut broker = TestBroker::new();
    let first = broker.alone();
    let given = broker.join(join());
    assert_eq!(given.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    let again = broker.send_join(JoinGroupRequest { member_id: first.member_id.clone(), ..join() });
    assert!(broker.take(again).is_none(), "the other one is expected");
    broker.advance(9_999);
    assert!(broker.take(again).is_none());
    broker.advance(1);
    assert_eq!(broker.joined(again).generation_id, 2);
    let late = broker.join(JoinGroupRequest { member_id: given.member_id, ..join() });
    assert_eq!(late.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn a_member_that_does_not_join_again_in_time_is_out() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    let again = broker.send_join(JoinGroupRequest { member_id: leader.member_id.clone(), ..join() });
    for _ in 0..5 {
        broker.advance(5_999);
        assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    }
    assert!(broker.take(again).is_none(), "it heartbeats and may yet join");
    broker.advance(5);
    let next = broker.joined(again);
    assert_eq!((next.generation_id, next.members.len()), (3, 1));
    assert_eq!(broker.heartbeat(&follower.member_id, 3), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn a_silent_member_is_out_and_the_others_rebalance() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    broker.advance(9_000);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
    broker.advance(1_000);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    let next = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join() });
    assert_eq!((next.generation_id, next.leader), (3, follower.member_id));
}

#[test]
fn a_member_that_waits_for_us_may_be_silent() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    let again = broker.send_join(JoinGroupRequest { member_id: leader.member_id, ..join() });
    for _ in 0..3 {
        broker.advance(9_000);
        assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    }
    let other = broker.join(JoinGroupRequest { member_id: follower.member_id, ..join() });
    assert_eq!((broker.joined(again).generation_id, other.generation_id), (3, 3));
}

#[test]
fn an_empty_group_waits_for_more_members_but_not_for_ever() {
    let mut broker = TestBroker::with_config(config(&[("group.initial.rebalance.delay.ms", "3000")]));
    let (_, first) = broker.send_first_join(join());
    broker.advance(2_000);
    let (_, second) = broker.send_first_join(join());
    broker.advance(1_000);
    assert!(broker.take(first).is_none(), "somebody came: it waits once more");
    broker.advance(3_000);
    let (first, second) = (broker.joined(first), broker.joined(second));
    assert_eq!((first.generation_id, first.members.len(), second.generation_id), (1, 2, 1));

    let request = JoinGroupRequest { rebalance_timeout_ms: 7_000, session_timeout_ms: 60_000, ..join() };
    let mut broker = TestBroker::with_config(config(&[("group.initial.rebalance.delay.ms", "3000")]));
    let (_, first) = broker.send_first_join(request.clone());
    for _ in 0..3 {
        broker.advance(2_333);
        broker.send_first_join(request.clone());
    }
    broker.advance(1);
    assert_eq!(broker.joined(first).members.len(), 4, "the most patient one's time is up");
}

#[test]
fn a_generation_whose_members_do_not_fetch_their_assignment_begins_anew_without_them() {
    let mut broker = TestBroker::new();
    let first = broker.alone();
    let (_, second) = broker.send_first_join(join());
    let leader = broker.join(JoinGroupRequest { member_id: first.member_id.clone(), ..join() });
    let follower = broker.joined(second);
    let waiting = broker.send_sync(&follower, &[]);
    for _ in 0..3 {
        broker.advance(9_999);
        assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    }
    assert!(broker.take(waiting).is_none());
    broker.advance(3);
    assert_eq!(broker.synced(waiting).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    let next = broker.join(JoinGroupRequest { member_id: follower.member_id, ..join() });
    assert_eq!((next.generation_id, next.members.len()), (3, 1));
}

#[test]
fn who_joins_again_unchanged_learns_the_generation_and_only_the_leader_starts_another() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    let again = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join() });
    assert_eq!((again.error_code, again.generation_id), (ErrorCode::NONE, 2), "a lost answer, no storm");
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    let changed = JoinGroupRequest {
        member_id: follower.member_id.clone(),
        protocols: vec![protocol("range", "wants u")],
        ..join()
    };
    let waiting = broker.send_join(changed);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    let led = broker.join(JoinGroupRequest { member_id: leader.member_id, ..join() });
    assert_eq!((led.generation_id, broker.joined(waiting).generation_id), (3, 3));
}

#[test]
fn a_lost_join_answer_is_given_again_while_the_leader_assigns() {
    let mut broker = TestBroker::new();
    let first = broker.alone();
    let (_, second) = broker.send_first_join(join());
    let leader = broker.join(JoinGroupRequest { member_id: first.member_id, ..join() });
    let follower = broker.joined(second);
    let again = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join() });
    assert_eq!(again.generation_id, follower.generation_id);
    let again = broker.join(JoinGroupRequest { member_id: leader.member_id.clone(), ..join() });
    assert_eq!(again.members, leader.members, "the leader gets its members again");
}

#[test]
fn syncs_and_heartbeats_of_another_generation_member_or_protocol_are_refused() {
    let mut broker = TestBroker::new();
    let (leader, _) = broker.pair();
    let mut assert_error = |request: SyncGroupRequest, error: ErrorCode| {
        let request_id = broker.send(GroupCall::Sync(request), 5);
        assert_eq!(broker.synced(request_id).error_code, error);
    };
    let valid = sync(&leader, &[]);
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
fn members_leave_and_the_last_one_leaves_an_empty_group() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    assert_eq!(broker.leave("ghost", None), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE, "no rebalance for nothing");
    assert_eq!(broker.leave(&leader.member_id, None), ErrorCode::NONE);
    let alone = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join() });
    assert_eq!((alone.generation_id, &alone.leader), (3, &follower.member_id));
    assert_eq!(broker.leave(&follower.member_id, None), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 3), ErrorCode::UNKNOWN_MEMBER_ID);
    let next = broker.alone();
    assert_eq!(next.generation_id, 5, "generations go on: 4 was the empty one");
}

#[test]
fn an_old_leave_names_one_member_and_answers_with_one_error() {
    let mut broker = TestBroker::new();
    let member = broker.alone();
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
fn a_client_that_went_away_does_not_stop_the_others() {
    let mut broker = TestBroker::new();
    let first = broker.alone();
    broker.send_first_join(join());
    let led = broker.join(JoinGroupRequest { member_id: first.member_id, ..join() });
    assert_eq!(led.members.len(), 2, "its member stays until its session ends");
    let waiting = broker.send_sync(&led, &[]);
    assert_eq!(broker.synced(waiting).error_code, ErrorCode::NONE);
    for _ in 0..2 {
        broker.advance(5_000);
        broker.heartbeat(&led.member_id, 2);
    }
    assert_eq!(broker.heartbeat(&led.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
}

#[test]
fn a_request_sent_twice_gets_two_answers() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    let first = broker.send_join(JoinGroupRequest { member_id: leader.member_id.clone(), ..join() });
    let second = broker.send_join(JoinGroupRequest { member_id: leader.member_id, ..join() });
    assert_eq!(broker.joined(first).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join() });
    assert_eq!(broker.joined(second).generation_id, 3);
    let again = JoinGroupResponse { generation_id: 3, ..follower };
    let first = broker.send_sync(&again, &[]);
    let second = broker.send_sync(&again, &[]);
    assert_eq!(broker.synced(first).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    assert!(broker.take(second).is_none());
}

#[test]
fn an_assignment_that_no_record_can_hold_fails_and_the_group_lives_on() {
    let mut broker = TestBroker::new();
    let (_, request_id) = broker.send_first_join(join());
    let joined = broker.joined(request_id);
    let huge = "x".repeat(limits::RECORD_BYTES_MAX);
    let request_id = broker.send_sync(&joined, &[(&joined.member_id, &huge)]);
    assert_eq!(broker.synced(request_id).error_code, ErrorCode::UNKNOWN_SERVER_ERROR);
    assert_eq!(broker.heartbeat(&joined.member_id, 1), ErrorCode::REBALANCE_IN_PROGRESS);
    let next = broker.join(JoinGroupRequest { member_id: joined.member_id, ..join() });
    assert_eq!(next.generation_id, 2);
}

/// With its bug planted each of these scenarios fails.
#[cfg(feature = "mutants")]
#[test]
fn the_scenarios_above_kill_their_bugs() {
    use chronik_mutants::Mutant;
    super::killed(Mutant::SessionsNeverEnd, a_silent_member_is_out_and_the_others_rebalance);
}
