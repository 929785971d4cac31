//! Tests for consumer groups (KIP-848): joining, reconciliation, leaving and request validation.

use super::*;

/// Returns a range of partitions of topic `t` as `(topic id, partition)` pairs.
fn partitions_of_topic_t(partitions: std::ops::Range<i32>) -> Vec<(u128, i32)> {
    partitions.map(|partition| (1, partition)).collect()
}

#[test]
fn first_member_is_assigned_all_partitions_immediately() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t", "u", "does not exist"]);
    let response = broker.consumer_heartbeat(a.full_heartbeat_request());
    assert_eq!((response.error_code, response.member_epoch), (ErrorCode::NONE, 2));
    assert_eq!(response.member_id.as_deref(), Some("a"));
    assert_eq!(response.heartbeat_interval_ms, 5_000);
    let assignment = flatten_partitions(&response.assignment.expect("joined").topic_partitions);
    assert_eq!(assignment, [(1, 0), (1, 1), (1, 2), (1, 3), (2, 0), (2, 1)]);
    (a.epoch, a.owned) = (2, assignment);
    let batches = broker.batches;
    let request = ConsumerGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: "a".to_owned(),
        member_epoch: 2,
        ..Default::default()
    };
    let response = broker.consumer_heartbeat(request);
    assert_eq!((response.member_epoch, response.assignment), (2, None), "an unchanged assignment is omitted");
    assert_eq!(broker.batches, batches, "a heartbeat that changes nothing writes nothing");
    assert!(
        broker.consumer_heartbeat(a.full_heartbeat_request()).assignment.is_some(),
        "a full heartbeat gets the assignment"
    );
}

#[test]
fn second_member_waits_until_first_revokes_partitions() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t"]);
    let mut b = new_consumer("b", &["t"]);
    a.send_heartbeat(&mut broker);
    b.send_heartbeat(&mut broker);
    assert_eq!((b.epoch, &b.owned[..]), (3, &[][..]), "a still owns all partitions");
    assert_eq!(broker.describe_consumer_group().group_state, "Reconciling");
    let response = broker.consumer_heartbeat(a.full_heartbeat_request());
    assert_eq!(response.member_epoch, 2, "a keeps its epoch until it has revoked the partitions");
    assert_eq!(
        flatten_partitions(&response.assignment.expect("changed").topic_partitions),
        partitions_of_topic_t(0..2)
    );
    b.send_heartbeat(&mut broker);
    assert!(b.owned.is_empty(), "a has not acknowledged the revocation");
    a.owned = partitions_of_topic_t(0..2);
    a.send_heartbeat(&mut broker);
    assert_eq!((a.epoch, &a.owned), (3, &partitions_of_topic_t(0..2)));
    b.send_heartbeat(&mut broker);
    assert_eq!((b.epoch, &b.owned), (3, &partitions_of_topic_t(2..4)));
    assert_eq!(broker.describe_consumer_group().group_state, "Stable");
}

#[test]
fn commit_with_older_epoch_is_accepted_for_partition_owned_since_then() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t"]);
    let mut b = new_consumer("b", &["t"]);
    a.send_heartbeat(&mut broker);
    b.send_heartbeat(&mut broker);
    broker.consumer_heartbeat(a.full_heartbeat_request());
    a.owned = partitions_of_topic_t(0..2);
    broker.consumer_heartbeat(a.full_heartbeat_request());
    b.send_heartbeat(&mut broker);
    // The response that advances `a` to epoch 3 is still in flight, so `a` commits with epoch 2.
    let commit_by = |member: &str, epoch: i32, partition: i32| OffsetCommitRequest {
        member_id: member.to_owned(),
        generation_id_or_member_epoch: epoch,
        ..commit_request(partition, 9)
    };
    let in_transaction = |epoch: i32, partition: i32| TxnOffsetCommitRequest {
        member_id: "a".to_owned(),
        generation_id: epoch,
        ..txn_commit_request(7, 0, partition, 5)
    };
    for failover in [false, true] {
        if failover {
            broker.fail_over();
        }
        assert_eq!(
            broker.commit_with_version(commit_by("a", 2, 1), 9),
            ErrorCode::NONE,
            "a kept partition 1"
        );
        assert_eq!(
            broker.commit_with_version(commit_by("a", 2, 2), 9),
            ErrorCode::STALE_MEMBER_EPOCH,
            "partition 2 moved to b"
        );
        assert_eq!(
            broker.commit_with_version(commit_by("a", 4, 1), 9),
            ErrorCode::STALE_MEMBER_EPOCH,
            "epoch 4 is ahead of the member epoch"
        );
        assert_eq!(
            broker.commit_with_version(commit_by("b", 2, 2), 9),
            ErrorCode::STALE_MEMBER_EPOCH,
            "b was assigned partition 2 at epoch 3"
        );
        assert_eq!(broker.commit_in_transaction(in_transaction(2, 1)), ErrorCode::NONE);
        assert_eq!(broker.commit_in_transaction(in_transaction(2, 2)), ErrorCode::ILLEGAL_GENERATION);
    }
}

