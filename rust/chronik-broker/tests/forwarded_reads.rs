//! Tests of reads on the pinned address of a node that lacks some of the partitions, or the link to their leader.

use chronik_broker::Connection;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic};
use chronik_wire::messages::describe_producers::TopicRequest;
use chronik_wire::messages::fetch::{FetchPartition, FetchResponse};
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_wire::messages::offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use chronik_wire::messages::*;
use chronik_wire::types::NodeId;

use crate::harness::client::{
    FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, record_values, single_record,
};
use crate::harness::{Options, TestCluster, new_connection};

const PINNED: NodeId = NodeId(1);
const OK: ErrorCode = ErrorCode::NONE;

/// Starts three nodes and creates topic `t`, whose partition n has its only replica on node n + 1.
fn start_cluster() -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    let assign = |index| CreatableReplicaAssignment { partition_index: index, broker_ids: vec![index + 1] };
    let topic = CreatableTopic {
        name: "t".to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..3).map(assign).collect(),
        configs: Vec::new(),
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, validate_only: false };
    assert_eq!(cluster.call(PINNED, 7, &request).topics[0].error_code, OK);
    cluster
}

fn produce(cluster: &mut TestCluster, partition: i32, value: &str) {
    let request = produce_request("t", partition, single_record(value), -1, 1_000);
    let response = cluster.call(NodeId(partition + 1), PRODUCE_VERSION, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, OK);
}

fn fetch_all(offsets: [i64; 3], wait_ms: i32) -> FetchRequest {
    let mut request = fetch_request("t", 0, wait_ms);
    let first = request.topics[0].partitions[0].clone();
    let partition = |(partition, fetch_offset)| FetchPartition { partition, fetch_offset, ..first.clone() };
    request.topics[0].partitions = (0..).zip(offsets).map(partition).collect();
    request
}

/// Returns a future for the error and the joined values of each partition in the response.
fn start_fetch(
    cluster: &TestCluster,
    connection: &Connection,
    request: &FetchRequest,
) -> impl Future<Output = Vec<(ErrorCode, String)>> + use<> {
    let pending = cluster.start_request_on(connection, PINNED, FETCH_VERSION, request);
    async move { results(&pending.await.expect("stays open").expect("responds")) }
}

fn results(response: &FetchResponse) -> Vec<(ErrorCode, String)> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|data| (data.error_code, record_values(data).concat())).collect()
}

fn fetch(cluster: &mut TestCluster, request: &FetchRequest) -> Vec<(ErrorCode, String)> {
    let pending = start_fetch(cluster, &new_connection(true), request);
    cluster.run(pending)
}

fn served(values: [&str; 3]) -> Vec<(ErrorCode, String)> {
    values.map(|value| (OK, value.to_owned())).to_vec()
}

