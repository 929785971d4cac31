//! End-to-end tests of the transaction coordinator, which begins, completes and persists transactions despite
//! node failures.

use std::pin::pin;
use std::task::{Context, Waker};

use crate::harness::client::{FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, single_record};
use crate::harness::{Options, TestCluster};
use chronik_broker::{NodeMessage, PeerMessage};
use chronik_metadata::Action;
use chronik_metadata::command::{AlterReassignment, AlterReassignments};
use chronik_replica::EndMarker;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use chronik_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use chronik_wire::messages::delete_topics::DeleteTopicsRequest;
use chronik_wire::messages::end_txn::EndTxnRequest;
use chronik_wire::messages::find_coordinator::{FindCoordinatorRequest, GROUP, TRANSACTION};
use chronik_wire::messages::init_producer_id::InitProducerIdRequest;
use chronik_wire::messages::list_transactions::ListTransactionsRequest;
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

pub(crate) const TRANSACTIONAL_ID: &str = "payments";
const GROUP_ID: &str = "copier";
const RETRIABLE_ERRORS: [ErrorCode; 5] = [
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::CONCURRENT_TRANSACTIONS,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
];

fn cluster_with_topic() -> TestCluster {
    let config = [("offsets.topic.num.partitions", "2"), ("transaction.state.log.num.partitions", "2")];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 2, &[]);
    cluster
}

/// The client-side state of a transactional producer, with the next sequence number for each partition of
/// `t`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Producer {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
    sequences: [i32; 2],
}

/// A transactional client that retries on retriable errors, as real clients do.
impl TestCluster {
    fn any_running_node(&self) -> NodeId {
        *self.nodes.keys().next().expect("a running node")
    }

    /// Sends FindCoordinator until it returns a running node, and returns that node.
    pub(crate) fn find_coordinator(&mut self, key_type: i8, key: &str) -> NodeId {
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: vec![key.to_owned()], ..Default::default() };
        for _ in 0..1_000 {
            let via = self.any_running_node();
            let found = self.call(via, 4, &request).coordinators.remove(0);
            if found.error_code == ErrorCode::NONE && self.nodes.contains_key(&NodeId(found.node_id)) {
                return NodeId(found.node_id);
            }
            self.advance_ms(10);
        }
        panic!("no coordinator in time");
    }

    /// Calls `send_request` with the current coordinator of `key` until it returns a code that is not
    /// retriable.
    fn retry_at_coordinator<T>(
        &mut self,
        (key_type, key): (i8, &str),
        mut send_request: impl FnMut(&mut TestCluster, NodeId) -> (ErrorCode, T),
    ) -> (ErrorCode, T) {
        for _ in 0..1_000 {
            let node = self.find_coordinator(key_type, key);
            let (code, response) = send_request(self, node);
            if !RETRIABLE_ERRORS.contains(&code) {
                return (code, response);
            }
            self.advance_ms(10);
        }
        panic!("timed out retrying the request");
    }

    pub(crate) fn init_producer(&mut self) -> Producer {
        self.init_producer_from(None)
    }

    /// Sends InitProducerId, with the id and epoch of `current` if the producer already has them.
    fn init_producer_from(&mut self, current: Option<&Producer>) -> Producer {
        let request = InitProducerIdRequest {
            transactional_id: Some(TRANSACTIONAL_ID.to_owned()),
            transaction_timeout_ms: 10_000,
            producer_id: current.map_or(-1, |current| current.id),
            producer_epoch: current.map_or(-1, |current| current.epoch),
        };
        let (code, response) = self.retry_at_coordinator((TRANSACTION, TRANSACTIONAL_ID), |cluster, node| {
            let response = cluster.call(node, 4, &request);
            (response.error_code, response)
        });
        assert_eq!(code, ErrorCode::NONE, "{response:?}");
        Producer { id: response.producer_id, epoch: response.producer_epoch, sequences: [0; 2] }
    }

    pub(crate) fn add_partitions(&mut self, producer: &Producer, partitions: &[i32]) -> ErrorCode {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: TRANSACTIONAL_ID.to_owned(),
            v3_and_below_producer_id: producer.id,
            v3_and_below_producer_epoch: producer.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: "t".to_owned(),
                partitions: partitions.to_vec(),
            }],
            ..AddPartitionsToTxnRequest::default()
        };
        let result = self.retry_at_coordinator((TRANSACTION, TRANSACTIONAL_ID), |cluster, node| {
            let response = cluster.call(node, 3, &request);
            (response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code, ())
        });
        result.0
    }

    pub(crate) fn produce_in_transaction(
        &mut self,
        producer: &mut Producer,
        partition: i32,
        value: &str,
    ) -> ErrorCode {
        let sequence = producer.sequences[partition as usize];
        producer.sequences[partition as usize] += 1;
        for _ in 0..1_000 {
            let key = self.key_of_partition(partition);
            let leader = self
                .node(self.any_running_node())
                .broker
                .node()
                .with_cluster_view(|view| view.live_leader(key));
            if let Some((leader, _)) = leader.filter(|(leader, _)| self.nodes.contains_key(leader)) {
                let batch =
                    single_record(value).producer(producer.id, producer.epoch, sequence).transactional();
                let mut request = produce_request("t", partition, batch, -1, 1_000);
                request.transactional_id = Some(TRANSACTIONAL_ID.to_owned());
                let response = self.call(leader, PRODUCE_VERSION, &request);
                let code = response.responses[0].partition_responses[0].error_code;
                if !RETRIABLE_ERRORS.contains(&code) {
                    return code;
                }
            }
            self.advance_ms(10);
        }
        panic!("timed out retrying the produce");
    }

    fn key_of_partition(&self, partition: i32) -> PartitionKey {
        let image = self.node(self.any_running_node()).broker.node().image();
        PartitionKey::new(image.topic("t").expect("the topic is known").id, PartitionIndex(partition))
    }

    pub(crate) fn end_transaction(&mut self, producer: &Producer, committed: bool) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: TRANSACTIONAL_ID.to_owned(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            committed,
        };
        let result = self.retry_at_coordinator((TRANSACTION, TRANSACTIONAL_ID), |cluster, node| {
            (cluster.call(node, 3, &request).error_code, ())
        });
        result.0
    }

    /// Returns a partition's last stable offset and the number of aborted transactions below it, from a
    /// `read_committed` fetch at `node`.
    fn last_stable_offset_and_aborted_count(&mut self, node: NodeId, partition: i32) -> (i64, usize) {
        let mut request = fetch_request("t", 0, 0);
        request.isolation_level = 1;
        request.topics[0].partitions[0].partition = partition;
        let response = self.fetch_with_version(node, FETCH_VERSION, request);
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        (response.last_stable_offset, response.aborted_transactions.map_or(0, |aborted| aborted.len()))
    }

    pub(crate) fn stable_state_at_every_node(&mut self, partition: i32) -> Vec<(i64, usize)> {
        let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        nodes.into_iter().map(|node| self.last_stable_offset_and_aborted_count(node, partition)).collect()
    }
}

