//! AddPartitionsToTxn (key 24), versions 0-5.
//!
//! Adds partitions to a transaction, either all of them or none. A partition that does not exist gets
//! UNKNOWN_TOPIC_OR_PARTITION, and the others then get OPERATION_NOT_ATTEMPTED.
//!
//! Version 3 is flexible. Versions 4 and later are sent by partition leaders instead of clients: a request
//! can contain several transactions, and can verify that a partition belongs to a transaction without adding
//! it (KIP-890). Version 5 adds TRANSACTION_ABORTABLE.
//!
//! Tests: tests/transaction_coordinators.rs, tests/broker/test_producers.py.

use chronik_coordinator::transactions::{TransactionCoordinator, TransactionReply, TransactionRequest};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult, AddPartitionsToTxnTransaction,
};

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::state::connection::CloseReason;

const BATCHED_FROM: i16 = 4;

pub(crate) async fn handle(
    context: Context,
    mut request: AddPartitionsToTxnRequest,
) -> HandlerResult<AddPartitionsToTxnResponse> {
    if context.version >= BATCHED_FROM {
        let mut response = AddPartitionsToTxnResponse::default();
        for transaction in request.transactions {
            response.results_by_transaction.push(add_partitions(&context, transaction).await?);
        }
        return Ok(Some(response));
    }
    let id = request.v3_and_below_transactional_id.clone();
    if let Some(response) = context.forward_if_pinned::<TransactionCoordinator, _>(&id, &request).await {
        return Ok(Some(response));
    }
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: id,
        producer_id: request.v3_and_below_producer_id,
        producer_epoch: request.v3_and_below_producer_epoch,
        verify_only: false,
        topics: std::mem::take(&mut request.v3_and_below_topics),
    };
    let result = add_partitions(&context, transaction).await?;
    Ok(Some(AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: result.topic_results,
        ..AddPartitionsToTxnResponse::default()
    }))
}

async fn add_partitions(
    context: &Context,
    transaction: AddPartitionsToTxnTransaction,
) -> Result<AddPartitionsToTxnResult, CloseReason> {
    let requested: Vec<_> = transaction
        .topics
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().map(|partition| (TopicNameOrId::Name(topic.name.clone()), *partition))
        })
        .collect();
    if requested.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in AddPartitionsToTxn request"));
    }
    let found =
        context.broker.lookup.resolve_partitions(context.gate_deadline_ms(), &requested, |_, _, _| ()).await;
    if found.iter().any(Result::is_err) {
        return Ok(not_attempted_result(transaction, found));
    }
    let id = transaction.transactional_id.clone();
    let call = TransactionRequest::AddPartitions { transaction, version: context.version };
    match context.call_coordinator::<TransactionCoordinator>(&id, call).await {
        TransactionReply::AddPartitions(result) => Ok(result),
        _ => Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
    }
}

/// Builds the result for a transaction to which no partition is added, because at least one does not exist or
/// its existence could not be confirmed.
fn not_attempted_result(
    transaction: AddPartitionsToTxnTransaction,
    found: Vec<Result<(), PartitionLookupError>>,
) -> AddPartitionsToTxnResult {
    let mut found = found.into_iter();
    let topics = transaction.topics.into_iter().map(|topic| {
        let results = topic.partitions.iter().map(|partition| AddPartitionsToTxnPartitionResult {
            partition_index: *partition,
            partition_error_code: match found.next() {
                Some(Err(PartitionLookupError::Unknown(code))) => code,
                Some(Err(PartitionLookupError::Unconfirmed)) => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                Some(Ok(())) | None => ErrorCode::OPERATION_NOT_ATTEMPTED,
            },
        });
        AddPartitionsToTxnTopicResult { name: topic.name, results_by_partition: results.collect() }
    });
    let topic_results = topics.collect();
    AddPartitionsToTxnResult { transactional_id: transaction.transactional_id, topic_results }
}
