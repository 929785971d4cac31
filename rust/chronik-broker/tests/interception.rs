//! Tests of interception rules, which count, delay or reject requests, or fail their responses. A request of
//! any API can be rejected, and a rejected request has no effect.

use std::ops::Range;
use std::task::{Context, Waker};

use crate::harness::client::{fetch_request, produce_request, record_values, single_record};
use crate::harness::each_request;
use crate::harness::{Options, TestCluster, new_connection};
use chronik_broker::InterceptionAction::{DropResponse, FailAfterServing, Reject};
use chronik_broker::{CloseReason, Connection, Interception, InterceptionRule};
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::*;
use chronik_wire::types::NodeId;

const NODE: NodeId = NodeId(1);

fn cluster_with_two_topics() -> (TestCluster, Options) {
    let options = Options::default();
    let mut cluster = TestCluster::start(3, &options);
    cluster.create_topic("orders", 1, &[]);
    cluster.create_topic("other", 1, &[]);
    (cluster, options)
}

fn rule_for_api(api: ApiKey) -> InterceptionRule {
    InterceptionRule { api: Some(api.into()), ..InterceptionRule::default() }
}

fn add_interception(options: &Options, rule: InterceptionRule) -> Interception {
    options.interceptions.add_rule(rule).expect("a valid rule")
}

fn leader(cluster: &TestCluster, topic: &str) -> NodeId {
    cluster.leader(cluster.partition_key(topic, 0)).expect("a leader")
}

/// Returns the values in partition 0, fetched from its leader through the read gate.
fn stored_values(cluster: &mut TestCluster, topic: &str) -> Vec<String> {
    let leader = leader(cluster, topic);
    record_values(&cluster.fetch(leader, topic, 0, 0))
}

#[test]
fn rejected_produce_appends_nothing_and_the_next_one_is_served() {
    let (mut cluster, options) = cluster_with_two_topics();
    let action = Reject(ErrorCode::NOT_ENOUGH_REPLICAS);
    let topic = Some("orders".to_owned());
    let interception = add_interception(
        &options,
        InterceptionRule { action, topic, times: Some(1), ..rule_for_api(ApiKey::Produce) },
    );
    let leader = leader(&cluster, "orders");
    let response = cluster.produce(leader, "orders", single_record("refused"));
    assert_eq!((response.error_code, response.base_offset), (ErrorCode::NOT_ENOUGH_REPLICAS, -1));
    assert_eq!((interception.intercepted_count(), interception.is_active()), (1, false));
    assert_eq!(cluster.produce(leader, "orders", single_record("served")).error_code, ErrorCode::NONE);
    assert_eq!(stored_values(&mut cluster, "orders"), ["served"]);
    assert_eq!(interception.intercepted_count(), 1);
}

#[test]
fn topic_rule_does_not_affect_other_topics_in_the_request() {
    let (mut cluster, options) = cluster_with_two_topics();
    let node = leader(&cluster, "orders");
    cluster.produce_value("orders", "a");
    cluster.produce_value("other", "b");
    let topic = Some("orders".to_owned());
    let action = Reject(ErrorCode::UNKNOWN_SERVER_ERROR);
    for api in [ApiKey::Fetch, ApiKey::Metadata] {
        add_interception(&options, InterceptionRule { topic: topic.clone(), action, ..rule_for_api(api) });
    }
    // Version 12 identifies topics by name and version 13 by id. In each, the second request is an
    // incremental fetch that lists no topics.
    for version in [12, 13] {
        let mut request = fetch_request("orders", 0, 100);
        request.topics.extend(fetch_request("other", 0, 100).topics);
        for topic in &mut request.topics {
            topic.topic_id = cluster.partition_key(&topic.topic, 0).topic;
        }
        (request.session_id, request.session_epoch) = (0, 0);
        let first = cluster.call(node, version, &request);
        let codes: Vec<_> = first.responses.iter().map(|topic| topic.partitions[0].error_code).collect();
        assert_eq!(codes, [ErrorCode::UNKNOWN_SERVER_ERROR, ErrorCode::NONE], "version {version}");
        (request.session_id, request.session_epoch) = (first.session_id, 1);
        request.topics.clear();
        let second = cluster.call(node, version, &request);
        let mut codes = second.responses.iter().map(|topic| topic.partitions[0].error_code);
        assert!(codes.any(|code| code == ErrorCode::UNKNOWN_SERVER_ERROR), "version {version}");
    }
    let metadata = cluster.call(NODE, 9, &MetadataRequest { topics: None, ..MetadataRequest::default() });
    assert_eq!(metadata.brokers.len(), 3);
    for topic in metadata.topics {
        let is_rejected = topic.name.as_deref() == Some("orders");
        let code = if is_rejected { ErrorCode::UNKNOWN_SERVER_ERROR } else { ErrorCode::NONE };
        assert_eq!(topic.error_code, code, "{:?}", topic.name);
        assert_eq!(topic.partitions.is_empty(), is_rejected, "{:?}", topic.name);
    }
}

