//! The requests and replies of the transaction coordinator.
//!
//! They are Kafka's messages where such messages exist. The broker splits a request that concerns several
//! coordinators and merges the replies.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use chronik_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};
use chronik_wire::messages::describe_transactions::TransactionState as DescribedTransaction;
use chronik_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};
use chronik_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use chronik_wire::messages::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use chronik_wire::types::PartitionIndex;

use super::transaction::{NO_EPOCH, NO_PRODUCER_ID, Transaction};

/// A request to the coordinator of one partition of `__transaction_state`.
#[derive(Debug, Clone, PartialEq)]
pub enum TransactionRequest {
    /// Initializes a producer for a transactional ID.
    InitProducerId {
        /// The client's request, which must have a transactional ID.
        request: InitProducerIdRequest,
        /// The API version of the request.
        version: i16,
        /// An unused producer ID. The broker supplies one after [`TransactionReply::ProducerIdNeeded`].
        fresh_producer_id: Option<i64>,
    },
    /// Adds partitions to a transaction, or verifies that they are part of it.
    AddPartitions {
        /// The transaction and its partitions. The broker has checked that they exist.
        transaction: AddPartitionsToTxnTransaction,
        /// The API version of the request. Producers send versions up to 3, partition leaders version 4 and
        /// higher.
        version: i16,
    },
    /// Adds a group's offsets partition to a transaction, before the producer commits offsets.
    AddOffsets {
        request: AddOffsetsToTxnRequest,
        /// The API version of the request.
        version: i16,
        /// The partition of `__consumer_offsets` that stores the group.
        offsets_partition: PartitionIndex,
    },
    /// Commits or aborts a transaction.
    EndTxn {
        request: EndTxnRequest,
        /// The API version of the request.
        version: i16,
        /// An unused producer ID. The broker supplies one after [`TransactionReply::ProducerIdNeeded`].
        fresh_producer_id: Option<i64>,
    },
    /// Describes one transactional ID.
    Describe { transactional_id: String },
    /// Lists the transactional IDs of this partition that match the filters.
    List(ListTransactionsRequest),
    /// The broker's report on a [`MarkerRequest`](crate::coordinator::MarkerRequest): each of these
    /// partitions has committed the marker or no longer exists. A report that does not match the current
    /// transaction is ignored.
    MarkersWritten {
        transactional_id: String,
        /// The producer ID from the marker request.
        producer_id: i64,
        /// The producer epoch from the marker request.
        producer_epoch: i16,
        /// Topic names and partition indexes.
        partitions: Vec<(String, PartitionIndex)>,
    },
}

/// The reply to a [`TransactionRequest`].
#[derive(Debug, Clone, PartialEq)]
pub enum TransactionReply {
    /// The request needs a fresh producer ID. Nothing has changed, and the broker must send the request again
    /// with one.
    ProducerIdNeeded,
    InitProducerId(InitProducerIdResponse),
    /// The AddPartitionsToTxn result for one transaction.
    AddPartitions(AddPartitionsToTxnResult),
    AddOffsets(AddOffsetsToTxnResponse),
    /// The EndTxn response. Success means that every marker is committed.
    EndTxn(EndTxnResponse),
    /// The DescribeTransactions result for one transactional ID.
    Describe(DescribedTransaction),
    /// The ListTransactions result for one partition of `__transaction_state`.
    List(ListTransactionsResponse),
    /// The reply to [`TransactionRequest::MarkersWritten`].
    MarkersRecorded,
}

impl TransactionRequest {
    /// Returns the transactional ID that selects the coordinator, or `None` for a request that goes to all
    /// coordinators.
    pub fn transactional_id(&self) -> Option<&str> {
        match self {
            TransactionRequest::InitProducerId { request, .. } => request.transactional_id.as_deref(),
            TransactionRequest::AddPartitions { transaction, .. } => Some(&transaction.transactional_id),
            TransactionRequest::AddOffsets { request, .. } => Some(&request.transactional_id),
            TransactionRequest::EndTxn { request, .. } => Some(&request.transactional_id),
            TransactionRequest::Describe { transactional_id }
            | TransactionRequest::MarkersWritten { transactional_id, .. } => Some(transactional_id),
            TransactionRequest::List(_) => None,
        }
    }

    /// Builds the reply that rejects this request with `error_code`.
    pub fn error_reply(&self, error_code: ErrorCode) -> TransactionReply {
        match self {
            TransactionRequest::InitProducerId { .. } => init_error_reply(error_code),
            TransactionRequest::AddPartitions { transaction, .. } => {
                TransactionReply::AddPartitions(add_partitions_result(transaction, |_, _| error_code))
            }
            TransactionRequest::AddOffsets { .. } => add_offsets_reply(error_code),
            TransactionRequest::EndTxn { .. } => end_error_reply(error_code),
            TransactionRequest::Describe { transactional_id } => {
                TransactionReply::Describe(DescribedTransaction {
                    error_code,
                    transactional_id: transactional_id.clone(),
                    ..Default::default()
                })
            }
            TransactionRequest::List(_) => list_error_reply(error_code),
            TransactionRequest::MarkersWritten { .. } => TransactionReply::MarkersRecorded,
        }
    }
}

pub(crate) fn init_error_reply(error_code: ErrorCode) -> TransactionReply {
    TransactionReply::InitProducerId(InitProducerIdResponse {
        error_code,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_EPOCH,
        ..Default::default()
    })
}

pub(crate) fn end_error_reply(error_code: ErrorCode) -> TransactionReply {
    TransactionReply::EndTxn(EndTxnResponse { error_code, ..Default::default() })
}

pub(crate) fn list_error_reply(error_code: ErrorCode) -> TransactionReply {
    TransactionReply::List(ListTransactionsResponse { error_code, ..Default::default() })
}

pub(crate) fn add_offsets_reply(error_code: ErrorCode) -> TransactionReply {
    TransactionReply::AddOffsets(AddOffsetsToTxnResponse { error_code, ..Default::default() })
}

/// Builds a result with the error code that `code` returns for each partition, in request order.
pub(crate) fn add_partitions_result(
    transaction: &AddPartitionsToTxnTransaction,
    code: impl Fn(&str, PartitionIndex) -> ErrorCode,
) -> AddPartitionsToTxnResult {
    let topic_results = transaction
        .topics
        .iter()
        .map(|topic| AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: topic
                .partitions
                .iter()
                .map(|partition| AddPartitionsToTxnPartitionResult {
                    partition_index: *partition,
                    partition_error_code: code(&topic.name, PartitionIndex(*partition)),
                })
                .collect(),
        })
        .collect();
    AddPartitionsToTxnResult { transactional_id: transaction.transactional_id.clone(), topic_results }
}

/// Returns the error code for a producer with a stale epoch. Request versions below `since` do not support
/// [`ErrorCode::PRODUCER_FENCED`].
pub(crate) fn fencing_error(version: i16, since: i16) -> ErrorCode {
    if version < since { ErrorCode::INVALID_PRODUCER_EPOCH } else { ErrorCode::PRODUCER_FENCED }
}

/// Builds a successful EndTxn response with the producer ID and epoch to use next.
pub(super) fn end_success_reply(transaction: &Transaction) -> TransactionReply {
    let (producer_id, producer_epoch) = transaction.producer_id_and_epoch();
    TransactionReply::EndTxn(EndTxnResponse { producer_id, producer_epoch, ..Default::default() })
}
