//! Measures sequential single-record transactions from one producer, with the classic protocol and with
//! KIP-890. With KIP-890, the broker adds partitions implicitly and every transaction has its own epoch.

use std::time::{Duration, Instant};

use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_partitions_to_txn::AddPartitionsToTxnTopic;
use chronik_wire::messages::produce::{PartitionProduceData, TopicProduceData};
use chronik_wire::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest,
};

use crate::child::ChildServer;
use crate::client::Client;
use crate::coordinators::{self, TRANSACTION, response_error};
use crate::error::BenchError;
use crate::figure::Figure;
use crate::topics;

const TRANSACTIONS_PER_ROUND: u64 = 1_000;
const WARM_UP_TRANSACTIONS: u64 = 200;
const VALUE_BYTES: usize = 100;
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;
const PRODUCE_TIMEOUT_MS: i32 = 30_000;
/// How long to wait for a coordinator to become active.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);

/// A variant of the transaction protocol: its request versions, and whether the producer sends
/// AddPartitionsToTxn first.
#[derive(Clone, Copy)]
struct TransactionProtocol {
    name: &'static str,
    adds_partitions: bool,
    produce_version: i16,
    end_txn_version: i16,
}

const CLASSIC: TransactionProtocol = TransactionProtocol {
    name: "Single-record transactions from one producer",
    adds_partitions: true,
    produce_version: 8,
    end_txn_version: 2,
};
const IMPLICIT: TransactionProtocol = TransactionProtocol {
    name: "The same with the KIP-890 protocol",
    adds_partitions: false,
    produce_version: 12,
    end_txn_version: 5,
};
const ADD_PARTITIONS_VERSION: i16 = 2;
const INIT_PRODUCER_ID_VERSION: i16 = 1;

/// Reports the transactions per second for each protocol variant.
pub fn run() -> Result<Vec<Figure>, BenchError> {
    let server = ChildServer::start(&["cluster"])?;
    [CLASSIC, IMPLICIT].into_iter().map(|protocol| measure_protocol(&server, protocol)).collect()
}

fn measure_protocol(server: &ChildServer, protocol: TransactionProtocol) -> Result<Figure, BenchError> {
    let mut producer = Producer::new(server, protocol)?;
    producer.run_round(WARM_UP_TRANSACTIONS)?;
    let begin = Instant::now();
    producer.run_round(TRANSACTIONS_PER_ROUND)?;
    Ok(Figure::new(protocol.name, TRANSACTIONS_PER_ROUND as f64 / begin.elapsed().as_secs_f64(), "/s"))
}

/// A transactional producer.
struct Producer {
    protocol: TransactionProtocol,
    id: String,
    topic: String,
    coordinator: Client,
    leader: Client,
    producer_id: i64,
    epoch: i16,
    sequence: i32,
    value: Vec<u8>,
}

impl Producer {
    fn new(server: &ChildServer, protocol: TransactionProtocol) -> Result<Producer, BenchError> {
        let mut admin = Client::connect(server.address()?)?;
        let topic = format!("transactions-{}", protocol.end_txn_version);
        let id = format!("producer-{}", protocol.end_txn_version);
        let leaders = topics::create(&mut admin, &topic, 1, 3, &[])?;
        let coordinator = coordinators::find_coordinator(&mut admin, &id, TRANSACTION)?;
        let mut producer = Producer {
            protocol,
            id,
            topic,
            coordinator: Client::connect(&coordinator)?,
            leader: Client::connect(leaders.leader(0)?)?,
            producer_id: -1,
            epoch: -1,
            sequence: 0,
            value: vec![b'v'; VALUE_BYTES],
        };
        producer.init_producer_id()?;
        Ok(producer)
    }

    fn init_producer_id(&mut self) -> Result<(), BenchError> {
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id.clone()),
            transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
            ..InitProducerIdRequest::default()
        };
        let deadline = Instant::now() + COORDINATOR_TIMEOUT;
        loop {
            let response = self.coordinator.call(INIT_PRODUCER_ID_VERSION, &request)?;
            match response.error_code {
                ErrorCode::NONE => {
                    (self.producer_id, self.epoch) = (response.producer_id, response.producer_epoch);
                    return Ok(());
                }
                code if coordinators::is_retriable(code) && Instant::now() < deadline => {
                    std::thread::sleep(Duration::from_millis(1));
                }
                code => return Err(response_error("InitProducerId", code)),
            }
        }
    }

    fn run_round(&mut self, count: u64) -> Result<(), BenchError> {
        for _ in 0..count {
            if self.protocol.adds_partitions {
                self.add_partition()?;
            }
            self.produce()?;
            self.commit()?;
        }
        Ok(())
    }

    fn add_partition(&mut self) -> Result<(), BenchError> {
        let topic = AddPartitionsToTxnTopic { name: self.topic.clone(), partitions: vec![0] };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id.clone(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
            ..AddPartitionsToTxnRequest::default()
        };
        let response = self.coordinator.call(ADD_PARTITIONS_VERSION, &request)?;
        let results =
            response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
        check_first_result("AddPartitionsToTxn", results.map(|partition| partition.partition_error_code))
    }

    fn produce(&mut self) -> Result<(), BenchError> {
        let batch = BatchBuilder::new()
            .producer(self.producer_id, self.epoch, self.sequence)
            .transactional()
            .record(0, None, Some(&self.value))
            .build()?;
        self.sequence += 1;
        let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch) }];
        let request = ProduceRequest {
            transactional_id: Some(self.id.clone()),
            acks: -1,
            timeout_ms: PRODUCE_TIMEOUT_MS,
            topic_data: vec![TopicProduceData {
                name: self.topic.clone(),
                partition_data,
                ..TopicProduceData::default()
            }],
        };
        let response = self.leader.call(self.protocol.produce_version, &request)?;
        let results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        check_first_result("Produce", results.map(|partition| partition.error_code))
    }

    fn commit(&mut self) -> Result<(), BenchError> {
        let request = EndTxnRequest {
            transactional_id: self.id.clone(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            committed: true,
        };
        let response = self.coordinator.call(self.protocol.end_txn_version, &request)?;
        check_first_result("EndTxn", std::iter::once(response.error_code))?;
        if response.producer_id >= 0 && response.producer_epoch != self.epoch {
            // The coordinator bumped the epoch (KIP-890), so the sequence restarts at 0.
            (self.producer_id, self.epoch, self.sequence) =
                (response.producer_id, response.producer_epoch, 0);
        }
        Ok(())
    }
}

/// Checks that the response to `what` has a result, and that the first result is not an error.
fn check_first_result(what: &str, mut codes: impl Iterator<Item = ErrorCode>) -> Result<(), BenchError> {
    match codes.next() {
        Some(ErrorCode::NONE) => Ok(()),
        Some(code) => Err(response_error(what, code)),
        None => Err(BenchError::Unexpected(format!("the {what} response has no result"))),
    }
}
