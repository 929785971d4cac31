//! Tests of requests that cover several partitions. Each partition fails independently, a slow partition
//! delays the others only briefly, and size limits and deadlines apply to the whole request.

use crate::harness::client::{
    FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, record_values, single_record,
};
use crate::harness::{Options, TestCluster};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, PartitionData};
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use chronik_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use chronik_wire::types::{NodeId, PartitionKey};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

/// Starts a cluster in which node 1 leads the metadata group and topic `a`, and node 2 leads topic `b`.
fn cluster_with_two_topics(configs: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("a", 1, configs);
    cluster.create_topic("b", 1, configs);
    assert_eq!(cluster.leader(cluster.partition_key("a", 0)), Some(ONE));
    assert_eq!(cluster.leader(cluster.partition_key("b", 0)), Some(TWO));
    cluster
}

fn cut_both_ways(cluster: &mut TestCluster, first: NodeId, second: NodeId) {
    cluster.cut_link(first, second);
    cluster.cut_link(second, first);
}

fn multi_fetch_request(topics: &[(&str, i64)], wait_ms: i32) -> FetchRequest {
    let topic = |(name, offset): &(&str, i64)| fetch_request(name, *offset, wait_ms).topics.remove(0);
    FetchRequest { topics: topics.iter().map(topic).collect(), ..fetch_request("", 0, wait_ms) }
}

fn partition_data<'a>(response: &'a [(String, PartitionData)], topic: &str) -> &'a PartitionData {
    &response.iter().find(|(name, _)| name == topic).expect("the topic is in the response").1
}

fn fetch(cluster: &mut TestCluster, node: NodeId, request: &FetchRequest) -> Vec<(String, PartitionData)> {
    let response = cluster.call(node, FETCH_VERSION, request);
    let topics = response.responses.into_iter();
    topics
        .flat_map(|topic| topic.partitions.into_iter().map(move |data| (topic.topic.clone(), data)))
        .collect()
}

#[test]
fn preferred_replica_hint_is_not_delayed_by_another_partitions_stuck_read_gate() {
    let mut cluster = cluster_with_two_topics(&[]);
    cluster.advance_ms(200);
    cut_both_ways(&mut cluster, ONE, TWO);
    let mut request = multi_fetch_request(&[("a", 0), ("b", 0)], 5_000);
    request.rack_id = "rack-3".to_owned();
    let started_ms = cluster.now_ms();
    let responses = fetch(&mut cluster, ONE, &request);
    assert_eq!(partition_data(&responses, "a").preferred_read_replica, 3);
    assert_eq!(partition_data(&responses, "b").preferred_read_replica, TWO.0, "back to the leader");
    assert!(cluster.now_ms() - started_ms <= 300, "responded after {} ms", cluster.now_ms() - started_ms);
}

