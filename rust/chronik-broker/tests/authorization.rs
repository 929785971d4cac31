//! Tests of ACL enforcement. Every API is denied if any one of its required permissions is missing, and
//! served with all of them.

use std::collections::{BTreeMap, BTreeSet};

use chronik_broker::security::{CLUSTER_NAME, Operation, ResourceType};
use chronik_broker::{CloseReason, Connection, required_permissions};
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::*;
use chronik_wire::types::NodeId;

use crate::harness::client::{fetch_request, produce_request, single_record};
use crate::harness::{Options, TestCluster, each_request, new_connection};

use Operation::{Create, Describe, Read, Write};
use ResourceType::{Cluster, Group, Topic};

const NODE: NodeId = NodeId(1);
const ANY: i8 = 1;
const LITERAL: i8 = 3;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

type Permission = (Operation, ResourceType);

pub(crate) fn cluster_with_authorizer(config: &[(&str, &str)]) -> TestCluster {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let config = [&authorizer, &("super.users", "User:ANONYMOUS")].into_iter().chain(config);
    let config: BTreeMap<_, _> =
        config.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("orders", 1, &[]);
    cluster.create_topic("plans", 1, &[]);
    cluster
}

fn mallory_connection() -> Connection {
    new_connection(false).with_certificate_principal("User:mallory")
}

/// Creates a literal ACL for `User:mallory`. The request comes from the harness's anonymous client, which is
/// a super user.
fn add_acl_for_mallory(cluster: &mut TestCluster, permission: Permission, name: &str, permission_type: i8) {
    add_acl_for(cluster, "User:mallory", permission, name, permission_type);
}

pub(crate) fn add_acl_for(
    cluster: &mut TestCluster,
    principal: &str,
    (operation, kind): Permission,
    name: &str,
    permission_type: i8,
) {
    let creation = create_acls::AclCreation {
        resource_type: kind as i8,
        resource_name: if kind == Cluster { CLUSTER_NAME } else { name }.to_owned(),
        resource_pattern_type: LITERAL,
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: operation as i8,
        permission_type,
    };
    let added = cluster.call(NODE, 3, &CreateAclsRequest { creations: vec![creation] });
    assert_eq!(added.results[0].error_code, ErrorCode::NONE);
}

