//! Tests of Produce: an acknowledged batch is committed, a retried idempotent batch is appended only once,
//! and a rejected batch is not appended.

use crate::harness::client::{PRODUCE_VERSION, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster, new_connection};
use chronik_broker::{Broker, CloseReason, RequestClass};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

fn cluster_with_topic(configs: &[(&str, &str)]) -> (TestCluster, NodeId, NodeId) {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, configs);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    let follower = *cluster.nodes.keys().find(|node| **node != leader).expect("a follower");
    (cluster, leader, follower)
}

fn idempotent_batch(sequence: i32, value: &str) -> BatchBuilder {
    single_record(value).producer(9_000, 0, sequence)
}

#[test]
fn follower_rejects_produce_and_returns_the_current_leader() {
    let (mut cluster, leader, follower) = cluster_with_topic(&[]);
    let request = produce_request("t", 0, single_record("v"), -1, 1_000);
    let response = cluster.call(follower, 10, &request);
    let result = &response.responses[0].partition_responses[0];
    assert_eq!(result.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(result.current_leader.leader_id, leader.0);
    assert_eq!(response.node_endpoints[0].node_id, leader.0);
}

#[test]
fn an_overloaded_leader_delays_batches_and_rejects_none() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let (connection, value) = (new_connection(false), "v".repeat(1_000_000));
    let request = produce_request("t", 0, single_record(&value), -1, 1_000);
    let count = chronik_replica::limits::ABANDONED_APPEND_BYTES_MAX / value.len() + 2;
    let pending =
        (0..count).map(|_| cluster.start_request_on(&connection, NodeId(1), 10, &request)).collect();
    for (offset, response) in (0..).zip(cluster.run_all(pending)) {
        assert_eq!(response.unwrap().unwrap().responses[0].partition_responses[0].base_offset, offset);
    }
}

#[test]
fn pinned_address_forwards_produce_to_the_leader() {
    let (mut cluster, leader, follower) = cluster_with_topic(&[]);
    let pending = cluster.start_request(
        follower,
        true,
        PRODUCE_VERSION,
        &produce_request("t", 0, single_record("v"), -1, 1_000),
    );
    let response = cluster.run(pending).expect("open").expect("a response");
    let result = &response.responses[0].partition_responses[0];
    assert_eq!((result.error_code, result.base_offset), (ErrorCode::NONE, 0), "{result:?}");
    assert_eq!(record_values(&cluster.fetch(follower, "t", 0, 0)), vec!["v".to_owned()]);
    assert_eq!(
        cluster.node(follower).counters.produces_forwarded.load(std::sync::atomic::Ordering::Relaxed),
        1
    );
    assert_eq!(cluster.node(leader).counters.batches_appended.load(std::sync::atomic::Ordering::Relaxed), 1);
}

#[test]
fn duplicate_idempotent_batch_returns_its_original_offset() {
    let (mut cluster, leader, _) = cluster_with_topic(&[]);
    for sequence in 0..5 {
        assert_eq!(
            cluster.produce(leader, "t", idempotent_batch(sequence, "v")).base_offset,
            i64::from(sequence)
        );
    }
    for sequence in 0..5 {
        let again = cluster.produce(leader, "t", idempotent_batch(sequence, "v"));
        assert_eq!((again.error_code, again.base_offset), (ErrorCode::NONE, i64::from(sequence)));
    }
    let gap = cluster.produce(leader, "t", idempotent_batch(7, "v"));
    assert_eq!(gap.error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert_eq!(cluster.fetch(leader, "t", 0, 0).high_watermark, 5);
}

#[test]
fn malformed_or_oversized_batches_are_rejected_and_not_appended() {
    let (mut cluster, leader, _) = cluster_with_topic(&[("max.message.bytes", "200")]);
    let large = cluster.produce(leader, "t", single_record(&"x".repeat(300)));
    assert_eq!(large.error_code, ErrorCode::MESSAGE_TOO_LARGE);
    let mut corrupt = produce_request("t", 0, single_record("v"), -1, 1_000);
    let records = corrupt.topic_data[0].partition_data[0].records.take().expect("records");
    let mut bytes = records.to_vec();
    *bytes.last_mut().expect("bytes") ^= 1;
    corrupt.topic_data[0].partition_data[0].records = Some(bytes.into());
    let response = cluster.call(leader, PRODUCE_VERSION, &corrupt);
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::CORRUPT_MESSAGE);
    let two =
        [single_record("a").build().expect("builds"), single_record("b").build().expect("builds")].concat();
    let mut request = produce_request("t", 0, single_record("v"), -1, 1_000);
    request.topic_data[0].partition_data[0].records = Some(two.into());
    let response = cluster.call(leader, PRODUCE_VERSION, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::INVALID_RECORD);
    assert_eq!(cluster.fetch(leader, "t", 0, 0).high_watermark, 0);
}

