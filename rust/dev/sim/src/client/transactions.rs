//! Transactional producers. Some use transaction protocol version 2, which bumps the epoch with every
//! transaction (KIP-890), and the others keep their epoch. Some share their transactional ID with a second
//! producer, and some abandon an open transaction as if they had crashed.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{
    BeginArgs, Call, EndArgs, InitArgs, InitResult, Isolation, Operation, Producer, Status, Text,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use chronik_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use chronik_wire::messages::find_coordinator::{FindCoordinatorRequest, TRANSACTION};
use chronik_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use chronik_wire::types::NodeId;

use super::batches::{Batch, BatchTransaction, ValueGenerator};
use super::leader_cache::LeaderCache;
use super::{Client, TopicPartition};

const FIND_VERSION: i16 = 4;
const INIT_VERSION: i16 = 4;
const ADD_VERSION: i16 = 3;
/// An EndTxn version that keeps the producer epoch, and the first version that bumps it.
const END_VERSIONS: (i16, i16) = (3, 5);
/// The transaction timeout, in milliseconds. It is short, so that abandoned transactions are aborted within a
/// schedule.
const TRANSACTION_TIMEOUT_MS: i32 = 4_000;
/// Number of attempts at one request before a producer gives up its transaction.
const ATTEMPTS_MAX: u64 = 8;
/// The same for a steady producer. Kafka's producers retry for a minute by default.
const STEADY_ATTEMPTS_MAX: u64 = 200;
/// Maximum pause before a producer initializes again after it was fenced, failed or abandoned a transaction,
/// in microseconds.
const FENCED_PAUSE_US: u64 = 4_000_000;

/// Maximum time for which a steady producer works between two writes, in microseconds.
const WORK_US_MAX: u64 = 200_000;

/// A producer ID, its epoch, and the next sequence number for each partition.
pub(super) struct ProducerIdentity {
    pub(super) id: i64,
    pub(super) epoch: i16,
    sequences: BTreeMap<Text, i32>,
}

/// The outcome of one step of a transaction.
pub(super) enum StepOutcome {
    Done,
    /// The transaction cannot continue.
    Failed,
}

/// A producer that runs transactions until the workload closes.
pub(super) struct TransactionalProducer {
    pub(super) client: Client,
    pub(super) transactional_id: Rc<str>,
    /// Whether EndTxn bumps the epoch and the broker adds partitions to the transaction implicitly (KIP-890).
    pub(super) uses_transaction_v2: bool,
    partitions: Rc<[TopicPartition]>,
    coordinator: Option<NodeId>,
    transactions: u64,
    values: ValueGenerator,
}

/// Runs transactions with one transactional ID until the workload closes.
pub(super) async fn run_transactions(
    client: Client,
    transactional_id: Rc<str>,
    partitions: Rc<[TopicPartition]>,
) {
    let mut producer = TransactionalProducer::new(client, transactional_id, partitions);
    while !producer.client.is_closing() {
        let Some(mut identity) = producer.init_producer_id().await else {
            producer.client.back_off().await;
            continue;
        };
        while !producer.client.is_closing() && producer.run_transaction(&mut identity).await {
            producer.client.pause_between_requests().await;
        }
        if !producer.client.is_closing() {
            let for_us = producer.client.random.below(FENCED_PAUSE_US);
            producer.client.sleep(for_us).await;
        }
    }
}

impl TransactionalProducer {
    pub(super) fn new(
        client: Client,
        transactional_id: Rc<str>,
        partitions: Rc<[TopicPartition]>,
    ) -> TransactionalProducer {
        let uses_transaction_v2 = client.random.chance(500);
        TransactionalProducer {
            client,
            transactional_id,
            uses_transaction_v2,
            partitions,
            coordinator: None,
            transactions: 0,
            values: ValueGenerator::default(),
        }
    }

    /// Returns how often the producer tries one request.
    pub(super) fn attempts_max(&self) -> u64 {
        if self.client.workload.plan.steady { STEADY_ATTEMPTS_MAX } else { ATTEMPTS_MAX }
    }

    /// Returns the cached coordinator, or else sends FindCoordinator to a random node. Falls back to that
    /// node if the request fails.
    pub(super) async fn find_coordinator(&mut self) -> NodeId {
        if let Some(node) = self.coordinator {
            return node;
        }
        let request = FindCoordinatorRequest {
            key_type: TRANSACTION,
            coordinator_keys: vec![self.transactional_id.to_string()],
            ..FindCoordinatorRequest::default()
        };
        let queried = self.client.random_node();
        let response = self.client.send_request(queried, false, FIND_VERSION, &request).await.ok();
        let found = response
            .and_then(|response| response.coordinators.into_iter().next())
            .filter(|found| found.error_code.is_none());
        self.coordinator = found.map(|found| NodeId(found.node_id));
        self.coordinator.unwrap_or(queried)
    }