#[test]
fn tail_mode_records_are_not_delayed_by_another_partitions_stuck_read_gate() {
    let mut cluster = cluster_with_two_topics(&[("chronik.read.consistency", "tail")]);
    cluster.produce_value("a", "v");
    cluster.advance_ms(200);
    cut_both_ways(&mut cluster, ONE, TWO);
    let started_ms = cluster.now_ms();
    let responses = fetch(&mut cluster, ONE, &multi_fetch_request(&[("a", 0), ("b", 0)], 5_000));
    assert_eq!(record_values(partition_data(&responses, "a")), vec!["v".to_owned()]);
    assert_eq!(partition_data(&responses, "b").error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert!(cluster.now_ms() - started_ms <= 300, "responded after {} ms", cluster.now_ms() - started_ms);
}

#[test]
fn partition_still_at_its_read_gate_gets_an_error_when_another_has_records() {
    let mut cluster = cluster_with_two_topics(&[]);
    cluster.produce_value("a", "v");
    cluster.produce_value("b", "v");
    cluster.advance_ms(200);
    cut_both_ways(&mut cluster, ONE, TWO);
    let responses = fetch(&mut cluster, ONE, &multi_fetch_request(&[("a", 0), ("b", 1)], 5_000));
    assert_eq!(record_values(partition_data(&responses, "a")), vec!["v".to_owned()]);
    assert_eq!(partition_data(&responses, "b").error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn a_failed_gate_in_tail_mode_does_not_lift_the_size_limit() {
    let mut cluster = cluster_with_two_topics(&[("chronik.read.consistency", "tail")]);
    cluster.produce_value("b", "first");
    cluster.advance_ms(50);
    // Node 1 receives from the leader but cannot send to it, so it gets records but no ReadIndex responses.
    cluster.cut_link(ONE, TWO);
    let mut request = fetch_request("b", 1, 300);
    request.max_bytes = 1_000;
    let mut fetch = Box::pin(cluster.start_request(ONE, false, FETCH_VERSION, &request));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(std::future::Future::poll(fetch.as_mut(), &mut context).is_pending());
    for _ in 0..5 {
        cluster.produce_value("b", &"x".repeat(600));
    }
    let key = cluster.partition_key("b", 0);
    let applied = cluster.node(ONE).host.borrow().view(key).expect("hosted").high_watermark.0;
    assert!(applied >= 5, "the records were replicated: {applied}");
    let response = cluster.run(fetch).expect("open").expect("a response");
    let data = &response.responses[0].partitions[0];
    assert_eq!(
        (data.error_code, record_values(data).len()),
        (ErrorCode::NONE, 1),
        "{} bytes",
        data.records.len()
    );
}

#[test]
fn a_long_poll_shares_the_size_limit_in_request_order_whichever_partition_grows() {
    let mut cluster = cluster_with_two_topics(&[]);
    cluster.produce_value("a", &"x".repeat(1_000));
    cluster.produce_value("b", "y");
    let mut counts_after_write = |offset, max_bytes, partition_max_bytes| {
        let mut request = multi_fetch_request(&[("a", offset), ("b", 0)], 500);
        (request.min_bytes, request.max_bytes) = (5_000, max_bytes);
        request.topics[0].partitions[0].partition_max_bytes = partition_max_bytes;
        let mut pending = Box::pin(cluster.start_request(ONE, false, FETCH_VERSION, &request));
        assert!(cluster.run_for_ms(100, pending.as_mut()).is_none());
        cluster.produce_value("a", &"x".repeat(1_000));
        let response = cluster.run(pending).expect("open").expect("a response");
        response.responses.iter().map(|topic| record_values(&topic.partitions[0]).len()).collect::<Vec<_>>()
    };
    assert_eq!(
        counts_after_write(0, 10_000, 500),
        [1, 1],
        "the first batch may exceed its partition's limit"
    );
    assert_eq!(counts_after_write(2, 500, 500), [1, 0], "a new first batch displaces later partitions");
}

#[test]
fn only_a_large_fetch_yields_the_cpu() {
    let mut cluster = cluster_with_two_topics(&[]);
    for _ in 0..3 {
        cluster.produce_value("a", &"x".repeat(200_000));
    }
    for (offset, records, yields) in [(2, 1, 0), (0, 3, 2)] {
        let responses = fetch(&mut cluster, ONE, &fetch_request("a", offset, 0));
        assert_eq!(record_values(partition_data(&responses, "a")).len(), records);
        assert_eq!(cluster.cpu_yields(), yields);
    }
}

#[test]
fn fetch_session_rotates_partitions_when_one_fills_most_of_each_response() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 2, &[]);
    for partition in 0..2 {
        for _ in 0..4 {
            let leader = cluster.leader(cluster.partition_key("t", partition)).expect("a leader");
            let request = produce_request("t", partition, single_record(&"x".repeat(600)), -1, 1_000);
            let response = cluster.call(leader, PRODUCE_VERSION, &request);
            assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        }
    }
    let fetch_partition = |partition: i32, fetch_offset: i64| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let mut request = fetch_request("t", 0, 0);
    // The limit fits one and a half batches.
    (request.max_bytes, request.session_epoch) = (1_000, 0);
    request.topics[0].partitions = vec![fetch_partition(0, 0), fetch_partition(1, 0)];
    let mut next = [0, 0];
    for epoch in 1..=4 {
        let response = cluster.call(ONE, FETCH_VERSION, &request);
        (request.session_id, request.session_epoch) = (response.session_id, epoch);
        let mut moved = Vec::new();
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let count = record_values(data).len() as i64;
            if count > 0 {
                next[data.partition_index as usize] += count;
                moved.push(fetch_partition(data.partition_index, next[data.partition_index as usize]));
            }
        }
        request.topics[0].partitions = moved;
    }
    assert_eq!(next, [2, 2], "records served per partition after four responses");
}

