//! Tests for coordinator failover, in which a new leader rebuilds the groups from the committed state.

use super::*;

#[test]
fn stable_group_survives_failover_and_sessions_restart() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    broker.advance_clock(9_000);
    broker.fail_over();
    broker.advance_clock(9_000);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
    let request_id = broker.send_sync(&follower, &[]);
    assert_eq!(
        &broker.take_sync_reply(request_id).assignment[..],
        b"F",
        "the assignment survives the failover"
    );
    let rejoined = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join_request() });
    assert_eq!(rejoined.generation_id, 2);
    broker.advance_clock(10_000);
    assert_eq!(
        broker.heartbeat(&leader.member_id, 2),
        ErrorCode::UNKNOWN_MEMBER_ID,
        "the restarted session expires normally"
    );
}

#[test]
fn failover_discards_rebalance_in_progress_and_fences_its_generation() {
    let mut broker = TestBroker::new();
    let first = broker.create_single_member_group();
    let (id, second) = broker.send_first_join(join_request());
    let leader_response =
        broker.join(JoinGroupRequest { member_id: first.member_id.clone(), ..join_request() });
    let follower = broker.take_join_reply(second);
    assert_eq!(leader_response.generation_id, 2);
    broker.fail_over();
    assert_eq!(broker.heartbeat(&first.member_id, 2), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(broker.heartbeat(&id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    let request_id = broker.send_sync(&follower, &[]);
    assert_eq!(broker.take_sync_reply(request_id).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    let stale = OffsetCommitRequest {
        member_id: first.member_id.clone(),
        generation_id_or_member_epoch: 2,
        ..commit_request(0, 5)
    };
    assert_eq!(broker.commit(stale), ErrorCode::ILLEGAL_GENERATION);
    let rejoined = broker.join(JoinGroupRequest { member_id: first.member_id, ..join_request() });
    assert_eq!((rejoined.generation_id, rejoined.members.len()), (2, 1));
}

#[test]
fn failover_discards_pending_member_ids() {
    let mut broker = TestBroker::new();
    let pending = broker.join(join_request());
    broker.fail_over();
    let rejected = broker.join(JoinGroupRequest { member_id: pending.member_id, ..join_request() });
    assert_eq!(rejected.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    broker.create_single_member_group();
}

#[test]
fn static_members_and_open_transactions_survive_failover() {
    let mut broker = TestBroker::new();
    let static_join =
        |instance: &str| JoinGroupRequest { group_instance_id: Some(instance.to_owned()), ..join_request() };
    let joined = broker.join(static_join("a"));
    let request_id = broker.send_sync(&joined, &[(&joined.member_id, "all")]);
    broker.take_sync_reply(request_id);
    broker.commit_in_transaction(txn_commit_request(7, 1, 0, 5));
    broker.fail_over();
    let restarted = broker.join(static_join("a"));
    assert_eq!(
        (restarted.error_code, restarted.generation_id, restarted.skip_assignment),
        (ErrorCode::NONE, 1, true)
    );
    assert_eq!(broker.fetch_offset(0, true).1, ErrorCode::UNSTABLE_OFFSET_COMMIT);
    broker.write_marker(7, 1, true);
    broker.fail_over();
    assert_eq!(broker.fetch_offset(0, true), (5, ErrorCode::NONE));
}

#[test]
fn an_empty_group_keeps_its_generation() {
    let mut broker = TestBroker::new();
    let member = broker.create_single_member_group();
    broker.leave(&member.member_id, None);
    broker.fail_over();
    assert_eq!(broker.create_single_member_group().generation_id, 3);
}

#[test]
fn truncated_snapshot_or_corrupt_header_is_rejected() {
    let mut broker = TestBroker::new();
    broker.create_two_member_group();
    broker.commit_in_transaction(txn_commit_request(7, 1, 0, 5));
    let snapshot = broker.log.snapshot();
    for length in 0..snapshot.len() {
        assert!(GroupsState::restore(&snapshot.slice(..length)).is_err(), "truncated at {length}");
    }
    let mut corrupt = snapshot.to_vec();
    corrupt[0] ^= 1;
    assert!(GroupsState::restore(&corrupt.into()).is_err());
}

/// Checks that each scenario fails when its mutant is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    super::assert_kills_mutant(
        Mutant::GroupSnapshotsForgetOffsets,
        static_members_and_open_transactions_survive_failover,
    );
}
