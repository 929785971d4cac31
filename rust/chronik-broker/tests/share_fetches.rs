//! Tests of ShareFetch and ShareAcknowledge (KIP-932). Several consumers read one partition, and each record
//! is acquired by only one of them at a time, even if a consumer, the leader or the share coordinator fails.

mod dead_letters;
mod pinned;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::task::Poll;

use crate::harness::client::{PRODUCE_VERSION, produce_request, single_record};
use crate::harness::{Options, TestCluster, new_connection};
use chronik_broker::Connection;
use chronik_coordinator::share::ShareKey;
use chronik_metadata::{
    Action, AlterConfigs, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigUpdate, ReplyBody,
};
use chronik_wire::batch::{BatchBuilder, split_batches};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
};
use chronik_wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, PartitionData, ShareFetchRequest, ShareFetchResponse,
};
use chronik_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

const GROUP: &str = "workers";
const VERSION: i16 = 2;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
const LOCK_MS: u64 = 1_000;

fn cluster_with_configs(extra: &[(&str, &str)]) -> TestCluster {
    let config = [
        ("share.coordinator.state.topic.num.partitions", "2"),
        ("group.share.min.record.lock.duration.ms", "1000"),
        ("group.share.record.lock.duration.ms", "1000"),
        ("transaction.partition.verification.enable", "false"),
    ];
    let config = config.iter().chain(extra).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let mut cluster = TestCluster::start(3, &Options { config: config.collect(), ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    cluster
}

/// Starts a cluster whose share group begins at the earliest offset.
fn cluster_with_earliest_reset() -> TestCluster {
    let mut cluster = cluster_with_configs(&[]);
    cluster.set_group_config("share.auto.offset.reset", "earliest");
    cluster
}

/// The client-side state of a share consumer.
struct Member {
    name: String,
    connection: Connection,
    /// The share session epoch of the next request.
    epoch: i32,
}

impl Member {
    fn new(name: &str) -> Member {
        Member { name: name.to_owned(), connection: new_connection(false), epoch: 0 }
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }

    /// Switches to a new connection and a new share session.
    fn reconnect(&mut self) {
        self.connection = new_connection(false);
        self.epoch = 0;
    }
}

/// The first offset, last offset and acknowledge types of an acknowledgement batch.
type AckRange = (i64, i64, Vec<i8>);

fn acknowledgement_batches(acks: &[AckRange]) -> Vec<AcknowledgementBatch> {
    let batch = |(first_offset, last_offset, types): &AckRange| AcknowledgementBatch {
        first_offset: *first_offset,
        last_offset: *last_offset,
        acknowledge_types: types.clone(),
    };
    acks.iter().map(batch).collect()
}

fn acquired_values(data: &PartitionData) -> Vec<(i64, String, i16)> {
    let mut values = Vec::new();
    for batch in split_batches(data.records.to_bytes()) {
        for record in batch.expect("whole batches").records().expect("records") {
            let record = record.expect("a record");
            let offset = record.offset.0;
            let range = data
                .acquired_records
                .iter()
                .find(|range| (range.first_offset..=range.last_offset).contains(&offset));
            if let Some(range) = range {
                let value = String::from_utf8(record.value.expect("value").to_vec()).expect("text");
                values.push((offset, value, range.delivery_count));
            }
        }
    }
    values
}

impl TestCluster {
    fn set_group_config(&mut self, name: &str, value: &str) {
        let op = ConfigOp { name: name.to_owned(), kind: ConfigOpKind::Set, value: Some(value.to_owned()) };
        let resource = ConfigResource::Group(GROUP.to_owned());
        let changes = vec![ConfigChange { resource, change: ConfigUpdate::Incremental(vec![op]) }];
        let action = Action::AlterConfigs(AlterConfigs::new(changes));
        let ReplyBody::ConfigsAltered(altered) = self.call_controller(NodeId(1), action) else {
            panic!("expected ConfigsAltered")
        };
        assert!(altered.iter().all(|(_, result)| result.is_ok()), "{altered:?}");
    }

    fn acknowledge_request(&self, member: &Member, epoch: i32, acks: &[AckRange]) -> ShareAcknowledgeRequest {
        let partition = AcknowledgePartition {
            partition_index: 0,
            acknowledgement_batches: acknowledgement_batches(acks),
        };
        ShareAcknowledgeRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(member.name.clone()),
            share_session_epoch: epoch,
            is_renew_ack: acks.iter().any(|(_, _, types)| types.contains(&RENEW)),
            topics: vec![AcknowledgeTopic {
                topic_id: self.key_at_running_node("t", 0).topic,
                partitions: vec![partition],
            }],
        }
    }

    /// Returns the key of a partition from any running node. Unlike `key`, this works while node 1 is down.
    fn key_at_running_node(&self, topic: &str, partition: i32) -> PartitionKey {
        let node = self.nodes.values().next().expect("a running node");
        let id = node.broker.node().image().topic(topic).expect("the topic").id;
        PartitionKey::new(id, PartitionIndex(partition))
    }

    fn await_share_leader(&mut self) -> NodeId {
        let key = self.key_at_running_node("t", 0);
        self.await_leader(key)
    }

    fn await_leader(&mut self, key: PartitionKey) -> NodeId {
        for _ in 0..1_000 {
            let live: Vec<NodeId> = self.nodes.keys().copied().collect();
            for node in live {
                let leader = self.node(node).broker.node().with_cluster_view(|view| view.live_leader(key));
                if let Some((leader, _)) = leader.filter(|(leader, _)| self.nodes.contains_key(leader)) {
                    return leader;
                }
            }
            self.advance_ms(10);
        }
        panic!("no leader in time");
    }

    fn share_fetch_request(&self, member: &mut Member, acks: &[AckRange], wait_ms: i32) -> ShareFetchRequest {
        let epoch = member.next_epoch();
        let partition =
            FetchPartition { partition_index: 0, acknowledgement_batches: acknowledgement_batches(acks) };
        let topic =
            FetchTopic { topic_id: self.key_at_running_node("t", 0).topic, partitions: vec![partition] };
        ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(member.name.clone()),
            share_session_epoch: epoch,
            max_wait_ms: wait_ms,
            min_bytes: 1,
            max_bytes: 1 << 20,
            max_records: 500,
            batch_size: 500,
            topics: if epoch == 0 || !acks.is_empty() { vec![topic] } else { Vec::new() },
            ..ShareFetchRequest::default()
        }
    }

    fn start_share_fetch(
        &self,
        node: NodeId,
        member: &Member,
        request: &ShareFetchRequest,
    ) -> impl Future<Output = ShareFetchResponse> + use<> {
        let pending = self.start_request_on(&member.connection, node, VERSION, request);
        async move { pending.await.expect("the connection stays open").expect("a response") }
    }

    /// Sends a ShareFetch for the only partition to `node`, with `acks` piggybacked, and returns the
    /// partition's response.
    fn share_fetch_at(
        &mut self,
        node: NodeId,
        member: &mut Member,
        acks: &[AckRange],
        wait_ms: i32,
    ) -> PartitionData {
        let request = self.share_fetch_request(member, acks, wait_ms);
        let pending = self.start_share_fetch(node, member, &request);
        let response = self.run(pending);
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        let mut topics = response.responses;
        topics.pop().and_then(|mut topic| topic.partitions.pop()).unwrap_or_default()
    }

    fn share_fetch(&mut self, member: &mut Member, acks: &[AckRange], wait_ms: i32) -> PartitionData {
        let leader = self.await_share_leader();
        self.share_fetch_at(leader, member, acks, wait_ms)
    }

    fn share_acknowledge(
        &mut self,
        node: NodeId,
        member: &mut Member,
        epoch: i32,
        acks: &[AckRange],
    ) -> ShareAcknowledgeResponse {
        let request = self.acknowledge_request(member, epoch, acks);
        let pending = self.start_request_on(&member.connection, node, VERSION, &request);
        self.run(pending).expect("open").expect("a response")
    }

    /// Sends a ShareAcknowledge to the leader, and returns the partition's error code.
    fn acknowledge(&mut self, member: &mut Member, acks: &[AckRange]) -> ErrorCode {
        let leader = self.await_share_leader();
        let epoch = member.next_epoch();
        let response = self.share_acknowledge(leader, member, epoch, acks);
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        response.responses[0].partitions[0].error_code
    }

    fn produce_values(&mut self, values: &[&str]) {
        for value in values {
            self.produce_at_leader(single_record(value));
        }
    }

    fn produce_at_leader(&mut self, batch: BatchBuilder) {
        let leader = self.await_share_leader();
        let result = self.produce(leader, "t", batch);
        assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
    }

    fn counter_total(&self, name: &str) -> u64 {
        self.nodes.values().map(|node| node.counter_values()[name]).sum()
    }

    /// Returns the node of the share coordinator for the group's only partition.
    fn await_share_coordinator(&mut self) -> NodeId {
        let topic = self.key_at_running_node("t", 0);
        let name = ShareKey { group: GROUP.into(), topic: topic.topic, partition: topic.partition }
            .to_coordinator_key();
        let partition = chronik_coordinator::coordinator::partition_for(&name, 2);
        let key = self.key_at_running_node("__share_group_state", partition);
        self.await_leader(key)
    }
}

