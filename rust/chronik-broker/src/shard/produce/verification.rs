//! Verifies with the transaction coordinator that a partition belongs to a producer's open transaction
//! (KIP-890).
//!
//! Without verification, a delayed batch that arrives after its transaction has ended would open a new
//! transaction in the partition. No coordinator would ever end it, so the last stable offset would stop
//! advancing.
//!
//! Before a leader appends the first batch of a transaction:
//!
//! 1. The replica returns the batch with a verification guard instead of appending it.
//! 2. The leader sends AddPartitionsToTxn to the transaction coordinator. For Produce version 12 and later,
//!    this adds the partition to the transaction. For earlier versions, it only verifies that the client has
//!    added it.
//! 3. The leader appends the batch with the guard. If a marker has ended the transaction in the meantime, the
//!    guard is no longer valid and the append fails.

use std::rc::Rc;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use chronik_wire::messages::produce::ProduceRequest;
use chronik_wire::types::PartitionKey;

use crate::limits;
use crate::shard::coordinators::finder::CoordinatorFinder;
use crate::shard::errors::PRODUCE_ADDS_PARTITIONS;
use crate::shard::internal_rpc::peer_calls::Callee;
use crate::shard::internal_rpc::peer_requests::{PeerRequests, RequestOrigin};
use crate::state::config::BrokerConfig;
use crate::state::fences::requester::Requester;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;

/// The AddPartitionsToTxn version that partition leaders send. It is the first that has both `verify_only`
/// and TRANSACTION_ABORTABLE.
const VERIFY_VERSION: i16 = 5;
const VERIFICATION_ENABLE_KEY: &str = "transaction.partition.verification.enable";

/// The transaction to which a Produce request belongs.
#[derive(Debug, Clone)]
pub(crate) struct ProduceTransaction {
    /// The transactional id.
    pub(crate) id: String,
    /// Whether the request itself adds its partitions to the transaction. Otherwise the client must have
    /// added them with AddPartitionsToTxn.
    pub(crate) adds_partitions: bool,
}

impl ProduceTransaction {
    /// Returns the request's transaction, or `None` if it has no transactional id.
    pub(crate) fn from_request(request: &ProduceRequest, version: i16) -> Option<ProduceTransaction> {
        let id = request.transactional_id.clone()?;
        Some(ProduceTransaction { id, adds_partitions: version >= PRODUCE_ADDS_PARTITIONS })
    }
}

/// A request to verify or add some partitions of one transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TransactionCheck {
    pub(crate) transactional_id: String,
    pub(crate) producer_id: i64,
    pub(crate) producer_epoch: i16,
    /// The partitions, with the names of their topics.
    pub(crate) partitions: Vec<(PartitionKey, Arc<str>)>,
    /// Whether partitions that are not yet in the transaction are added to it. Otherwise they are rejected.
    pub(crate) adds_partitions: bool,
}

/// Sends verification requests to transaction coordinators for the partitions that this node leads.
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

    /// Returns the coordinator's AddPartitionsToTxn error code for each partition of `check`, in order. The
    /// code is COORDINATOR_NOT_AVAILABLE if the coordinator does not respond.
    pub(crate) async fn verify_partitions(
        &self,
        check: &TransactionCheck,
        deadline_ms: u64,
    ) -> Vec<ErrorCode> {
        let fail_all = |code| vec![code; check.partitions.len()];
        let until_ms = deadline_ms.min(self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
        let Some(coordinator) =
            self.coordinators.find_transaction_coordinator(&check.transactional_id, until_ms).await
        else {
            return fail_all(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        };
        let request = AddPartitionsToTxnRequest {
            transactions: vec![to_wire_transaction(check)],
            ..AddPartitionsToTxnRequest::default()
        };
        let response = self
            .peers
            .call(
                Callee::Leader(coordinator, Requester::ThisNode),
                RequestOrigin::default(),
                (VERIFY_VERSION, &request),
                until_ms,
            )
            .await;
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

    /// Whether `transaction.partition.verification.enable` is on. The setting only affects clients that add
    /// partitions with AddPartitionsToTxn.
    pub(crate) fn is_enabled(&self) -> bool {
        let config = &self.config;
        let resolved = self.metadata.image().resolve_broker_config(
            VERIFICATION_ENABLE_KEY,
            config.node,
            &config.broker_config,
        );
        resolved
            .and_then(|config| config.value)
            .is_none_or(|value| !value.trim().eq_ignore_ascii_case("false"))
    }
}

/// Converts a check to the AddPartitionsToTxn format, with its partitions grouped by topic.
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
