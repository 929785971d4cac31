//! The test harness: a transaction coordinator with a follower, and builders for its requests.
//!
//! Every appended record is committed immediately and applied to the follower. After every input, the
//! follower's snapshot must equal the coordinator's byte for byte, so every test also checks the records.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_coordinator::coordinator::{
    Coordinator, CoordinatorState, Inputs, MarkerRequest, Output, RequestId,
};
use chronik_coordinator::transactions::{
    TransactionCoordinator, TransactionReply, TransactionRequest, TransactionStatus, TransactionsConfig,
    TransactionsState,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use chronik_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use chronik_wire::messages::end_txn::EndTxnRequest;
use chronik_wire::messages::init_producer_id::InitProducerIdRequest;
use chronik_wire::types::{Offset, PartitionIndex};

/// A producer id and its epoch.
pub(crate) type Producer = (i64, i16);

/// The transactional id that most tests use.
pub(crate) const ID: &str = "pay";
/// The transaction timeout that test producers request.
pub(crate) const TIMEOUT_MS: i32 = 60_000;
/// The version of InitProducerId that most tests use.
pub(crate) const INIT_VERSION: i16 = 4;
/// The last EndTxn version that keeps the producer epoch. Version 5 bumps it (KIP-890).
pub(crate) const END_TXN_V4: i16 = 4;
pub(crate) const END_TXN_V5: i16 = 5;

pub(crate) struct TestBroker {
    pub(crate) machine: TransactionCoordinator,
    pub(crate) follower: TransactionsState,
    pub(crate) config: TransactionsConfig,
    pub(crate) now_ms: i64,
    pub(crate) marker_requests: Vec<MarkerRequest>,
    pub(crate) replies: BTreeMap<RequestId, TransactionReply>,
    pub(crate) records: usize,
    last_request_id: u64,
    fresh_producer_id: i64,
}

impl TestBroker {
    pub(crate) fn new() -> TestBroker {
        TestBroker::from_state(TransactionsState::default(), TransactionsConfig::default(), 1_000_000)
    }

    pub(crate) fn from_state(
        state: TransactionsState,
        config: TransactionsConfig,
        now_ms: i64,
    ) -> TestBroker {
        let mut machine = TransactionCoordinator::activate(state.clone(), config, inputs_at(now_ms));
        let marker_requests = machine.take_marker_requests();
        TestBroker {
            machine,
            follower: state,
            config,
            now_ms,
            marker_requests,
            replies: BTreeMap::new(),
            records: 0,
            last_request_id: 0,
            fresh_producer_id: 7_000,
        }
    }

    /// Replaces the coordinator with a new one that starts from the follower's state.
    pub(crate) fn fail_over(&mut self) {
        let next = TestBroker::from_state(self.follower.clone(), self.config, self.now_ms);
        let (request_id, fresh) = (self.last_request_id, self.fresh_producer_id);
        *self = TestBroker { last_request_id: request_id, fresh_producer_id: fresh, ..next };
    }

    pub(crate) fn apply_output(&mut self, output: Output<TransactionReply>) {
        for batch in output.batches {
            assert!(!batch.records.is_empty(), "a batch has records");
            for record in &batch.records {
                self.records += 1;
                self.follower
                    .apply(record, Offset(0), self.now_ms, batch.transaction)
                    .expect("a valid record");
            }
        }
        assert_eq!(
            self.follower.snapshot(),
            self.machine.state().snapshot(),
            "the follower's state must equal the coordinator's"
        );
        self.marker_requests.extend(self.machine.take_marker_requests());
        for (request_id, reply) in output.replies {
            assert!(request_id.0 <= self.last_request_id, "reply to an unknown request");
            assert_eq!(self.replies.insert(request_id, reply), None, "duplicate reply");
        }
    }

    /// Sends a request. Its reply, when there is one, is stored in `replies`.
    pub(crate) fn send(&mut self, request: TransactionRequest) -> RequestId {
        self.send_with_inputs(request, inputs_at(self.now_ms))
    }

    pub(crate) fn send_with_inputs(&mut self, request: TransactionRequest, inputs: Inputs) -> RequestId {
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        let output = self.machine.handle(request_id, request, inputs);
        self.apply_output(output);
        request_id
    }

    /// Sends a request and returns its reply. Writes the markers that the reply waits for, and repeats the
    /// request with a fresh producer id if the coordinator needs one.
    pub(crate) fn call(&mut self, request: TransactionRequest) -> TransactionReply {
        let mut request = request;
        loop {
            let request_id = self.send(request.clone());
            if !self.replies.contains_key(&request_id) {
                self.write_markers();
            }
            match self.replies.remove(&request_id).expect("a reply") {
                TransactionReply::ProducerIdNeeded => request = self.with_fresh_producer_id(request),
                reply => return reply,
            }
        }
    }

    fn with_fresh_producer_id(&mut self, request: TransactionRequest) -> TransactionRequest {
        self.fresh_producer_id += 1;
        let fresh = Some(self.fresh_producer_id);
        match request {
            TransactionRequest::InitProducerId { request, version, fresh_producer_id: None } => {
                TransactionRequest::InitProducerId { request, version, fresh_producer_id: fresh }
            }
            TransactionRequest::EndTxn { request, version, fresh_producer_id: None } => {
                TransactionRequest::EndTxn { request, version, fresh_producer_id: fresh }
            }
            other => panic!("unexpected ProducerIdNeeded for {other:?}"),
        }
    }

    /// Reports all requested markers as written.
    pub(crate) fn write_markers(&mut self) {
        for markers in std::mem::take(&mut self.marker_requests) {
            self.report_markers(&markers, &markers.partitions);
        }
    }

    /// Reports the markers for `partitions` as written.
    pub(crate) fn report_markers(
        &mut self,
        markers: &MarkerRequest,
        partitions: &[(Arc<str>, PartitionIndex)],
    ) {
        let request_id = self.send(TransactionRequest::MarkersWritten {
            transactional_id: markers.transactional_id.to_string(),
            producer_id: markers.producer_id,
            producer_epoch: markers.producer_epoch,
            partitions: partitions.iter().map(|(topic, id)| (topic.to_string(), *id)).collect(),
        });
        assert_eq!(self.replies.remove(&request_id), Some(TransactionReply::MarkersRecorded));
    }

    /// Advances the clock and runs the timers that are due.
    pub(crate) fn advance_clock(&mut self, ms: i64) {
        self.now_ms += ms;
        while self.machine.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= self.now_ms) {
            let output = self.machine.on_time(inputs_at(self.now_ms));
            self.apply_output(output);
        }
    }

    pub(crate) fn transaction_status(&self) -> Option<TransactionStatus> {
        self.follower.get(ID).map(|transaction| transaction.status())
    }

    /// Initializes a new producer for `ID` and returns its producer id and epoch.
    pub(crate) fn init_producer(&mut self) -> Producer {
        producer_from(self.call(init_request(ID, None))).expect("a producer id")
    }

    /// Adds partition 0 of topic `t` to the transaction.
    pub(crate) fn add_partition(&mut self, producer: Producer) -> ErrorCode {
        error_code(self.call(add_partitions_request(ID, producer, &[("t", 0)], 3)))
    }

    /// Sends EndTxn, writes the markers that it waits for, and returns its reply.
    pub(crate) fn end_txn(&mut self, producer: Producer, commit: bool, version: i16) -> TransactionReply {
        self.call(end_txn_request(ID, producer, commit, version))
    }
}