#[test]
fn member_that_does_not_revoke_within_rebalance_timeout_is_removed() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t"]);
    let mut b = new_consumer("b", &["t"]);
    a.send_heartbeat(&mut broker);
    b.send_heartbeat(&mut broker);
    for _ in 0..3 {
        let response = broker.consumer_heartbeat(a.full_heartbeat_request());
        assert_eq!(response.error_code, ErrorCode::NONE);
        assert_eq!(b.send_heartbeat(&mut broker), ErrorCode::NONE);
        broker.advance_clock(10_000);
    }
    let response = broker.consumer_heartbeat(a.full_heartbeat_request());
    assert_eq!(response.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    b.send_heartbeat(&mut broker);
    assert_eq!(b.owned, partitions_of_topic_t(0..4));
}

#[test]
fn session_expiry_removes_member_and_reassigns_its_partitions() {
    let mut broker = TestBroker::new();
    let (mut a, mut b) = (new_consumer("a", &["t"]), new_consumer("b", &["t"]));
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    broker.advance_clock(44_999);
    a.send_heartbeat(&mut broker);
    assert_eq!(a.owned.len(), 2);
    broker.advance_clock(1);
    assert_eq!(broker.describe_consumer_group().group_state, "Assigning");
    a.send_heartbeat(&mut broker);
    assert_eq!(a.owned, partitions_of_topic_t(0..4));
    assert_eq!(b.send_heartbeat(&mut broker), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn group_epoch_is_kept_after_last_member_leaves() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t"]);
    a.send_heartbeat(&mut broker);
    let leave = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..a.full_heartbeat_request() };
    let response = broker.consumer_heartbeat(leave.clone());
    assert_eq!((response.error_code, response.member_epoch), (ErrorCode::NONE, -1));
    assert_eq!(broker.consumer_heartbeat(leave.clone()).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    let described = broker.describe_consumer_group();
    assert_eq!((&*described.group_state, described.group_epoch), ("Empty", 3));
    let other_group = ConsumerGroupHeartbeatRequest { group_id: "other".to_owned(), ..leave };
    assert_eq!(broker.consumer_heartbeat(other_group).error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    let mut b = new_consumer("b", &["t"]);
    b.send_heartbeat(&mut broker);
    assert_eq!((b.epoch, b.owned.len()), (4, 4));
}

#[test]
fn member_can_join_with_empty_subscription_and_subscribe_later() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &[]);
    assert_eq!(a.send_heartbeat(&mut broker), ErrorCode::NONE);
    assert_eq!(a.owned, []);
    a.base_request.subscribed_topic_names = Some(vec!["t".to_owned()]);
    a.send_heartbeat(&mut broker);
    a.send_heartbeat(&mut broker);
    assert_eq!(a.owned, partitions_of_topic_t(0..4));
}