#[test]
fn a_commit_is_visible_at_every_node_when_it_is_acknowledged() {
    let mut cluster = cluster_with_topic();
    let mut producer = cluster.init_producer();
    for round in 0..5 {
        assert_eq!(cluster.add_partitions(&producer, &[0, 1]), ErrorCode::NONE);
        for partition in [0, 1] {
            assert_eq!(cluster.produce_in_transaction(&mut producer, partition, "v"), ErrorCode::NONE);
            assert_eq!(
                cluster.stable_state_at_every_node(partition),
                vec![(2 * round, 0); 3],
                "the open transaction is hidden"
            );
        }
        assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
        for partition in [0, 1] {
            assert_eq!(
                cluster.stable_state_at_every_node(partition),
                vec![(2 * round + 2, 0); 3],
                "the record and its marker are stable"
            );
        }
    }
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "x"), ErrorCode::NONE);
    assert_eq!(cluster.end_transaction(&producer, false), ErrorCode::NONE);
    assert_eq!(
        cluster.stable_state_at_every_node(0),
        vec![(12, 1); 3],
        "every node lists the aborted transaction"
    );
}

/// The isolated coordinator hosts the only replica of a partition in the transaction. It could therefore
/// write the marker, although it cannot commit its decision.
#[test]
fn no_marker_is_written_before_the_decision_is_committed() {
    let mut cluster = cluster_with_topic();
    let mut producer = cluster.init_producer();
    let node = cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID);
    let single_replica =
        AlterReassignment { topic: "t".to_owned(), partition: PartitionIndex(0), replicas: Some(vec![node]) };
    let action = Action::AlterReassignments(AlterReassignments {
        partitions: vec![single_replica],
        allow_replication_factor_change: true,
    });
    cluster.call_controller(node, action);
    let key = cluster.key_of_partition(0);
    cluster.wait_for("the coordinator to hold the partition alone", |cluster| {
        let image = cluster.node(node).broker.node().image();
        let leads = cluster
            .node(node)
            .broker
            .node()
            .with_cluster_view(|view| view.live_leader(key))
            .map(|(leader, _)| leader);
        image.assignment(key).is_some_and(|now| now.replicas == [node] && !now.is_reassigning())
            && leads == Some(node)
    });
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "v"), ErrorCode::NONE);
    assert_eq!(cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID), node);
    cluster.isolate(node);
    let request = EndTxnRequest {
        transactional_id: TRANSACTIONAL_ID.to_owned(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed: true,
    };
    let mut response = pin!(cluster.start_request(node, false, 3, &request));
    assert!(response.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    cluster.advance_ms(100);
    let view = cluster.node(node).host.borrow().view(key).expect("the replica exists");
    assert_eq!((view.last_stable_offset.0, view.high_watermark.0), (0, 1), "open, without a marker");
}

#[test]
fn new_producer_fences_the_old_one_and_aborts_its_open_transaction() {
    let mut cluster = cluster_with_topic();
    let mut old = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&old, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut old, 0, "left"), ErrorCode::NONE);
    let new = cluster.init_producer();
    assert_eq!((new.id, new.epoch > old.epoch), (old.id, true));
    assert_eq!(
        cluster.stable_state_at_every_node(0),
        vec![(2, 1); 3],
        "aborted before InitProducerId returns"
    );
    assert_ne!(cluster.end_transaction(&old, true), ErrorCode::NONE);
    assert_ne!(cluster.produce_in_transaction(&mut old, 0, "zombie"), ErrorCode::NONE);
    assert_eq!(cluster.stable_state_at_every_node(0), vec![(2, 1); 3]);
}

