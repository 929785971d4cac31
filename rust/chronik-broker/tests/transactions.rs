//! Tests of transactions at the partition level; the tests write the markers themselves. At every replica,
//! `read_committed` fetches hide open transactions, list aborted ones, and return committed records after the
//! marker.
//!
//! Also covers the validation of transactional batches and markers, and DescribeProducers.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use crate::harness::client::{
    FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, record_values, single_record,
};
use crate::harness::{Options, TestCluster};
use chronik_wire::batch::{BatchBuilder, BatchHeader, ControlMarker, split_batches};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_producers::{
    DescribeProducersRequest, PartitionResponse, ProducerState, TopicRequest,
};
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::messages::list_offsets::{
    LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use chronik_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use chronik_wire::types::NodeId;

/// Starts a cluster with topic `t` and with transaction verification disabled, so that no coordinator is
/// needed.
fn cluster_without_verification() -> TestCluster {
    let mut options = Options::default();
    options.config.insert("transaction.partition.verification.enable".to_owned(), "false".to_owned());
    let mut cluster = TestCluster::start(3, &options);
    cluster.create_topic("t", 1, &[]);
    cluster
}

fn leader(cluster: &TestCluster) -> NodeId {
    cluster.leader(cluster.partition_key("t", 0)).expect("a leader")
}

fn follower(cluster: &TestCluster) -> NodeId {
    let leader = leader(cluster);
    *cluster.nodes.keys().find(|node| **node != leader).expect("a follower")
}

fn transactional_batch(producer: i64, epoch: i16, sequence: i32, value: &str) -> BatchBuilder {
    single_record(value).producer(producer, epoch, sequence).transactional()
}

/// Produces a batch with a transactional id, and returns the error code and the base offset.
fn produce_transactional(cluster: &mut TestCluster, node: NodeId, batch: BatchBuilder) -> (ErrorCode, i64) {
    let mut request = produce_request("t", 0, batch, -1, 1_000);
    request.transactional_id = Some("mine".to_owned());
    let response = cluster.call(node, PRODUCE_VERSION, &request);
    let result = &response.responses[0].partition_responses[0];
    (result.error_code, result.base_offset)
}

fn marker(producer_id: i64, commit: bool) -> WritableTxnMarker {
    WritableTxnMarker {
        producer_id,
        producer_epoch: 0,
        transaction_result: commit,
        topics: vec![WritableTxnMarkerTopic { name: "t".to_owned(), partition_indexes: vec![0] }],
        coordinator_epoch: 1,
        transaction_version: 0,
    }
}

fn write_marker(cluster: &mut TestCluster, node: NodeId, marker: WritableTxnMarker) -> ErrorCode {
    let response = cluster.call(node, 2, &WriteTxnMarkersRequest { markers: vec![marker] });
    response.markers[0].topics[0].partitions[0].error_code
}

/// Fetches partition 0 with the isolation level `read_committed`.
fn fetch_read_committed(cluster: &mut TestCluster, node: NodeId, offset: i64, wait_ms: i32) -> PartitionData {
    let mut request = fetch_request("t", offset, wait_ms);
    request.isolation_level = 1;
    cluster.fetch_with_version(node, FETCH_VERSION, request)
}

/// Returns the values that a `read_committed` consumer would deliver, skipping control batches and aborted
/// transactions.
fn committed_values(data: &PartitionData) -> Vec<String> {
    let mut aborted = data.aborted_transactions.clone().expect("a list, possibly empty");
    aborted.sort_by_key(|transaction| transaction.first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let mut ignored = BTreeSet::new();
    let mut seen = Vec::new();
    for batch in split_batches(data.records.to_bytes()) {
        let batch = batch.expect("whole batches");
        let header = *batch.header();
        while let Some(next) = aborted.next_if(|next| next.first_offset <= header.last_offset().0) {
            ignored.insert(next.producer_id);
        }
        if header.attributes.is_control() {
            ignored.remove(&header.producer_id);
        } else if !header.attributes.is_transactional() || !ignored.contains(&header.producer_id) {
            let single_batch =
                PartitionData { records: batch.into_bytes().into(), ..PartitionData::default() };
            seen.extend(record_values(&single_batch));
        }
    }
    seen
}

/// Returns, for each node, the values that a `read_committed` consumer gets from offset 0.
fn committed_values_at_every_node(cluster: &mut TestCluster) -> Vec<Vec<String>> {
    let nodes: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    nodes.into_iter().map(|node| committed_values(&fetch_read_committed(cluster, node, 0, 0))).collect()
}

fn end_offset(cluster: &mut TestCluster, node: NodeId, isolation_level: i8) -> i64 {
    let partition = ListOffsetsPartition { timestamp: LATEST_TIMESTAMP, ..ListOffsetsPartition::default() };
    let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions: vec![partition] }];
    let request = ListOffsetsRequest { isolation_level, topics, ..ListOffsetsRequest::default() };
    let response = cluster.call(node, 7, &request);
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
    response.topics[0].partitions[0].offset
}