/// Yields once, so that [`TestCluster::apply`] runs one step of the cluster.
async fn yield_once() {
    let mut polled = false;
    std::future::poll_fn(
        |_| {
            if std::mem::replace(&mut polled, true) { Poll::Ready(()) } else { Poll::Pending }
        },
    )
    .await;
}

fn acquired_offsets(data: &PartitionData) -> Vec<i64> {
    acquired_values(data).into_iter().map(|(offset, _, _)| offset).collect()
}

#[test]
fn members_share_a_partition_and_accepted_records_are_not_redelivered() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b", "c"]);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    let first = cluster.share_fetch(&mut one, &[], 1_000);
    assert_eq!((first.error_code, first.acquired_records.len()), (ErrorCode::NONE, 1));
    assert_eq!(
        acquired_values(&first).iter().map(|(_, value, _)| value.as_str()).collect::<Vec<_>>(),
        ["a", "b", "c"]
    );
    assert_eq!(
        acquired_values(&cluster.share_fetch(&mut two, &[], 0)),
        [],
        "the first member holds all records"
    );
    cluster.produce_values(&["d"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut two, &[], 1_000)), [3]);
    // Acknowledge both ways: piggybacked on a ShareFetch, and with a ShareAcknowledge.
    let result = cluster.share_fetch(&mut one, &[(0, 1, vec![ACCEPT]), (2, 2, vec![REJECT])], 0);
    assert_eq!((result.acknowledge_error_code, result.acquired_records.len()), (ErrorCode::NONE, 0));
    assert_eq!(cluster.acknowledge(&mut two, &[(3, 3, vec![ACCEPT])]), ErrorCode::NONE);
    assert_eq!(
        cluster.acknowledge(&mut two, &[(3, 3, vec![ACCEPT])]),
        ErrorCode::NONE,
        "a duplicate acknowledgement is not an error"
    );
    cluster.advance_ms(2 * LOCK_MS);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[], 0)), []);
    assert_eq!(cluster.counter_total("share_acknowledgements_refused"), 0);
    assert!(cluster.counter_total("share_state_writes") >= 2);
}