#[test]
fn transaction_survives_coordinator_failover() {
    let mut cluster = cluster_with_topic();
    let mut producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[0, 1]), ErrorCode::NONE);
    for partition in [0, 1] {
        assert_eq!(cluster.produce_in_transaction(&mut producer, partition, "v"), ErrorCode::NONE);
    }
    let node = cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID);
    cluster.kill(node);
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
    for partition in [0, 1] {
        assert_eq!(cluster.stable_state_at_every_node(partition), vec![(2, 0); 2]);
    }
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "w"), ErrorCode::NONE);
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
}

#[test]
fn transaction_completes_after_its_topic_is_recreated_with_fewer_partitions() {
    let mut cluster = cluster_with_topic();
    let mut producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[1]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 1, "v"), ErrorCode::NONE);
    let deletion =
        DeleteTopicsRequest { topic_names: vec!["t".to_owned()], timeout_ms: 5_000, ..Default::default() };
    assert_eq!(cluster.call(NodeId(1), 5, &deletion).responses[0].error_code, ErrorCode::NONE);
    cluster.create_topic("t", 1, &[]);
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE, "the next transaction begins");
}

#[test]
fn timed_out_transaction_is_aborted() {
    let mut cluster = cluster_with_topic();
    let mut producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut producer, 0, "v"), ErrorCode::NONE);
    cluster.advance_ms(8_000);
    assert_eq!(cluster.stable_state_at_every_node(0), vec![(0, 0); 3]);
    cluster.advance_ms(4_000);
    assert_eq!(cluster.stable_state_at_every_node(0), vec![(2, 1); 3]);
    assert_ne!(cluster.end_transaction(&producer, true), ErrorCode::NONE, "too late");
    // The producer can recover by calling InitProducerId with its current id and epoch (KIP-588).
    let mut again = cluster.init_producer_from(Some(&producer));
    assert_eq!(again.id, producer.id);
    assert!(again.epoch > producer.epoch);
    assert_eq!(cluster.add_partitions(&again, &[0]), ErrorCode::NONE);
    assert_eq!(cluster.produce_in_transaction(&mut again, 0, "w"), ErrorCode::NONE);
    assert_eq!(cluster.end_transaction(&again, true), ErrorCode::NONE);
}