pub(crate) fn delete_all_acls(cluster: &mut TestCluster) {
    let everything = delete_acls::DeleteAclsFilter {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    cluster.call(NODE, 3, &DeleteAclsRequest { filters: vec![everything] });
}

fn call_as<R: Request>(
    cluster: &mut TestCluster,
    client: &Connection,
    version: i16,
    request: &R,
) -> R::Response {
    let pending = cluster.start_request_on(client, NODE, version, request);
    cluster.run(pending).expect("the connection stays open").expect("a response")
}

fn has_authorization_error(response: impl std::fmt::Debug) -> bool {
    format!("{response:?}").contains("AUTHORIZATION_FAILED")
}

/// Whether `User:mallory` gets an authorization error for the newest version of the request.
fn is_denied<R: Request>(cluster: &mut TestCluster, request: &R) -> bool {
    has_authorization_error(call_as(
        cluster,
        &mallory_connection(),
        *R::KEY.decodable_versions().end(),
        request,
    ))
}

/// Returns the required permissions of `api` whose absence causes the request to be denied, omitting one at a
/// time. Also asserts that the request is allowed with all of them.
fn enforced_permissions(
    cluster: &mut TestCluster,
    api: ApiKey,
    is_denied: &dyn Fn(&mut TestCluster) -> bool,
) -> Vec<(ApiKey, Permission)> {
    let mut is_denied_without = |missing: Option<&Permission>| {
        delete_all_acls(cluster);
        for permission in required_permissions(api).iter().filter(|permission| Some(*permission) != missing) {
            add_acl_for_mallory(cluster, *permission, "*", ALLOW);
        }
        is_denied(cluster)
    };
    let enforced = required_permissions(api).iter().filter(|permission| is_denied_without(Some(permission)));
    let enforced = enforced.map(|permission| (api, *permission)).collect();
    assert!(!is_denied_without(None), "{api} is denied with all required permissions");
    enforced
}

fn key_of<R: Request>(_: &R) -> ApiKey {
    R::KEY
}

#[test]
fn every_api_requires_exactly_the_permissions_in_the_table() {
    let mut cluster = cluster_with_authorizer(&[("delegation.token.secret.key", "tiger")]);
    let topic_id = cluster.partition_key("orders", 0).topic;
    let mut enforced = BTreeSet::new();
    macro_rules! act {
        ($request:expr) => {{
            let request = $request;
            enforced.extend(enforced_permissions(&mut cluster, key_of(&request), &|cluster| {
                is_denied(cluster, &request)
            }));
        }};
    }
    // First cover the resources that `each_request!` does not name. That macro must run last, because it
    // deletes the topic.
    let (name, id) = (|| "orders".to_owned(), || Some("x".to_owned()));
    let mut transactional =
        produce_request("orders", 0, single_record("v").producer(1, 0, 0).transactional(), -1, 1_000);
    (transactional.transactional_id, transactional.topic_data[0].topic_id) = (id(), topic_id);
    act!(transactional);
    act!(InitProducerIdRequest { transactional_id: id(), ..Default::default() });
    act!(CreateDelegationTokenRequest { owner_principal_name: id(), ..Default::default() });
    for key_type in [1, 2] {
        act!(FindCoordinatorRequest { key_type, coordinator_keys: vec![name()], ..Default::default() });
    }
    for resource_type in [2, 32] {
        let described = describe_configs::DescribeConfigsResource { resource_type, ..Default::default() };
        act!(DescribeConfigsRequest { resources: vec![described], ..Default::default() });
        let replaced = alter_configs::AlterConfigsResource { resource_type, ..Default::default() };
        act!(AlterConfigsRequest { resources: vec![replaced], ..Default::default() });
        let changed = incremental_alter_configs::AlterConfigsResource { resource_type, ..Default::default() };
        act!(IncrementalAlterConfigsRequest { resources: vec![changed], ..Default::default() });
    }
    act!(ConsumerGroupHeartbeatRequest { subscribed_topic_names: Some(vec![name()]), ..Default::default() });
    act!(ShareGroupHeartbeatRequest { subscribed_topic_names: Some(vec![name()]), ..Default::default() });
    let mut streams = StreamsGroupHeartbeatRequest::default();
    push_default(&mut streams.topology.get_or_insert_default().subtopologies).source_topics.push(name());
    act!(streams);
    let mut offsets = OffsetFetchRequest::default();
    push_default(&mut push_default(offsets.topics.get_or_insert_default()).partition_indexes);
    enforced.extend(enforced_permissions(&mut cluster, ApiKey::OffsetFetch, &|cluster| {
        has_authorization_error(call_as(cluster, &mallory_connection(), 7, &offsets))
    }));
    let mut deleted = OffsetDeleteRequest::default();
    push_default(&mut push_default(&mut deleted.topics).partitions);
    act!(deleted);
    let mut shared = DescribeShareGroupOffsetsRequest::default();
    push_default(
        &mut push_default(push_default(&mut shared.groups).topics.get_or_insert_default()).partitions,
    );
    act!(shared);
    let mut moved = AlterShareGroupOffsetsRequest::default();
    push_default(&mut push_default(&mut moved.topics).partitions);
    act!(moved);
    act!(DeleteShareGroupOffsetsRequest { topics: vec![Default::default()], ..Default::default() });
    let mut fetch =
        ShareFetchRequest { group_id: id(), member_id: id(), max_records: 1, ..Default::default() };
    push_default(&mut push_default(&mut fetch.topics).partitions);
    fetch.topics[0].topic_id = topic_id;
    act!(fetch.clone());
    let mut acknowledge = ShareAcknowledgeRequest {
        group_id: id(),
        member_id: id(),
        share_session_epoch: 1,
        ..Default::default()
    };
    push_default(&mut push_default(&mut acknowledge.topics).partitions);
    acknowledge.topics[0].topic_id = topic_id;
    enforced.extend(enforced_permissions(&mut cluster, ApiKey::ShareAcknowledge, &|cluster| {
        let member = mallory_connection();
        call_as(cluster, &member, 1, &fetch);
        has_authorization_error(call_as(cluster, &member, 1, &acknowledge))
    }));
    // Use version 3, because later versions are only for brokers.
    let mut added = AddPartitionsToTxnRequest::default();
    push_default(&mut push_default(&mut added.v3_and_below_topics).partitions);
    enforced.extend(enforced_permissions(&mut cluster, ApiKey::AddPartitionsToTxn, &|cluster| {
        has_authorization_error(call_as(cluster, &mallory_connection(), 3, &added))
    }));
    each_request!(act, topic_id);
    let table = ApiKey::ALL
        .iter()
        .flat_map(|api| required_permissions(*api).iter().map(|permission| (*api, *permission)));
    let unenforced: Vec<_> = table.filter(|entry| !enforced.contains(entry)).collect();
    assert_eq!(unenforced, [], "requests were served without these permissions");
}

/// Adds a default item to an empty list and returns it.
fn push_default<T: Default>(items: &mut Vec<T>) -> &mut T {
    items.push(T::default());
    &mut items[0]
}

#[test]
fn produce_to_several_topics_fails_only_for_unauthorized_topics() {
    let mut cluster = cluster_with_authorizer(&[]);
    add_acl_for_mallory(&mut cluster, (Write, Topic), "orders", ALLOW);
    let mut request = produce_request("orders", 0, single_record("mine"), -1, 1_000);
    request.topic_data.extend(produce_request("plans", 0, single_record("not mine"), -1, 1_000).topic_data);
    let leaders =
        ["orders", "plans"].map(|topic| cluster.leader(cluster.partition_key(topic, 0)).expect("a leader"));
    for leader in leaders {
        let response = cluster.start_request_on(&mallory_connection(), leader, 12, &request);
        let response = cluster.run(response).expect("open").expect("a response");
        let error_code_of = |name: &str| {
            let topic = response
                .responses
                .iter()
                .find(|topic| topic.name == name)
                .expect("every topic is in the response");
            topic.partition_responses[0].error_code
        };
        assert_eq!(error_code_of("plans"), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        let expected = if leader == leaders[0] { ErrorCode::NONE } else { error_code_of("orders") };
        assert_eq!(error_code_of("orders"), expected);
    }
    let stored = cluster.call(leaders[1], 12, &fetch_request("plans", 0, 0));
    assert!(stored.responses[0].partitions[0].records.is_empty(), "an unauthorized batch was stored");
}

#[test]
fn transactional_id_is_not_checked_without_a_transactional_batch() {
    let mut cluster = cluster_with_authorizer(&[]);
    add_acl_for_mallory(&mut cluster, (Write, Topic), "orders", ALLOW);
    let mut request = produce_request("orders", 0, single_record("v"), -1, 1_000);
    request.transactional_id = Some("not mine".to_owned());
    assert!(!has_authorization_error(call_as(&mut cluster, &mallory_connection(), 12, &request)));
}

#[test]
fn a_streams_group_needs_describe_on_every_topic_and_create_to_create_one() {
    use streams_common::{Subtopology, TopicInfo, Topology};
    let mut cluster = cluster_with_authorizer(&[("offsets.topic.num.partitions", "1")]);
    add_acl_for_mallory(&mut cluster, (Read, Group), "*", ALLOW);
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "orders", ALLOW);
    let join_request = |subtopology: Subtopology| StreamsGroupHeartbeatRequest {
        group_id: "app".to_owned(),
        member_id: "member".to_owned(),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies: vec![Subtopology { source_topics: vec!["orders".to_owned()], ..subtopology }],
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".to_owned()),
        ..Default::default()
    };
    let changelog = vec![TopicInfo { name: "changelog".to_owned(), ..Default::default() }];
    let join = join_request(Subtopology { state_changelog_topics: changelog, ..Default::default() });
    let with_sink =
        join_request(Subtopology { repartition_sink_topics: vec!["plans".to_owned()], ..Default::default() });
    assert!(is_denied(&mut cluster, &with_sink) && is_denied(&mut cluster, &join));

    // On the pinned address, the node presents itself as the only broker and forwards requests to the
    // coordinator.
    let client = new_connection(true).with_certificate_principal("User:mallory");
    let find = FindCoordinatorRequest { coordinator_keys: vec!["app".to_owned()], ..Default::default() };
    cluster.call(NODE, 4, &find);
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "changelog", ALLOW);
    let joined = call_as(&mut cluster, &client, 0, &join);
    assert_eq!(joined.error_code, ErrorCode::NONE);
    assert!(
        format!("{:?}", joined.status).contains("Unauthorized to CREATE on topics changelog."),
        "{joined:?}"
    );
    let exists =
        |cluster: &TestCluster| cluster.node(NODE).broker.node().image().topic("changelog").is_some();
    assert!(!exists(&cluster));

    add_acl_for_mallory(&mut cluster, (Create, Topic), "changelog", ALLOW);
    let heartbeat = StreamsGroupHeartbeatRequest {
        group_id: join.group_id,
        member_id: join.member_id,
        member_epoch: joined.member_epoch,
        ..Default::default()
    };
    assert_eq!(call_as(&mut cluster, &client, 0, &heartbeat).error_code, ErrorCode::NONE);
    let describe = StreamsGroupDescribeRequest { group_ids: vec!["app".to_owned()], ..Default::default() };
    assert!(!has_authorization_error(call_as(&mut cluster, &client, 0, &describe)));
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "changelog", DENY);
    assert!(exists(&cluster) && has_authorization_error(call_as(&mut cluster, &client, 0, &describe)));
}

