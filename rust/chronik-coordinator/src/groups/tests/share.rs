//! Tests for share groups (KIP-932): joining, initializing share-partition state before assignment, leaving,
//! administration and request validation.

use chronik_wire::messages::group_records::ShareTopicPartitions;

use super::*;

/// A heartbeat's response, and the share-partition state that the coordinator wants initialized first, if
/// any.
type ShareHeartbeatResult = (ShareGroupHeartbeatResponse, Option<ShareInitRequest>);

fn heartbeat_request(id: &str, epoch: i32, topics: Option<&[&str]>) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: id.to_owned(),
        member_epoch: epoch,
        rack_id: None,
        subscribed_topic_names: topics.map(|topics| topics.iter().map(|item| (*item).to_owned()).collect()),
    }
}

fn assigned_partitions(response: &ShareGroupHeartbeatResponse) -> Vec<(u128, i32)> {
    let assignment = response.assignment.as_ref().expect("the response has an assignment");
    let lists = &assignment.topic_partitions;
    lists.iter().flat_map(|list| list.partitions.iter().map(|item| (list.topic_id.0, *item))).collect()
}

fn flatten_topics(topics: &[ShareTopicPartitions]) -> Vec<(u128, i32)> {
    topics.iter().flat_map(|list| list.partitions.iter().map(|item| (list.topic_id.0, *item))).collect()
}

fn partitions_of_topic_t(partitions: std::ops::Range<i32>) -> Vec<(u128, i32)> {
    partitions.map(|partition| (1, partition)).collect()
}

impl TestBroker {
    fn share_heartbeat(&mut self, request: ShareGroupHeartbeatRequest) -> ShareHeartbeatResult {
        match self.call(GroupCall::ShareHeartbeat(request), 1) {
            GroupReply::ShareHeartbeat { response, initialize } => (response, initialize),
            other => panic!("{other:?}"),
        }
    }

    fn share_heartbeat_error(&mut self, request: ShareGroupHeartbeatRequest) -> ErrorCode {
        let (response, initialize) = self.share_heartbeat(request);
        assert_eq!((response.assignment, initialize), (None, None));
        assert!(response.error_message.is_some());
        response.error_code
    }

    fn report_initialization(
        &mut self,
        id: &str,
        initialize: &ShareInitRequest,
        ok: bool,
    ) -> ShareGroupHeartbeatResponse {
        let (initialized, failed) =
            if ok { (initialize.topics.clone(), vec![]) } else { (vec![], initialize.topics.clone()) };
        let member_id = Some(id.to_owned());
        let report = ShareInitReport { group_id: GROUP.to_owned(), member_id, initialized, failed };
        match self.call(GroupCall::ShareInitDone(report), 1) {
            GroupReply::ShareHeartbeat { response, initialize: None } => response,
            other => panic!("{other:?}"),
        }
    }

    /// Joins the group and, if the coordinator requests state initialization, reports it as successful.
    fn share_join(&mut self, id: &str, topics: &[&str]) -> ShareGroupHeartbeatResponse {
        let (response, initialize) = self.share_heartbeat(heartbeat_request(id, 0, Some(topics)));
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        initialize.map_or(response, |initialize| self.report_initialization(id, &initialize, true))
    }

    fn describe_share_group(&mut self) -> share_group_describe::DescribedGroup {
        match self.call(GroupCall::ShareDescribe { group_id: GROUP.to_owned() }, 1) {
            GroupReply::ShareDescribe(described) => described,
            other => panic!("{other:?}"),
        }
    }

    fn initialized_partitions(&mut self) -> Vec<(u128, i32)> {
        match self.call(GroupCall::ShareListInitialized { group_id: GROUP.to_owned() }, 1) {
            GroupReply::ShareListInitialized(Ok(topics)) => flatten_topics(&topics),
            other => panic!("{other:?}"),
        }
    }

    fn delete_states(&mut self, topics: Option<Vec<TopicId>>) -> Result<Vec<(u128, i32)>, ErrorCode> {
        match self.call(GroupCall::ShareDeleteStates { group_id: GROUP.to_owned(), topics }, 0) {
            GroupReply::ShareDeleteStates(result) => result.map(|topics| flatten_topics(&topics)),
            other => panic!("{other:?}"),
        }
    }