#[test]
fn failed_topic_lookup_does_not_affect_other_topics_in_the_request() {
    let mut cluster = cluster_with_two_topics(&[]);
    cluster.produce_value("b", "v");
    cluster.advance_ms(200);
    // Node 2 still has a quorum for topic `b` with node 3, but cannot reach the metadata leader.
    cluster.cut_raft_group_at(PartitionKey::META, TWO);
    cut_both_ways(&mut cluster, ONE, TWO);
    let mut request = produce_request("b", 0, single_record("w"), -1, 2_000);
    request
        .topic_data
        .push(produce_request("unknown", 0, single_record("w"), -1, 2_000).topic_data.remove(0));
    let response = cluster.call(TWO, PRODUCE_VERSION, &request);
    let code = |topic: usize| response.responses[topic].partition_responses[0].error_code;
    assert_eq!((code(0), code(1)), (ErrorCode::NONE, ErrorCode::NOT_LEADER_OR_FOLLOWER));
    let responses = fetch(&mut cluster, TWO, &multi_fetch_request(&[("b", 1), ("unknown", 0)], 0));
    assert_eq!(record_values(partition_data(&responses, "b")), vec!["w".to_owned()]);
    assert_eq!(partition_data(&responses, "unknown").error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn produce_that_includes_an_unknown_topic_keeps_its_pipeline_order() {
    let mut cluster = cluster_with_two_topics(&[]);
    let mut first = produce_request("b", 0, single_record("first").producer(9_000, 0, 0), -1, 2_000);
    first.topic_data.push(produce_request("unknown", 0, single_record("x"), -1, 2_000).topic_data.remove(0));
    let second = produce_request("b", 0, single_record("second").producer(9_000, 0, 1), -1, 2_000);
    let requests =
        [first, second].map(|request| cluster.start_request(TWO, false, PRODUCE_VERSION, &request));
    let responses = cluster.run_all(requests.into());
    let results = responses.into_iter().map(|response| {
        let response = response.expect("open").expect("a response");
        let result = &response.responses[0].partition_responses[0];
        (result.error_code, result.base_offset)
    });
    assert_eq!(results.collect::<Vec<_>>(), [(ErrorCode::NONE, 0), (ErrorCode::NONE, 1)]);
}

const PARTITION_COUNT: i32 = 200;

#[test]
fn offset_queries_for_many_partitions_share_one_deadline() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", PARTITION_COUNT, &[]);
    cluster.isolate(TWO);
    cluster.advance_ms(400);
    let cap_ms = cluster.node(TWO).broker.node().config.gate_cap_ms;
    let partitions = || 0..PARTITION_COUNT;
    let query = |partition| OffsetForLeaderPartition { partition, ..OffsetForLeaderPartition::default() };
    let topics =
        vec![OffsetForLeaderTopic { topic: "t".to_owned(), partitions: partitions().map(query).collect() }];
    let epochs = OffsetForLeaderEpochRequest { topics, ..OffsetForLeaderEpochRequest::default() };
    let started_ms = cluster.now_ms();
    let response = cluster.call(TWO, 3, &epochs);
    assert_eq!(response.topics[0].partitions.len(), PARTITION_COUNT as usize);
    let code = response.topics[0].partitions[0].error_code;
    assert_eq!(code, ErrorCode::NOT_LEADER_OR_FOLLOWER, "kafka-python leaves a node only for this code");
    let took_ms = cluster.now_ms() - started_ms;
    assert!(took_ms <= cap_ms + 100, "OffsetForLeaderEpoch took {took_ms} ms");

    let query = |partition_index| ListOffsetsPartition { partition_index, ..ListOffsetsPartition::default() };
    let topics =
        vec![ListOffsetsTopic { name: "unknown".to_owned(), partitions: partitions().map(query).collect() }];
    let request = ListOffsetsRequest { topics, ..ListOffsetsRequest::default() };
    let started_ms = cluster.now_ms();
    let response = cluster.call(TWO, 7, &request);
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::LEADER_NOT_AVAILABLE);
    let took_ms = cluster.now_ms() - started_ms;
    assert!(took_ms <= cap_ms + 100, "ListOffsets took {took_ms} ms");
}

#[test]
fn pinned_address_returns_no_current_leader_hint() {
    let mut cluster =
        TestCluster::start(3, &Options { followers_reject_fetches: true, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    let follower = TWO;
    for (pinned, hinted) in [(false, 1), (true, 0)] {
        let mut request = fetch_request("t", 0, 0);
        request.topics[0].topic_id = cluster.partition_key("t", 0).topic;
        let pending = cluster.start_request(follower, pinned, 16, &request);
        let response = cluster.run(pending).expect("open").expect("a response");
        let data = &response.responses[0].partitions[0];
        assert_eq!(data.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        assert_eq!(usize::from(data.current_leader.leader_id >= 0), hinted, "pinned: {pinned}");
    }
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::PendingGateSkipped,
        partition_still_at_its_read_gate_gets_an_error_when_another_has_records,
    );
}