#[test]
fn a_deny_acl_in_the_spelling_of_release_0_1_rejects_its_client_at_every_node() {
    let mut cluster = cluster_with_authorizer(&[
        ("offsets.topic.num.partitions", "1"),
        ("super.users", "User:ANONYMOUS;User:OU=a=b"),
    ]);
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".to_owned()], ..Default::default() };
    cluster.call(NODE, 4, &find);
    // Two of the three nodes forward the request to the coordinator.
    let denials = |cluster: &mut TestCluster, principal: &str, group: &str| {
        let request = HeartbeatRequest { group_id: group.to_owned(), ..Default::default() };
        [1, 2, 3].map(|node| {
            let pending = cluster.start_request_on(
                &new_connection(true).with_certificate_principal(principal),
                NodeId(node),
                4,
                &request,
            );
            has_authorization_error(cluster.run(pending).expect("open").expect("a response"))
        })
    };
    assert_eq!(denials(&mut cluster, r"User:OU=a\=b", "g"), [true; 3]);
    for (principal, old) in
        [("User:2.5.4.5=#13023432", "User:SERIALNUMBER=42"), (r"User:team\#1", "User:team#1")]
    {
        add_acl_for(&mut cluster, old, (Read, Group), "g", ALLOW);
        assert_eq!(denials(&mut cluster, principal, "g"), [true; 3]);
        add_acl_for(&mut cluster, principal, (Read, Group), "*", ALLOW);
        assert_eq!(denials(&mut cluster, principal, "g"), [false; 3]);
        // A node of release 0.8 can store such an ACL while this node runs.
        add_acl_for(&mut cluster, old, (Read, Group), "g", DENY);
        assert_eq!(denials(&mut cluster, principal, "g"), [true; 3]);
        assert_eq!(denials(&mut cluster, principal, "other"), [true; 3]);
    }
}

