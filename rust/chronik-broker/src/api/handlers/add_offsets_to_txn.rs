//! AddOffsetsToTxn (key 25), versions 0-4.
//!
//! Adds the partition of `__consumer_offsets` that stores the group's offsets to the transaction.
//!
//! Version 3 is flexible, and version 4 adds TRANSACTION_ABORTABLE (KIP-890).
//!
//! Tests: tests/transactions.rs, tests/broker/test_producers.py.

use chronik_coordinator::transactions::{TransactionCoordinator, TransactionReply, TransactionRequest};
use chronik_wire::messages::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::coordinators::topics::InternalTopic;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: AddOffsetsToTxnRequest,
) -> HandlerResult<AddOffsetsToTxnResponse> {
    let id = request.transactional_id.clone();
    if let Some(response) = context.forward_if_pinned::<TransactionCoordinator, _>(&id, &request).await {
        return Ok(Some(response));
    }
    let deadline_ms = context.arrived_ms + limits::COORDINATOR_SEARCH_MS;
    let topic = InternalTopic::ConsumerOffsets;
    let offsets_key = context
        .broker
        .coordinators
        .ensure_topic_and_find_partition(topic, &request.group_id, deadline_ms)
        .await;
    let offsets_partition = match offsets_key {
        Ok(key) => key.partition,
        Err(error_code) => {
            return Ok(Some(AddOffsetsToTxnResponse { error_code, ..AddOffsetsToTxnResponse::default() }));
        }
    };
    let version = context.version;
    let call = TransactionRequest::AddOffsets { request, version, offsets_partition };
    match context.call_coordinator::<TransactionCoordinator>(&id, call).await {
        TransactionReply::AddOffsets(response) => Ok(Some(response)),
        _ => Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
    }
}
