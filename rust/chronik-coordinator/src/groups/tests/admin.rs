//! Listing, describing and deleting groups.

use super::*;

fn describe(broker: &mut TestBroker, group: &str, version: i16) -> describe_groups::DescribedGroup {
    match broker.call(GroupCall::Describe { group_id: group.to_owned() }, version) {
        GroupReply::Describe(described) => described,
        other => panic!("{other:?}"),
    }
}

fn list(broker: &mut TestBroker, states: &[&str], types: &[&str]) -> Vec<(String, String, String, String)> {
    let all = |filter: &[&str]| filter.iter().map(|one| (*one).to_owned()).collect();
    let call = GroupCall::List { states_filter: all(states), types_filter: all(types) };
    match broker.call(call, 5) {
        GroupReply::List(listed) => listed
            .into_iter()
            .map(|one| (one.group_id, one.protocol_type, one.group_state, one.group_type))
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

fn row(group: &str, kind: &str, state: &str, of: &str) -> (String, String, String, String) {
    (group.to_owned(), kind.to_owned(), state.to_owned(), of.to_owned())
}

#[test]
fn groups_are_listed_by_state_and_type() {
    let mut broker = TestBroker::with_config(config(&[("group.initial.rebalance.delay.ms", "3000")]));
    broker.send_first_join(join());
    broker.commit(OffsetCommitRequest { group_id: "only-offsets".to_owned(), ..commit(0, 1) });
    let joining = row(GROUP, "consumer", "PreparingRebalance", "classic");
    let offsets = row("only-offsets", "", "Empty", "classic");
    assert_eq!(list(&mut broker, &[], &[]), [joining.clone(), offsets.clone()]);
    assert_eq!(list(&mut broker, &["empty"], &["CLASSIC"]), [offsets]);
    assert_eq!(list(&mut broker, &["preparingrebalance", "stable"], &[]), [joining]);
    assert_eq!(list(&mut broker, &[], &["consumer"]), []);
    assert_eq!(list(&mut broker, &[], &["nonsense"]), []);
}

#[test]
fn a_settled_group_is_described_with_its_members_bytes() {
    let mut broker = TestBroker::new();
    let (leader, follower) = broker.pair();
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
    broker.send_first_join(join());
    let described = describe(&mut broker, GROUP, 5);
    assert_eq!((&*described.group_state, &*described.protocol_data), ("PreparingRebalance", ""));
    assert!(described.members.iter().all(|member| member.member_metadata.is_empty()));
}

#[test]
fn a_group_that_does_not_exist_is_dead_and_from_version_6_on_an_error() {
    let mut broker = TestBroker::new();
    let described = describe(&mut broker, "ghost", 5);
    assert_eq!((described.error_code, &*described.group_state), (ErrorCode::NONE, "Dead"));
    let described = describe(&mut broker, "ghost", 6);
    assert_eq!(described.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(described.error_message.is_some());
    broker.commit(commit(0, 1));
    assert_eq!(describe(&mut broker, GROUP, 6).group_state, "Empty");
}

#[test]
fn an_empty_group_is_deleted_with_its_offsets_and_others_are_not() {
    let mut broker = TestBroker::new();
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::GROUP_ID_NOT_FOUND);
    let member = broker.alone();
    let by = OffsetCommitRequest {
        member_id: member.member_id.clone(),
        generation_id_or_member_epoch: 1,
        ..commit(0, 1)
    };
    broker.commit(by);
    broker.commit_in(transactional(7, 0, 1, 2));
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NON_EMPTY_GROUP);
    broker.leave(&member.member_id, None);
    assert_eq!(describe(&mut broker, GROUP, 5).group_state, "Empty");
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NONE);
    assert_eq!(broker.log.groups().count(), 0);
    broker.marker(7, 0, true);
    assert_eq!(broker.fetch(1, false).0, -1, "nor does the transaction bring it back");
    assert_eq!(list(&mut broker, &[], &[]), []);
    assert_eq!(describe(&mut broker, GROUP, 5).group_state, "Dead");
    assert_eq!(broker.alone().generation_id, 1, "the next one begins anew");
}

#[test]
fn a_group_that_only_gave_out_ids_is_deleted_with_them() {
    let mut broker = TestBroker::new();
    let given = broker.join(join());
    assert_eq!(list(&mut broker, &[], &[]), [row(GROUP, "", "Empty", "classic")]);
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NONE);
    assert_eq!(list(&mut broker, &[], &[]), []);
    let late = broker.join(JoinGroupRequest { member_id: given.member_id, ..join() });
    assert_eq!(late.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn many_offsets_are_deleted_in_more_than_one_batch() {
    let mut broker = TestBroker::new();
    let mut request = commit(0, 1);
    let one = OffsetCommitRequestPartition {
        committed_metadata: Some("x".repeat(4_000)),
        ..request.topics[0].partitions[0].clone()
    };
    request.topics[0].partitions = (0..300)
        .map(|partition_index| OffsetCommitRequestPartition { partition_index, ..one.clone() })
        .collect();
    assert_eq!(broker.commit(request), ErrorCode::NONE);
    assert_eq!(broker.batches, 3, "no batch is larger than a topic takes");
    assert_eq!(delete(&mut broker, GROUP), ErrorCode::NONE);
    assert_eq!(broker.log.groups().count(), 0);
}

#[test]
fn every_call_has_an_answer_that_only_refuses() {
    let error = ErrorCode::NOT_COORDINATOR;
    let mut one = commit(0, 1);
    let partition = one.topics[0].partitions[0].clone();
    one.topics[0].partitions.push(partition);
    let GroupReply::OffsetCommit(response) = GroupCall::OffsetCommit(one).error_reply(error) else {
        panic!("another answer")
    };
    assert!(response.topics[0].partitions.iter().all(|partition| partition.error_code == error));
    assert_eq!(response.topics[0].partitions.len(), 2);
    let GroupReply::Join(response) = GroupCall::Join(join()).error_reply(error) else {
        panic!("another answer")
    };
    assert_eq!(response.error_code, error);
    let list = GroupCall::List { states_filter: Vec::new(), types_filter: Vec::new() };
    assert_eq!((list.group_id(), list.error_reply(error)), (None, GroupReply::List(Vec::new())));
}