#[test]
fn invalid_heartbeats_are_rejected_with_kafka_error_codes() {
    let mut broker = TestBroker::new();
    let a = new_consumer("a", &["t"]);
    let join = a.full_heartbeat_request();
    let mut assert_rejected = |request: ConsumerGroupHeartbeatRequest, error: ErrorCode| {
        let response = broker.consumer_heartbeat(request);
        assert_eq!(response.error_code, error);
        assert!(response.error_message.is_some(), "the error has a message");
    };
    let with = |change: fn(&mut ConsumerGroupHeartbeatRequest)| {
        let mut request = join.clone();
        change(&mut request);
        request
    };
    assert_rejected(with(|request| request.group_id.clear()), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.member_id.clear()), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.instance_id = Some(String::new())), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.rack_id = Some(String::new())), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.rebalance_timeout_ms = -1), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.topic_partitions = None), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.subscribed_topic_names = None), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.member_epoch = -3), ErrorCode::INVALID_REQUEST);
    assert_rejected(with(|request| request.member_epoch = -2), ErrorCode::INVALID_REQUEST);
    assert_rejected(
        with(|request| request.server_assignor = Some("best".to_owned())),
        ErrorCode::UNSUPPORTED_ASSIGNOR,
    );
    assert_rejected(
        with(|request| request.subscribed_topic_regex = Some("(".to_owned())),
        ErrorCode::INVALID_REGULAR_EXPRESSION,
    );
    let long = |request: &mut ConsumerGroupHeartbeatRequest| {
        request.subscribed_topic_regex = Some("x".repeat(crate::limits::PATTERN_BYTES_MAX + 1))
    };
    assert_rejected(with(long), ErrorCode::INVALID_REGULAR_EXPRESSION);
    let hostile = |request: &mut ConsumerGroupHeartbeatRequest| {
        request.subscribed_topic_regex = Some("((a{100}){100}){100}".to_owned());
    };
    assert_rejected(with(hostile), ErrorCode::INVALID_REGULAR_EXPRESSION);
    assert_rejected(with(|request| request.member_epoch = 1), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_rejected(
        with(|request| request.subscribed_topic_names = Some(vec!["x".repeat(1024 * 1024 + 1)])),
        ErrorCode::INVALID_REQUEST,
    );
    assert_eq!(broker.batches, 0);
}