#[test]
fn released_record_wakes_another_member_and_has_a_higher_delivery_count() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b"]);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1]);
    let request = cluster.share_fetch_request(&mut two, &[], 30_000);
    let leader = cluster.await_share_leader();
    let waiting = cluster.start_share_fetch(leader, &two, &request);
    let epoch = one.next_epoch();
    let ack_request = cluster.acknowledge_request(&one, epoch, &[(0, 1, vec![RELEASE, ACCEPT])]);
    let ack_request = cluster.start_request_on(&one.connection, leader, VERSION, &ack_request);
    let started_ms = cluster.now_ms();
    let (response, ack_response) = cluster.run(async {
        tokio::join!(waiting, async {
            // Give the second member's fetch time to park.
            for _ in 0..20 {
                yield_once().await;
            }
            ack_request.await.expect("open").expect("a response")
        })
    });
    assert_eq!(ack_response.responses[0].partitions[0].error_code, ErrorCode::NONE);
    assert!(cluster.now_ms() - started_ms < LOCK_MS, "woken by the release, not by lock expiry");
    assert_eq!(acquired_values(&response.responses[0].partitions[0]), [(0, "a".to_owned(), 2)]);
    assert!(cluster.counter_total("share_fetches_parked") >= 1);
}

#[test]
fn acquisition_lock_expires_unless_it_is_renewed() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b"]);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    let leader = cluster.await_share_leader();
    let request = cluster.share_fetch_request(&mut one, &[], 1_000);
    let pending = cluster.start_share_fetch(leader, &one, &request);
    let response = cluster.run(pending);
    assert_eq!(response.acquisition_lock_timeout_ms, LOCK_MS as i32);
    assert_eq!(acquired_offsets(&response.responses[0].partitions[0]), [0, 1]);
    cluster.advance_ms(LOCK_MS / 2);
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 0, vec![RENEW])]), ErrorCode::NONE);
    // The parked fetch is woken when the lock on the record that was not renewed expires.
    let result = cluster.share_fetch(&mut two, &[], 10_000);
    assert_eq!(acquired_values(&result), [(1, "b".to_owned(), 2)]);
    assert_eq!(cluster.counter_total("share_locks_expired"), 1);
    let late = cluster.acknowledge(&mut one, &[(1, 1, vec![ACCEPT])]);
    assert_eq!(late, ErrorCode::INVALID_RECORD_STATE);
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 0, vec![ACCEPT])]), ErrorCode::NONE);
}

