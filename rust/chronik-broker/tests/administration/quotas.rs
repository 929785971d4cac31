//! Tests of AlterClientQuotas and DescribeClientQuotas, and of the throttling that quotas cause.

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use chronik_wire::messages::create_partitions::CreatePartitionsTopic;
use chronik_wire::messages::create_topics::CreatableTopic;
use chronik_wire::messages::describe_client_quotas::ComponentData;
use chronik_wire::messages::{
    AlterClientQuotasRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeClientQuotasRequest, FetchRequest, ProduceRequest,
};
use chronik_wire::types::NodeId;

use crate::harness::client::{fetch_request, produce_request, single_record};
use crate::harness::{Options, TestCluster, new_connection};

type EntityPart<'a> = (&'a str, Option<&'a str>);

/// The client id of the harness's requests.
const CLIENT: &str = "test";

fn quota_entry(entity: &[EntityPart<'_>], ops: &[(&str, Option<f64>)]) -> EntryData {
    let part = |(kind, name): &EntityPart<'_>| EntityData {
        entity_type: (*kind).to_owned(),
        entity_name: name.map(str::to_owned),
    };
    let op = |(key, value): &(&str, Option<f64>)| OpData {
        key: (*key).to_owned(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
    };
    EntryData { entity: entity.iter().map(part).collect(), ops: ops.iter().map(op).collect() }
}

fn alter_quotas(
    cluster: &mut TestCluster,
    node: i32,
    entries: Vec<EntryData>,
    validate_only: bool,
) -> Vec<ErrorCode> {
    let request = AlterClientQuotasRequest { entries, validate_only };
    let response = cluster.call(NodeId(node), 1, &request);
    response.entries.into_iter().map(|entry| entry.error_code).collect()
}

/// Returns each matching entity as text, with the sum of its quota values.
fn describe_quotas(
    cluster: &mut TestCluster,
    node: i32,
    components: &[(&str, i8, Option<&str>)],
    strict: bool,
) -> Result<Vec<(String, f64)>, ErrorCode> {
    let component = |(kind, match_type, name): &(&str, i8, Option<&str>)| ComponentData {
        entity_type: (*kind).to_owned(),
        match_type: *match_type,
        match_name: name.map(str::to_owned),
    };
    let components = components.iter().map(component).collect();
    let request = DescribeClientQuotasRequest { components, strict };
    let response = cluster.call(NodeId(node), 1, &request);
    if response.error_code.is_error() {
        assert_eq!(response.entries, None);
        return Err(response.error_code);
    }
    let entities = response.entries.expect("entries").into_iter().map(|entry| {
        let parts = entry.entity.into_iter().map(|part| {
            format!("{}={}", part.entity_type, part.entity_name.as_deref().unwrap_or("<default>"))
        });
        (parts.collect::<Vec<_>>().join(","), entry.values.iter().map(|quota| quota.value).sum())
    });
    Ok(entities.collect())
}

#[test]
fn quotas_set_at_one_node_are_described_at_every_node() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let rate = |value| [("producer_byte_rate", Some(value))];
    let entries = vec![
        quota_entry(&[("client-id", Some("a"))], &rate(1.0)),
        quota_entry(&[("client-id", None)], &rate(2.0)),
        quota_entry(&[("user", Some("u")), ("client-id", Some("a"))], &rate(4.0)),
        quota_entry(&[("ip", Some("1.2.3.4"))], &[("connection_creation_rate", Some(8.0))]),
        quota_entry(&[("cow", None)], &rate(1.0)),
    ];
    let codes = alter_quotas(&mut cluster, 2, entries, false);
    let none = ErrorCode::NONE;
    assert_eq!(codes, [none, none, none, none, ErrorCode::INVALID_REQUEST]);
    for node in 1..=3 {
        let mut describe = |components: &[_], strict| describe_quotas(&mut cluster, node, components, strict);
        let text = |entities: Vec<(&str, f64)>| -> Result<Vec<(String, f64)>, ErrorCode> {
            Ok(entities.into_iter().map(|(entity, sum)| (entity.to_owned(), sum)).collect())
        };
        let (a, both) = (("client-id=a", 1.0), ("user=u,client-id=a", 4.0));
        assert_eq!(describe(&[], false).expect("a valid filter").len(), 4);
        assert_eq!(describe(&[("client-id", 0, Some("a"))], true), text(vec![a]));
        assert_eq!(describe(&[("client-id", 0, Some("a"))], false).expect("a valid filter").len(), 2);
        assert_eq!(describe(&[("client-id", 1, None)], true), text(vec![("client-id=<default>", 2.0)]));
        assert_eq!(describe(&[("client-id", 2, None)], true).expect("a valid filter").len(), 2);
        assert_eq!(describe(&[("user", 2, None), ("client-id", 2, None)], true), text(vec![both]));
        assert_eq!(describe(&[("cow", 2, None)], true), Err(ErrorCode::UNSUPPORTED_VERSION));
        let invalid: [&[(&str, i8, Option<&str>)]; 6] = [
            &[("user", 0, None)],
            &[("user", 1, Some("u"))],
            &[("user", 9, None)],
            &[("", 2, None)],
            &[("user", 2, None), ("user", 2, None)],
            &[("user", 2, None), ("ip", 2, None)],
        ];
        for components in invalid {
            assert_eq!(describe(components, false), Err(ErrorCode::INVALID_REQUEST), "{components:?}");
        }
    }
    let remove = || vec![quota_entry(&[("client-id", Some("a"))], &[("producer_byte_rate", None)])];
    assert_eq!(alter_quotas(&mut cluster, 1, remove(), true), [none]);
    assert_eq!(
        describe_quotas(&mut cluster, 1, &[], false).expect("a valid filter").len(),
        4,
        "validate_only removes nothing"
    );
    assert_eq!(alter_quotas(&mut cluster, 1, remove(), false), [none]);
    assert_eq!(describe_quotas(&mut cluster, 3, &[], false).expect("a valid filter").len(), 3);
}

