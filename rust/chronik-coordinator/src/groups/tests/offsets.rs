//! Tests for committing, fetching, deleting and expiring offsets.

use super::*;
use chronik_wire::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};

const DAY_MS: i64 = 24 * 3_600_000;

/// Builds a JoinGroup request whose metadata is a version 0 consumer subscription to `topic`. The topic name
/// must be one byte long.
fn join_request_for_topic(topic: &str) -> JoinGroupRequest {
    let metadata = format!("\0\0\0\0\0\x01\0\x01{topic}\u{0}\0\0\0");
    JoinGroupRequest { protocols: vec![join_protocol("range", &metadata)], ..join_request() }
}

fn delete_offset(broker: &mut TestBroker, topic: &str, partition: i32) -> (ErrorCode, ErrorCode) {
    let request = OffsetDeleteRequest {
        group_id: GROUP.to_owned(),
        topics: vec![OffsetDeleteRequestTopic {
            name: topic.to_owned(),
            partitions: vec![OffsetDeleteRequestPartition { partition_index: partition }],
        }],
    };
    match broker.call(GroupCall::OffsetDelete(request), 0) {
        GroupReply::OffsetDelete(response) => {
            let partition = response.topics.first().map(|topic| topic.partitions[0].error_code);
            (response.error_code, partition.unwrap_or(ErrorCode::NONE))
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn uncommitted_offset_is_minus_one_without_error() {
    let mut broker = TestBroker::new();
    let fetched = broker.fetch_partition_offset("unknown", "t", 0, true);
    assert_eq!((fetched.committed_offset, fetched.error_code), (-1, ErrorCode::NONE));
    assert_eq!((fetched.committed_leader_epoch, fetched.metadata.as_deref()), (-1, Some("")));
}

#[test]
fn commit_creates_group_and_fetch_returns_committed_values() {
    let mut broker = TestBroker::new();
    assert_eq!(broker.commit(commit_request(2, 41)), ErrorCode::NONE);
    let fetched = broker.fetch_partition_offset(GROUP, "t", 2, false);
    assert_eq!((fetched.committed_offset, fetched.committed_leader_epoch), (41, 3));
    assert_eq!(fetched.metadata.as_deref(), Some("note"));
    assert_eq!(broker.commit(commit_request(2, 40)), ErrorCode::NONE, "committing a lower offset is allowed");
    assert_eq!(broker.fetch_offset(2, false).0, 40);
    assert_eq!(broker.fetch_offset(1, false), (-1, ErrorCode::NONE));
}

#[test]
fn fetching_all_offsets_returns_partitions_in_order() {
    let mut broker = TestBroker::new();
    broker.commit(commit_request(3, 1));
    broker.commit(commit_request(1, 2));
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 0, 2, 9)), ErrorCode::NONE);
    for (require_stable, expected) in [(false, vec![(1, 2), (3, 1)]), (true, vec![(1, 2), (2, -1), (3, 1)])] {
        let group =
            OffsetFetchRequestGroup { group_id: GROUP.to_owned(), topics: None, ..Default::default() };
        let GroupReply::OffsetFetch { response, .. } =
            broker.call(GroupCall::OffsetFetch { group, require_stable, metadata_is_current: false }, 8)
        else {
            panic!("unexpected reply type")
        };
        let index_and_offset = |partition: &OffsetFetchResponsePartitions| {
            (partition.partition_index, partition.committed_offset)
        };
        assert_eq!(response.topics[0].partitions.iter().map(index_and_offset).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn metadata_over_4096_characters_fails_only_its_partition() {
    let mut broker = TestBroker::new();
    let mut request = commit_request(0, 5);
    request.topics[0].partitions[0].committed_metadata = Some("ü".repeat(4_096));
    let mut second = request.topics[0].partitions[0].clone();
    second.partition_index = 1;
    second.committed_metadata = Some("x".repeat(4_097));
    request.topics[0].partitions.push(second);
    let GroupReply::OffsetCommit(response) = broker.call(GroupCall::OffsetCommit(request), 8) else {
        panic!("unexpected reply type")
    };
    let errors: Vec<_> = response.topics[0].partitions.iter().map(|partition| partition.error_code).collect();
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::OFFSET_METADATA_TOO_LARGE]);
    assert_eq!((broker.fetch_offset(0, false).0, broker.fetch_offset(1, false).0), (5, -1));
}

#[test]
fn commit_requires_known_member_and_current_generation() {
    let mut broker = TestBroker::new();
    let (leader, _) = broker.create_two_member_group();
    let commit_by = |member: &str, generation: i32| OffsetCommitRequest {
        member_id: member.to_owned(),
        generation_id_or_member_epoch: generation,
        ..commit_request(0, 9)
    };
    assert_eq!(broker.commit(commit_by(&leader.member_id, 2)), ErrorCode::NONE);
    assert_eq!(broker.commit(commit_by(&leader.member_id, 1)), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(broker.commit(commit_by("ghost", 2)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.commit(commit_by("", -1)), ErrorCode::UNKNOWN_MEMBER_ID, "the group has members");
    broker.leave(&leader.member_id, None);
    let stale = commit_by(&leader.member_id, 2);
    assert_eq!(broker.commit(stale), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn commit_with_generation_for_unknown_group_is_rejected() {
    let mut broker = TestBroker::new();
    let request = OffsetCommitRequest { generation_id_or_member_epoch: 0, ..commit_request(0, 1) };
    assert_eq!(broker.commit_with_version(request.clone(), 8), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(broker.commit_with_version(request.clone(), 9), ErrorCode::GROUP_ID_NOT_FOUND);
    broker.commit(commit_request(0, 1));
    assert_eq!(broker.commit_with_version(request, 9), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn commit_is_allowed_while_preparing_but_not_completing_rebalance() {
    let mut broker = TestBroker::new();
    let first = broker.create_single_member_group();
    let (_, second) = broker.send_first_join(join_request());
    let commit_by = |generation: i32| OffsetCommitRequest {
        member_id: first.member_id.clone(),
        generation_id_or_member_epoch: generation,
        ..commit_request(0, 9)
    };
    assert_eq!(
        broker.commit(commit_by(1)),
        ErrorCode::NONE,
        "members commit their progress before they rejoin"
    );
    broker.join(JoinGroupRequest { member_id: first.member_id.clone(), ..join_request() });
    assert_eq!(broker.commit(commit_by(2)), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(broker.take_join_reply(second).generation_id, 2);
}

#[test]
fn a_commit_keeps_its_member_alive() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    for _ in 0..4 {
        broker.advance_clock(6_000);
        let request = OffsetCommitRequest {
            member_id: leader.member_id.clone(),
            generation_id_or_member_epoch: 2,
            ..commit_request(0, 1)
        };
        assert_eq!(broker.commit(request), ErrorCode::NONE);
        broker.heartbeat(&follower.member_id, 2);
    }
    assert_eq!(broker.heartbeat(&leader.member_id, 2), ErrorCode::NONE);
}

#[test]
fn a_group_has_a_bounded_number_of_offsets() {
    let mut broker = TestBroker::new();
    let mut request = commit_request(0, 1);
    let partition = request.topics[0].partitions[0].clone();
    let count = i32::try_from(limits::OFFSETS_PER_GROUP_MAX).expect("fits");
    request.topics[0].partitions = (0..=count)
        .map(|partition_index| OffsetCommitRequestPartition { partition_index, ..partition.clone() })
        .collect();
    assert_eq!(broker.commit(request), ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
    assert_eq!(broker.batches, 0);
}

#[test]
fn transactional_offsets_take_effect_only_at_commit_marker() {
    let mut broker = TestBroker::new();
    broker.commit(commit_request(0, 1));
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 0, 0, 5)), ErrorCode::NONE);
    assert_eq!(broker.fetch_offset(0, false), (1, ErrorCode::NONE));
    assert_eq!(broker.fetch_offset(0, true), (-1, ErrorCode::UNSTABLE_OFFSET_COMMIT));
    assert_eq!(broker.fetch_offset(1, true), (-1, ErrorCode::NONE));
    broker.write_marker(7, 0, true);
    assert_eq!(broker.fetch_offset(0, true), (5, ErrorCode::NONE));
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 0, 0, 8)), ErrorCode::NONE);
    broker.write_marker(7, 0, false);
    assert_eq!(broker.fetch_offset(0, true), (5, ErrorCode::NONE), "aborted");
    broker.write_marker(99, 0, true);
}

#[test]
fn stale_producer_epoch_is_rejected_and_newer_marker_ends_transaction() {
    let mut broker = TestBroker::new();
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 3, 0, 5)), ErrorCode::NONE);
    assert_eq!(
        broker.commit_in_transaction(txn_commit_request(7, 2, 0, 9)),
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    assert_eq!(
        broker.commit_in_transaction(txn_commit_request(-1, 0, 0, 9)),
        ErrorCode::INVALID_PRODUCER_ID_MAPPING
    );
    broker.write_marker(7, 2, true);
    assert_eq!(
        broker.fetch_offset(0, true).1,
        ErrorCode::UNSTABLE_OFFSET_COMMIT,
        "a marker with an older epoch does not end the transaction"
    );
    broker.write_marker(7, 4, false);
    assert_eq!(broker.fetch_offset(0, true), (-1, ErrorCode::NONE));
}

#[test]
fn later_commit_overrides_transactional_offset_regardless_of_marker_order() {
    let mut broker = TestBroker::new();
    broker.commit_in_transaction(txn_commit_request(7, 0, 0, 5));
    broker.commit(commit_request(0, 6));
    broker.write_marker(7, 0, true);
    assert_eq!(broker.fetch_offset(0, true), (6, ErrorCode::NONE));

    // A follower may apply the marker before the later record, and the leader after it. Both must reach the
    // same state.
    let record = |offset: i64| record::GroupRecord::Offset {
        group: GROUP.into(),
        topic: "t".into(),
        partition: 0,
        value: Some(chronik_wire::messages::group_records::OffsetCommitValue {
            offset,
            ..Default::default()
        }),
    };
    let transaction = OpenTransaction { producer: 7, epoch: 0 };
    for later in [
        record(6),
        record::GroupRecord::Offset { group: GROUP.into(), topic: "t".into(), partition: 0, value: None },
    ] {
        let mut leader = GroupsState::default();
        leader.apply_record(record(5), Some(transaction)).expect("applies");
        let mut follower = leader.clone();
        leader.apply_record(later.clone(), None).expect("applies");
        leader.apply_marker(transaction, true);
        follower.apply_marker(transaction, true);
        follower.apply_record(later, None).expect("applies");
        assert_eq!(leader.snapshot(), follower.snapshot());
    }
}

#[test]
fn transactional_commit_validates_member_and_generation_if_present() {
    let mut broker = TestBroker::new();
    let member = broker.create_single_member_group();
    let commit_by = |member_id: &str, generation_id: i32| TxnOffsetCommitRequest {
        member_id: member_id.to_owned(),
        generation_id,
        ..txn_commit_request(7, 0, 0, 5)
    };
    assert_eq!(
        broker.commit_in_transaction(commit_by("", -1)),
        ErrorCode::NONE,
        "older producers send no member id"
    );
    assert_eq!(broker.commit_in_transaction(commit_by(&member.member_id, 1)), ErrorCode::NONE);
    assert_eq!(broker.commit_in_transaction(commit_by(&member.member_id, 0)), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(broker.commit_in_transaction(commit_by("ghost", 1)), ErrorCode::UNKNOWN_MEMBER_ID);
    let unknown_group = TxnOffsetCommitRequest { group_id: "other".to_owned(), ..commit_by("m", 1) };
    assert_eq!(broker.commit_in_transaction(unknown_group), ErrorCode::ILLEGAL_GENERATION);
}

#[test]
fn offset_delete_is_rejected_while_group_subscribes_to_topic() {
    let mut broker = TestBroker::new();
    assert_eq!(delete_offset(&mut broker, "t", 0).0, ErrorCode::GROUP_ID_NOT_FOUND);
    broker.commit(commit_request(0, 1));
    broker.commit(commit_request(1, 1));
    let (_, request_id) = broker.send_first_join(join_request_for_topic("t"));
    let joined = broker.take_join_reply(request_id);
    let request_id = broker.send_sync(&joined, &[]);
    broker.take_sync_reply(request_id);
    assert_eq!(delete_offset(&mut broker, "t", 0), (ErrorCode::NONE, ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC));
    assert_eq!(
        delete_offset(&mut broker, "u", 0),
        (ErrorCode::NONE, ErrorCode::NONE),
        "deleting a missing offset succeeds"
    );
    broker.leave(&joined.member_id, None);
    broker.commit(commit_request(999, 7));
    assert_eq!(
        delete_offset(&mut broker, "t", 999),
        (ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
    );
    assert_eq!(broker.fetch_offset(999, false).0, 7, "a rejected deletion keeps the offset");
    assert_eq!(delete_offset(&mut broker, "t", 0), (ErrorCode::NONE, ErrorCode::NONE));
    assert_eq!((broker.fetch_offset(0, false).0, broker.fetch_offset(1, false).0), (-1, 1));

    let mut broker = TestBroker::new();
    let connect = JoinGroupRequest { protocol_type: "connect".to_owned(), ..join_request() };
    broker.send_first_join(connect);
    assert_eq!(delete_offset(&mut broker, "t", 0).0, ErrorCode::NON_EMPTY_GROUP);
}

#[test]
fn standalone_consumer_offsets_expire_from_commit_time() {
    let mut broker = TestBroker::new();
    broker.commit(commit_request(0, 1));
    broker.advance_clock(4 * DAY_MS);
    broker.commit(commit_request(1, 1));
    broker.commit_in_transaction(txn_commit_request(7, 0, 0, 9));
    broker.advance_clock(4 * DAY_MS);
    assert_eq!(broker.fetch_offset(0, false).0, 1, "an open transaction prevents expiry");
    broker.write_marker(7, 0, false);
    broker.advance_clock(600_000);
    assert_eq!((broker.fetch_offset(0, false).0, broker.fetch_offset(1, false).0), (-1, 1));
    broker.advance_clock(4 * DAY_MS);
    assert_eq!(broker.log.groups().count(), 0, "the group expires with its last offset");
}

#[test]
fn subscribed_offsets_expire_only_after_group_becomes_empty() {
    let mut broker = TestBroker::new();
    let long = JoinGroupRequest { session_timeout_ms: 1_800_000, ..join_request_for_topic("t") };
    let (id, request_id) = broker.send_first_join(long);
    let joined = broker.take_join_reply(request_id);
    let request_id = broker.send_sync(&joined, &[]);
    broker.take_sync_reply(request_id);
    let commit_by = |partition: i32| OffsetCommitRequest {
        member_id: joined.member_id.clone(),
        generation_id_or_member_epoch: 1,
        ..commit_request(partition, 1)
    };
    broker.commit(commit_by(0));
    let mut unsubscribed = commit_by(0);
    unsubscribed.topics[0].name = "u".to_owned();
    broker.commit(unsubscribed);
    for _ in 0..(8 * DAY_MS / 1_000_000) {
        broker.advance_clock(1_000_000);
        assert_eq!(broker.heartbeat(&id, 1), ErrorCode::NONE);
    }
    assert_eq!(
        (
            broker.fetch_offset(0, false).0,
            broker.fetch_partition_offset(GROUP, "u", 0, false).committed_offset
        ),
        (1, -1)
    );
    broker.leave(&id, None);
    broker.fail_over();
    broker.advance_clock(7 * DAY_MS - 1);
    assert_eq!(broker.fetch_offset(0, false).0, 1);
    broker.advance_clock(600_001);
    assert_eq!(broker.fetch_offset(0, false).0, -1);
    assert_eq!(broker.log.groups().count(), 0);
}

#[test]
fn retention_time_in_old_commit_version_overrides_default() {
    let mut broker = TestBroker::new();
    let request = OffsetCommitRequest { retention_time_ms: DAY_MS, ..commit_request(0, 1) };
    assert_eq!(broker.commit_with_version(request, 3), ErrorCode::NONE);
    broker.advance_clock(DAY_MS - 1);
    assert_eq!(broker.fetch_offset(0, false).0, 1);
    broker.advance_clock(600_001);
    assert_eq!(broker.fetch_offset(0, false).0, -1);
}

#[test]
fn recreated_topic_does_not_inherit_offsets() {
    let mut broker = TestBroker::new();
    broker.commit(commit_request(0, 7));
    let mut unknown = commit_request(0, 8);
    unknown.topics[0].name = "not in our image".to_owned();
    broker.commit(unknown);
    let fetch_by_new_topic_id = |broker: &mut TestBroker| {
        let topics = vec![OffsetFetchRequestTopics {
            name: "t".to_owned(),
            topic_id: TopicId(9),
            partition_indexes: vec![0],
        }];
        let group = OffsetFetchRequestGroup {
            group_id: GROUP.to_owned(),
            topics: Some(topics),
            ..Default::default()
        };
        match broker
            .call(GroupCall::OffsetFetch { group, require_stable: false, metadata_is_current: false }, 10)
        {
            GroupReply::OffsetFetch { response, .. } => response.topics[0].partitions[0].committed_offset,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(fetch_by_new_topic_id(&mut broker), -1);
    broker.configure(GroupsConfig { topics: image_with_topics(&[("t", 9, 4)]), ..broker.config.clone() });
    broker.advance_clock(1_000);
    assert_eq!(broker.fetch_offset(0, false).0, -1);
    let response = broker.fetch_partition_offset(GROUP, "not in our image", 0, false);
    assert_eq!(response.committed_offset, 8, "our metadata may lag behind the client's");
}

/// Fetches offsets. Returns the offset of the first partition in the response, and whether the coordinator
/// needs current metadata to confirm it.
fn fetch_first_offset(
    broker: &mut TestBroker,
    topics: Option<Vec<OffsetFetchRequestTopics>>,
    metadata_is_current: bool,
) -> (Option<i64>, bool) {
    let group = OffsetFetchRequestGroup { group_id: GROUP.to_owned(), topics, ..Default::default() };
    match broker.call(GroupCall::OffsetFetch { group, require_stable: false, metadata_is_current }, 8) {
        GroupReply::OffsetFetch { response, needs_current_metadata } => (
            response.topics.first().map(|topic| topic.partitions[0].committed_offset),
            needs_current_metadata,
        ),
        other => panic!("{other:?}"),
    }
}

#[test]
fn offset_with_unknown_topic_id_needs_current_metadata() {
    let mut broker = TestBroker::new();
    broker.commit(commit_request(0, 7));
    let by_name = || {
        let partition_indexes = vec![0];
        Some(vec![OffsetFetchRequestTopics { name: "t".to_owned(), partition_indexes, ..Default::default() }])
    };
    assert_eq!(fetch_first_offset(&mut broker, by_name(), false), (Some(7), false));
    assert_eq!(fetch_first_offset(&mut broker, None, false), (Some(7), false));
    broker.configure(GroupsConfig { topics: image_with_topics(&[("t", 9, 4)]), ..broker.config.clone() });
    assert_eq!(fetch_first_offset(&mut broker, by_name(), false), (Some(7), true));
    assert_eq!(fetch_first_offset(&mut broker, by_name(), true), (Some(-1), false));
    assert_eq!(fetch_first_offset(&mut broker, None, true), (None, false));
}

/// Checks that each scenario fails when its mutant is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    super::assert_kills_mutant(
        Mutant::OldGenerationCommits,
        commit_requires_known_member_and_current_generation,
    );
    super::assert_kills_mutant(
        Mutant::UnstableOffsetsReturned,
        transactional_offsets_take_effect_only_at_commit_marker,
    );
    super::assert_kills_mutant(
        Mutant::AbortedOffsetsKept,
        transactional_offsets_take_effect_only_at_commit_marker,
    );
}

#[test]
fn offsets_without_topic_ids_are_deleted_with_their_topic() {
    let mut broker =
        TestBroker::with_config(GroupsConfig { stores_topic_ids: false, ..config_with_test_topics(&[]) });
    assert_eq!(broker.commit(commit_request(0, 41)), ErrorCode::NONE);
    broker.fail_over();
    assert_eq!(broker.fetch_offset(0, false).0, 41);
    broker.configure(GroupsConfig { topics: image_with_topics(&[("t", 9, 4)]), ..broker.config.clone() });
    broker.advance_clock(1_000);
    assert_eq!(broker.fetch_offset(0, false).0, -1, "the topic was deleted and created again");
}

#[test]
fn offsets_of_a_deleted_topic_are_removed_in_bounded_steps_and_a_new_topic_starts_no_sweep() {
    let with_topics =
        |topics| GroupsConfig { topics: image_with_topics(topics), ..config_with_test_topics(&[]) };
    let mut broker = TestBroker::with_config(with_topics(&[("t", 1, 100)]));
    for (group, partition) in
        ["a", "b"].into_iter().flat_map(|group| (0..100).map(move |index| (group, index)))
    {
        broker.commit(OffsetCommitRequest { group_id: group.to_owned(), ..commit_request(partition, 1) });
    }
    let expiry_ms = broker.machine.next_deadline_ms();
    broker.configure(with_topics(&[("t", 1, 100), ("new", 2, 1)]));
    assert_eq!(broker.machine.next_deadline_ms(), expiry_ms);

    broker.configure(with_topics(&[("t", 3, 100)]));
    broker.advance_clock(crate::limits::DELETED_TOPICS_DELAY_MS);
    broker.commit(OffsetCommitRequest { group_id: "b".to_owned(), ..commit_request(99, 7) });
    let mut remaining = Vec::new();
    while broker.machine.has_unfinished_cleanup() {
        let inputs = broker.next_inputs();
        let output = broker.machine.continue_cleanup(inputs);
        broker.apply_output(output);
        remaining.push(broker.log.groups().map(|(_, group)| group.offsets.len()).sum::<usize>());
    }
    assert_eq!(remaining, [73, 9, 1]);
    assert_eq!(broker.fetch_partition_offset("b", "t", 99, false).committed_offset, 7);
}