fn describe_producers(cluster: &mut TestCluster, node: NodeId) -> PartitionResponse {
    let topics = vec![TopicRequest { name: "t".to_owned(), partition_indexes: vec![0] }];
    let response = cluster.call(node, 0, &DescribeProducersRequest { topics });
    response.topics[0].partitions[0].clone()
}

#[test]
fn every_node_hides_aborted_records_and_returns_committed_ones() {
    let mut cluster = cluster_without_verification();
    let leader = leader(&cluster);
    for round in 0..3 {
        assert_eq!(
            produce_transactional(&mut cluster, leader, transactional_batch(1, 0, round, "gone")).0,
            ErrorCode::NONE
        );
        assert_eq!(
            produce_transactional(&mut cluster, leader, transactional_batch(2, 0, round, "kept")).0,
            ErrorCode::NONE
        );
        cluster.produce_value("t", "plain");
        assert_eq!(write_marker(&mut cluster, leader, marker(1, false)), ErrorCode::NONE);
        assert_eq!(write_marker(&mut cluster, leader, marker(2, true)), ErrorCode::NONE);
        let expected: Vec<&str> = ["kept", "plain"].repeat(round as usize + 1);
        assert_eq!(committed_values_at_every_node(&mut cluster), vec![expected; 3]);
    }
    let follower = follower(&cluster);
    let everything = cluster.fetch(follower, "t", 0, 0);
    assert_eq!(everything.aborted_transactions, None, "read_uncommitted gets no list");
    assert_eq!(everything.high_watermark, 15);
    assert!(cluster.node(follower).fetches_served_as_follower() > 0);
    let tail = fetch_read_committed(&mut cluster, follower, 11, 0);
    let aborted: Vec<_> = tail.aborted_transactions.clone().expect("a list");
    assert_eq!(aborted.len(), 1, "only aborts that overlap the fetched range: {aborted:?}");
    assert_eq!(committed_values(&tail), ["kept", "plain"]);
}

#[test]
fn read_committed_stops_at_the_oldest_open_transaction() {
    let mut cluster = cluster_without_verification();
    let (leader, follower) = (leader(&cluster), follower(&cluster));
    cluster.produce_value("t", "first");
    produce_transactional(&mut cluster, leader, transactional_batch(1, 0, 0, "one"));
    produce_transactional(&mut cluster, leader, transactional_batch(2, 0, 0, "two"));
    write_marker(&mut cluster, leader, marker(2, true));
    for node in [leader, follower] {
        let data = fetch_read_committed(&mut cluster, node, 0, 0);
        assert_eq!((data.last_stable_offset, data.high_watermark), (1, 4));
        assert_eq!(committed_values(&data), ["first"]);
        assert_eq!((end_offset(&mut cluster, node, 1), end_offset(&mut cluster, node, 0)), (1, 4));
    }
    // A fetch between the last stable offset and the high watermark waits and returns no records, rather than
    // an error.
    let waiting = fetch_read_committed(&mut cluster, follower, 3, 50);
    assert_eq!((waiting.error_code, waiting.records.len()), (ErrorCode::NONE, 0));
    let mut request = fetch_request("t", 1, 5_000);
    request.isolation_level = 1;
    let parked = cluster.start_request(follower, false, FETCH_VERSION, &request);
    let response = {
        let mut parked = Box::pin(parked);
        let early = cluster
            .run(std::future::poll_fn(|task| std::task::Poll::Ready(parked.as_mut().poll(task).is_ready())));
        assert!(!early);
        cluster.advance_ms(100);
        let before_ms = cluster.now_ms();
        assert_eq!(write_marker(&mut cluster, leader, marker(1, true)), ErrorCode::NONE);
        let response = cluster.run(parked).expect("open").expect("a response");
        assert!(cluster.now_ms() - before_ms < 100, "woken by the marker");
        response
    };
    let data = &response.responses[0].partitions[0];
    assert_eq!(
        (data.last_stable_offset, committed_values(data)),
        (5, vec!["one".to_owned(), "two".to_owned()])
    );
}