#[test]
fn transactional_offsets_become_visible_only_if_the_transaction_commits() {
    let mut cluster = cluster_with_topic();
    let producer = cluster.init_producer();
    for (committed, expected) in [(false, -1), (true, 7)] {
        let add = AddOffsetsToTxnRequest {
            transactional_id: TRANSACTIONAL_ID.to_owned(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            group_id: GROUP_ID.to_owned(),
        };
        let added = cluster.retry_at_coordinator((TRANSACTION, TRANSACTIONAL_ID), |cluster, node| {
            (cluster.call(node, 3, &add).error_code, ())
        });
        assert_eq!(added.0, ErrorCode::NONE);
        let commit = txn_offset_commit_request(&producer, GROUP_ID);
        let commit_result = cluster.retry_at_coordinator((GROUP, GROUP_ID), |cluster, node| {
            (cluster.call(node, 3, &commit).topics[0].partitions[0].error_code, ())
        });
        assert_eq!(commit_result.0, ErrorCode::NONE);
        assert_eq!(cluster.end_transaction(&producer, committed), ErrorCode::NONE);
        let fetch = OffsetFetchRequest {
            groups: vec![OffsetFetchRequestGroup {
                group_id: GROUP_ID.to_owned(),
                topics: Some(vec![OffsetFetchRequestTopics {
                    name: "t".to_owned(),
                    partition_indexes: vec![0],
                    ..OffsetFetchRequestTopics::default()
                }]),
                ..OffsetFetchRequestGroup::default()
            }],
            require_stable: true,
            ..OffsetFetchRequest::default()
        };
        let (code, offset) = cluster.retry_at_coordinator((GROUP, GROUP_ID), |cluster, node| {
            let group = cluster.call(node, 8, &fetch).groups.remove(0);
            (group.error_code, group.topics[0].partitions[0].committed_offset)
        });
        assert_eq!((code, offset), (ErrorCode::NONE, expected), "committed: {committed}");
    }
}

pub(crate) fn txn_offset_commit_request(producer: &Producer, group: &str) -> TxnOffsetCommitRequest {
    TxnOffsetCommitRequest {
        transactional_id: TRANSACTIONAL_ID.to_owned(),
        group_id: group.to_owned(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![TxnOffsetCommitRequestTopic {
            topic_id: Default::default(),
            name: "t".to_owned(),
            partitions: vec![TxnOffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: 7,
                ..TxnOffsetCommitRequestPartition::default()
            }],
        }],
        ..TxnOffsetCommitRequest::default()
    }
}

#[test]
fn offsets_verified_before_a_transaction_marker_are_not_appended_after_it() {
    let mut cluster = cluster_with_topic();
    let producer = cluster.init_producer();
    let txn_coordinator = cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID);
    let group = (0..100)
        .map(|number| format!("copier-{number}"))
        .find(|group| cluster.find_coordinator(GROUP, group) != txn_coordinator);
    let group = group.expect("the groups are spread over nodes");
    let group_coordinator = cluster.find_coordinator(GROUP, &group);
    let add = AddOffsetsToTxnRequest {
        transactional_id: TRANSACTIONAL_ID.to_owned(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        group_id: group.clone(),
    };
    let added = cluster.retry_at_coordinator((TRANSACTION, TRANSACTIONAL_ID), |cluster, node| {
        (cluster.call(node, 3, &add).error_code, ())
    });
    assert_eq!(added.0, ErrorCode::NONE);
    // The transaction coordinator confirms the transaction. While its reply is in flight, an abort marker is
    // written.
    let is_verification_reply =
        |message: &PeerMessage| matches!(message, PeerMessage::Node(NodeMessage::ForwardReply { .. }));
    cluster.hold_link(txn_coordinator, group_coordinator);
    let mut commit = Box::pin(cluster.start_request(
        group_coordinator,
        false,
        3,
        &txn_offset_commit_request(&producer, &group),
    ));
    while cluster.count_held_messages(txn_coordinator, group_coordinator, is_verification_reply) == 0 {
        cluster.release_messages_before(txn_coordinator, group_coordinator, is_verification_reply);
        let polled = commit.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_pending(), "the commit waits for the verification");
        cluster.advance_ms(1);
    }
    let image = cluster.node(group_coordinator).broker.node().image();
    let offsets = image.topic("__consumer_offsets").expect("the topic");
    let led = offsets.keyed_partitions().map(|(key, _)| key).filter(|key| {
        cluster
            .node(group_coordinator)
            .host
            .borrow()
            .view(*key)
            .is_ok_and(|view| view.leader == Some(group_coordinator))
    });
    for key in led.collect::<Vec<_>>() {
        let marker = EndMarker {
            producer: producer.id,
            epoch: producer.epoch,
            commit: false,
            coordinator_epoch: 0,
            bumps_epoch: false,
            timestamp_ms: 0,
        };
        drop(cluster.node(group_coordinator).host.borrow_mut().append_marker(key, marker, u64::MAX));
    }
    cluster.release_link(txn_coordinator, group_coordinator);
    let response = cluster.run(commit).expect("the connection stays open").expect("a response");
    let code = response.topics[0].partitions[0].error_code;
    assert_eq!(code, ErrorCode::NOT_COORDINATOR, "the client must retry");
    let counters = cluster.node(group_coordinator).counter_values();
    assert_eq!(counters["verifications_lapsed"], 1);
    // The transaction coordinator still considers the transaction open, so the retry is verified
    // successfully.
    let commit_result = cluster.retry_at_coordinator((GROUP, &group), |cluster, node| {
        let response = cluster.call(node, 3, &txn_offset_commit_request(&producer, &group));
        (response.topics[0].partitions[0].error_code, ())
    });
    assert_eq!(commit_result.0, ErrorCode::NONE);
    assert_eq!(cluster.end_transaction(&producer, true), ErrorCode::NONE);
}

