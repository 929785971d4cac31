//! Another leader takes over with what the log says.

use super::*;

#[test]
fn a_settled_group_goes_on_where_it_was_and_every_member_has_a_full_session() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
    broker.advance(9_000);
    broker.fail_over();
    broker.advance(9_000);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
    assert_eq!(broker.heartbeat(&follower.member_id, 2), ErrorCode::NONE);
    let request_id = broker.send_sync(&follower, &[]);
    assert_eq!(&broker.synced(request_id).assignment[..], b"F", "the assignment is recorded");
    let again = broker.join(JoinGroupRequest { member_id: follower.member_id.clone(), ..join() });
    assert_eq!(again.generation_id, 2);
    broker.advance(10_000);
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::UNKNOWN_MEMBER_ID, "and no more than that");
}

#[test]
fn a_rebalance_under_way_begins_anew_and_the_unknown_generation_is_fenced() {
    let mut broker = TestBroker::new();
    let first = broker.alone();
    let (id, second) = broker.send_first_join(join());
    let led = broker.join(JoinGroupRequest { member_id: first.member_id.clone(), ..join() });
    let follower = broker.joined(second);
    assert_eq!(led.generation_id, 2);
    broker.fail_over();
    assert_eq!(broker.heartbeat(&first.member_id, 2), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(broker.heartbeat(&id, 2), ErrorCode::UNKNOWN_MEMBER_ID);
    let request_id = broker.send_sync(&follower, &[]);
    assert_eq!(broker.synced(request_id).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    let stale = OffsetCommitRequest {
        member_id: first.member_id.clone(),
        generation_id_or_member_epoch: 2,
        ..commit(0, 5)
    };
    assert_eq!(broker.commit(stale), ErrorCode::ILLEGAL_GENERATION);
    let again = broker.join(JoinGroupRequest { member_id: first.member_id, ..join() });
    assert_eq!((again.generation_id, again.members.len()), (2, 1));
}

#[test]
fn ids_given_out_are_forgotten_and_given_out_anew() {
    let mut broker = TestBroker::new();
    let given = broker.join(join());
    broker.fail_over();
    let rejected = broker.join(JoinGroupRequest { member_id: given.member_id, ..join() });
    assert_eq!(rejected.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    broker.alone();
}

#[test]
fn static_members_and_open_transactions_survive() {
    let mut broker = TestBroker::new();
    let of = |instance: &str| JoinGroupRequest { group_instance_id: Some(instance.to_owned()), ..join() };
    let joined = broker.join(of("a"));
    let request_id = broker.send_sync(&joined, &[(&joined.member_id, "all")]);
    broker.synced(request_id);
    broker.commit_in(transactional(7, 1, 0, 5));
    broker.fail_over();
    let back = broker.join(of("a"));
    assert_eq!((back.error_code, back.generation_id, back.skip_assignment), (ErrorCode::NONE, 1, true));
    assert_eq!(broker.fetch(0, true).1, ErrorCode::UNSTABLE_OFFSET_COMMIT);
    broker.marker(7, 1, true);
    broker.fail_over();
    assert_eq!(broker.fetch(0, true), (5, ErrorCode::NONE));
}

#[test]
fn an_empty_group_keeps_its_generation() {
    let mut broker = TestBroker::new();
    let member = broker.alone();
    broker.leave(&member.member_id, None);
    broker.fail_over();
    assert_eq!(broker.alone().generation_id, 3);
}

#[test]
fn what_is_no_snapshot_of_groups_is_refused() {
    let mut broker = TestBroker::new();
    broker.pair();
    broker.commit_in(transactional(7, 1, 0, 5));
    let snapshot = broker.log.snapshot();
    for length in 0..snapshot.len() {
        assert!(GroupsState::restore(&snapshot.slice(..length)).is_err(), "cut at {length}");
    }
    let mut other = snapshot.to_vec();
    other[0] ^= 1;
    assert!(GroupsState::restore(&other.into()).is_err());
}

/// With its bug planted each of these scenarios fails.
#[cfg(feature = "mutants")]
#[test]
fn the_scenarios_above_kill_their_bugs() {
    use chronik_mutants::Mutant;
    super::killed(Mutant::GroupSnapshotsForgetOffsets, static_members_and_open_transactions_survive);
}