#[test]
fn open_transaction_survives_leader_failover_before_its_marker() {
    let mut cluster = cluster_without_verification();
    let first = leader(&cluster);
    produce_transactional(&mut cluster, first, transactional_batch(1, 0, 0, "gone"));
    produce_transactional(&mut cluster, first, transactional_batch(2, 0, 0, "kept"));
    write_marker(&mut cluster, first, marker(1, false));
    cluster.kill(first);
    let key = {
        let any = *cluster.nodes.keys().next().expect("a node");
        let image = cluster.node(any).broker.node().image();
        let topic = image.topic("t").expect("the topic exists").id;
        chronik_wire::types::PartitionKey::new(topic, chronik_wire::types::PartitionIndex(0))
    };
    let next_leader = |cluster: &TestCluster| {
        let nodes = cluster.nodes.values();
        let views = nodes.filter_map(|node| Some((node.id, node.host.borrow().view(key).ok()?)));
        views.into_iter().find(|(_, view)| view.is_established_leader).map(|(node, _)| node)
    };
    cluster.wait_for("another leader", |cluster| next_leader(cluster).is_some());
    let second = next_leader(&cluster).expect("a leader");
    assert_eq!(fetch_read_committed(&mut cluster, second, 0, 0).last_stable_offset, 1);
    assert_eq!(write_marker(&mut cluster, second, marker(2, true)), ErrorCode::NONE);
    assert_eq!(
        write_marker(&mut cluster, second, marker(1, false)),
        ErrorCode::NONE,
        "a duplicate marker is a no-op"
    );
    cluster.restart(first);
    assert_eq!(committed_values_at_every_node(&mut cluster), [["kept"], ["kept"], ["kept"]]);
    assert_eq!(fetch_read_committed(&mut cluster, first, 0, 0).high_watermark, 4);
}

