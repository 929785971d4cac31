//! Tests that a request which arrives after its sender has given up changes nothing (see `state/fences`). Node 1 leads
//! the log in question, and the request comes from node 2.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::rc::Rc;

use chronik_broker::{CloseReason, Connection, NodeMessage, PeerMessage};
use chronik_coordinator::registry::{Command, Mode};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_share_group_offsets::*;
use chronik_wire::messages::delete_records::*;
use chronik_wire::messages::find_coordinator::{GROUP, TRANSACTION};
use chronik_wire::messages::offset_commit::*;
use chronik_wire::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use chronik_wire::messages::read_share_group_state_summary as summary;
use chronik_wire::messages::{
    AddOffsetsToTxnRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DeleteTopicsRequest,
    EndTxnRequest,
};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::{PRODUCE_VERSION, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster};
use crate::transaction_coordinators::{Producer, TRANSACTIONAL_ID, txn_offset_commit_request};

pub(crate) const ONE: NodeId = NodeId(1);
pub(crate) const TWO: NodeId = NodeId(2);
pub(crate) const THREE: NodeId = NodeId(3);
const OFFSETS: &str = "__consumer_offsets";
const TRANSACTIONS: &str = "__transaction_state";
const LOADING: ErrorCode = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
const COMMIT_VERSION: i16 = 8;

fn start_with(start: fn(i32, &Options) -> TestCluster) -> TestCluster {
    let topics = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"];
    let config = topics.map(|topic| (format!("{topic}.num.partitions"), "1".to_owned())).into();
    let mut cluster = start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    cluster.find_coordinator(GROUP, "g");
    cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID);
    for topic in ["t", OFFSETS, TRANSACTIONS] {
        lead(&mut cluster, topic, ONE);
    }
    cluster
}

fn start() -> TestCluster {
    start_with(TestCluster::start)
}

pub(crate) fn lead(cluster: &mut TestCluster, topic: &str, node: NodeId) {
    let key = if topic == "__meta" { PartitionKey::META } else { cluster.partition_key(topic, 0) };
    cluster.wait_for("the transfer", |cluster| {
        let Some(leader) = cluster.leader(key) else { return false };
        if leader != node {
            let _ = cluster.node(leader).host.borrow_mut().transfer_leader(key, node);
        }
        leader == node
    });
    cluster.advance_ms(100);
}

/// Runs `request` until node 2 has sent its call to node 1, and takes that call off the link.
pub(crate) fn detain_call<T>(
    cluster: &mut TestCluster,
    request: Pin<&mut impl Future<Output = T>>,
) -> VecDeque<PeerMessage> {
    use NodeMessage::{ControllerCall, ForwardRequest, RegistryWrite};
    // The call would be rejected anyway if its fence were stale from the start.
    cluster.advance_ms(100);
    cluster.hold_link(TWO, ONE);
    assert!(cluster.run_for_ms(30, request).is_none());
    let call = cluster.take_held_messages(TWO, ONE, |message| {
        matches!(
            message,
            PeerMessage::Node(ForwardRequest { .. } | ControllerCall { .. } | RegistryWrite { .. })
        )
    });
    assert_eq!(call.len(), 1);
    cluster.release_link(TWO, ONE);
    call
}

/// Sends a request to the pinned address of node 2 and gives it up. Returns the call that it has caused.
fn abandon<R: Request>(cluster: &mut TestCluster, version: i16, request: &R) -> VecDeque<PeerMessage> {
    let request = pin!(cluster.start_request(TWO, true, version, request));
    detain_call(cluster, request)
}

fn arrive(cluster: &mut TestCluster, call: VecDeque<PeerMessage>) {
    cluster.deliver(TWO, ONE, call);
    cluster.advance_ms(500);
}

fn call_pinned<R: Request>(
    cluster: &mut TestCluster,
    node: NodeId,
    version: i16,
    request: &R,
) -> R::Response {
    let pending = cluster.start_request(node, true, version, request);
    cluster.run(pending).expect("the connection stays open").expect("a response")
}

fn commit_request(committed_offset: i64) -> OffsetCommitRequest {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".to_owned(), partitions, ..Default::default() }];
    OffsetCommitRequest { group_id: "g".to_owned(), topics, ..Default::default() }
}