    fn reset_states(&mut self, topic: u128, name: &str, partitions: &[i32]) -> Result<i32, ErrorCode> {
        let topics = vec![ShareTopicPartitions {
            topic_id: TopicId(topic),
            topic_name: name.to_owned(),
            partitions: partitions.to_vec(),
        }];
        match self.call(GroupCall::ShareResetStates { group_id: GROUP.to_owned(), topics }, 0) {
            GroupReply::ShareResetStates(result) => result,
            other => panic!("{other:?}"),
        }
    }

    fn delete_group(&mut self) -> ErrorCode {
        match self.call(GroupCall::DeleteGroup { group_id: GROUP.to_owned() }, 2) {
            GroupReply::DeleteGroup(error) => error,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_member_gets_the_assignment_that_its_abandoned_join_has_completed() {
    let mut broker = TestBroker::new();
    let join = || heartbeat_request("a", 0, Some(&["t"]));
    let initialize = broker.share_heartbeat(join()).1.expect("an initialization request");
    let (retried, _) = broker.share_heartbeat(join());
    assert_eq!(assigned_partitions(&retried), []);
    broker.report_initialization("a", &initialize, true);
    let (response, _) = broker.share_heartbeat(heartbeat_request("a", retried.member_epoch, None));
    assert_eq!(assigned_partitions(&response), partitions_of_topic_t(0..4));
}

#[test]
fn partitions_are_initialized_before_members_get_them() {
    let mut broker = TestBroker::new();
    let (response, initialize) =
        broker.share_heartbeat(heartbeat_request("a", 0, Some(&["t", "does not exist"])));
    assert_eq!((response.error_code, response.member_epoch), (ErrorCode::NONE, 2));
    assert_eq!(response.heartbeat_interval_ms, 5_000);
    assert_eq!(assigned_partitions(&response), [], "no partition is initialized yet");
    let initialize = initialize.expect("an initialization request");
    assert_eq!(
        (initialize.state_epoch, flatten_topics(&initialize.topics)),
        (2, partitions_of_topic_t(0..4))
    );
    assert_eq!(broker.initialized_partitions(), []);
    let response = broker.report_initialization("a", &initialize, true);
    assert_eq!((response.member_epoch, assigned_partitions(&response)), (3, partitions_of_topic_t(0..4)));
    assert_eq!(broker.initialized_partitions(), partitions_of_topic_t(0..4));
    let batches = broker.batches;
    let (response, initialize) = broker.share_heartbeat(heartbeat_request("a", 3, None));
    assert_eq!((response.member_epoch, response.assignment, initialize), (3, None, None));
    assert_eq!(broker.batches, batches, "a heartbeat that changes nothing writes nothing");
    assert!(
        broker
            .share_heartbeat(heartbeat_request("a", 3, Some(&["t", "does not exist"])))
            .0
            .assignment
            .is_some()
    );
}

#[test]
fn partitions_are_divided_and_shared_when_members_outnumber_them() {
    let mut broker = TestBroker::new();
    assert_eq!(assigned_partitions(&broker.share_join("a", &["t"])), partitions_of_topic_t(0..4));
    let b = broker.share_join("b", &["t"]);
    assert_eq!((b.member_epoch, assigned_partitions(&b).len()), (4, 2));
    let (a, _) = broker.share_heartbeat(heartbeat_request("a", 3, None));
    assert_eq!(
        (a.member_epoch, assigned_partitions(&a).len()),
        (4, 2),
        "share groups have no revocation step"
    );
    for id in ["c", "d", "e"] {
        broker.share_join(id, &["t"]);
    }
    let described = broker.describe_share_group();
    assert_eq!((&*described.group_state, &*described.assignor_name), ("Stable", "simple"));
    assert_eq!(described.members.len(), 5);
    let (e, _) = broker.share_heartbeat(heartbeat_request("e", 0, Some(&["t"])));
    assert!(!assigned_partitions(&e).is_empty(), "surplus members share partitions");
}

#[test]
fn initialization_is_retried_after_timeout_or_failure() {
    let mut broker = TestBroker::new();
    let (_, initialize) = broker.share_heartbeat(heartbeat_request("a", 0, Some(&["t"])));
    assert!(initialize.is_some());
    let (_, other) = broker.share_heartbeat(heartbeat_request("b", 0, Some(&["t", "u"])));
    let other = other.expect("u is not initialized");
    assert_eq!(flatten_topics(&other.topics), [(2, 0), (2, 1)], "the initialization of t is in progress");
    broker.advance_clock(29_999);
    let (a, initialize) = broker.share_heartbeat(heartbeat_request("a", 2, None));
    assert_eq!((a.member_epoch, initialize), (3, None));
    broker.advance_clock(1);
    let retry = broker.share_heartbeat(heartbeat_request("a", 3, None)).1.expect("a retry after the timeout");
    assert_eq!(flatten_topics(&retry.topics).len(), 6);
    let failed = broker.report_initialization("a", &retry, false);
    assert_eq!((failed.error_code, assigned_partitions(&failed)), (ErrorCode::NONE, vec![]));
    let second_retry = broker
        .share_heartbeat(heartbeat_request("a", failed.member_epoch, None))
        .1
        .expect("an immediate retry after a failure");
    assert_eq!(
        assigned_partitions(&broker.report_initialization("a", &second_retry, true)).len(),
        2,
        "a gets half of t, to which both subscribe"
    );
}

#[test]
fn failover_retries_pending_initialization_and_keeps_members() {
    let mut broker = TestBroker::new();
    broker.share_join("a", &["u"]);
    let (b, initialize) = broker.share_heartbeat(heartbeat_request("b", 0, Some(&["t"])));
    assert!(initialize.is_some());
    broker.fail_over();
    let (b, initialize) = broker.share_heartbeat(heartbeat_request("b", b.member_epoch, None));
    assert_eq!(
        flatten_topics(&initialize.expect("a retry after the failover").topics),
        partitions_of_topic_t(0..4)
    );
    assert_eq!(b.error_code, ErrorCode::NONE, "the member is known");
    assert_eq!(broker.initialized_partitions(), [(2, 0), (2, 1)]);
    broker.advance_clock(44_999);
    assert_eq!(broker.describe_share_group().members.len(), 2, "sessions restart at the failover");
    broker.advance_clock(1);
    assert_eq!(broker.describe_share_group().members.len(), 0);
    assert_eq!(broker.describe_share_group().group_state, "Empty");
}

#[test]
fn assignment_follows_created_grown_and_deleted_topics() {
    let mut broker = TestBroker::new();
    assert_eq!(assigned_partitions(&broker.share_join("a", &["late", "u"])), [(2, 0), (2, 1)]);
    let image = |topics_now: &[(&str, u128, usize)], offset| {
        let mut image = MetaImage::clone(&image_with_topics(topics_now));
        image.offset = Offset(offset);
        GroupsConfig { topics: Arc::new(image), ..config_with_test_topics(&[]) }
    };
    broker.configure(image(&[("late", 7, 2), ("u", 2, 3)], 5));
    let (response, initialize) = broker.share_heartbeat(heartbeat_request("a", 3, None));
    let initialize = initialize.expect("new partitions");
    assert_eq!(
        flatten_topics(&initialize.topics),
        [(2, 2), (7, 0), (7, 1)],
        "partitions added to an existing topic are included"
    );
    let response = broker.report_initialization("a", &initialize, response.error_code.is_none());
    assert_eq!(assigned_partitions(&response), [(2, 0), (2, 1), (2, 2), (7, 0), (7, 1)]);
    broker.configure(image(&[("late", 7, 2)], 9));
    let (response, _) = broker.share_heartbeat(heartbeat_request("a", response.member_epoch, None));
    assert_eq!(assigned_partitions(&response), [(7, 0), (7, 1)]);
    broker.advance_clock(crate::limits::DELETED_TOPICS_DELAY_MS);
    assert_eq!(broker.initialized_partitions(), [(7, 0), (7, 1)], "the state of a deleted topic is removed");
}

#[test]
fn group_session_and_heartbeat_overrides_apply_at_next_heartbeat() {
    let mut broker = TestBroker::new();
    broker.share_join("a", &["t"]);
    let static_configs =
        [("group.share.min.session.timeout.ms", "1"), ("group.share.min.heartbeat.interval.ms", "1")];
    let mut overridden = config_with_test_topics(&static_configs);
    let mut image = MetaImage::clone(&overridden.topics);
    let overrides = [("share.session.timeout.ms", "700"), ("share.heartbeat.interval.ms", "50")];
    let overrides = overrides.map(|(name, value)| (name.to_owned(), value.to_owned()));
    image.set_group_overrides(GROUP.to_owned(), overrides.into());
    overridden.topics = Arc::new(image);
    broker.configure(overridden);
    assert_eq!(broker.share_heartbeat(heartbeat_request("a", 3, None)).0.heartbeat_interval_ms, 50);
    broker.advance_clock(699);
    assert_eq!(broker.describe_share_group().members.len(), 1);
    broker.advance_clock(1);
    assert_eq!(broker.describe_share_group().members.len(), 0);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 3, None)), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn invalid_heartbeats_are_rejected_with_kafka_error_codes() {
    let mut broker = TestBroker::new();
    let bad = ErrorCode::INVALID_REQUEST;
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("", 0, Some(&["t"]))), bad);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 0, None)), bad);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 0, Some(&[]))), bad);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", -2, None)), bad);
    let rack = ShareGroupHeartbeatRequest {
        rack_id: Some(String::new()),
        ..heartbeat_request("a", 0, Some(&["t"]))
    };
    assert_eq!(broker.share_heartbeat_error(rack), bad);
    let nameless =
        ShareGroupHeartbeatRequest { group_id: String::new(), ..heartbeat_request("a", 0, Some(&["t"])) };
    assert_eq!(broker.share_heartbeat_error(nameless), bad);
    assert_eq!(
        broker.share_heartbeat_error(heartbeat_request(
            &"x".repeat(limits::NAME_BYTES_MAX + 1),
            0,
            Some(&["t"])
        )),
        bad
    );
    let long = "x".repeat(limits::MEMBER_METADATA_BYTES_MAX + 1);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 0, Some(&[&long]))), bad);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 2, None)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", -1, None)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(
        broker.describe_share_group().error_code,
        ErrorCode::GROUP_ID_NOT_FOUND,
        "rejected heartbeats create no group"
    );
    broker.share_join("a", &["t"]);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("b", 2, None)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("b", -1, None)), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 4, None)), ErrorCode::FENCED_MEMBER_EPOCH);
    assert_eq!(
        broker.share_heartbeat(heartbeat_request("a", 2, None)).0.error_code,
        ErrorCode::NONE,
        "the previous epoch is accepted after a lost response"
    );
    broker.share_join("b", &["t"]);
    broker.share_heartbeat(heartbeat_request("a", 3, None));
    assert_eq!(broker.share_heartbeat_error(heartbeat_request("a", 2, None)), ErrorCode::FENCED_MEMBER_EPOCH);
    assert_eq!(
        broker.share_heartbeat(heartbeat_request("a", 0, Some(&["t"]))).0.error_code,
        ErrorCode::NONE,
        "a fenced member can rejoin"
    );
}