#[test]
fn invalid_transactional_batches_and_markers_get_kafka_error_codes() {
    let mut cluster = cluster_without_verification();
    let (leader, follower) = (leader(&cluster), follower(&cluster));
    let without_id = cluster.produce(leader, "t", transactional_batch(1, 0, 0, "v"));
    assert_eq!(without_id.error_code, ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
    let control = BatchBuilder::new().producer(1, 0, 0).end_txn_marker(5, ControlMarker::Commit, 0);
    assert_eq!(produce_transactional(&mut cluster, leader, control).0, ErrorCode::INVALID_RECORD);
    assert_eq!(
        produce_transactional(&mut cluster, leader, transactional_batch(1, 0, 0, "v")),
        (ErrorCode::NONE, 0)
    );
    let plain = cluster.produce(leader, "t", single_record("v").producer(1, 0, 1));
    assert_eq!(plain.error_code, ErrorCode::INVALID_TXN_STATE);
    assert_eq!(
        produce_transactional(&mut cluster, leader, transactional_batch(1, 0, 0, "v")),
        (ErrorCode::NONE, 0),
        "a duplicate batch"
    );
    assert_eq!(
        produce_transactional(&mut cluster, follower, transactional_batch(1, 0, 1, "v")).0,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );

    assert_eq!(write_marker(&mut cluster, follower, marker(1, true)), ErrorCode::NOT_LEADER_OR_FOLLOWER);
    let mut unknown = marker(1, true);
    unknown.topics[0].name = "unknown".to_owned();
    assert_eq!(write_marker(&mut cluster, leader, unknown), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let raised = WritableTxnMarker { producer_epoch: 1, coordinator_epoch: 7, ..marker(1, true) };
    assert_eq!(write_marker(&mut cluster, leader, raised.clone()), ErrorCode::NONE);
    assert_eq!(
        produce_transactional(&mut cluster, leader, transactional_batch(1, 0, 1, "v")).0,
        ErrorCode::INVALID_PRODUCER_EPOCH
    );
    assert_eq!(write_marker(&mut cluster, leader, marker(1, true)), ErrorCode::INVALID_PRODUCER_EPOCH);
    let deposed = WritableTxnMarker { coordinator_epoch: 6, ..raised };
    assert_eq!(write_marker(&mut cluster, leader, deposed), ErrorCode::TRANSACTION_COORDINATOR_FENCED);
}

#[test]
fn transactional_produce_requires_verification_by_the_coordinator() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let leader = leader(&cluster);
    let (code, _) = produce_transactional(&mut cluster, leader, transactional_batch(1, 0, 0, "v"));
    assert_ne!(code, ErrorCode::NONE);
    let counters = &cluster.node(leader).counters;
    assert_eq!(counters.transactions_verified.load(Ordering::Relaxed), 1);
    assert_eq!(cluster.fetch(leader, "t", 0, 0).high_watermark, 0);
    assert_eq!(cluster.produce_value("t", "plain"), 0, "non-transactional records need no verification");
}

#[test]
fn pinned_address_forwards_a_produce_with_its_transactional_id() {
    let mut cluster = cluster_without_verification();
    let (leader, follower) = (leader(&cluster), follower(&cluster));
    let mut request = produce_request("t", 0, transactional_batch(1, 0, 0, "v"), -1, 1_000);
    request.transactional_id = Some("mine".to_owned());
    let pending = cluster.start_request(follower, true, PRODUCE_VERSION, &request);
    let response = cluster.run(pending).expect("open").expect("a response");
    let result = &response.responses[0].partition_responses[0];
    assert_eq!((result.error_code, result.base_offset), (ErrorCode::NONE, 0), "{result:?}");
    assert_eq!(cluster.node(follower).counters.produces_forwarded.load(Ordering::Relaxed), 1);
    assert_eq!(fetch_read_committed(&mut cluster, leader, 0, 0).last_stable_offset, 0);
}

#[test]
fn every_replica_describes_the_producers() {
    let mut cluster = cluster_without_verification();
    let (leader, follower) = (leader(&cluster), follower(&cluster));
    cluster.produce(leader, "t", single_record("v").producer(1, 4, 0));
    produce_transactional(&mut cluster, leader, transactional_batch(2, 0, 0, "v"));
    write_marker(&mut cluster, leader, marker(2, true));
    produce_transactional(&mut cluster, leader, transactional_batch(2, 0, 1, "v"));
    let idempotent = ProducerState {
        producer_id: 1,
        producer_epoch: 4,
        last_sequence: 0,
        last_timestamp: 1_700_000_000_000,
        coordinator_epoch: -1,
        current_txn_start_offset: -1,
    };
    let transactional = ProducerState {
        producer_id: 2,
        producer_epoch: 0,
        last_sequence: 1,
        coordinator_epoch: 1,
        current_txn_start_offset: 3,
        ..idempotent.clone()
    };
    for node in [leader, follower] {
        assert_eq!(
            describe_producers(&mut cluster, node).active_producers,
            [idempotent.clone(), transactional.clone()]
        );
    }
    cluster.isolate(leader);
    let deposed = describe_producers(&mut cluster, leader);
    assert_eq!(
        deposed.error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        "the state of an isolated leader may be stale"
    );
}

#[test]
fn incremental_fetch_reports_a_changed_last_stable_offset() {
    let mut cluster = cluster_without_verification();
    let leader = leader(&cluster);
    produce_transactional(&mut cluster, leader, transactional_batch(1, 0, 0, "v"));
    let session_fetch = |cluster: &mut TestCluster, session_id, session_epoch, offset| {
        let mut request = fetch_request("t", offset, 0);
        (request.isolation_level, request.session_id, request.session_epoch) = (1, session_id, session_epoch);
        if session_epoch > 0 {
            request.topics.clear();
        }
        cluster.call(leader, FETCH_VERSION, &request)
    };
    let session = session_fetch(&mut cluster, 0, 0, 1).session_id;
    assert!(session_fetch(&mut cluster, session, 1, 1).responses.is_empty(), "nothing has changed");
    write_marker(&mut cluster, leader, marker(1, false));
    let update = session_fetch(&mut cluster, session, 2, 1);
    let data = &update.responses[0].partitions[0];
    assert_eq!((data.last_stable_offset, committed_values(data).len()), (2, 0));
    let header = BatchHeader::parse(&data.records.to_bytes()).expect("the marker");
    assert!(header.attributes.is_control());
}