#[test]
fn node_rule_matches_only_at_that_node() {
    let (mut cluster, options) = cluster_with_two_topics();
    let node = Some(NodeId(2));
    let action = Reject(ErrorCode::NOT_CONTROLLER);
    let interception = add_interception(
        &options,
        InterceptionRule { node, action, ..rule_for_api(ApiKey::DescribeCluster) },
    );
    let request = DescribeClusterRequest { endpoint_type: 1, ..DescribeClusterRequest::default() };
    assert_eq!(cluster.call(NODE, 0, &request).error_code, ErrorCode::NONE);
    assert_eq!(cluster.call(NodeId(2), 0, &request).error_code, ErrorCode::NOT_CONTROLLER);
    interception.remove();
    assert_eq!(cluster.call(NodeId(2), 0, &request).error_code, ErrorCode::NONE);
    assert_eq!(interception.intercepted_count(), 1);
}

#[test]
fn produces_behind_a_delayed_one_do_not_overtake_it() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    let delayed = add_interception(
        &options,
        InterceptionRule { delay_ms: 2_000, times: Some(1), ..rule_for_api(ApiKey::Produce) },
    );
    let began_ms = cluster.now_ms();
    let connection = new_connection(false);
    let pending = ["first", "second"].map(|value| {
        cluster.start_request_on(
            &connection,
            leader,
            9,
            &produce_request("orders", 0, single_record(value), -1, 1_000),
        )
    });
    for response in cluster.run_all(pending.into_iter().collect()) {
        let response = response.expect("open").expect("a response");
        // The one-second timeout of each request starts after the delay.
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    assert!(cluster.now_ms() >= began_ms + 2_000, "{} ms", cluster.now_ms() - began_ms);
    assert_eq!(delayed.intercepted_count(), 1);
    assert_eq!(stored_values(&mut cluster, "orders"), ["first", "second"]);
}

/// Sends idempotent batches on one connection without waiting for responses, and returns their error codes. Each
/// value is its batch's sequence number.
fn pipeline(
    cluster: &mut TestCluster,
    connection: &Connection,
    node: NodeId,
    (topic, producer): (&str, i64),
    sequences: Range<i32>,
) -> Vec<ErrorCode> {
    let pending = sequences.map(|sequence| {
        let batch = single_record(&sequence.to_string()).producer(producer, 0, sequence);
        cluster.start_request_on(connection, node, 9, &produce_request(topic, 0, batch, -1, 1_000))
    });
    let responses = cluster.run_all(pending.collect()).into_iter();
    responses
        .map(|response| {
            response.expect("open").expect("a response").responses[0].partition_responses[0].error_code
        })
        .collect()
}

fn reject_once(code: ErrorCode) -> InterceptionRule {
    InterceptionRule { action: Reject(code), times: Some(1), ..rule_for_api(ApiKey::Produce) }
}

#[test]
fn batches_in_flight_do_not_overtake_the_retry_after_any_retriable_error() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    let follower = *cluster.nodes.keys().find(|node| **node != leader).expect("a follower");
    // The pinned address of a follower forwards to the leader.
    let routes = [(leader, false), (follower, true)];
    let mut producer = 0;
    for (node, pinned) in routes {
        for code in ErrorCode::ALL.iter().copied().filter(|code| code.is_retriable()) {
            producer += 1;
            add_interception(&options, reject_once(code));
            let connection = new_connection(pinned);
            let first_attempt = pipeline(&mut cluster, &connection, node, ("orders", producer), 0..3);
            // These batches are intact, and were not appended.
            let later_error =
                if matches!(code, ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND | ErrorCode::CORRUPT_MESSAGE) {
                    ErrorCode::NOT_ENOUGH_REPLICAS
                } else {
                    code
                };
            assert_eq!(first_attempt, [code, later_error, later_error]);
            let retry = pipeline(&mut cluster, &connection, node, ("orders", producer), 0..3);
            assert_eq!(retry, [ErrorCode::NONE; 3], "{code}");
        }
    }
    assert_eq!(cluster.fetch(leader, "orders", 0, 0).high_watermark, 3 * producer);
}