#[test]
fn full_group_rejects_new_members_but_allows_rejoin() {
    let mut broker = TestBroker::with_config(config_with_test_topics(&[("group.share.max.size", "2")]));
    broker.share_join("a", &["t"]);
    broker.share_join("b", &["t"]);
    assert_eq!(
        broker.share_heartbeat_error(heartbeat_request("c", 0, Some(&["t"]))),
        ErrorCode::GROUP_MAX_SIZE_REACHED
    );
    assert_eq!(broker.share_heartbeat(heartbeat_request("b", 0, Some(&["t"]))).0.error_code, ErrorCode::NONE);
}

#[test]
fn requests_for_another_group_type_are_rejected() {
    let mut broker = TestBroker::new();
    broker.share_join("a", &["t"]);
    let joined = broker.join(join_request());
    assert_eq!(joined.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(broker.heartbeat("a", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    let consumer = new_consumer("b", &["t"]).full_heartbeat_request();
    assert_eq!(broker.consumer_heartbeat(consumer).error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    let other = broker.describe_consumer_group();
    assert_eq!(other.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert!(other.error_message.is_some_and(|message| message.contains("is not a consumer group")));
    assert_eq!(broker.commit(commit_request(0, 5)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(broker.commit_in_transaction(txn_commit_request(3, 0, 0, 5)), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(broker.fetch_offset(0, false), (-1, ErrorCode::NONE));
    let mut broker = TestBroker::new();
    broker.create_single_member_group();
    assert_eq!(
        broker.share_heartbeat_error(heartbeat_request("a", 0, Some(&["t"]))),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    let mut broker = TestBroker::new();
    broker.commit(commit_request(0, 5));
    assert_eq!(
        broker.share_heartbeat_error(heartbeat_request("a", 0, Some(&["t"]))),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert_eq!(broker.delete_states(None), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    assert_eq!(broker.reset_states(1, "t", &[0]), Err(ErrorCode::GROUP_ID_NOT_FOUND));
}

#[test]
fn a_group_is_listed_described_and_deleted() {
    let mut broker = TestBroker::new();
    broker.share_join("a", &["t", "u"]);
    let list = |broker: &mut TestBroker, types: &[&str]| {
        let types_filter = types.iter().map(|item| (*item).to_owned()).collect();
        match broker.call(GroupCall::List { states_filter: Vec::new(), types_filter }, 5) {
            GroupReply::List(listed) => listed,
            other => panic!("{other:?}"),
        }
    };
    let listed = list(&mut broker, &["Share"]);
    assert_eq!(listed.len(), 1);
    let row = (&*listed[0].group_type, &*listed[0].protocol_type, &*listed[0].group_state);
    assert_eq!(row, ("share", "share", "Stable"));
    assert_eq!(list(&mut broker, &["consumer", "classic"]), []);
    let member = broker.describe_share_group().members.remove(0);
    assert_eq!((&*member.member_id, member.member_epoch, &*member.client_id), ("a", 3, "c"));
    assert_eq!(member.subscribed_topic_names, ["t", "u"]);
    let names: Vec<_> = member.assignment.topic_partitions.iter().map(|list| &*list.topic_name).collect();
    assert_eq!(names, ["t", "u"]);
    assert_eq!(broker.delete_group(), ErrorCode::NON_EMPTY_GROUP);
    assert_eq!(broker.delete_states(None), Err(ErrorCode::NON_EMPTY_GROUP));
    let (left, _) = broker.share_heartbeat(heartbeat_request("a", -1, None));
    assert_eq!((left.error_code, left.member_epoch), (ErrorCode::NONE, -1));
    broker.advance_clock(8 * 24 * 3_600_000);
    assert_eq!(broker.describe_share_group().group_state, "Empty", "an empty share group does not expire");
    assert_eq!(broker.delete_states(None), Ok([partitions_of_topic_t(0..4), vec![(2, 0), (2, 1)]].concat()));
    assert_eq!(broker.delete_group(), ErrorCode::NONE);
    assert_eq!(list(&mut broker, &[]), []);
    assert_eq!(broker.log, GroupsState::default(), "deletion removes all of the group's state");
}

#[test]
fn states_can_be_reset_and_deleted_while_group_is_empty() {
    let mut broker = TestBroker::new();
    assert_eq!(broker.reset_states(1, "t", &[]), Ok(0));
    assert_eq!(
        broker.describe_share_group().error_code,
        ErrorCode::GROUP_ID_NOT_FOUND,
        "an empty reset creates no group"
    );
    assert_eq!(broker.reset_states(1, "t", &[0, 1]), Ok(2), "a reset creates the group");
    let report = |broker: &mut TestBroker| {
        let topics = vec![ShareTopicPartitions {
            topic_id: TopicId(1),
            topic_name: "t".to_owned(),
            partitions: vec![0, 1],
        }];
        let report = ShareInitReport {
            group_id: GROUP.to_owned(),
            member_id: None,
            initialized: topics,
            failed: vec![],
        };
        broker.call(GroupCall::ShareInitDone(report), 0);
    };
    report(&mut broker);
    assert_eq!(broker.initialized_partitions(), partitions_of_topic_t(0..2));
    assert_eq!(broker.reset_states(1, "t", &[1]), Ok(3), "each reset bumps the state epoch");
    assert_eq!(broker.initialized_partitions(), partitions_of_topic_t(0..1));
    report(&mut broker);
    assert_eq!(assigned_partitions(&broker.share_join("a", &["t"])), partitions_of_topic_t(0..4));
    assert_eq!(broker.reset_states(1, "t", &[0]), Err(ErrorCode::NON_EMPTY_GROUP));
    broker.share_heartbeat(heartbeat_request("a", -1, None));
    assert_eq!(broker.delete_states(Some(vec![TopicId(2)])), Ok(vec![]));
    assert_eq!(broker.delete_states(Some(vec![TopicId(1)])), Ok(partitions_of_topic_t(0..4)));
    assert_eq!(broker.initialized_partitions(), []);
    assert_eq!(
        broker.delete_states(Some(vec![TopicId(1)])),
        Ok(partitions_of_topic_t(0..4)),
        "the deletion is repeated until it is reported"
    );
    let call = GroupCall::ShareStatesDeleted { group_id: GROUP.to_owned(), topics: vec![TopicId(1)] };
    assert_eq!(broker.call(call, 0), GroupReply::ShareDeleteStates(Ok(vec![])));
    assert_eq!(broker.delete_states(Some(vec![TopicId(1)])), Ok(vec![]));
    let (_, initialize) = broker.share_heartbeat(heartbeat_request("a", 0, Some(&["t"])));
    assert_eq!(
        flatten_topics(&initialize.expect("deleted state is initialized again").topics),
        partitions_of_topic_t(0..4)
    );
}