#[test]
fn wrong_epoch_is_fenced_but_retry_after_lost_response_succeeds() {
    let mut broker = TestBroker::new();
    let (mut a, mut b) = (new_consumer("a", &["t"]), new_consumer("b", &["t"]));
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    assert_eq!(a.epoch, 3);
    let epoch =
        |epoch: i32| ConsumerGroupHeartbeatRequest { member_epoch: epoch, ..a.full_heartbeat_request() };
    assert_eq!(broker.consumer_heartbeat(epoch(4)).error_code, ErrorCode::FENCED_MEMBER_EPOCH);
    let retried = broker.consumer_heartbeat(epoch(2));
    assert_eq!((retried.error_code, retried.member_epoch), (ErrorCode::NONE, 3));
    let partial = ConsumerGroupHeartbeatRequest { subscribed_topic_names: None, ..epoch(2) };
    assert!(broker.consumer_heartbeat(partial).assignment.is_some(), "it may have missed its assignment");
    let owns_too_much = Consumer { owned: partitions_of_topic_t(0..4), ..a.clone() };
    let request = ConsumerGroupHeartbeatRequest { member_epoch: 2, ..owns_too_much.full_heartbeat_request() };
    assert_eq!(broker.consumer_heartbeat(request).error_code, ErrorCode::FENCED_MEMBER_EPOCH);
    let without_partitions = ConsumerGroupHeartbeatRequest { topic_partitions: None, ..epoch(2) };
    assert_eq!(broker.consumer_heartbeat(without_partitions).error_code, ErrorCode::FENCED_MEMBER_EPOCH);
    let ghost = ConsumerGroupHeartbeatRequest { member_id: "ghost".to_owned(), ..epoch(3) };
    assert_eq!(broker.consumer_heartbeat(ghost).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    let mut rejoined = Consumer { epoch: 0, owned: Vec::new(), ..a.clone() };
    assert_eq!(rejoined.send_heartbeat(&mut broker), ErrorCode::NONE, "a fenced member can rejoin");
    assert_eq!((rejoined.epoch, rejoined.owned), (3, a.owned));
}

#[test]
fn full_group_rejects_new_members_but_allows_rejoin() {
    let mut broker = TestBroker::with_config(config_with_test_topics(&[("group.consumer.max.size", "1")]));
    let mut a = new_consumer("a", &["t"]);
    a.send_heartbeat(&mut broker);
    let mut b = new_consumer("b", &["t"]);
    assert_eq!(b.send_heartbeat(&mut broker), ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(Consumer { epoch: 0, owned: Vec::new(), ..a }.send_heartbeat(&mut broker), ErrorCode::NONE);
}

#[test]
fn coordinator_generates_member_id_in_version_0() {
    let mut broker = TestBroker::new();
    let request = ConsumerGroupHeartbeatRequest {
        member_id: String::new(),
        ..new_consumer("", &["t"]).full_heartbeat_request()
    };
    let GroupReply::ConsumerHeartbeat(response) = broker.call(GroupCall::ConsumerHeartbeat(request), 0)
    else {
        panic!("unexpected reply type")
    };
    assert_eq!(response.error_code, ErrorCode::NONE);
    assert_eq!(response.member_id.map(|id| id.len()), Some(36), "a UUID");
}

#[test]
fn static_member_regains_assignment_only_after_instance_id_is_released() {
    let mut broker = TestBroker::new();
    let static_consumer = |id: &str| {
        let mut client = new_consumer(id, &["t"]);
        client.base_request.instance_id = Some("s".to_owned());
        client
    };
    let (mut a, mut b) = (static_consumer("a"), new_consumer("b", &["t"]));
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    assert_eq!(static_consumer("c").send_heartbeat(&mut broker), ErrorCode::UNRELEASED_INSTANCE_ID);
    let leave = |epoch: i32, client: &Consumer| ConsumerGroupHeartbeatRequest {
        member_epoch: epoch,
        ..client.full_heartbeat_request()
    };
    let wrong_member_id = Consumer { id: "x".to_owned(), ..a.clone() };
    assert_eq!(
        broker.consumer_heartbeat(leave(-2, &wrong_member_id)).error_code,
        ErrorCode::FENCED_INSTANCE_ID
    );
    let response = broker.consumer_heartbeat(leave(-2, &a));
    assert_eq!((response.error_code, response.member_epoch), (ErrorCode::NONE, -2));
    b.send_heartbeat(&mut broker);
    assert_eq!(b.owned.len(), 2, "the partitions of the static member stay reserved");
    assert_eq!(a.send_heartbeat(&mut broker), ErrorCode::FENCED_MEMBER_EPOCH);
    let mut c = static_consumer("c");
    assert_eq!(c.send_heartbeat(&mut broker), ErrorCode::NONE);
    assert_eq!((c.epoch, &c.owned), (3, &a.owned), "no rebalance");
    assert_eq!(a.send_heartbeat(&mut broker), ErrorCode::FENCED_INSTANCE_ID);
    broker.consumer_heartbeat(leave(-2, &c));
    broker.advance_clock(40_000);
    b.send_heartbeat(&mut broker);
    broker.advance_clock(5_000);
    b.send_heartbeat(&mut broker);
    assert_eq!(b.owned.len(), 4, "the session of the static member expired");
    let mut c = static_consumer("c");
    assert_eq!(c.send_heartbeat(&mut broker), ErrorCode::NONE);
    broker.consumer_heartbeat(leave(-1, &c));
    assert_eq!(broker.describe_consumer_group().members.len(), 1, "epoch -1 leaves permanently");
}

#[test]
fn regex_subscription_matches_full_names_and_picks_up_new_topics() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &[]);
    a.base_request.subscribed_topic_names = None;
    a.base_request.subscribed_topic_regex = Some("t.*|v|__.*".to_owned());
    a.send_heartbeat(&mut broker);
    assert_eq!(a.owned, partitions_of_topic_t(0..4));
    let more = image_with_topics(&[
        ("t", 1, 4),
        ("t2", 3, 1),
        ("u", 2, 2),
        ("tv", 4, 1),
        ("vv", 5, 1),
        ("__consumer_offsets", 6, 1),
    ]);
    let mut image = MetaImage::clone(&more);
    image.offset = Offset(7);
    broker.configure(GroupsConfig { topics: Arc::new(image), ..broker.config.clone() });
    broker.heartbeat_until_stable(&mut [&mut a]);
    assert_eq!(a.epoch, 3);
    assert_eq!(a.owned[4..], [(3, 0), (4, 0)]);
    let described = broker.describe_consumer_group();
    assert_eq!(described.members[0].subscribed_topic_regex.as_deref(), Some("t.*|v|__.*"));
    a.base_request.subscribed_topic_regex = Some(String::new());
    a.base_request.subscribed_topic_names = Some(vec!["u".to_owned()]);
    broker.heartbeat_until_stable(&mut [&mut a]);
    assert_eq!(a.owned, [(2, 0), (2, 1)]);
    let GroupReply::OffsetDelete(response) = broker.call(
        GroupCall::OffsetDelete(OffsetDeleteRequest {
            group_id: GROUP.to_owned(),
            topics: vec![offset_delete::OffsetDeleteRequestTopic {
                name: "u".to_owned(),
                partitions: vec![offset_delete::OffsetDeleteRequestPartition { partition_index: 0 }],
            }],
        }),
        0,
    ) else {
        panic!("unexpected reply type")
    };
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC);
}