#[test]
fn a_timeout_of_zero_leaves_time_for_the_commit() {
    let (mut cluster, leader, _) = cluster_with_topic(&[]);
    cluster.produce_value("t", "first");
    cluster.round_trip_ms = 40;
    let response = cluster.call(leader, PRODUCE_VERSION, &produce_request("t", 0, single_record("v"), -1, 0));
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}

#[test]
fn without_a_quorum_nothing_is_acknowledged() {
    let (mut cluster, leader, _) = cluster_with_topic(&[]);
    cluster.isolate(leader);
    let result = cluster.produce(leader, "t", single_record("v"));
    assert_eq!(result.error_code, ErrorCode::REQUEST_TIMED_OUT, "the batch is appended but not committed");
}

#[test]
fn produce_is_rejected_before_the_append_once_the_isr_is_too_small() {
    let mut options = Options::default();
    options.config.insert("replica.lag.time.max.ms".to_owned(), "500".to_owned());
    let mut cluster = TestCluster::start(3, &options);
    cluster.create_topic("t", 1, &[("min.insync.replicas", "3")]);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    let follower = *cluster.nodes.keys().find(|node| **node != leader).expect("a follower");
    assert_eq!(cluster.produce(leader, "t", single_record("v")).error_code, ErrorCode::NONE);
    cluster.freeze(follower);
    let after = cluster.produce(leader, "t", single_record("v"));
    assert_eq!(
        after.error_code,
        ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        "committed on too few replicas"
    );
    cluster.advance_ms(1_000);
    let before = cluster.produce(leader, "t", single_record("v"));
    assert_eq!(before.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(cluster.fetch(leader, "t", 0, 0).high_watermark, 2, "the rejected batch was not appended");
}

#[test]
fn acks_0_gets_no_response_and_a_failure_closes_the_connection() {
    let (mut cluster, leader, follower) = cluster_with_topic(&[]);
    let pending = cluster.start_request(
        leader,
        false,
        PRODUCE_VERSION,
        &produce_request("t", 0, single_record("v"), 0, 1_000),
    );
    assert_eq!(cluster.run(pending), Ok(None));
    let pending = cluster.start_request(
        follower,
        false,
        PRODUCE_VERSION,
        &produce_request("t", 0, single_record("v"), 0, 1_000),
    );
    let error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER.0;
    assert_eq!(cluster.run(pending), Err(CloseReason::UnacknowledgedProduceFailed(error_code)));
}

#[test]
fn batches_of_every_codec_are_fetched_byte_for_byte() {
    let (mut cluster, leader, follower) = cluster_with_topic(&[]);
    for compression in chronik_wire::batch::Compression::ALL {
        let batch = single_record("compressed").compression(compression);
        let sent = batch.build().expect("builds");
        let mut request = produce_request("t", 0, single_record("v"), -1, 1_000);
        request.topic_data[0].partition_data[0].records = Some(sent.clone());
        let response = cluster.call(leader, PRODUCE_VERSION, &request);
        let offset = response.responses[0].partition_responses[0].base_offset;
        let fetched = cluster.fetch(follower, "t", offset, 0).records.to_bytes();
        assert_eq!(fetched.len(), sent.len());
        // The broker may overwrite only the base offset (bytes 0-7) and the leader epoch (bytes 12-15).
        assert_eq!((&fetched[8..12], &fetched[16..]), (&sent[8..12], &sent[16..]), "{compression:?}");
    }
}

#[test]
fn a_produce_appends_before_its_first_suspension() {
    let (mut cluster, leader, _) = cluster_with_topic(&[]);
    let mut first = Box::pin(cluster.start_request(
        leader,
        false,
        PRODUCE_VERSION,
        &produce_request("t", 0, idempotent_batch(0, "a"), -1, 1_000),
    ));
    let mut second = Box::pin(cluster.start_request(
        leader,
        false,
        PRODUCE_VERSION,
        &produce_request("t", 0, idempotent_batch(1, "b"), -1, 1_000),
    ));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    // Start both requests in order without finishing either, as pipelining on one connection does.
    assert!(std::future::Future::poll(first.as_mut(), &mut context).is_pending());
    assert!(std::future::Future::poll(second.as_mut(), &mut context).is_pending());
    let second = cluster.run(second).expect("open").expect("a response");
    let first = cluster.run(first).expect("open").expect("a response");
    let offset = |response: &chronik_wire::messages::ProduceResponse| {
        response.responses[0].partition_responses[0].base_offset
    };
    assert_eq!((offset(&first), offset(&second)), (0, 1));
}

#[test]
fn produce_waiting_for_topic_metadata_is_not_overtaken() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let (node, key) = (NodeId(1), cluster.partition_key("t", 0));
    assert_eq!(cluster.produce(node, "t", idempotent_batch(0, "a")).error_code, ErrorCode::NONE);
    cluster.kill(node);
    cluster.restart(node);
    assert!(
        cluster.node(node).broker.node().image().topic("t").is_none(),
        "the metadata is not replayed yet"
    );
    let connection = new_connection(false);
    let [mut first, mut second] = [1, 2].map(|sequence| {
        let request = produce_request("t", 0, idempotent_batch(sequence, "b"), -1, 1_000);
        Box::pin(cluster.start_request_on(&connection, node, PRODUCE_VERSION, &request))
    });
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(std::future::Future::poll(first.as_mut(), &mut context).is_pending());
    cluster.wait_for("the topic and its leader to be known", |cluster| {
        let node = cluster.node(node).broker.node();
        node.image().topic("t").is_some() && node.with_cluster_view(|view| view.live_leader(key)).is_some()
    });
    // The second request arrives before the first one is polled again.
    assert!(std::future::Future::poll(second.as_mut(), &mut context).is_pending());
    let responses = cluster.run_all(vec![first, second]);
    let results = responses.into_iter().map(|response| {
        let response = response.expect("open").expect("a response");
        let result = &response.responses[0].partition_responses[0];
        (result.error_code, result.base_offset)
    });
    assert_eq!(results.collect::<Vec<_>>(), [(ErrorCode::NONE, 1), (ErrorCode::NONE, 2)]);
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::ProducesOvertake, produce_waiting_for_topic_metadata_is_not_overtaken);
}

#[test]
fn only_produce_requests_are_classified_as_pipelinable() {
    assert_eq!(Broker::request_class(&bytes::Bytes::from_static(&[0, 0, 0, 9])), RequestClass::Produce);
    assert_eq!(Broker::request_class(&bytes::Bytes::from_static(&[0, 1, 0, 9])), RequestClass::Read);
    assert_eq!(Broker::request_class(&bytes::Bytes::from_static(&[0])), RequestClass::Ordered);
}
