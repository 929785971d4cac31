//! Whether a partition belongs to a producer's open transaction: only the transaction's coordinator knows (KIP-890).
//!
//! Asked by the leader of a partition before it appends the first batch of a transaction. A batch that comes after its
//! transaction has ended would otherwise open one that nobody ends.

use std::rc::Rc;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use chronik_wire::messages::produce::ProduceRequest;
use chronik_wire::types::PartitionKey;

use crate::config::BrokerConfig;
use crate::coordinators::CoordinatorFinder;
use crate::errors::PRODUCE_ADDS_PARTITIONS;
use crate::internal_rpc::peer_requests::PeerRequests;
use crate::limits;
use crate::metadata::state::MetadataState;
use crate::runtime::Runtime;

/// The version in which leaders of partitions ask: the first that can only ask, with all errors.
const VERIFY_VERSION: i16 = 5;
const VERIFICATION_ENABLE_KEY: &str = "transaction.partition.verification.enable";

/// The transaction that a Produce names.
#[derive(Debug, Clone)]
pub(crate) struct ProduceTransaction {
    /// The transactional id.
    pub(crate) id: String,
    /// The request itself adds its partitions to the transaction; else the client has done so before.
    pub(crate) adds_partitions: bool,
}

impl ProduceTransaction {
    /// The transaction of a request, if it names one.
    pub(crate) fn from_request(request: &ProduceRequest, version: i16) -> Option<ProduceTransaction> {
        let id = request.transactional_id.clone()?;
        Some(ProduceTransaction { id, adds_partitions: version >= PRODUCE_ADDS_PARTITIONS })
    }
}

/// One question to one coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TransactionCheck {
    /// Whose coordinator is asked.
    pub(crate) transactional_id: String,
    /// The producer id in the batches.
    pub(crate) producer_id: i64,
    /// The producer epoch in the batches.
    pub(crate) producer_epoch: i16,
    /// The partitions, with the names of their topics.
    pub(crate) partitions: Vec<(PartitionKey, Arc<str>)>,
    /// Partitions that do not belong to the transaction yet are added to it; else they are refused.
    pub(crate) adds_partitions: bool,
}

/// Asks the coordinators of transactions on behalf of the partitions that this node leads.
pub(crate) struct TransactionVerifier {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    runtime: Rc<dyn Runtime>,
    coordinators: Rc<CoordinatorFinder>,
    peers: Rc<PeerRequests>,
}

impl TransactionVerifier {
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        metadata: Arc<MetadataState>,
        runtime: Rc<dyn Runtime>,
        coordinators: Rc<CoordinatorFinder>,
        peers: Rc<PeerRequests>,
    ) -> TransactionVerifier {
        TransactionVerifier { config, metadata, runtime, coordinators, peers }
    }

    /// What the coordinator says of each partition, in order; the codes are those of AddPartitionsToTxn.
    pub(crate) async fn verify(&self, check: &TransactionCheck, deadline_ms: u64) -> Vec<ErrorCode> {
        let fail_all = |code| vec![code; check.partitions.len()];
        let until_ms = deadline_ms.min(self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
        let Some(node) =
            self.coordinators.find_transaction_coordinator(&check.transactional_id, until_ms).await
        else {
            return fail_all(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        };
        let request = AddPartitionsToTxnRequest {
            transactions: vec![to_wire_transaction(check)],
            ..AddPartitionsToTxnRequest::default()
        };
        let response = self.peers.call_node(node, VERIFY_VERSION, &request, until_ms).await;
        let Some(result) = response.and_then(|response| response.results_by_transaction.into_iter().next())
        else {
            return fail_all(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        };
        let code_of = |(key, topic): &(PartitionKey, Arc<str>)| {
            let topic_result = result.topic_results.iter().find(|entry| *entry.name == **topic)?;
            let entry = topic_result
                .results_by_partition
                .iter()
                .find(|entry| entry.partition_index == key.partition.0)?;
            Some(entry.partition_error_code)
        };
        let codes = check.partitions.iter().map(code_of);
        codes.map(|code| code.unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)).collect()
    }

    /// Whether transactions are verified where clients add the partitions themselves.
    pub(crate) fn is_enabled(&self) -> bool {
        let config = &self.config;
        let resolved =
            self.metadata.image().broker_config(VERIFICATION_ENABLE_KEY, config.node, &config.broker_config);
        resolved
            .and_then(|config| config.value)
            .is_none_or(|value| !value.trim().eq_ignore_ascii_case("false"))
    }
}

/// The question as AddPartitionsToTxn asks it: each topic once, in the order of the check.
fn to_wire_transaction(check: &TransactionCheck) -> AddPartitionsToTxnTransaction {
    let mut topics: Vec<AddPartitionsToTxnTopic> = Vec::new();
    for (key, name) in &check.partitions {
        match topics.iter_mut().find(|topic| *topic.name == **name) {
            Some(topic) => topic.partitions.push(key.partition.0),
            None => topics
                .push(AddPartitionsToTxnTopic { name: name.to_string(), partitions: vec![key.partition.0] }),
        }
    }
    AddPartitionsToTxnTransaction {
        transactional_id: check.transactional_id.clone(),
        producer_id: check.producer_id,
        producer_epoch: check.producer_epoch,
        verify_only: !check.adds_partitions,
        topics,
    }
}