#[test]
fn transactional_batch_does_not_overtake_the_retry() {
    let mut options = Options::default();
    options.config.insert("transaction.partition.verification.enable".to_owned(), "false".to_owned());
    let mut cluster = TestCluster::start(1, &options);
    cluster.create_topic("orders", 1, &[]);
    add_interception(&options, reject_once(ErrorCode::CONCURRENT_TRANSACTIONS));
    let connection = new_connection(false);
    let offsets = [0, 1, 0, 1].map(|sequence| {
        let batch = single_record("v").producer(1, 0, sequence).transactional();
        let mut request = produce_request("orders", 0, batch, -1, 1_000);
        request.transactional_id = Some("payments".to_owned());
        let pending = cluster.start_request_on(&connection, NODE, 9, &request);
        cluster.run(pending).unwrap().unwrap().responses[0].partition_responses[0].base_offset
    });
    assert_eq!(offsets, [-1, -1, 0, 1]);
}

#[test]
fn no_retry_is_awaited_after_a_permanent_error() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    add_interception(&options, reject_once(ErrorCode::INVALID_RECORD));
    let codes = pipeline(&mut cluster, &new_connection(false), leader, ("orders", 1), 0..2);
    assert_eq!(codes, [ErrorCode::INVALID_RECORD, ErrorCode::NONE]);
}

#[test]
fn retry_is_awaited_throughout_long_delays_of_the_batches_in_flight() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    add_interception(&options, reject_once(ErrorCode::NOT_ENOUGH_REPLICAS));
    let delay_ms = 10_001;
    add_interception(&options, InterceptionRule { delay_ms, skip: 1, ..rule_for_api(ApiKey::Produce) });
    let codes = pipeline(&mut cluster, &new_connection(false), leader, ("orders", 1), 0..3);
    assert_eq!(codes[1..], [ErrorCode::NOT_ENOUGH_REPLICAS; 2]);
}

#[test]
fn batch_does_not_overtake_one_that_was_rejected_before_its_topic_existed() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let connection = new_connection(false);
    let send =
        |cluster: &mut TestCluster, sequences| pipeline(cluster, &connection, NODE, ("new", 1), sequences);
    assert_eq!(send(&mut cluster, 0..1), [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    cluster.create_topic("new", 1, &[]);
    assert_eq!(send(&mut cluster, 1..2), [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION]);
    assert_eq!(send(&mut cluster, 0..2), [ErrorCode::NONE; 2]);
    assert_eq!(stored_values(&mut cluster, "new"), ["0", "1"]);
}

#[test]
fn produce_that_is_not_delayed_stays_behind_two_that_are() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    add_interception(
        &options,
        InterceptionRule { delay_ms: 50, times: Some(2), ..rule_for_api(ApiKey::Produce) },
    );
    let codes = pipeline(&mut cluster, &new_connection(false), leader, ("orders", 1), 0..4);
    assert_eq!(codes, [ErrorCode::NONE; 4]);
    assert_eq!(stored_values(&mut cluster, "orders"), ["0", "1", "2", "3"]);
}

#[test]
fn removing_a_used_up_rule_releases_the_request_that_it_delays() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    let rule = InterceptionRule { delay_ms: 600_000, times: Some(1), ..rule_for_api(ApiKey::Produce) };
    let slow = add_interception(&options, rule);
    let request = produce_request("orders", 0, single_record("held"), -1, 1_000);
    let mut held = Box::pin(cluster.start_request(leader, false, 9, &request));
    assert!(held.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    assert_eq!(slow.intercepted_count(), 1);
    // Adding a rule discards those that are finished, which this one is not.
    add_interception(&options, rule_for_api(ApiKey::Fetch));
    let began_ms = cluster.now_ms();
    options.interceptions.clear();
    cluster.run(held).expect("open").expect("a response");
    assert!(cluster.now_ms() < began_ms + 1_000);
    assert_eq!(stored_values(&mut cluster, "orders"), ["held"]);
}