/// Produces a value of `bytes` bytes, and returns the response's throttle time in milliseconds.
fn produce_and_get_throttle_ms(cluster: &mut TestCluster, node: NodeId, bytes: usize) -> i32 {
    let request = produce_request("t", 0, single_record(&"x".repeat(bytes)), -1, 1_000);
    let response = cluster.call(node, 9, &request);
    assert_eq!(
        response.responses[0].partition_responses[0].error_code,
        ErrorCode::NONE,
        "the record is appended"
    );
    response.throttle_time_ms
}

fn cluster_with_quotas(quotas: &[EntryData]) -> (TestCluster, NodeId) {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let codes = alter_quotas(&mut cluster, 1, quotas.to_vec(), false);
    assert!(codes.iter().all(|code| code.is_none()), "{codes:?}");
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    (cluster, leader)
}

#[test]
fn producer_over_quota_gets_a_throttle_time_and_its_connection_is_delayed() {
    let rate = quota_entry(&[("client-id", Some(CLIENT))], &[("producer_byte_rate", Some(1_000.0))]);
    let (mut cluster, leader) = cluster_with_quotas(&[rate]);
    assert_eq!(
        produce_and_get_throttle_ms(&mut cluster, leader, 9_000),
        0,
        "a burst of ten seconds' quota is allowed"
    );
    let wait_ms = produce_and_get_throttle_ms(&mut cluster, leader, 5_000);
    assert!((4_000..5_000).contains(&wait_ms), "{wait_ms}");
    // Send two requests on one connection, because the delay is enforced per connection.
    let connection = new_connection(false);
    let produce = produce_request("t", 0, single_record(&"x".repeat(1_000)), -1, 1_000);
    let first = cluster.start_request_on(&connection, leader, 9, &produce);
    let throttle_ms = cluster.run(first).expect("open").expect("a response").throttle_time_ms;
    assert!(throttle_ms > wait_ms, "the throttle time grows: {throttle_ms}");
    let sent_at_ms = cluster.now_ms();
    let second = cluster.start_request_on(&connection, leader, 9, &produce);
    cluster.run(second).expect("open").expect("a response");
    assert!(
        cluster.now_ms() - sent_at_ms >= throttle_ms as u64,
        "the next request waits for the throttle time"
    );
}

#[test]
fn consumer_over_quota_is_throttled_and_a_fetch_is_capped_at_one_quota_window() {
    let rate = quota_entry(&[("client-id", None)], &[("consumer_byte_rate", Some(100.0))]);
    let (mut cluster, leader) = cluster_with_quotas(&[rate]);
    for _ in 0..4 {
        assert_eq!(
            produce_and_get_throttle_ms(&mut cluster, leader, 700),
            0,
            "a fetch quota does not throttle produces"
        );
    }
    let fetch = |cluster: &mut TestCluster| -> (usize, i32) {
        let request: FetchRequest = fetch_request("t", 0, 0);
        let response = cluster.call(leader, 12, &request);
        (response.responses[0].partitions[0].records.len(), response.throttle_time_ms)
    };
    let (bytes, wait_ms) = fetch(&mut cluster);
    assert!((700..=1_000).contains(&bytes), "{bytes}: no more than a window");
    assert_eq!(wait_ms, 0);
    let (again, wait_ms) = fetch(&mut cluster);
    assert_eq!(again, bytes, "a throttled fetch still returns records");
    assert!(wait_ms > 0);
}