#[test]
fn each_node_lists_only_the_transactions_that_it_coordinates() {
    let mut cluster = cluster_with_topic();
    let producer = cluster.init_producer();
    assert_eq!(cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    let node = cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID);
    for via in [1, 2, 3].map(NodeId) {
        let listed = cluster.call(via, 1, &ListTransactionsRequest::default());
        let states: Vec<_> = listed
            .transaction_states
            .iter()
            .map(|listed| (&listed.transactional_id[..], &listed.transaction_state[..]))
            .collect();
        let expected = if via == node { vec![(TRANSACTIONAL_ID, "Ongoing")] } else { Vec::new() };
        assert_eq!((listed.error_code, states), (ErrorCode::NONE, expected), "at node {via}");
    }
}

#[test]
fn thousands_of_transactions_that_time_out_together_are_aborted_in_batches() {
    const COUNT: usize = 2_100;
    const TIMEOUT_MS: u64 = 200;
    let config = [("transaction.state.log.num.partitions".to_owned(), "1".to_owned())].into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    cluster.init_producer();
    let node = cluster.find_coordinator(TRANSACTION, TRANSACTIONAL_ID);
    let init = |number| InitProducerIdRequest {
        transactional_id: Some(format!("id-{number}")),
        transaction_timeout_ms: TIMEOUT_MS as i32,
        producer_id: -1,
        producer_epoch: -1,
    };
    let inits = (0..COUNT).map(|number| cluster.start_request(node, false, 4, &init(number))).collect();
    let producers = cluster.run_all(inits).into_iter().map(|response| response.unwrap().unwrap());
    let adds = producers.enumerate().map(|(number, producer)| {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: format!("id-{number}"),
            v3_and_below_producer_id: producer.producer_id,
            v3_and_below_producer_epoch: producer.producer_epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: "t".to_owned(), partitions: vec![0] }],
            ..AddPartitionsToTxnRequest::default()
        };
        cluster.start_request(node, false, 3, &request)
    });
    let adds = adds.collect();
    cluster.run_all(adds);
    let in_state = |state: &str| ListTransactionsRequest {
        state_filters: vec![state.to_owned()],
        ..ListTransactionsRequest::default()
    };
    assert_eq!(cluster.call(node, 1, &in_state("Ongoing")).transaction_states.len(), COUNT);

    // Nothing can commit while the transactions time out, so the coordinator must pause after the first batch
    // of aborts.
    cluster.advance_ms(TIMEOUT_MS - 60);
    let batches = |cluster: &TestCluster| cluster.node(node).counter_values()["coordinator_batches"];
    let before = batches(&cluster);
    let followers: Vec<NodeId> = cluster.nodes.keys().copied().filter(|other| *other != node).collect();
    followers.iter().for_each(|follower| cluster.hold_link(node, *follower));
    cluster.advance_ms(70);
    let appended = batches(&cluster) - before;
    assert!((1..2_000).contains(&appended), "{appended} batches");

    // A request is served only after all timeouts that expired before it have been processed.
    let ongoing = cluster.start_request(node, false, 1, &in_state("Ongoing"));
    followers.iter().for_each(|follower| cluster.release_link(node, *follower));
    assert_eq!(cluster.run(ongoing).unwrap().unwrap().transaction_states.len(), 0);
    cluster.wait_for("all aborts to complete", |cluster| batches(cluster) - before == 2 * COUNT as u64);
    assert_eq!(cluster.call(node, 1, &in_state("CompleteAbort")).transaction_states.len(), COUNT);
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    crate::harness::assert_mutant_killed(
        chronik_mutants::Mutant::MarkersBeforeDecision,
        no_marker_is_written_before_the_decision_is_committed,
    );
}