#[test]
fn forwarded_request_is_intercepted_only_once() {
    let (mut cluster, options) = cluster_with_two_topics();
    let counted = add_interception(&options, rule_for_api(ApiKey::OffsetFetch));
    for node in [NodeId(1), NodeId(2), NodeId(3)] {
        let request = OffsetFetchRequest { group_id: "g".to_owned(), ..OffsetFetchRequest::default() };
        // `__consumer_offsets` is created on first use, so the response may be a retriable error.
        let response = cluster.start_request(node, true, 5, &request);
        cluster.run(response).expect("open").expect("a response");
    }
    assert_eq!(counted.intercepted_count(), 3);
}

#[test]
fn a_produce_is_appended_although_its_response_fails_or_is_dropped() {
    let (mut cluster, options) = cluster_with_two_topics();
    let leader = leader(&cluster, "orders");
    let once = |action| InterceptionRule { action, times: Some(1), ..rule_for_api(ApiKey::Produce) };
    add_interception(&options, once(FailAfterServing(ErrorCode::REQUEST_TIMED_OUT)));
    let response = cluster.produce(leader, "orders", single_record("failed"));
    assert_eq!((response.error_code, response.base_offset), (ErrorCode::REQUEST_TIMED_OUT, -1));
    add_interception(&options, once(DropResponse));
    let response = cluster.start_request(
        leader,
        false,
        9,
        &produce_request("orders", 0, single_record("dropped"), -1, 1_000),
    );
    assert_eq!(cluster.run(response).err(), Some(CloseReason::ResponseDropped));
    assert_eq!(stored_values(&mut cluster, "orders"), ["failed", "dropped"]);
}

/// Checks that every version of an API returns the error that an interception rule specifies. Adds the API
/// key to `rejected_keys`.
fn reject_every_version<R: Request>(
    cluster: &mut TestCluster,
    options: &Options,
    rejected_keys: &mut Vec<i16>,
    request: impl Fn(i16) -> R,
) {
    let code = ErrorCode::THROTTLING_QUOTA_EXCEEDED;
    let interception =
        add_interception(options, InterceptionRule { action: Reject(code), ..rule_for_api(R::KEY) });
    let versions = R::KEY.decodable_versions();
    let count = versions.clone().count() as u64;
    for version in versions {
        let response = format!("{:?}", cluster.call(NODE, version, &request(version)));
        assert!(response.contains("THROTTLING_QUOTA_EXCEEDED"), "{} version {version}: {response}", R::KEY);
    }
    assert_eq!(interception.intercepted_count(), count, "{}", R::KEY);
    interception.remove();
    rejected_keys.push(R::KEY as i16);
}

#[test]
fn every_api_can_be_rejected_in_every_version() {
    let (mut cluster, options) = cluster_with_two_topics();
    let topic_id = cluster.partition_key("orders", 0).topic;
    let mut rejected_keys = Vec::new();
    macro_rules! reject {
        ($request:expr) => {
            reject_every_version(&mut cluster, &options, &mut rejected_keys, |_version| $request)
        };
    }
    each_request!(reject, topic_id);
    let advertised = cluster.call(NODE, 4, &ApiVersionsRequest::from_software("test")).api_keys;
    let advertised: Vec<i16> = advertised.iter().map(|api| api.api_key).collect();
    rejected_keys.sort_unstable();
    assert_eq!(rejected_keys, advertised, "every advertised key is covered once");
}

#[test]
fn delays_of_pipelined_writes_overlap() {
    let (mut cluster, options) = cluster_with_two_topics();
    let (leader, began_ms) = (leader(&cluster, "orders"), cluster.now_ms());
    add_interception(&options, InterceptionRule { delay_ms: 500, ..rule_for_api(ApiKey::Produce) });
    let codes = pipeline(&mut cluster, &new_connection(false), leader, ("orders", 1), 0..5);
    let elapsed_ms = cluster.now_ms() - began_ms;
    assert_eq!(codes, [ErrorCode::NONE; 5]);
    assert!((500..1_000).contains(&elapsed_ms), "{elapsed_ms} ms");
    assert_eq!(stored_values(&mut cluster, "orders"), ["0", "1", "2", "3", "4"]);
}