#[test]
fn incremental_fetch_is_denied_after_read_permission_is_revoked() {
    let mut cluster = cluster_with_authorizer(&[]);
    add_acl_for_mallory(&mut cluster, (Read, Topic), "orders", ALLOW);
    let (client, leader) =
        (mallory_connection(), cluster.leader(cluster.partition_key("orders", 0)).expect("a leader"));
    let mut request = fetch_request("orders", 0, 0);
    (request.session_epoch, request.max_wait_ms) = (0, 0);
    let fetch = |cluster: &mut TestCluster, request: &FetchRequest| {
        let pending = cluster.start_request_on(&client, leader, 12, request);
        cluster.run(pending).expect("open").expect("a response")
    };
    let first = fetch(&mut cluster, &request);
    assert_eq!(first.responses[0].partitions[0].error_code, ErrorCode::NONE);
    delete_all_acls(&mut cluster);
    (request.session_id, request.session_epoch) = (first.session_id, 1);
    request.topics.clear();
    let second = fetch(&mut cluster, &request);
    assert_eq!(second.responses[0].partitions[0].error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
}

#[test]
fn metadata_needs_describe_to_list_a_topic_and_create_to_auto_create_it() {
    let mut cluster = cluster_with_authorizer(&[("auto.create.topics.enable", "true")]);
    add_acl_for_mallory(&mut cluster, (Read, Topic), "orders", ALLOW);
    let request_metadata = |cluster: &mut TestCluster, names: Option<&[&str]>| {
        let topic = |name: &&str| metadata::MetadataRequestTopic {
            name: Some((*name).to_owned()),
            ..Default::default()
        };
        let topics = names.map(|names| names.iter().map(topic).collect());
        let response = cluster.start_request_on(
            &mallory_connection(),
            NODE,
            12,
            &MetadataRequest { topics, ..Default::default() },
        );
        let response = cluster.run(response).expect("open").expect("a response");
        assert_eq!(response.brokers.len(), 3);
        response
            .topics
            .into_iter()
            .map(|topic| (topic.name.unwrap_or_default(), topic.error_code))
            .collect::<Vec<_>>()
    };
    let (allowed, denied) = (ErrorCode::NONE, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(request_metadata(&mut cluster, None), [("orders".to_owned(), allowed)]);
    let named = request_metadata(&mut cluster, Some(&["orders", "plans", "new"]));
    let expected = [("orders", allowed), ("plans", denied), ("new", denied)];
    assert_eq!(named, expected.map(|(name, code)| (name.to_owned(), code)));
    assert!(cluster.node(NODE).broker.node().image().topic("new").is_none());
    add_acl_for_mallory(&mut cluster, (Create, Topic), "new", ALLOW);
    assert_eq!(request_metadata(&mut cluster, Some(&["new"])), [("new".to_owned(), denied)]);
    assert!(
        cluster.node(NODE).broker.node().image().topic("new").is_none(),
        "the topic was created despite the denial"
    );
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "new", ALLOW);
    assert_eq!(request_metadata(&mut cluster, Some(&["new"])), [("new".to_owned(), allowed)]);
}

#[test]
fn describe_topic_partitions_cursor_does_not_reveal_unauthorized_topics() {
    let mut cluster = cluster_with_authorizer(&[]);
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "orders", ALLOW);
    let request = DescribeTopicPartitionsRequest { response_partition_limit: 1, ..Default::default() };
    let page = cluster.start_request_on(&mallory_connection(), NODE, 0, &request);
    let page = cluster.run(page).expect("open").expect("a response");
    assert_eq!(page.topics.len(), 1);
    assert_eq!(page.next_cursor, None, "the cursor names a topic that the client may not describe");
}

