//! Tests for the limit on the size of the group coordinator's state.

use chronik_wire::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};

use super::*;

const LIMIT: usize = 3_500;
const FULL: ErrorCode = ErrorCode::INVALID_COMMIT_OFFSET_SIZE;

fn commit_request_with_metadata(partition: i32, bytes: usize) -> OffsetCommitRequest {
    let mut request = commit_request(partition, 1 + bytes as i64);
    request.topics[0].partitions[0].committed_metadata = Some("m".repeat(bytes));
    request
}

/// Returns a broker with three offsets that have 1,000 bytes of metadata each, so that a fourth exceeds
/// `LIMIT`.
fn nearly_full_broker() -> TestBroker {
    let mut broker =
        TestBroker::with_config(GroupsConfig { state_bytes_max: LIMIT, ..config_with_test_topics(&[]) });
    for partition in 0..3 {
        assert_eq!(broker.commit(commit_request_with_metadata(partition, 1_000)), ErrorCode::NONE);
    }
    broker
}

#[test]
fn new_offsets_are_rejected_at_the_limit_by_every_leader() {
    let mut broker = nearly_full_broker();
    for _ in 0..2 {
        assert_eq!(broker.commit(commit_request_with_metadata(3, 1_000)), FULL);
        assert_eq!(broker.commit(commit_request_with_metadata(0, 2_000)), FULL);
        assert_eq!(broker.machine.take_state_full_rejection().map(|full| full.limit), Some(LIMIT));
        broker.fail_over();
    }
    assert_eq!(broker.batches, 3);
    assert!(broker.log.snapshot().len() <= LIMIT);
}

#[test]
fn offsets_can_be_replaced_and_deleted_above_the_limit() {
    let mut broker = nearly_full_broker();
    broker.configure(GroupsConfig { state_bytes_max: 1_500, ..broker.config.clone() });
    assert_eq!(broker.commit(commit_request_with_metadata(3, 0)), FULL);
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 0, 3, 5)), FULL);
    assert_eq!(broker.commit(commit_request_with_metadata(0, 1_000)), ErrorCode::NONE);
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 0, 1, 5)), ErrorCode::NONE);
    broker.write_marker(7, 0, true);
    let partitions = vec![OffsetDeleteRequestPartition { partition_index: 2 }];
    let topics = vec![OffsetDeleteRequestTopic { name: "t".to_owned(), partitions }];
    broker.call(GroupCall::OffsetDelete(OffsetDeleteRequest { group_id: GROUP.to_owned(), topics }), 0);
    assert_eq!(
        broker.commit(commit_request_with_metadata(3, 0)),
        ErrorCode::NONE,
        "the marker and the deletion freed space"
    );
}

#[test]
fn existing_groups_accept_members_after_new_groups_are_rejected() {
    let mut broker = nearly_full_broker();
    broker.configure(GroupsConfig { state_bytes_max: 3_000, ..broker.config.clone() });
    let mut join = |group_id: &str, metadata_bytes: usize| {
        let protocol =
            JoinGroupRequestProtocol { name: "range".to_owned(), metadata: vec![0; metadata_bytes].into() };
        let request = JoinGroupRequest {
            group_id: group_id.to_owned(),
            session_timeout_ms: 10_000,
            protocol_type: "other".to_owned(),
            protocols: vec![protocol],
            ..Default::default()
        };
        broker.join(request).error_code
    };
    assert_eq!(join("new", 10), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(join(GROUP, 10_000), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(join(GROUP, 10), ErrorCode::MEMBER_ID_REQUIRED);
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    let _mutant_guard = chronik_mutants::inject(chronik_mutants::Mutant::StateUnbounded);
    assert!(std::panic::catch_unwind(new_offsets_are_rejected_at_the_limit_by_every_leader).is_err());
}