#[test]
fn record_is_archived_at_the_delivery_count_limit() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.set_group_config("share.delivery.count.limit", "2");
    cluster.produce_values(&["a"]);
    let mut one = Member::new("one");
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[], 1_000)), [(0, "a".to_owned(), 1)]);
    let again = cluster.share_fetch(&mut one, &[(0, 0, vec![RELEASE])], 1_000);
    assert_eq!(acquired_values(&again), [(0, "a".to_owned(), 2)]);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[(0, 0, vec![RELEASE])], 100)), []);
    cluster.produce_values(&["b"]);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[], 1_000)), [(1, "b".to_owned(), 1)]);
}

#[test]
fn closing_a_connection_or_session_releases_the_members_records() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b", "c"]);
    let (mut one, mut two, mut three) = (Member::new("one"), Member::new("two"), Member::new("three"));
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut three, &[], 1_000)), [0, 1, 2]);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[], 0)), []);
    // Dropping the member closes its connection.
    drop(three);
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1, 2]);
    // Member `one` closes its session (epoch -1) with a final acknowledgement.
    let leader = cluster.await_share_leader();
    let result = cluster.share_acknowledge(leader, &mut one, -1, &[(0, 0, vec![ACCEPT])]);
    assert_eq!(
        (result.error_code, result.responses[0].partitions[0].error_code),
        (ErrorCode::NONE, ErrorCode::NONE)
    );
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut two, &[], 1_000)), [1, 2]);
    let gone = cluster.share_acknowledge(leader, &mut one, -1, &[]);
    assert_eq!(gone.error_code, ErrorCode::SHARE_SESSION_NOT_FOUND);
}

