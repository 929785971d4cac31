//! Tests for listing, describing and deleting groups.

use super::*;

fn describe(broker: &mut TestBroker, group: &str, version: i16) -> describe_groups::DescribedGroup {
    match broker.call(GroupCall::Describe { group_id: group.to_owned() }, version) {
        GroupReply::Describe(described) => described,
        other => panic!("{other:?}"),
    }
}

fn list(broker: &mut TestBroker, states: &[&str], types: &[&str]) -> Vec<(String, String, String, String)> {
    let to_strings = |filter: &[&str]| filter.iter().map(|item| (*item).to_owned()).collect();
    let call = GroupCall::List { states_filter: to_strings(states), types_filter: to_strings(types) };
    match broker.call(call, 5) {
        GroupReply::List(listed) => listed
            .into_iter()
            .map(|item| (item.group_id, item.protocol_type, item.group_state, item.group_type))
            .collect(),
        other => panic!("{other:?}"),
    }
}

fn delete(broker: &mut TestBroker, group: &str) -> ErrorCode {
    match broker.call(GroupCall::DeleteGroup { group_id: group.to_owned() }, 2) {
        GroupReply::DeleteGroup(error) => error,
        other => panic!("{other:?}"),
    }
}

fn listed_group_row(
    group: &str,
    protocol_type: &str,
    state: &str,
    group_type: &str,
) -> (String, String, String, String) {
    (group.to_owned(), protocol_type.to_owned(), state.to_owned(), group_type.to_owned())
}

#[test]
fn groups_are_listed_by_state_and_type() {
    let mut broker =
        TestBroker::with_config(config_with_test_topics(&[("group.initial.rebalance.delay.ms", "3000")]));
    broker.send_first_join(join_request());
    broker.commit(OffsetCommitRequest { group_id: "only-offsets".to_owned(), ..commit_request(0, 1) });
    let joining = listed_group_row(GROUP, "consumer", "PreparingRebalance", "classic");
    let offsets = listed_group_row("only-offsets", "", "Empty", "classic");
    assert_eq!(list(&mut broker, &[], &[]), [joining.clone(), offsets.clone()]);
    assert_eq!(list(&mut broker, &["empty"], &["CLASSIC"]), [offsets]);
    assert_eq!(list(&mut broker, &["preparingrebalance", "stable"], &[]), [joining]);
    assert_eq!(list(&mut broker, &[], &["consumer"]), []);
    assert_eq!(list(&mut broker, &[], &["nonsense"]), []);
}

#[test]
fn stable_group_is_described_with_member_metadata_and_assignments() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.create_two_member_group();
    let described = describe(&mut broker, GROUP, 5);
    assert_eq!(described.error_code, ErrorCode::NONE);
    assert_eq!((&*described.group_state, &*described.protocol_type), ("Stable", "consumer"));
    assert_eq!(described.protocol_data, "range");
    let members: BTreeMap<_, _> =
        described.members.iter().map(|member| (&member.member_id, member)).collect();
    let member = members[&leader.member_id];
    assert_eq!((&member.member_metadata[..], &member.member_assignment[..]), (&b"wants t"[..], &b"L"[..]));
    assert_eq!((&*member.client_id, &*member.client_host), ("c", "/127.0.0.1"));
    assert!(members.contains_key(&follower.member_id));
    broker.send_first_join(join_request());
    let described = describe(&mut broker, GROUP, 5);
    assert_eq!((&*described.group_state, &*described.protocol_data), ("PreparingRebalance", ""));
    assert!(described.members.iter().all(|member| member.member_metadata.is_empty()));
}

#[test]
fn unknown_group_is_described_as_dead_or_not_found_since_version_6() {
    let mut broker = TestBroker::new();
    let described = describe(&mut broker, "ghost", 5);
    assert_eq!((described.error_code, &*described.group_state), (ErrorCode::NONE, "Dead"));
    let described = describe(&mut broker, "ghost", 6);
    assert_eq!(described.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(described.error_message.is_some());
    broker.commit(commit_request(0, 1));
    assert_eq!(describe(&mut broker, GROUP, 6).group_state, "Empty");
}

#[test]
fn only_empty_group_can_be_deleted_and_its_offsets_are_removed() {
    let mut broker = TestBroker::new();
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::GROUP_ID_NOT_FOUND);
    let member = broker.create_single_member_group();
    let request = OffsetCommitRequest {
        member_id: member.member_id.clone(),
        generation_id_or_member_epoch: 1,
        ..commit_request(0, 1)
    };
    broker.commit(request);
    broker.commit_in_transaction(txn_commit_request(7, 0, 1, 2));
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NON_EMPTY_GROUP);
    broker.leave(&member.member_id, None);
    assert_eq!(describe(&mut broker, GROUP, 5).group_state, "Empty");
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NONE);
    assert_eq!(broker.log.groups().count(), 0);
    broker.write_marker(7, 0, true);
    assert_eq!(broker.fetch_offset(1, false).0, -1, "the marker must not restore a deleted offset");
    assert_eq!(list(&mut broker, &[], &[]), []);
    assert_eq!(describe(&mut broker, GROUP, 5).group_state, "Dead");
    assert_eq!(
        broker.create_single_member_group().generation_id,
        1,
        "a recreated group starts at generation 1"
    );
}

#[test]
fn deleting_group_discards_pending_member_ids() {
    let mut broker = TestBroker::new();
    let first_response = broker.join(join_request());
    assert_eq!(list(&mut broker, &[], &[]), [listed_group_row(GROUP, "", "Empty", "classic")]);
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NONE);
    assert_eq!(list(&mut broker, &[], &[]), []);
    let late = broker.join(JoinGroupRequest { member_id: first_response.member_id, ..join_request() });
    assert_eq!(late.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn large_commit_is_split_into_batches_and_group_can_be_deleted() {
    let mut broker = TestBroker::new();
    let mut request = commit_request(0, 1);
    let partition = OffsetCommitRequestPartition {
        committed_metadata: Some("x".repeat(4_000)),
        ..request.topics[0].partitions[0].clone()
    };
    request.topics[0].partitions = (0..300)
        .map(|partition_index| OffsetCommitRequestPartition { partition_index, ..partition.clone() })
        .collect();
    assert_eq!(broker.commit(request), ErrorCode::NONE);
    assert_eq!(broker.batches, 3, "the commit is split at the batch size limit");
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NONE);
    assert_eq!(broker.log.groups().count(), 0);
}

#[test]
fn error_reply_matches_the_type_of_call() {
    let error = ErrorCode::NOT_COORDINATOR;
    let mut request = commit_request(0, 1);
    let partition = request.topics[0].partitions[0].clone();
    request.topics[0].partitions.push(partition);
    let GroupReply::OffsetCommit(response) = GroupCall::OffsetCommit(request).error_reply(error) else {
        panic!("unexpected reply type")
    };
    assert!(response.topics[0].partitions.iter().all(|partition| partition.error_code == error));
    assert_eq!(response.topics[0].partitions.len(), 2);
    let GroupReply::Join(response) = GroupCall::Join(join_request()).error_reply(error) else {
        panic!("unexpected reply type")
    };
    assert_eq!(response.error_code, error);
    let list = GroupCall::List { states_filter: Vec::new(), types_filter: Vec::new() };
    assert_eq!((list.group_id(), list.error_reply(error)), (None, GroupReply::List(Vec::new())));
}