/// Builds the coordinator's inputs for the broker time `now_ms`. The wall clock is ten seconds ahead.
pub(crate) fn inputs_at(now_ms: i64) -> Inputs {
    Inputs { now_ms, wall_ms: now_ms + 10_000, random: 0 }
}

pub(crate) fn init_request(id: &str, current: Option<Producer>) -> TransactionRequest {
    init_request_with_version(id, current, INIT_VERSION)
}

pub(crate) fn init_request_with_version(
    id: &str,
    current: Option<Producer>,
    version: i16,
) -> TransactionRequest {
    let (producer_id, producer_epoch) = current.unwrap_or((-1, -1));
    TransactionRequest::InitProducerId {
        request: InitProducerIdRequest {
            transactional_id: Some(id.to_owned()),
            transaction_timeout_ms: TIMEOUT_MS,
            producer_id,
            producer_epoch,
        },
        version,
        fresh_producer_id: None,
    }
}

fn to_request_topics(partitions: &[(&str, i32)]) -> Vec<AddPartitionsToTxnTopic> {
    partitions
        .iter()
        .map(|(name, id)| AddPartitionsToTxnTopic { name: (*name).to_owned(), partitions: vec![*id] })
        .collect()
}

pub(crate) fn add_partitions_request(
    id: &str,
    producer: Producer,
    partitions: &[(&str, i32)],
    version: i16,
) -> TransactionRequest {
    TransactionRequest::AddPartitions {
        transaction: AddPartitionsToTxnTransaction {
            transactional_id: id.to_owned(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            verify_only: false,
            topics: to_request_topics(partitions),
        },
        version,
    }
}

pub(crate) fn verify_partitions_request(
    id: &str,
    producer: Producer,
    partitions: &[(&str, i32)],
) -> TransactionRequest {
    match add_partitions_request(id, producer, partitions, 5) {
        TransactionRequest::AddPartitions { transaction, version } => TransactionRequest::AddPartitions {
            transaction: AddPartitionsToTxnTransaction { verify_only: true, ..transaction },
            version,
        },
        other => other,
    }
}

pub(crate) fn add_offsets_request(id: &str, producer: Producer, version: i16) -> TransactionRequest {
    TransactionRequest::AddOffsets {
        request: AddOffsetsToTxnRequest {
            transactional_id: id.to_owned(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            group_id: "g".to_owned(),
        },
        version,
        offsets_partition: PartitionIndex(3),
    }
}

pub(crate) fn end_txn_request(
    id: &str,
    producer: Producer,
    commit: bool,
    version: i16,
) -> TransactionRequest {
    TransactionRequest::EndTxn {
        request: EndTxnRequest {
            transactional_id: id.to_owned(),
            producer_id: producer.0,
            producer_epoch: producer.1,
            committed: commit,
        },
        version,
        fresh_producer_id: None,
    }
}

/// Returns the producer id and epoch from an InitProducerId or EndTxn (version 5) reply, or its error code.
pub(crate) fn producer_from(reply: TransactionReply) -> Result<Producer, ErrorCode> {
    let (code, producer) = match reply {
        TransactionReply::InitProducerId(reply) => {
            (reply.error_code, (reply.producer_id, reply.producer_epoch))
        }
        TransactionReply::EndTxn(reply) => (reply.error_code, (reply.producer_id, reply.producer_epoch)),
        other => panic!("no producer in {other:?}"),
    };
    if code.is_error() { Err(code) } else { Ok(producer) }
}

/// Returns the error code of a reply. All partitions of an AddPartitionsToTxn reply must have the same code.
pub(crate) fn error_code(reply: TransactionReply) -> ErrorCode {
    match reply {
        TransactionReply::InitProducerId(reply) => reply.error_code,
        TransactionReply::AddOffsets(reply) => reply.error_code,
        TransactionReply::EndTxn(reply) => reply.error_code,
        TransactionReply::Describe(reply) => reply.error_code,
        TransactionReply::List(reply) => reply.error_code,
        TransactionReply::AddPartitions(reply) => {
            let partitions = reply.topic_results.iter().flat_map(|topic| &topic.results_by_partition);
            let mut codes: Vec<_> = partitions.map(|partition| partition.partition_error_code).collect();
            codes.dedup();
            assert_eq!(codes.len(), 1, "one code for all partitions");
            codes[0]
        }
        other => panic!("no code in {other:?}"),
    }
}