#[test]
fn lagging_node_does_not_delete_a_topic_by_id_without_permission() {
    let mut cluster = cluster_with_authorizer(&[]);
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "new", ALLOW);
    let lagging = NodeId(3);
    // This gives the node a lease, so that it does not wait for the metadata.
    let first = cluster.start_request_on(&mallory_connection(), lagging, 0, &ListGroupsRequest::default());
    assert!(cluster.run(first).is_ok());
    cluster.isolate(lagging);
    cluster.create_topic("new", 1, &[]);
    let topic_id = cluster.partition_key("new", 0).topic;
    let named = delete_topics::DeleteTopicState { name: None, topic_id };
    let request =
        DeleteTopicsRequest { topics: vec![named], timeout_ms: 10_000, ..DeleteTopicsRequest::default() };
    assert!(
        cluster.node(lagging).broker.node().image().topic("new").is_none(),
        "the isolated node already knows the topic"
    );
    let response = cluster.start_request_on(&mallory_connection(), lagging, 6, &request);
    cluster.heal_links();
    let response = cluster.run(response).expect("open").expect("a response");
    assert_eq!(response.responses[0].error_code, ErrorCode::UNKNOWN_TOPIC_ID);
    assert!(cluster.node(NODE).broker.node().image().topic("new").is_some(), "deleted without permission");
}

#[test]
fn allow_everyone_and_super_users_settings_are_applied() {
    let allow_everyone = [("allow.everyone.if.no.acl.found", "true")];
    let mut open = cluster_with_authorizer(&allow_everyone);
    let can_read = |cluster: &mut TestCluster| {
        let mut request = fetch_request("orders", 0, 0);
        (request.topics[0].topic_id, request.max_wait_ms) = (cluster.partition_key("orders", 0).topic, 0);
        !is_denied(cluster, &request)
    };
    assert!(can_read(&mut open));
    add_acl_for_mallory(&mut open, (Read, Topic), "orders", DENY);
    assert!(!can_read(&mut open));
    // A cluster ACL withholds IDEMPOTENT_WRITE, but topics without ACLs are still writable, so InitProducerId
    // is allowed.
    add_acl_for_mallory(&mut open, (Describe, Cluster), "", ALLOW);
    assert!(!is_denied(&mut open, &InitProducerIdRequest::default()));
    assert!(can_read(&mut cluster_with_authorizer(&[("super.users", "User:ANONYMOUS;User:mallory")])));
    let description = |cluster: &TestCluster| cluster.node(NODE).broker.node().access.acl_scope_summary();
    assert!(
        description(&open)
            .is_some_and(|text| text.starts_with("ACLs (2 defined) apply to authenticated clients"))
    );
    assert_eq!(description(&cluster_with_authorizer(&[])), None);
}