#[test]
fn added_partitions_and_deleted_topics_are_detected_at_next_heartbeat() {
    let mut broker = TestBroker::new();
    let (mut a, mut b) = (new_consumer("a", &["t"]), new_consumer("b", &["t", "u"]));
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    let image = |all: &[(&str, u128, usize)], offset: i64| {
        let mut image = MetaImage::clone(&image_with_topics(all));
        image.offset = Offset(offset);
        Arc::new(image)
    };
    broker.configure(GroupsConfig { topics: image(&[("t", 1, 8)], 5), ..broker.config.clone() });
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    let mut all: Vec<_> = a.owned.iter().chain(&b.owned).copied().collect();
    all.sort();
    assert_eq!(all, partitions_of_topic_t(0..8));
    let epoch = a.epoch;
    broker.configure(GroupsConfig { topics: image(&[("t", 1, 8), ("z", 9, 1)], 6), ..broker.config.clone() });
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    assert_eq!(a.epoch, epoch, "an unsubscribed topic does not bump the epoch");
}

#[test]
fn group_uses_assignor_that_members_prefer() {
    let mut broker = TestBroker::new();
    let prefer = |id: &str, assignor: &str| {
        let mut client = new_consumer(id, &["t", "u"]);
        client.base_request.server_assignor = Some(assignor.to_owned());
        client
    };
    let (mut a, mut b) = (prefer("a", "range"), prefer("b", "range"));
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    assert_eq!(a.owned, [(1, 0), (1, 1), (2, 0)]);
    assert_eq!(b.owned, [(1, 2), (1, 3), (2, 1)]);
    let described = broker.describe_consumer_group();
    assert_eq!(described.assignor_name, "range");
    assert_eq!((described.group_epoch, described.assignment_epoch), (3, 3));
    let member = &described.members[0];
    assert_eq!((&*member.member_id, member.member_epoch, member.member_type), ("a", 3, 1));
    assert_eq!(member.assignment, member.target_assignment);
    assert_eq!(member.assignment.topic_partitions[1].topic_name, "u");
    assert_eq!((&*member.client_id, &*member.client_host), ("c", "/127.0.0.1"));
}