#[test]
fn immediate_reconnect_reloads_the_share_partition_only_once() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b"]);
    let mut one = Member::new("one");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1]);
    // The member reconnects while the release of its records is still being persisted.
    let leader = cluster.await_share_leader();
    assert_eq!(cluster.share_acknowledge(leader, &mut one, -1, &[]).error_code, ErrorCode::NONE);
    one.reconnect();
    let loaded = cluster.counter_total("share_partitions_loaded");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1]);
    cluster.advance_ms(100);
    for _ in 0..3 {
        assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 0)), Vec::<i64>::new());
    }
    assert_eq!(
        cluster.counter_total("share_partitions_loaded"),
        loaded + 1,
        "the old share-partition leader did not stop the new one"
    );
}

#[test]
fn invalid_share_requests_are_rejected_without_effect() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a"]);
    let mut one = Member::new("one");
    cluster.share_fetch(&mut one, &[], 1_000);
    let leader = cluster.await_share_leader();
    for (epoch, code) in
        [(7, ErrorCode::INVALID_SHARE_SESSION_EPOCH), (0, ErrorCode::INVALID_SHARE_SESSION_EPOCH)]
    {
        let result = cluster.share_acknowledge(leader, &mut one, epoch, &[(0, 0, vec![ACCEPT])]);
        assert_eq!((result.error_code, result.responses.len()), (code, 0));
    }
    let mut unknown_member = Member { name: "other".to_owned(), connection: new_connection(false), epoch: 3 };
    let request = cluster.share_fetch_request(&mut unknown_member, &[], 0);
    let pending = cluster.start_share_fetch(leader, &unknown_member, &request);
    assert_eq!(cluster.run(pending).error_code, ErrorCode::SHARE_SESSION_NOT_FOUND);
    for (group, member) in
        [(None, Some("m")), (Some(""), Some("m")), (Some("g"), None), (Some("g"), Some(""))]
    {
        let request = ShareFetchRequest {
            group_id: group.map(str::to_owned),
            member_id: member.map(str::to_owned),
            ..ShareFetchRequest::default()
        };
        assert_eq!(cluster.call(leader, VERSION, &request).error_code, ErrorCode::INVALID_REQUEST);
    }
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 0, vec![9])]), ErrorCode::INVALID_REQUEST);
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 5, vec![ACCEPT])]), ErrorCode::INVALID_REQUEST);
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 0, vec![ACCEPT])]), ErrorCode::NONE);
}

#[test]
fn share_session_limit_is_enforced() {
    let mut cluster = cluster_with_configs(&[("group.share.max.share.sessions", "1")]);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    let leader = cluster.await_share_leader();
    cluster.share_fetch(&mut one, &[], 0);
    let request = cluster.share_fetch_request(&mut two, &[], 200);
    let started_ms = cluster.now_ms();
    let pending = cluster.start_share_fetch(leader, &two, &request);
    assert_eq!(cluster.run(pending).error_code, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
    assert!(cluster.now_ms() >= started_ms + 200, "the error is delayed to prevent a tight retry loop");
}

#[test]
fn new_group_starts_at_the_latest_offset_and_keeps_it_across_failover() {
    let mut cluster = cluster_with_configs(&[]);
    cluster.produce_values(&["old"]);
    let mut one = Member::new("one");
    assert_eq!(
        acquired_values(&cluster.share_fetch(&mut one, &[], 3_000)),
        [],
        "the group starts at the log end"
    );
    cluster.produce_values(&["new"]);
    // The start offset was persisted at the first fetch, so a new leader starts there too.
    let leader = cluster.await_share_leader();
    cluster.kill(leader);
    let next = cluster.await_share_leader();
    assert_ne!(next, leader);
    one.reconnect();
    let mut seen = Vec::new();
    for _ in 0..100 {
        let at = cluster.await_share_leader();
        let request = cluster.share_fetch_request(&mut one, &[], 500);
        let pending = cluster.start_share_fetch(at, &one, &request);
        let response = cluster.run(pending);
        if response.error_code != ErrorCode::NONE {
            one.reconnect();
            continue;
        }
        seen.extend(response.responses.iter().flat_map(|topic| &topic.partitions).flat_map(acquired_values));
        if !seen.is_empty() {
            break;
        }
    }
    assert_eq!(seen, [(1, "new".to_owned(), 1)]);
}

#[test]
fn follower_rejects_share_requests_and_returns_the_current_leader() {
    let mut cluster = cluster_with_earliest_reset();
    let leader = cluster.await_share_leader();
    let other = *cluster.nodes.keys().find(|node| **node != leader).expect("another node");
    let mut one = Member::new("one");
    let request = cluster.share_fetch_request(&mut one, &[], 0);
    let pending = cluster.start_share_fetch(other, &one, &request);
    let response = cluster.run(pending);
    let data = &response.responses[0].partitions[0];
    assert_eq!(
        (data.error_code, data.current_leader.leader_id),
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, leader.0)
    );
    assert_eq!(response.node_endpoints.iter().map(|node| node.node_id).collect::<Vec<_>>(), [leader.0]);
    let result = cluster.share_acknowledge(other, &mut one, 1, &[(0, 0, vec![ACCEPT])]);
    let data = &result.responses[0].partitions[0];
    assert_eq!(
        (data.error_code, data.current_leader.leader_id),
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, leader.0)
    );
}