fn commit(cluster: &mut TestCluster, node: NodeId, offset: i64) {
    let response = call_pinned(cluster, node, COMMIT_VERSION, &commit_request(offset));
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

fn committed(cluster: &mut TestCluster) -> i64 {
    let groups =
        vec![OffsetFetchRequestGroup { group_id: "g".to_owned(), topics: None, ..Default::default() }];
    let response = call_pinned(cluster, THREE, 8, &OffsetFetchRequest { groups, ..Default::default() });
    response.groups[0].topics[0].partitions[0].committed_offset
}

/// Returns a connection to a pinned address that is newer than all others.
fn open_connection(cluster: &mut TestCluster, node: NodeId) -> Connection {
    cluster.advance_ms(100);
    let connection = Connection::new(cluster.now_ms(), ([127, 0, 0, 1], 2).into(), true);
    cluster.node(node).broker.on_connection_accepted(&connection);
    cluster.node(node).broker.on_connection_drained(&connection, &|| true);
    connection
}

/// Returns a connection to a pinned address that its client has just closed.
fn closed_connection(cluster: &mut TestCluster, node: NodeId) -> Connection {
    let connection = open_connection(cluster, node);
    connection.on_disconnect();
    connection
}

/// Sends a request on a connection that its node takes for open.
fn call_on<R: Request>(
    cluster: &mut TestCluster,
    (node, connection): &(NodeId, Connection),
    version: i16,
    request: &R,
) -> Result<R::Response, CloseReason> {
    cluster.advance_ms(100);
    cluster.node(*node).broker.on_connection_drained(connection, &|| true);
    let pending = cluster.start_request_on(connection, *node, version, request);
    Ok(cluster.run(pending)?.expect("a response"))
}

fn commit_transaction_request(producer: &Producer) -> EndTxnRequest {
    let transactional_id = TRANSACTIONAL_ID.to_owned();
    EndTxnRequest {
        transactional_id,
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed: true,
    }
}

fn open_transaction(cluster: &mut TestCluster, producer: &mut Producer) {
    assert_eq!(cluster.add_partitions(producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(producer, 0, "v"), ErrorCode::NONE);
}

/// Lets a call of the first transaction arrive during the second one, which the producer then aborts.
fn assert_next_transaction_aborts(
    cluster: &mut TestCluster,
    mut producer: Producer,
    call: VecDeque<PeerMessage>,
) {
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
    open_transaction(cluster, &mut producer);
    arrive(cluster, call);
    assert_eq!(cluster.end_transaction(&producer, false), ErrorCode::NONE);
    assert_eq!(cluster.stable_state_at_every_node(0), [(4, 1); 3]);
}

#[test]
fn a_late_marker_does_not_end_the_next_transaction() {
    let mut cluster = start();
    lead(&mut cluster, TRANSACTIONS, TWO);
    let mut producer = cluster.init_producer();
    open_transaction(&mut cluster, &mut producer);
    let marker = abandon(&mut cluster, 3, &commit_transaction_request(&producer));
    assert_next_transaction_aborts(&mut cluster, producer, marker);
}

#[test]
fn a_transaction_and_its_late_marker_survive_the_raise_of_the_level() {
    let mut cluster = start_with(TestCluster::start_at_previous_level);
    lead(&mut cluster, TRANSACTIONS, TWO);
    let mut producer = cluster.init_producer();
    open_transaction(&mut cluster, &mut producer);
    let marker = abandon(&mut cluster, 3, &commit_transaction_request(&producer));
    cluster.raise_level_to_latest(ONE).unwrap();
    assert_next_transaction_aborts(&mut cluster, producer, marker);
}

#[test]
fn a_late_end_txn_does_not_end_the_next_transaction() {
    let mut cluster = start();
    let mut producer = cluster.init_producer();
    open_transaction(&mut cluster, &mut producer);
    let end = abandon(&mut cluster, 3, &commit_transaction_request(&producer));
    assert_next_transaction_aborts(&mut cluster, producer, end);
}

#[test]
fn an_end_txn_that_is_delayed_before_its_node_does_not_end_the_next_transaction() {
    for (old_node, new_node, moves) in
        [(ONE, ONE, false), (TWO, TWO, false), (TWO, THREE, false), (ONE, THREE, true)]
    {
        let mut cluster = start();
        let mut producer = cluster.init_producer();
        let end = commit_transaction_request(&producer);
        let old = (old_node, open_connection(&mut cluster, old_node));
        open_transaction(&mut cluster, &mut producer);
        if moves {
            lead(&mut cluster, TRANSACTIONS, THREE);
        }
        let new = (new_node, open_connection(&mut cluster, new_node));
        assert_eq!(call_on(&mut cluster, &new, 3, &end).unwrap().error_code, ErrorCode::NONE);
        lead(&mut cluster, TRANSACTIONS, ONE);
        open_transaction(&mut cluster, &mut producer);
        let late = call_on(&mut cluster, &old, 3, &end).map(|response| response.error_code);
        assert_eq!(late, if moves { Ok(LOADING) } else { Err(CloseReason::Superseded) });
        assert_eq!(cluster.end_transaction(&producer, false), ErrorCode::NONE);
        assert!(cluster.stable_state_at_every_node(0).iter().all(|(_, aborted)| *aborted == 1));
    }
}

#[test]
fn a_members_newer_connection_closes_the_older_one() {
    for node in [ONE, TWO] {
        let mut cluster = start();
        let [old, new] = [(); 2].map(|()| (node, open_connection(&mut cluster, node)));
        let join = ConsumerGroupHeartbeatRequest {
            group_id: "g".to_owned(),
            member_id: "m".to_owned(),
            rebalance_timeout_ms: 10_000,
            subscribed_topic_names: Some(vec!["t".to_owned()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        let epoch = call_on(&mut cluster, &old, 1, &join).unwrap().member_epoch;
        let commit = |offset| OffsetCommitRequest {
            member_id: "m".to_owned(),
            generation_id_or_member_epoch: epoch,
            ..commit_request(offset)
        };
        call_on(&mut cluster, &new, 9, &commit(100)).unwrap();
        assert_eq!(call_on(&mut cluster, &old, 9, &commit(3)), Err(CloseReason::Superseded));
        // The next coordinator cannot rule out a newer connection, which matters only for a commit.
        lead(&mut cluster, OFFSETS, THREE);
        let heartbeat = ConsumerGroupHeartbeatRequest { member_epoch: epoch, ..join.clone() };
        assert_eq!(call_on(&mut cluster, &new, 1, &heartbeat).unwrap().error_code, ErrorCode::NONE);
        let code_of = |response: OffsetCommitResponse| response.topics[0].partitions[0].error_code;
        let pipelined = [3, 4].map(|offset| cluster.start_request_on(&new.1, node, 9, &commit(offset)));
        let codes =
            cluster.run_all(pipelined.into()).into_iter().map(|response| code_of(response.unwrap().unwrap()));
        assert_eq!((Vec::from_iter(codes), committed(&mut cluster)), (vec![LOADING; 2], 100));
        // The connection is still open after those responses.
        assert_eq!(call_on(&mut cluster, &new, 9, &commit(101)).map(code_of), Ok(ErrorCode::NONE));
    }
}

#[test]
fn a_connection_that_is_older_than_the_first_coordinator_stays_open() {
    let mut cluster = start();
    let old = (TWO, open_connection(&mut cluster, TWO));
    lead(&mut cluster, TRANSACTIONS, THREE);
    let request = chronik_wire::messages::InitProducerIdRequest {
        transactional_id: Some(TRANSACTIONAL_ID.to_owned()),
        transaction_timeout_ms: 10_000,
        ..Default::default()
    };
    assert_eq!(call_on(&mut cluster, &old, 4, &request).unwrap().error_code, ErrorCode::NONE);
}

#[test]
fn late_offsets_of_an_aborted_transaction_do_not_join_the_next_one() {
    let mut cluster = start();
    commit(&mut cluster, ONE, 1_000);
    let producer = cluster.init_producer();
    let add = AddOffsetsToTxnRequest {
        transactional_id: TRANSACTIONAL_ID.to_owned(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        group_id: "g".to_owned(),
    };
    assert_eq!(cluster.call(ONE, 3, &add).error_code, ErrorCode::NONE);
    let offsets = abandon(&mut cluster, 3, &txn_offset_commit_request(&producer, "g"));
    assert_eq!(cluster.end_transaction(&producer, false), ErrorCode::NONE);
    assert_eq!(cluster.call(ONE, 3, &add).error_code, ErrorCode::NONE);
    arrive(&mut cluster, offsets);
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
    assert_eq!(committed(&mut cluster), 1_000);
}

#[test]
fn a_marker_follows_a_failover_immediately() {
    let mut cluster = start();
    lead(&mut cluster, "t", TWO);
    let mut producer = cluster.init_producer();
    open_transaction(&mut cluster, &mut producer);
    cluster.isolate(TWO);
    let started_ms = cluster.now_ms();
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
    assert!(cluster.now_ms() - started_ms <= 500, "{} ms", cluster.now_ms() - started_ms);
}

#[test]
fn a_late_commit_does_not_replace_a_later_one_of_its_connection() {
    let mut cluster = start();
    let late = abandon(&mut cluster, COMMIT_VERSION, &commit_request(1));
    commit(&mut cluster, TWO, 2);
    arrive(&mut cluster, late);
    assert_eq!(committed(&mut cluster), 2);
}

#[test]
fn a_late_commit_does_not_replace_one_that_took_another_route() {
    let mut cluster = start();
    let late = abandon(&mut cluster, COMMIT_VERSION, &commit_request(1));
    commit(&mut cluster, ONE, 2);
    // Node 3 has to renew its fence for this one.
    commit(&mut cluster, THREE, 3);
    arrive(&mut cluster, late);
    assert_eq!(committed(&mut cluster), 3);
}

#[test]
fn a_late_commit_does_not_replace_one_that_another_leader_stored() {
    let mut cluster = start();
    let late = abandon(&mut cluster, COMMIT_VERSION, &commit_request(1));
    lead(&mut cluster, OFFSETS, THREE);
    commit(&mut cluster, THREE, 2);
    lead(&mut cluster, OFFSETS, ONE);
    arrive(&mut cluster, late);
    assert_eq!(committed(&mut cluster), 2);
}

#[test]
fn commits_and_the_deletion_of_their_group_fence_each_other() {
    let (mut cluster, delete) = (start(), DeleteGroupsRequest { groups_names: vec!["g".to_owned()] });
    let late = abandon(&mut cluster, 2, &delete);
    commit(&mut cluster, THREE, 2);
    arrive(&mut cluster, late);
    assert_eq!(committed(&mut cluster), 2);

    let late = abandon(&mut cluster, COMMIT_VERSION, &commit_request(3));
    assert_eq!(cluster.call(ONE, 2, &delete).results[0].error_code, ErrorCode::NONE);
    arrive(&mut cluster, late);
    assert_eq!(cluster.call(ONE, 2, &delete).results[0].error_code, ErrorCode::GROUP_ID_NOT_FOUND);
}

#[test]
fn a_late_commit_does_not_replace_the_offset_of_a_transaction() {
    let mut cluster = start();
    let producer = cluster.init_producer();
    let late = abandon(&mut cluster, COMMIT_VERSION, &commit_request(0));
    let offsets = txn_offset_commit_request(&producer, "g");
    cluster.call(ONE, 5, &offsets);
    assert_eq!(cluster.call(ONE, 5, &commit_transaction_request(&producer)).error_code, ErrorCode::NONE);
    arrive(&mut cluster, late);
    assert_eq!(committed(&mut cluster), offsets.topics[0].partitions[0].committed_offset);
}

#[test]
fn a_lost_commit_is_sent_again_but_not_to_the_next_coordinator() {
    for (moves, code, offset) in
        [(false, ErrorCode::NONE, 1), (true, ErrorCode::COORDINATOR_NOT_AVAILABLE, 2)]
    {
        let mut cluster = start();
        commit(&mut cluster, ONE, 2);
        let mut lost = pin!(cluster.start_request(TWO, true, COMMIT_VERSION, &commit_request(1)));
        detain_call(&mut cluster, lost.as_mut());
        if moves {
            lead(&mut cluster, OFFSETS, TWO);
        }
        let response = cluster.run_for_ms(if moves { 0 } else { 1_000 }, lost).unwrap().unwrap().unwrap();
        assert_eq!((response.topics[0].partitions[0].error_code, committed(&mut cluster)), (code, offset));
    }
}

#[test]
fn a_commit_of_a_closed_connection_runs_unless_a_later_one_has() {
    let mut cluster = start();
    for node in [ONE, TWO] {
        let closed = closed_connection(&mut cluster, node);
        let [first, second] = [1, 2]
            .map(|offset| cluster.start_request_on(&closed, node, COMMIT_VERSION, &commit_request(offset)));
        cluster.run(first).unwrap();
        assert_eq!(committed(&mut cluster), 1);
        commit(&mut cluster, node, 100);
        // The transport may not have read the close yet, but the kernel has it.
        cluster.advance_ms(100);
        cluster.node(node).broker.on_connection_drained(&closed, &|| false);
        cluster.run(second).unwrap();
        assert_eq!(committed(&mut cluster), 100);
    }
}

#[test]
fn a_commit_of_a_closed_connection_follows_the_detour_before_the_next_request_does() {
    let mut cluster = start();
    commit(&mut cluster, ONE, 1);
    let closed = closed_connection(&mut cluster, TWO);
    cluster.hold_link(TWO, ONE);
    cluster.hold_link(ONE, TWO);
    let last = cluster.start_request_on(&closed, TWO, COMMIT_VERSION, &commit_request(2));
    cluster.run(last).unwrap();
    assert_eq!(committed(&mut cluster), 2);
}

#[test]
fn a_commit_whose_response_is_lost_does_not_run_again_on_the_detour() {
    let mut cluster = start();
    commit(&mut cluster, ONE, 1);
    cluster.advance_ms(100);
    cluster.hold_link(ONE, TWO);
    let mut pending = pin!(cluster.start_request(TWO, true, COMMIT_VERSION, &commit_request(2)));
    assert!(cluster.run_for_ms(30, pending.as_mut()).is_none());
    cluster.hold_link(TWO, ONE);
    assert_eq!(committed(&mut cluster), 2);
    commit(&mut cluster, ONE, 3);
    let response = cluster.run(pending).unwrap().unwrap();
    assert_eq!(committed(&mut cluster), 3);
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

#[test]
fn the_commits_of_a_pinned_connection_overlap_and_keep_their_order() {
    let mut cluster = start();
    cluster.round_trip_ms = 20;
    let (connection, started_ms) = (crate::harness::new_connection(true), cluster.now_ms());
    let send = |offset| cluster.start_request_on(&connection, TWO, COMMIT_VERSION, &commit_request(offset));
    for response in cluster.run_all((1..=30).map(send).collect()) {
        assert_eq!(response.unwrap().unwrap().topics[0].partitions[0].error_code, ErrorCode::NONE);
    }
    assert!(cluster.now_ms() - started_ms <= 5 * cluster.round_trip_ms);
    assert_eq!(committed(&mut cluster), 30);
}

#[test]
fn a_late_batch_is_not_appended_after_a_later_one() {
    let mut cluster = start();
    let request = |value| produce_request("t", 0, single_record(value), -1, 1_000);
    let late = abandon(&mut cluster, PRODUCE_VERSION, &request("old"));
    call_pinned(&mut cluster, TWO, PRODUCE_VERSION, &request("new"));
    arrive(&mut cluster, late);
    assert_eq!(record_values(&cluster.fetch(ONE, "t", 0, 0)), ["new"]);
}

#[test]
fn an_overtaken_batch_is_still_rejected_after_its_sender_has_restarted() {
    let mut cluster = start();
    let request = |value| produce_request("t", 0, single_record(value), -1, 1_000);
    let late = abandon(&mut cluster, PRODUCE_VERSION, &request("old"));
    call_pinned(&mut cluster, TWO, PRODUCE_VERSION, &request("before"));
    cluster.kill(TWO);
    cluster.restart(TWO);
    cluster.advance_ms(2_000);
    call_pinned(&mut cluster, TWO, PRODUCE_VERSION, &request("after"));
    arrive(&mut cluster, late);
    assert_eq!(record_values(&cluster.fetch(ONE, "t", 0, 0)), ["before", "after"]);
}

#[test]
fn a_producers_second_batch_does_not_replace_its_lost_first_one() {
    let (mut cluster, connection) = (start(), crate::harness::new_connection(true));
    let requests =
        [0, 1].map(|n| produce_request("t", 0, single_record(&n.to_string()).producer(7, 0, n), -1, 500));
    let [mut first, second] = requests
        .each_ref()
        .map(|request| Box::pin(cluster.start_request_on(&connection, TWO, PRODUCE_VERSION, request)));
    detain_call(&mut cluster, first.as_mut());
    cluster.run_all(vec![first, second]);
    for retry in &requests {
        call_pinned(&mut cluster, TWO, PRODUCE_VERSION, retry);
    }
    assert_eq!(record_values(&cluster.fetch(ONE, "t", 0, 0)), ["0", "1"]);
}

#[test]
fn a_batch_that_is_lost_with_its_link_fails_long_before_its_timeout() {
    let mut cluster = start();
    cluster.cut_link(ONE, TWO);
    cluster.cut_link(TWO, ONE);
    let request = produce_request("t", 0, single_record("a"), -1, 30_000);
    let pending = pin!(cluster.start_request(TWO, true, PRODUCE_VERSION, &request));
    let response = cluster.run_for_ms(8_000, pending).expect("a result within 8 s");
    let response = response.expect("the connection stays open").expect("a response");
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::REQUEST_TIMED_OUT);
}

#[test]
fn a_batch_takes_the_detour_around_a_cut_link() {
    let mut cluster = start();
    cluster.cut_link(ONE, TWO);
    cluster.cut_link(TWO, ONE);
    cluster.advance_ms(2_000);
    call_pinned(&mut cluster, TWO, PRODUCE_VERSION, &produce_request("t", 0, single_record("a"), -1, 1_000));
    assert_eq!(record_values(&cluster.fetch(ONE, "t", 0, 0)), ["a"]);
}

#[test]
fn a_relay_passes_a_repeated_batch_on_once() {
    let mut cluster = start();
    cluster.cut_link(ONE, TWO);
    cluster.cut_link(TWO, ONE);
    cluster.advance_ms(2_000);
    cluster.hold_link(TWO, THREE);
    let value = "x".repeat(1_000);
    let request = produce_request("t", 0, single_record(&value), -1, 1_000);
    assert!(
        cluster.run_for_ms(30, pin!(cluster.start_request(TWO, true, PRODUCE_VERSION, &request))).is_none()
    );
    let is_batch = |message: &PeerMessage| message.encode().concat().len() > value.len();
    let call = cluster.take_held_messages(TWO, THREE, is_batch);
    cluster.hold_link(THREE, ONE);
    cluster.deliver(TWO, THREE, call.clone());
    cluster.deliver(TWO, THREE, call);
    cluster.advance_ms(30);
    assert_eq!(cluster.take_held_messages(THREE, ONE, is_batch).len(), 1);
}

#[test]
fn a_late_deletion_spares_the_records_after_its_retry() {
    let mut cluster = start();
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: -1 }];
    let topics = vec![DeleteRecordsTopic { name: "t".to_owned(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 1_000 };
    cluster.produce_value("t", "old");
    let late = abandon(&mut cluster, 2, &request);
    assert_eq!(cluster.call(ONE, 2, &request).topics[0].partitions[0].low_watermark, 1);
    cluster.produce_value("t", "new");
    arrive(&mut cluster, late);
    assert_eq!(record_values(&cluster.fetch(ONE, "t", 1, 0)), ["new"]);
}

#[test]
fn a_late_command_does_not_delete_a_topic_that_was_created_again() {
    let mut cluster = start();
    lead(&mut cluster, "__meta", ONE);
    let request =
        DeleteTopicsRequest { topic_names: vec!["t".to_owned()], timeout_ms: 5_000, ..Default::default() };
    let late = abandon(&mut cluster, 4, &request);
    assert_eq!(cluster.call(THREE, 4, &request).responses[0].error_code, ErrorCode::NONE);
    cluster.create_topic("t", 1, &[]);
    arrive(&mut cluster, late);
    assert!(cluster.node(ONE).broker.node().image().topic("t").is_some());

    // Node 2 would repeat this lost command, although its client has reconnected.
    let closed = closed_connection(&mut cluster, TWO);
    let mut retrying = pin!(cluster.start_request_on(&closed, TWO, 4, &request));
    detain_call(&mut cluster, retrying.as_mut());
    assert_eq!(cluster.call(THREE, 4, &request).responses[0].error_code, ErrorCode::NONE);
    cluster.create_topic("t", 1, &[]);
    cluster.run(retrying).unwrap();
    assert!(cluster.node(ONE).broker.node().image().topic("t").is_some());
}

#[test]
fn a_late_command_does_not_change_the_schema_registry() {
    let mut cluster = start();
    let [two, three] = [TWO, THREE].map(|node| Rc::clone(cluster.node(node).broker.schemas()));
    let set = |mode| Command::SetMode { scope: String::new(), mode, force: false };
    let deadline_ms = two.deadline_in(30_000);
    cluster.run(three.write(set(Mode::ReadOnly), deadline_ms)).unwrap();
    lead(&mut cluster, chronik_metadata::SCHEMAS_TOPIC, ONE);
    let late = detain_call(&mut cluster, pin!(two.write(set(Mode::ReadOnly), deadline_ms)));
    cluster.run(three.write(set(Mode::ReadWrite), deadline_ms)).unwrap();
    arrive(&mut cluster, late);
    let view = cluster.run(three.read(deadline_ms)).unwrap();
    assert_eq!(view.with(|state| state.effective_mode("")), Mode::ReadWrite);
}

#[test]
fn a_late_deletion_spares_the_state_of_a_new_share_group() {
    let (mut cluster, group_id) = (start(), "workers".to_owned());
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: 7 }];
    let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: "t".to_owned(), partitions }];
    let create = AlterShareGroupOffsetsRequest { group_id: group_id.clone(), topics };
    let delete = DeleteGroupsRequest { groups_names: vec![group_id.clone()] };
    lead(&mut cluster, OFFSETS, TWO);
    cluster.call(TWO, 0, &create);
    lead(&mut cluster, "__share_group_state", ONE);
    let late = abandon(&mut cluster, 2, &delete);
    assert_eq!(cluster.call(TWO, 2, &delete).results[0].error_code, ErrorCode::NONE);
    cluster.call(TWO, 0, &create);
    arrive(&mut cluster, late);
    let partitions = vec![summary::PartitionData { partition: 0, leader_epoch: -1 }];
    let topics =
        vec![summary::ReadStateSummaryData { topic_id: cluster.partition_key("t", 0).topic, partitions }];
    let state = cluster.call(ONE, 1, &summary::ReadShareGroupStateSummaryRequest { group_id, topics });
    assert_eq!(state.results[0].partitions[0].start_offset, 7);
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed as kills;
    use chronik_mutants::Mutant;

    kills(Mutant::OvertakenRequestRuns, a_late_commit_does_not_replace_a_later_one_of_its_connection);
    kills(Mutant::StaleRequestRuns, a_late_commit_does_not_replace_one_that_took_another_route);
    kills(Mutant::FenceOutlivesLeader, a_late_commit_does_not_replace_one_that_another_leader_stored);
    kills(Mutant::ClosedConnectionRenewsFence, a_commit_of_a_closed_connection_runs_unless_a_later_one_has);
    kills(
        Mutant::OlderConnectionUnfenced,
        an_end_txn_that_is_delayed_before_its_node_does_not_end_the_next_transaction,
    );
    kills(Mutant::OlderConnectionUnfenced, a_members_newer_connection_closes_the_older_one);
    kills(Mutant::MarkerUnfenced, a_late_marker_does_not_end_the_next_transaction);
    kills(Mutant::MarkerUnfenced, late_offsets_of_an_aborted_transaction_do_not_join_the_next_one);
    kills(Mutant::BatchUnfenced, a_late_batch_is_not_appended_after_a_later_one);
    kills(Mutant::DeletionUnfenced, a_late_deletion_spares_the_records_after_its_retry);
    kills(Mutant::TransactionRequestUnfenced, a_late_end_txn_does_not_end_the_next_transaction);
    kills(Mutant::ShareStateUnfenced, a_late_deletion_spares_the_state_of_a_new_share_group);
    kills(Mutant::RegistryWriteUnfenced, a_late_command_does_not_change_the_schema_registry);
    kills(Mutant::ControllerCommandUnfenced, a_late_command_does_not_delete_a_topic_that_was_created_again);
}