/// Creates a topic with `partitions` partitions, and returns the error code and the throttle time in
/// milliseconds.
fn create_topic(cluster: &mut TestCluster, version: i16, name: &str, partitions: i32) -> (ErrorCode, i32) {
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: partitions,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
    let response = cluster.call(NodeId(1), version, &request);
    (response.topics[0].error_code, response.throttle_time_ms)
}

#[test]
fn partition_mutations_over_quota_are_rejected_or_throttled() {
    let rate = quota_entry(&[("client-id", Some(CLIENT))], &[("controller_mutation_rate", Some(1.0))]);
    let (mut cluster, _) = cluster_with_quotas(&[rate]);
    let exceeded = ErrorCode::THROTTLING_QUOTA_EXCEEDED;
    assert_eq!(
        create_topic(&mut cluster, 7, "a", 11),
        (ErrorCode::NONE, 0),
        "a burst of one window's quota is allowed"
    );
    assert_eq!(
        create_topic(&mut cluster, 7, "a", 100).0,
        ErrorCode::TOPIC_ALREADY_EXISTS,
        "a failed creation uses no quota"
    );
    assert_eq!(create_topic(&mut cluster, 7, "b", 2), (ErrorCode::NONE, 0), "the quota is not yet exceeded");
    let (code, wait_ms) = create_topic(&mut cluster, 7, "c", 1);
    assert!(code == exceeded && (1_000..=2_000).contains(&wait_ms), "{code} {wait_ms}");
    let grow = |version: i16, cluster: &mut TestCluster| {
        let topic = CreatePartitionsTopic { name: "b".to_owned(), count: 3, assignments: None };
        let topics = vec![topic];
        let request = CreatePartitionsRequest { topics, timeout_ms: 1_000, validate_only: false };
        let response = cluster.call(NodeId(1), version, &request);
        (response.results[0].error_code, response.throttle_time_ms)
    };
    let delete = |version: i16, cluster: &mut TestCluster| {
        let topic_names = vec!["a".to_owned()];
        let request = DeleteTopicsRequest { topic_names, timeout_ms: 1_000, ..Default::default() };
        let response = cluster.call(NodeId(1), version, &request);
        (response.responses[0].error_code, response.throttle_time_ms)
    };
    let rejected = [grow(3, &mut cluster), delete(5, &mut cluster)];
    assert!(rejected.iter().all(|(code, wait_ms)| *code == exceeded && *wait_ms > 0), "{rejected:?}");
    cluster.advance_ms(2_000);
    assert_eq!(create_topic(&mut cluster, 7, "c", 1), (ErrorCode::NONE, 0), "time has passed");
    // Older versions lack THROTTLING_QUOTA_EXCEEDED, so their requests succeed and are throttled (KIP-599).
    let (code, wait_ms) = create_topic(&mut cluster, 5, "d", 5);
    assert!(code == ErrorCode::NONE && wait_ms > 0, "{code} {wait_ms}");
    let (code, longer_ms) = grow(2, &mut cluster);
    assert!(code == ErrorCode::NONE && longer_ms > wait_ms, "{code} {longer_ms}");
    let (code, longest_ms) = delete(4, &mut cluster);
    assert!(code == ErrorCode::NONE && longest_ms > longer_ms, "{code} {longest_ms}");
}

#[test]
fn most_specific_quota_applies_and_usage_is_tracked_per_client() {
    let produce_quota =
        |entity: &[EntityPart<'_>], rate| quota_entry(entity, &[("producer_byte_rate", Some(rate))]);
    let (mut cluster, leader) = cluster_with_quotas(&[
        produce_quota(&[("client-id", Some(CLIENT))], 10.0),
        produce_quota(&[("user", None), ("client-id", None)], 1_000.0),
    ]);
    assert_eq!(
        produce_and_get_throttle_ms(&mut cluster, leader, 8_000),
        0,
        "a quota with a user takes precedence"
    );
    assert!(produce_and_get_throttle_ms(&mut cluster, leader, 8_000) > 0);
    let request = produce_request("t", 0, single_record(&"x".repeat(8_000)), -1, 1_000);
    let chunks = request_frame(9, 7, Some("other"), &request).expect("encodes");
    let frame = Bytes::from(chunks.concat()).slice(4..);
    let broker = cluster.node(leader).broker.clone();
    let result = cluster.run(async move { broker.handle(&new_connection(false), frame).await });
    let chunks = result.expect("open").expect("a response");
    let (_, response) = decode_response::<ProduceRequest>(Bytes::from(chunks.concat()), 9).expect("decodes");
    assert_eq!(response.throttle_time_ms, 0, "another client has used no quota");
}