    /// Clears the cached coordinator if `code` shows that it has moved or is unavailable.
    pub(super) fn handle_error(&mut self, code: ErrorCode) {
        if matches!(
            code,
            ErrorCode::NETWORK_EXCEPTION
                | ErrorCode::NOT_COORDINATOR
                | ErrorCode::COORDINATOR_NOT_AVAILABLE
                | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        ) {
            self.coordinator = None;
        }
    }

    /// Sends one InitProducerId request. Returns `None` if it fails.
    pub(super) async fn init_producer_id(&mut self) -> Option<ProducerIdentity> {
        let node = self.find_coordinator().await;
        let request = InitProducerIdRequest {
            transactional_id: Some(self.transactional_id.to_string()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            ..InitProducerIdRequest::default()
        };
        let args =
            InitArgs { transactional_id: Some(Text::from(&*self.transactional_id)), ..InitArgs::default() };
        let pending = self.client.record_invocation(node, &Text::default(), Operation::Init(Call::new(args)));
        let response = self.client.send_request(node, false, INIT_VERSION, &request).await.ok();
        let Some(InitProducerIdResponse { error_code, producer_id, producer_epoch, .. }) = response else {
            self.client.record_completion(&pending, 0, Status::Info, |_| ());
            self.handle_error(ErrorCode::NETWORK_EXCEPTION);
            return None;
        };
        let status = if error_code.is_none() { Status::Ok } else { Status::Fail };
        self.client.record_completion(&pending, error_code.0, status, |operation| {
            if let (Operation::Init(call), Status::Ok) = (operation, status) {
                call.result = Some(InitResult { id: producer_id, epoch: producer_epoch });
            }
        });
        self.handle_error(error_code);
        let identity =
            ProducerIdentity { id: producer_id, epoch: producer_epoch, sequences: BTreeMap::new() };
        error_code.is_none().then_some(identity)
    }

    /// Records the start of a transaction, and returns its name in the history.
    pub(super) fn begin_transaction(&mut self) -> Text {
        self.transactions += 1;
        let name = Text::from(format!("{}/{}", self.client.name, self.transactions));
        let transactional_id = Text::from(&*self.transactional_id);
        let args = BeginArgs { transaction: name.clone(), transactional_id };
        let pending =
            self.client.record_invocation(NodeId(0), &Text::default(), Operation::Begin(Call::new(args)));
        self.client.record_completion(&pending, 0, Status::Ok, |_| ());
        name
    }

    /// Runs one transaction, which is randomly committed, aborted or abandoned. Returns false if the producer
    /// must be initialized again.
    async fn run_transaction(&mut self, identity: &mut ProducerIdentity) -> bool {
        let name = self.begin_transaction();
        let mut all_written = true;
        let (mut added, mut starts) = (Vec::new(), BTreeMap::new());
        for _ in 0..1 + self.client.random.below(4) {
            let Some(partition) = self.client.random.pick(&self.partitions).cloned() else { return false };
            let end = self.client.workload.observations.observed_end_offset(&partition);
            starts.entry(partition.key.clone()).or_insert((partition.clone(), end));
            if let StepOutcome::Failed = self.write(identity, &name, &partition, &mut added).await {
                all_written = false;
                break;
            }
            if self.client.workload.plan.steady {
                self.client.sleep(self.client.random.below(WORK_US_MAX)).await;
            }
        }
        if !self.client.is_closing() && !self.client.workload.plan.steady && self.client.random.chance(80) {
            return false;
        }
        // Few readers happen to look at a transaction while it is open. The history checker validates these reads.
        for (partition, start) in starts.values().filter(|_| self.client.workload.plan.steady) {
            let node = self.client.random_node();
            _ = self
                .client
                .fetch_with_isolation(partition, node, *start, 0, "", Isolation::ReadCommitted)
                .await;
        }
        let commit = all_written && self.client.random.chance(700);
        self.end_transaction(identity, &name, commit).await && all_written
    }

    async fn write(
        &mut self,
        identity: &mut ProducerIdentity,
        name: &Text,
        partition: &TopicPartition,
        added: &mut Vec<Text>,
    ) -> StepOutcome {
        let values = self.values.next_batch(&self.client);
        self.write_values(identity, name, partition, values, added).await
    }

    /// Writes one batch. The partition is added to the transaction first, unless the broker does that itself (KIP-890).
    pub(super) async fn write_values(
        &mut self,
        identity: &mut ProducerIdentity,
        name: &Text,
        partition: &TopicPartition,
        values: Vec<Text>,
        added: &mut Vec<Text>,
    ) -> StepOutcome {
        if !self.uses_transaction_v2 && !added.contains(&partition.key) {
            if let StepOutcome::Failed = self.add_partition(identity, partition).await {
                return StepOutcome::Failed;
            }
            added.push(partition.key.clone());
        }
        let sequence = identity.sequences.entry(partition.key.clone()).or_default();
        let producer = Producer { id: identity.id, epoch: identity.epoch, sequence: Some(*sequence) };
        let transaction = BatchTransaction {
            name: name.clone(),
            transactional_id: Rc::clone(&self.transactional_id),
            uses_transaction_v2: self.uses_transaction_v2,
        };
        let count = values.len() as i32;
        let batch = Batch { values, producer: Some(producer), transaction: Some(transaction), keyed: false };
        let mut leader = LeaderCache::default();
        for _ in 0..self.attempts_max() {
            let node = leader.get(&self.client, partition).await;
            match batch.send(&self.client, partition, node, false).await {
                Ok(()) => {
                    *sequence += count;
                    return StepOutcome::Done;
                }
                Err(
                    ErrorCode::INVALID_PRODUCER_EPOCH
                    | ErrorCode::PRODUCER_FENCED
                    | ErrorCode::INVALID_TXN_STATE
                    | ErrorCode::INVALID_PRODUCER_ID_MAPPING
                    | ErrorCode::TRANSACTION_ABORTABLE
                    | ErrorCode::INVALID_TIMESTAMP,
                ) => return StepOutcome::Failed,
                Err(_) => {
                    leader.invalidate();
                    self.client.back_off().await;
                }
            }
        }
        StepOutcome::Failed
    }

    async fn add_partition(
        &mut self,
        identity: &ProducerIdentity,
        partition: &TopicPartition,
    ) -> StepOutcome {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id.to_string(),
            v3_and_below_producer_id: identity.id,
            v3_and_below_producer_epoch: identity.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: partition.topic.to_string(),
                partitions: vec![partition.index],
            }],
            ..AddPartitionsToTxnRequest::default()
        };
        for _ in 0..self.attempts_max() {
            let node = self.find_coordinator().await;
            let response = self.client.send_request(node, false, ADD_VERSION, &request).await.ok();
            let result = response
                .and_then(|response| response.results_by_topic_v3_and_below.into_iter().next())
                .and_then(|topic| topic.results_by_partition.into_iter().next());
            let code = result.map_or(ErrorCode::NETWORK_EXCEPTION, |result| result.partition_error_code);
            if code.is_none() {
                return StepOutcome::Done;
            }
            if is_non_retriable(code) {
                return StepOutcome::Failed;
            }
            self.handle_error(code);
            self.client.back_off().await;
        }
        StepOutcome::Failed
    }

    /// Commits or aborts a transaction, with retries. Returns false if no attempt succeeds,
    /// in which case the producer must be initialized again.
    pub(super) async fn end_transaction(
        &mut self,
        identity: &mut ProducerIdentity,
        name: &Text,
        commit: bool,
    ) -> bool {
        let request = EndTxnRequest {
            transactional_id: self.transactional_id.to_string(),
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            committed: commit,
        };
        let version = if self.uses_transaction_v2 { END_VERSIONS.1 } else { END_VERSIONS.0 };
        for _ in 0..self.attempts_max() {
            let node = self.find_coordinator().await;
            let args = EndArgs { transaction: name.clone(), commit, bound_ms: None };
            let pending =
                self.client.record_invocation(node, &Text::default(), Operation::End(Call::new(args)));
            let response = self.client.send_request(node, false, version, &request).await.ok();
            let Some(EndTxnResponse { error_code, producer_id, producer_epoch, .. }) = response else {
                self.client.record_completion(&pending, 0, Status::Info, |_| ());
                self.handle_error(ErrorCode::NETWORK_EXCEPTION);
                self.client.back_off().await;
                continue;
            };
            self.client.record_completion(&pending, error_code.0, end_txn_status(error_code), |_| ());
            if error_code.is_none() {
                if self.uses_transaction_v2 {
                    *identity = ProducerIdentity {
                        id: producer_id,
                        epoch: producer_epoch,
                        sequences: BTreeMap::new(),
                    };
                }
                return true;
            }
            if is_non_retriable(error_code) {
                // Another producer has fenced this one, or the coordinator aborted the transaction after its
                // timeout.
                self.client.workload.observations.record_rare_path("ends_fenced");
                return false;
            }
            self.handle_error(error_code);
            self.client.back_off().await;
        }
        false
    }
}

/// Returns the history status of an EndTxn request that ended with `code`. Retriable errors leave the outcome
/// unknown: a coordinator that is replaced while it writes the markers returns an error, and its successor
/// completes the transaction.
fn end_txn_status(code: ErrorCode) -> Status {
    match code {
        ErrorCode::NONE => Status::Ok,
        code if is_non_retriable(code) => Status::Fail,
        _ => Status::Info,
    }
}

/// Whether a retry cannot succeed after this error.
pub(super) fn is_non_retriable(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_TXN_STATE
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::TRANSACTION_ABORTABLE
    )
}