#[test]
fn a_fetch_returns_all_partitions_and_counts_the_forwarded_ones() {
    let mut cluster = start_cluster();
    (0..).zip(["a", "b", "c"]).for_each(|(partition, value)| produce(&mut cluster, partition, value));
    assert_eq!(fetch(&mut cluster, &fetch_all([0; 3], 0)), served(["a", "b", "c"]));
    let counters = cluster.node(PINNED).counter_values();
    assert_eq!((counters["fetches_served_as_leader"], counters["fetches_forwarded"]), (1, 2));
    assert_eq!(cluster.node(NodeId(2)).fetches_served_as_leader(), 0);

    assert_eq!(fetch(&mut cluster, &fetch_all([0, 2, 1], 0))[1].0, ErrorCode::OFFSET_OUT_OF_RANGE);
    let unpinned = results(&cluster.call(PINNED, FETCH_VERSION, &fetch_all([0; 3], 0)));
    assert_eq!(unpinned[1].0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn local_and_forwarded_partitions_share_the_size_limit_and_take_turns_in_a_session() {
    let mut cluster = start_cluster();
    for (partition, value) in (0..).zip(["a", "b", "c"]) {
        (0..3).for_each(|_| produce(&mut cluster, partition, value));
    }
    let batch_bytes = single_record("a").build().expect("a batch").len() as i32;
    let four_batches = FetchRequest { max_bytes: 4 * batch_bytes, ..fetch_all([0; 3], 0) };
    assert_eq!(fetch(&mut cluster, &four_batches), served(["aaa", "b", ""]));

    let connection = new_connection(true);
    let mut request = FetchRequest { max_bytes: 1, session_epoch: 0, ..fetch_all([0; 3], 0) };
    for (session_epoch, expected) in (1..).zip(["a", "b", "c", "a"]) {
        let pending = cluster.start_request_on(&connection, PINNED, FETCH_VERSION, &request);
        let response = cluster.run(pending).expect("stays open").expect("responds");
        assert_eq!(results(&response).into_iter().map(|(_, values)| values).collect::<String>(), expected);
        request =
            FetchRequest { session_id: response.session_id, session_epoch, topics: Vec::new(), ..request };
    }
}

#[test]
fn a_straggler_does_not_let_local_records_displace_a_large_forwarded_batch() {
    let mut cluster = start_cluster();
    produce(&mut cluster, 0, "a");
    produce(&mut cluster, 1, &"b".repeat(1_000));
    cluster.hold_link(PINNED, NodeId(3));
    let mut request = fetch_all([0; 3], 0);
    request.topics[0].partitions.swap(0, 1);
    request.topics[0].partitions[0].partition_max_bytes = 500;
    assert_eq!(fetch(&mut cluster, &request)[..2], [(OK, "b".repeat(1_000)), (OK, "a".to_owned())]);
}

#[test]
fn a_long_poll_ends_when_local_and_forwarded_records_together_reach_min_bytes() {
    let mut cluster = start_cluster();
    let batch_bytes = single_record("a").build().expect("a batch").len() as i32;
    let request = FetchRequest { min_bytes: 3 * batch_bytes, ..fetch_all([0; 3], 20_000) };
    let mut pending = Box::pin(start_fetch(&cluster, &new_connection(true), &request));
    // This outlasts the first long poll at the other nodes.
    assert!(cluster.run_for_ms(6_000, pending.as_mut()).is_none());
    for (partition, value) in [(1, "b"), (0, "a")] {
        produce(&mut cluster, partition, value);
        assert!(cluster.run_for_ms(100, pending.as_mut()).is_none());
    }
    produce(&mut cluster, 1, "b");
    assert_eq!(cluster.run_for_ms(100, pending.as_mut()), Some(served(["a", "bb", ""])));
}

#[test]
fn a_busy_local_partition_leaves_no_long_polls_behind_at_other_nodes() {
    let (mut cluster, connection) = (start_cluster(), new_connection(true));
    for offset in 0..10 {
        let mut pending = Box::pin(start_fetch(&cluster, &connection, &fetch_all([offset, 0, 0], 5_000)));
        assert!(cluster.run_for_ms(20, pending.as_mut()).is_none());
        produce(&mut cluster, 0, "a");
        assert_eq!(cluster.run(pending), served(["a", "", ""]));
    }
    assert_eq!(cluster.node(NodeId(2)).counter_values()["fetches_parked"], 1);
}

#[test]
fn a_forwarded_record_ends_the_wait_for_a_node_that_does_not_respond() {
    let mut cluster = start_cluster();
    cluster.hold_link(PINNED, NodeId(3));
    let mut pending = Box::pin(start_fetch(&cluster, &new_connection(true), &fetch_all([0; 3], 0)));
    assert!(cluster.run_for_ms(1_200, pending.as_mut()).is_none());
    produce(&mut cluster, 1, "b");
    let results = cluster.run_for_ms(20, pending.as_mut()).expect("the record ends the wait");
    assert_eq!(results[1..], [(OK, "b".to_owned()), (ErrorCode::NOT_LEADER_OR_FOLLOWER, String::new())]);
    assert!(cluster.node(NodeId(2)).fetches_served_as_leader() <= 3, "no tight loop of polls");
}

#[test]
fn a_node_that_does_not_respond_fails_only_its_partitions() {
    let mut cluster = start_cluster();
    produce(&mut cluster, 0, "a");
    produce(&mut cluster, 2, "c");
    cluster.freeze(NodeId(2));
    let mut expected = served(["a", "", "c"]);
    expected[1].0 = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    assert_eq!(fetch(&mut cluster, &fetch_all([0; 3], 0)), expected);

    let mut pending = Box::pin(start_fetch(&cluster, &new_connection(true), &fetch_all([1, 0, 1], 500)));
    assert!(cluster.run_for_ms(100, pending.as_mut()).is_none(), "the client must not retry in a tight loop");
    assert_eq!(cluster.run(pending)[1].0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn offsets_epochs_and_producers_are_looked_up_at_the_nodes_that_have_them() {
    let mut cluster = start_cluster();
    [1, 2, 2].into_iter().for_each(|partition| produce(&mut cluster, partition, "v"));
    let name = "t".to_owned();

    let latest =
        |partition_index| ListOffsetsPartition { partition_index, timestamp: -1, ..Default::default() };
    let topics = vec![ListOffsetsTopic { name: name.clone(), partitions: (0..3).map(latest).collect() }];
    let request = ListOffsetsRequest { topics, ..Default::default() };
    let list = |cluster: &mut TestCluster| {
        let response = cluster.run(cluster.start_request(PINNED, true, 7, &request)).unwrap().unwrap();
        assert_eq!(response.topics.len(), 1);
        Vec::from_iter(response.topics[0].partitions.iter().map(|found| (found.error_code, found.offset)))
    };
    assert_eq!(list(&mut cluster), [(OK, 0), (OK, 1), (OK, 2)]);

    let epoch = OffsetForLeaderPartition { partition: 2, leader_epoch: 1, ..Default::default() };
    let topics = vec![OffsetForLeaderTopic { topic: name.clone(), partitions: vec![epoch] }];
    let pending =
        cluster.start_request(PINNED, true, 4, &OffsetForLeaderEpochRequest { topics, ..Default::default() });
    assert_eq!(cluster.run(pending).unwrap().unwrap().topics[0].partitions[0].end_offset, 2);

    let topics = vec![TopicRequest { name, partition_indexes: vec![1] }];
    let pending = cluster.start_request(PINNED, true, 0, &DescribeProducersRequest { topics });
    assert_eq!(cluster.run(pending).unwrap().unwrap().topics[0].partitions[0].error_code, OK);

    cluster.kill(NodeId(2));
    assert_eq!(list(&mut cluster), [(OK, 0), (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1), (OK, 2)]);
}

/// Creates topic `t` with three replicas and the record "a" in each partition. Returns a partition that node 2 leads.
fn start_replicated_cluster(consistency: &str) -> (TestCluster, usize) {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 3, &[("chronik.read.consistency", consistency)]);
    (0..3).for_each(|partition| produce_at_leader(&mut cluster, partition, "a"));
    cluster.advance_ms(20);
    let led = (0..3).position(|index| cluster.leader(cluster.partition_key("t", index)) == Some(NodeId(2)));
    (cluster, led.expect("each node leads a partition"))
}

fn produce_at_leader(cluster: &mut TestCluster, partition: usize, value: &str) {
    let leader = cluster.leader(cluster.partition_key("t", partition as i32)).expect("a leader");
    let request = produce_request("t", partition as i32, single_record(value), -1, 1_000);
    let response = cluster.call(leader, PRODUCE_VERSION, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, OK);
}

fn end_offset(cluster: &mut TestCluster, partition: usize) -> (ErrorCode, i64) {
    let latest =
        ListOffsetsPartition { partition_index: partition as i32, timestamp: -1, ..Default::default() };
    let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions: vec![latest] }];
    let pending =
        cluster.start_request(PINNED, true, 7, &ListOffsetsRequest { topics, ..Default::default() });
    let found = &cluster.run(pending).expect("stays open").expect("responds").topics[0].partitions[0];
    (found.error_code, found.offset)
}

fn forwarded_count(cluster: &TestCluster) -> u64 {
    cluster.node(PINNED).counter_values()["fetches_forwarded"]
}

#[test]
fn a_hosted_partition_is_read_through_a_detour_until_its_link_is_restored() {
    for cuts in [&[(1, 2), (2, 1)][..], &[(2, 1)], &[(1, 2)]] {
        let (mut cluster, partition) = start_replicated_cluster("linearizable");
        cuts.iter().for_each(|(from, to)| cluster.cut_link(NodeId(*from), NodeId(*to)));
        produce_at_leader(&mut cluster, partition, "b");
        cluster.advance_ms(3_500);
        assert_eq!(end_offset(&mut cluster, partition), (OK, 2), "{cuts:?}");
        assert_eq!(fetch(&mut cluster, &fetch_all([0; 3], 0))[partition], (OK, "ab".to_owned()));
        assert!(forwarded_count(&cluster) > 0, "{cuts:?}");

        // The local replica catches up while a forwarded long poll waits.
        let mut offsets = [1; 3];
        offsets[partition] = 2;
        let mut pending = Box::pin(start_fetch(&cluster, &new_connection(true), &fetch_all(offsets, 4_000)));
        assert!(cluster.run_for_ms(100, pending.as_mut()).is_none());
        cluster.heal_links();
        assert!(cluster.run_for_ms(1_000, pending.as_mut()).is_none());
        produce_at_leader(&mut cluster, partition, "c");
        assert_eq!(cluster.run(pending)[partition], (OK, "c".to_owned()));

        let forwarded = forwarded_count(&cluster);
        assert_eq!(fetch(&mut cluster, &fetch_all([0; 3], 0))[partition], (OK, "abc".to_owned()));
        assert_eq!(forwarded_count(&cluster), forwarded);
    }
}

#[test]
fn a_quiet_partition_of_a_session_takes_the_detour() {
    let ((mut cluster, partition), connection) =
        (start_replicated_cluster("linearizable"), new_connection(true));
    let request = FetchRequest { session_epoch: 0, ..fetch_all([1; 3], 0) };
    let pending = cluster.start_request_on(&connection, PINNED, FETCH_VERSION, &request);
    let session_id = cluster.run(pending).unwrap().unwrap().session_id;
    cluster.cut_link(NodeId(2), PINNED);
    produce_at_leader(&mut cluster, partition, "b");
    cluster.advance_ms(3_500);
    let request = FetchRequest { session_id, session_epoch: 1, topics: Vec::new(), ..request };
    assert_eq!(cluster.run(start_fetch(&cluster, &connection, &request)), [(OK, "b".to_owned())]);
}

#[test]
fn a_follower_whose_link_is_briefly_silent_serves_the_read_itself() {
    let (mut cluster, partition) = start_replicated_cluster("linearizable");
    cluster.hold_link(NodeId(2), PINNED);
    produce_at_leader(&mut cluster, partition, "b");
    cluster.advance_ms(cluster.node(PINNED).broker.node().config.gate_cap_ms / 2);
    let mut pending = Box::pin(start_fetch(&cluster, &new_connection(true), &fetch_all([1; 3], 1_000)));
    assert!(cluster.run_for_ms(50, pending.as_mut()).is_none());
    cluster.release_link(NodeId(2), PINNED);
    assert_eq!(cluster.run(pending)[partition], (OK, "b".to_owned()));
    assert_eq!(forwarded_count(&cluster), 0);
}

#[test]
fn with_local_consistency_only_offset_lookups_take_the_detour() {
    let (mut cluster, partition) = start_replicated_cluster("local");
    cluster.cut_link(NodeId(2), PINNED);
    produce_at_leader(&mut cluster, partition, "b");
    cluster.advance_ms(3_500);
    assert_eq!(end_offset(&mut cluster, partition), (OK, 2));
    assert_eq!(fetch(&mut cluster, &fetch_all([0; 3], 0)), served(["a"; 3]));
}
