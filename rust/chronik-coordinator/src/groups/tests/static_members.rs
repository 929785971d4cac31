//! Tests for static membership in classic groups (KIP-345): a client with a `group.instance.id` can restart
//! without causing a rebalance.

use super::*;

fn static_join_request(instance: &str) -> JoinGroupRequest {
    JoinGroupRequest { group_instance_id: Some(instance.to_owned()), ..join_request() }
}

/// Creates a stable group of the static members `a` (the leader) and `b`, and returns their join responses.
fn create_static_group(broker: &mut TestBroker) -> (JoinGroupResponse, JoinGroupResponse) {
    let first = broker.join(static_join_request("a"));
    let request_id = broker.send_sync(&first, &[]);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::NONE);
    let second = broker.send_join(static_join_request("b"));
    let leader = broker.join(JoinGroupRequest { member_id: first.member_id, ..static_join_request("a") });
    let follower = broker.take_join_reply(second);
    let assignments = [(leader.member_id.as_str(), "A"), (follower.member_id.as_str(), "B")];
    let request_id = broker.send_sync(&leader, &assignments);
    assert_eq!(&broker.take_sync_reply(request_id).assignment[..], b"A");
    let request_id = broker.send_sync(&follower, &[]);
    assert_eq!(&broker.take_sync_reply(request_id).assignment[..], b"B");
    (leader, follower)
}

fn static_sync_request(joined: &JoinGroupResponse, instance: &str) -> SyncGroupRequest {
    SyncGroupRequest { group_instance_id: Some(instance.to_owned()), ..sync_request(joined, &[]) }
}

fn static_heartbeat_request(joined: &JoinGroupResponse, instance: &str) -> HeartbeatRequest {
    HeartbeatRequest {
        group_id: GROUP.to_owned(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        group_instance_id: Some(instance.to_owned()),
    }
}

#[test]
fn restart_keeps_assignment_and_fences_old_member_id() {
    let mut broker = TestBroker::new();
    let (leader, follower) = create_static_group(&mut broker);
    let restarted = broker.join(static_join_request("b"));
    assert_eq!((restarted.error_code, restarted.generation_id), (ErrorCode::NONE, 2), "no rebalance");
    assert_ne!(restarted.member_id, follower.member_id);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    let request_id = broker.send(GroupCall::Sync(static_sync_request(&restarted, "b")), 5);
    assert_eq!(&broker.take_sync_reply(request_id).assignment[..], b"B");
    assert_eq!(
        broker.heartbeat_with(static_heartbeat_request(&follower, "b")),
        ErrorCode::FENCED_INSTANCE_ID
    );
    let request_id = broker.send(GroupCall::Sync(static_sync_request(&follower, "b")), 5);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::FENCED_INSTANCE_ID);
    let stale =
        broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..static_join_request("b") });
    assert_eq!(stale.error_code, ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(broker.leave(&follower.member_id, Some("b")), ErrorCode::FENCED_INSTANCE_ID);
    let stale = OffsetCommitRequest {
        member_id: follower.member_id,
        group_instance_id: Some("b".to_owned()),
        generation_id_or_member_epoch: 2,
        ..commit_request(0, 1)
    };
    assert_eq!(broker.commit(stale), ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(
        broker.heartbeat_with(static_heartbeat_request(&restarted, "c")),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
}

#[test]
fn restarted_leader_remains_leader_and_skips_assignment() {
    let mut broker = TestBroker::new();
    let (leader, follower) = create_static_group(&mut broker);
    let restarted = broker.join(static_join_request("a"));
    assert_eq!((restarted.generation_id, restarted.skip_assignment), (2, true));
    assert_eq!((&restarted.leader, restarted.members.len()), (&restarted.member_id, 2));
    let request_id = broker.send(GroupCall::Join(static_join_request("a")), 8);
    let older = broker.take_join_reply(request_id);
    assert_eq!(
        older.leader, restarted.member_id,
        "before version 9, the old member id is reported as the leader"
    );
    assert!(older.members.is_empty() && !older.skip_assignment);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
    assert_ne!(leader.member_id, restarted.member_id);
}

#[test]
fn a_restart_with_another_protocol_rebalances() {
    let mut broker = TestBroker::new();
    let join_with_both_protocols = |instance: &str| JoinGroupRequest {
        protocols: vec![join_protocol("range", "r"), join_protocol("sticky", "s")],
        ..static_join_request(instance)
    };
    let alone = broker.join(join_with_both_protocols("a"));
    let request_id = broker.send_sync(&alone, &[]);
    assert_eq!(broker.take_sync_reply(request_id).protocol_name.as_deref(), Some("range"));
    let sticky =
        JoinGroupRequest { protocols: vec![join_protocol("sticky", "s")], ..static_join_request("a") };
    let restarted = broker.join(sticky);
    assert_eq!((restarted.generation_id, restarted.protocol_name.as_deref()), (2, Some("sticky")));
}

#[test]
fn restart_during_rebalance_replaces_old_member() {
    let mut broker = TestBroker::new();
    let (leader, _) = create_static_group(&mut broker);
    let waiting = broker
        .send_join(JoinGroupRequest { member_id: leader.member_id.clone(), ..static_join_request("a") });
    let restarted = broker.send_join(static_join_request("a"));
    assert_eq!(broker.take_join_reply(waiting).error_code, ErrorCode::FENCED_INSTANCE_ID);
    let other = broker.send_join(static_join_request("b"));
    let (restarted, other) = (broker.take_join_reply(restarted), broker.take_join_reply(other));
    assert_eq!((restarted.generation_id, other.generation_id), (3, 3));
    assert_eq!(restarted.leader, restarted.member_id);
}

#[test]
fn static_member_that_misses_rebalance_timeout_stays_in_generation() {
    let mut broker = TestBroker::new();
    let join_with_short_timeout =
        |instance: &str| JoinGroupRequest { rebalance_timeout_ms: 2_000, ..static_join_request(instance) };
    let a = broker.join(join_with_short_timeout("a"));
    let request_id = broker.send_sync(&a, &[]);
    broker.take_sync_reply(request_id);
    let b = broker.send_join(join_with_short_timeout("b"));
    broker.advance_clock(2_000);
    let b = broker.take_join_reply(b);
    assert_eq!((b.generation_id, b.members.len(), &b.leader), (2, 2, &b.member_id), "a is still a member");
    let request_id = broker.send_sync(&b, &[]);
    broker.take_sync_reply(request_id);
    broker.advance_clock(2_000);
    assert_eq!(
        broker.heartbeat(&b.member_id, 2),
        ErrorCode::REBALANCE_IN_PROGRESS,
        "a did not sync within the rebalance timeout"
    );
}

#[test]
fn static_member_can_be_removed_by_instance_id() {
    let mut broker = TestBroker::new();
    let (leader, follower) = create_static_group(&mut broker);
    assert_eq!(broker.leave("", Some("z")), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.leave("", Some("b")), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::REBALANCE_IN_PROGRESS);
}