#[test]
fn offset_commit_and_fetch_validate_member_epoch() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t"]);
    a.send_heartbeat(&mut broker);
    let commit_by = |member: &str, epoch: i32| OffsetCommitRequest {
        member_id: member.to_owned(),
        generation_id_or_member_epoch: epoch,
        ..commit_request(0, 9)
    };
    assert_eq!(broker.commit_with_version(commit_by("a", 2), 9), ErrorCode::NONE);
    assert_eq!(broker.commit_with_version(commit_by("a", 1), 9), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(broker.commit_with_version(commit_by("a", 2), 8), ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(broker.commit_with_version(commit_by("b", 2), 9), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.commit_with_version(commit_by("", -1), 9), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.commit_in_transaction(txn_commit_request(7, 0, 1, 5)), ErrorCode::NONE);
    let in_transaction = |epoch| TxnOffsetCommitRequest {
        member_id: "a".to_owned(),
        generation_id: epoch,
        ..txn_commit_request(7, 0, 1, 5)
    };
    assert_eq!(broker.commit_in_transaction(in_transaction(2)), ErrorCode::NONE);
    assert_eq!(
        broker.commit_in_transaction(in_transaction(1)),
        ErrorCode::ILLEGAL_GENERATION,
        "producers treat this error as abortable"
    );
    let mut read = |member: Option<&str>, epoch: i32| {
        let group = OffsetFetchRequestGroup {
            group_id: GROUP.to_owned(),
            member_id: member.map(str::to_owned),
            member_epoch: epoch,
            topics: None,
        };
        match broker
            .call(GroupCall::OffsetFetch { group, require_stable: false, metadata_is_current: false }, 9)
        {
            GroupReply::OffsetFetch { response, .. } => response.error_code,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(read(None, -1), ErrorCode::NONE);
    assert_eq!(read(Some("a"), 2), ErrorCode::NONE);
    assert_eq!(read(Some("a"), 0), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(read(Some("b"), 2), ErrorCode::UNKNOWN_MEMBER_ID);
    broker
        .consumer_heartbeat(ConsumerGroupHeartbeatRequest { member_epoch: -1, ..a.full_heartbeat_request() });
    assert_eq!(
        broker.commit_with_version(commit_by("", -1), 9),
        ErrorCode::NONE,
        "an empty group accepts commits from non-members"
    );
}

#[test]
fn reconciliation_continues_after_failover() {
    let mut broker = TestBroker::new();
    let (mut a, mut b) = (new_consumer("a", &["t"]), new_consumer("b", &["t"]));
    a.send_heartbeat(&mut broker);
    b.send_heartbeat(&mut broker);
    a.send_heartbeat(&mut broker);
    broker.fail_over();
    b.send_heartbeat(&mut broker);
    assert!(b.owned.is_empty(), "a has not acknowledged the revocation");
    broker.fail_over();
    broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
    assert_eq!((a.owned, b.owned), (partitions_of_topic_t(0..2), partitions_of_topic_t(2..4)));
    let mut c = new_consumer("c", &["t"]);
    c.send_heartbeat(&mut broker);
    let response = broker.consumer_heartbeat(
        Consumer { owned: partitions_of_topic_t(0..2), ..new_consumer("a", &["t"]) }.full_heartbeat_request(),
    );
    assert_eq!(response.error_code, ErrorCode::INVALID_REQUEST);
    broker.fail_over();
    broker.advance_clock(45_000);
    assert_eq!(
        broker.describe_consumer_group().group_state,
        "Empty",
        "sessions also expire after a failover"
    );
}

#[test]
fn group_is_listed_and_can_be_deleted_or_expire_once_empty() {
    let mut broker = TestBroker::new();
    let mut a = new_consumer("a", &["t"]);
    a.send_heartbeat(&mut broker);
    let list = |broker: &mut TestBroker| {
        let call = GroupCall::List { states_filter: Vec::new(), types_filter: vec!["consumer".to_owned()] };
        match broker.call(call, 5) {
            GroupReply::List(listed) => {
                listed.into_iter().map(|group| (group.group_state, group.protocol_type)).collect()
            }
            other => panic!("{other:?}"),
        }
    };
    let rows: Vec<(String, String)> = list(&mut broker);
    assert_eq!(rows, [("Stable".to_owned(), "consumer".to_owned())]);
    let delete =
        |broker: &mut TestBroker| broker.call(GroupCall::DeleteGroup { group_id: GROUP.to_owned() }, 2);
    assert_eq!(delete(&mut broker), GroupReply::DeleteGroup(ErrorCode::NON_EMPTY_GROUP));
    let leave = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..a.full_heartbeat_request() };
    broker.consumer_heartbeat(leave.clone());
    assert_eq!(delete(&mut broker), GroupReply::DeleteGroup(ErrorCode::NONE));
    assert_eq!(broker.log.groups().count(), 0);
    let gone = broker.describe_consumer_group();
    assert_eq!(gone.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(gone.error_message.is_some_and(|message| message.ends_with(" not found.")));
    let mut a = new_consumer("a", &["t"]);
    a.send_heartbeat(&mut broker);
    assert_eq!(a.epoch, 2);
    broker.consumer_heartbeat(leave);
    broker.advance_clock(600_000);
    assert_eq!(broker.log.groups().count(), 0, "an empty group without offsets expires");
}

#[test]
fn group_session_and_heartbeat_overrides_apply_at_next_heartbeat() {
    let static_configs =
        [("group.consumer.min.session.timeout.ms", "1"), ("group.consumer.min.heartbeat.interval.ms", "1")];
    let mut broker = TestBroker::with_config(config_with_test_topics(&static_configs));
    let mut a = new_consumer("a", &["t"]);
    a.send_heartbeat(&mut broker);
    let mut overridden = config_with_test_topics(&static_configs);
    let mut image = MetaImage::clone(&overridden.topics);
    let overrides = [("consumer.session.timeout.ms", "700"), ("consumer.heartbeat.interval.ms", "50")];
    let overrides = overrides.map(|(name, value)| (name.to_owned(), value.to_owned()));
    image.set_group_overrides(GROUP.to_owned(), overrides.into());
    overridden.topics = Arc::new(image);
    broker.configure(overridden);
    assert_eq!(broker.consumer_heartbeat(a.full_heartbeat_request()).heartbeat_interval_ms, 50);
    broker.advance_clock(699);
    assert_eq!(broker.describe_consumer_group().members.len(), 1);
    broker.advance_clock(1);
    assert_eq!(broker.describe_consumer_group().members.len(), 0);
}