#[test]
fn regex_subscription_matches_only_describable_topics_through_any_node() {
    let mut cluster = cluster_with_authorizer(&[("offsets.topic.num.partitions", "1")]);
    add_acl_for_mallory(&mut cluster, (Read, Group), "*", ALLOW);
    add_acl_for_mallory(&mut cluster, (Read, Topic), "orders", ALLOW);
    cluster.call(
        NODE,
        4,
        &FindCoordinatorRequest { coordinator_keys: vec!["g".to_owned()], ..Default::default() },
    );
    cluster.advance_ms(100);
    // Two of the three nodes forward the request to the coordinator.
    let assigned = |cluster: &mut TestCluster| {
        [1, 2, 3].map(|node| {
            let request = ConsumerGroupHeartbeatRequest {
                group_id: format!("group-{node}"),
                member_id: "member".to_owned(),
                rebalance_timeout_ms: 1_000,
                subscribed_topic_regex: Some(".*".to_owned()),
                topic_partitions: Some(Vec::new()),
                ..Default::default()
            };
            let response = cluster.start_request_on(
                &new_connection(true).with_certificate_principal("User:mallory"),
                NodeId(node),
                1,
                &request,
            );
            let response = cluster.run(response).expect("open").expect("a response");
            assert_eq!(response.error_code, ErrorCode::NONE);
            response.assignment.expect("a joining member gets an assignment").topic_partitions.len()
        })
    };
    assert_eq!(assigned(&mut cluster), [1; 3]);
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "plans", ALLOW);
    assert_eq!(assigned(&mut cluster), [2; 3]);
}

#[test]
fn restarted_node_does_not_authorize_with_stale_acls() {
    let mut cluster = cluster_with_authorizer(&[]);
    add_acl_for_mallory(&mut cluster, (Describe, Topic), "orders", ALLOW);
    let late = NodeId(3);
    cluster.isolate(late);
    cluster.kill(late);
    delete_all_acls(&mut cluster);
    cluster.restart(late);
    let all = MetadataRequest { topics: None, ..Default::default() };
    let pending = cluster.start_request_on(&mallory_connection(), late, 12, &all);
    assert_eq!(cluster.run(pending).err(), Some(CloseReason::AccessUnconfirmed));
    cluster.heal_links();
    cluster
        .wait_for("the registration", |cluster| cluster.node(late).broker.node().membership.is_registered());
    let pending = cluster.start_request_on(&mallory_connection(), late, 12, &all);
    assert_eq!(cluster.run(pending).expect("open").expect("a response").topics, []);
}

#[test]
fn a_revoked_acl_applies_to_the_next_request_of_an_idle_fetch_session() {
    let mut cluster = cluster_with_authorizer(&[("super.users", "User:ANONYMOUS")]);
    add_acl_for_mallory(&mut cluster, (Read, Topic), "orders", ALLOW);
    let (mallory, eve) = (mallory_connection(), new_connection(false).with_certificate_principal("User:eve"));
    let opening = FetchRequest { session_epoch: 0, ..fetch_request("orders", 0, 0) };
    let mut next = FetchRequest {
        session_id: call_as(&mut cluster, &mallory, 12, &opening).session_id,
        session_epoch: 0,
        topics: Vec::new(),
        ..opening
    };
    let mut is_next_denied = |cluster: &mut TestCluster, client| {
        next.session_epoch += 1;
        has_authorization_error(call_as(cluster, client, 12, &next))
    };
    assert!((0..3).all(|_| !is_next_denied(&mut cluster, &mallory)));
    assert!(is_next_denied(&mut cluster, &eve), "the session id gives no access");
    assert!((0..3).all(|_| !is_next_denied(&mut cluster, &mallory)));
    delete_all_acls(&mut cluster);
    assert!(is_next_denied(&mut cluster, &mallory));
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    crate::harness::assert_mutant_killed(
        chronik_mutants::Mutant::SessionIgnoresMetadata,
        a_revoked_acl_applies_to_the_next_request_of_an_idle_fetch_session,
    );
}