#[test]
fn isolated_leader_delivers_no_records() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a"]);
    let leader = cluster.await_share_leader();
    let mut one = Member::new("one");
    cluster.isolate(leader);
    let data = cluster.share_fetch_at(leader, &mut one, &[], 100);
    assert_ne!(data.error_code, ErrorCode::NONE);
    assert_eq!((data.records.len(), data.acquired_records.len()), (0, 0));
}

#[test]
fn only_unaccepted_records_are_redelivered_after_leader_failover() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b", "c", "d"]);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1, 2, 3]);
    assert_eq!(
        cluster.acknowledge(&mut one, &[(0, 0, vec![ACCEPT]), (2, 2, vec![ACCEPT]), (3, 3, vec![RELEASE])]),
        ErrorCode::NONE
    );
    let leader = cluster.await_share_leader();
    cluster.kill(leader);
    let mut seen = BTreeMap::new();
    for _ in 0..100 {
        two.reconnect();
        let at = cluster.await_share_leader();
        let data = cluster.share_fetch_at(at, &mut two, &[], 500);
        seen.extend(acquired_values(&data).into_iter().map(|(offset, _, count)| (offset, count)));
        if seen.len() == 2 {
            break;
        }
    }
    // Acquisitions are not persisted, so offset 1 has a delivery count of 1 again. The release of offset 3
    // was persisted.
    assert_eq!(seen, BTreeMap::from([(1, 1), (3, 2)]));
}

#[test]
fn share_coordinator_failover_loses_no_acknowledgements() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b", "c"]);
    let mut one = Member::new("one");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1, 2]);
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 0, vec![ACCEPT])]), ErrorCode::NONE);
    let (leader, coordinator) = (cluster.await_share_leader(), cluster.await_share_coordinator());
    if leader == coordinator {
        let key = cluster.partition_key("t", 0);
        let to = *cluster.nodes.keys().find(|node| **node != leader).expect("another node");
        cluster.node(leader).host.borrow_mut().transfer_leader(key, to).expect("led here");
        cluster.wait_for("another leader", |cluster| cluster.leader(key) == Some(to));
        one.reconnect();
        assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [1, 2]);
    }
    cluster.kill(coordinator);
    // No coordinator is active now, so the acknowledgement waits for the next one.
    assert_eq!(
        cluster.acknowledge(&mut one, &[(1, 1, vec![ACCEPT]), (2, 2, vec![RELEASE])]),
        ErrorCode::NONE
    );
    let mut two = Member::new("two");
    assert_eq!(
        acquired_values(&cluster.share_fetch(&mut two, &[], 1_000))
            .iter()
            .map(|(offset, _, _)| *offset)
            .collect::<Vec<_>>(),
        [2]
    );
}

#[test]
fn acknowledgement_fails_without_a_coordinator_and_the_record_is_redelivered() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.set_group_config("share.record.lock.duration.ms", "60000");
    cluster.produce_values(&["a"]);
    let mut one = Member::new("one");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0]);
    let leader = cluster.await_share_leader();
    cluster.isolate(leader);
    let code = cluster.acknowledge_at(leader, &mut one, &[(0, 0, vec![ACCEPT])]);
    assert_ne!(code, ErrorCode::NONE, "the acknowledgement was not persisted");
    cluster.heal_links();
    cluster.advance_ms(2_000);
    // The record must be redelivered, whichever node leads the partition now.
    let mut two = Member::new("two");
    let mut seen = BTreeSet::new();
    for _ in 0..200 {
        let at = cluster.await_share_leader();
        if at == leader {
            // At the same leader the first member still holds the record, so release it.
            cluster.acknowledge_at(leader, &mut one, &[(0, 0, vec![RELEASE])]);
        }
        two.reconnect();
        seen.extend(acquired_offsets(&cluster.share_fetch_at(at, &mut two, &[], 500)));
        if !seen.is_empty() {
            break;
        }
    }
    assert_eq!(seen, BTreeSet::from([0]));
}

impl TestCluster {
    fn acknowledge_at(&mut self, node: NodeId, member: &mut Member, acks: &[AckRange]) -> ErrorCode {
        let epoch = member.next_epoch();
        let response = self.share_acknowledge(node, member, epoch, acks);
        response.responses.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
    }
}

#[test]
fn read_committed_group_skips_markers_and_aborted_records() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.set_group_config("share.isolation.level", "read_committed");
    let leader = cluster.await_share_leader();
    let write = |cluster: &mut TestCluster, producer: i64, value: &str| {
        let batch = single_record(value).producer(producer, 0, 0).transactional();
        let mut request = produce_request("t", 0, batch, -1, 1_000);
        request.transactional_id = Some("mine".to_owned());
        let response = cluster.call(leader, PRODUCE_VERSION, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    };
    let end = |cluster: &mut TestCluster, producer_id: i64, transaction_result: bool| {
        let topics = vec![WritableTxnMarkerTopic { name: "t".to_owned(), partition_indexes: vec![0] }];
        let marker = WritableTxnMarker {
            producer_id,
            producer_epoch: 0,
            transaction_result,
            topics,
            coordinator_epoch: 1,
            transaction_version: 0,
        };
        let response = cluster.call(leader, 2, &WriteTxnMarkersRequest { markers: vec![marker] });
        assert_eq!(response.markers[0].topics[0].partitions[0].error_code, ErrorCode::NONE);
    };
    write(&mut cluster, 1, "aborted");
    write(&mut cluster, 2, "committed");
    let mut one = Member::new("one");
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[], 100)), [], "both transactions are open");
    end(&mut cluster, 1, false);
    end(&mut cluster, 2, true);
    cluster.produce_values(&["plain"]);
    let mut seen = Vec::new();
    for _ in 0..3 {
        seen.extend(acquired_values(&cluster.share_fetch(&mut one, &[], 100)));
    }
    assert_eq!(seen, [(1, "committed".to_owned(), 1), (4, "plain".to_owned(), 1)]);
    assert_eq!(cluster.acknowledge(&mut one, &[(1, 1, vec![ACCEPT]), (4, 4, vec![ACCEPT])]), ErrorCode::NONE);
    // The aborted record and the markers need no acknowledgement, so the group has reached the log end.
    let mut two = Member::new("two");
    cluster.produce_values(&["next"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut two, &[], 1_000)), [5]);
}

#[test]
fn advancing_the_log_start_advances_the_share_partition() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a", "b", "c"]);
    let mut one = Member::new("one");
    cluster.set_group_config("share.record.lock.duration.ms", "60000");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0, 1, 2]);
    let (leader, key) = (cluster.await_share_leader(), cluster.partition_key("t", 0));
    let to = chronik_wire::types::Offset(2);
    cluster.node(leader).host.borrow_mut().move_log_start(key, to).expect("within the log");
    cluster.wait_for("the log start to move", |cluster| {
        cluster.node(leader).host.borrow().view(key).expect("a replica").log_start == to
    });
    cluster.produce_values(&["d"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [3]);
    assert_eq!(cluster.acknowledge(&mut one, &[(0, 3, vec![ACCEPT])]), ErrorCode::NONE);
    let mut two = Member::new("two");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut two, &[], 100)), Vec::<i64>::new());
}

#[test]
fn record_limit_mode_acquires_at_most_max_records() {
    let mut cluster = cluster_with_earliest_reset();
    let batch = ["a", "b", "c"].iter().fold(BatchBuilder::new(), |batch, value| {
        batch.record(1_700_000_000_000, None, Some(value.as_bytes()))
    });
    cluster.produce_at_leader(batch);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    let leader = cluster.await_share_leader();
    let strict = ShareFetchRequest {
        share_acquire_mode: 1,
        max_records: 2,
        ..cluster.share_fetch_request(&mut one, &[], 1_000)
    };
    let pending = cluster.start_share_fetch(leader, &one, &strict);
    let response = cluster.run(pending);
    assert_eq!(acquired_offsets(&response.responses[0].partitions[0]), [0, 1]);
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut two, &[], 1_000)), [2]);
}

#[test]
fn in_flight_records_are_limited_by_max_record_locks() {
    let mut cluster = cluster_with_configs(&[("group.share.partition.max.record.locks", "100")]);
    cluster.set_group_config("share.auto.offset.reset", "earliest");
    for _ in 0..3 {
        let batch =
            (0..60).fold(BatchBuilder::new(), |batch, _| batch.record(1_700_000_000_000, None, Some(b"x")));
        cluster.produce_at_leader(batch);
    }
    let mut one = Member::new("one");
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)).len(), 120);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut one, &[], 100)), [], "the lock limit is reached");
    let more = cluster.share_fetch(&mut one, &[(0, 59, vec![ACCEPT])], 1_000);
    assert_eq!(more.acknowledge_error_code, ErrorCode::NONE);
    let more =
        if more.acquired_records.is_empty() { cluster.share_fetch(&mut one, &[], 1_000) } else { more };
    assert_eq!(acquired_offsets(&more).len(), 60);
}

#[test]
fn a_share_fetch_without_records_waits_for_the_commit_of_a_write_with_acks_1() {
    let mut cluster = cluster_with_earliest_reset();
    let (mut member, leader) = (Member::new("a"), cluster.await_share_leader());
    assert_eq!(acquired_values(&cluster.share_fetch(&mut member, &[], 1_000)), []);
    cluster.cut_raft_group(cluster.partition_key("t", 0));
    cluster.call(leader, PRODUCE_VERSION, &produce_request("t", 0, single_record("new"), 1, 1_000));

    let request = cluster.share_fetch_request(&mut member, &[], 0);
    let mut pending = Box::pin(cluster.start_share_fetch(leader, &member, &request));
    assert!(cluster.run_for_ms(30, pending.as_mut()).is_none());
    cluster.heal_links();
    assert_eq!(acquired_values(&cluster.run(pending).responses[0].partitions[0]), [(0, "new".to_owned(), 1)]);
}

#[test]
fn fetch_of_a_disconnected_client_acknowledges_but_acquires_nothing() {
    let mut cluster = cluster_with_earliest_reset();
    cluster.produce_values(&["a"]);
    let (mut one, mut two) = (Member::new("one"), Member::new("two"));
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut one, &[], 1_000)), [0]);
    cluster.produce_values(&["b"]);
    one.connection.on_disconnect();
    let leader = cluster.await_share_leader();
    let request = cluster.share_fetch_request(&mut one, &[(0, 0, vec![ACCEPT])], 60_000);
    let pending = cluster.start_request_on(&one.connection, leader, VERSION, &request);
    assert_eq!(cluster.run(pending).err(), Some(chronik_broker::CloseReason::Abandoned));
    cluster.advance_ms(2 * LOCK_MS);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut two, &[], 1_000)), [(1, "b".to_owned(), 1)]);
}
