//! InitProducerId (key 22), versions 0-5.
//!
//! Without a transactional id, any node returns a new producer id from a block that the controller has
//! reserved for it. As in Kafka, a producer id and epoch in the request are then ignored.
//!
//! With a transactional id, the transaction coordinator returns that id's producer id with a new epoch. This
//! fences the previous producer and aborts its open transaction.
//!
//! If a new id is needed and the controller is unavailable, the error is COORDINATOR_LOAD_IN_PROGRESS within
//! 2 s, which every client retries.
//!
//! Version 2 is flexible. Version 3 lets an existing producer bump its epoch (KIP-360), and version 5 adds
//! TRANSACTION_ABORTABLE (KIP-890).
//!
//! Tests: tests/producer_ids.rs, tests/transactions.rs.

use chronik_coordinator::transactions::{TransactionCoordinator, TransactionReply, TransactionRequest};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

use super::{Context, HandlerResult};
use crate::limits;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: InitProducerIdRequest,
) -> HandlerResult<InitProducerIdResponse> {
    match request.transactional_id.clone() {
        None => Ok(Some(init_idempotent_producer(&context).await)),
        Some(id) if id.is_empty() => Ok(Some(error_response(ErrorCode::INVALID_REQUEST))),
        Some(id) => init_transactional_producer(&context, &id, request).await,
    }
}

async fn init_idempotent_producer(context: &Context) -> InitProducerIdResponse {
    match allocate_producer_id(context).await {
        Some(producer_id) => InitProducerIdResponse { producer_id, producer_epoch: 0, ..Default::default() },
        None => error_response(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
    }
}

async fn init_transactional_producer(
    context: &Context,
    id: &str,
    request: InitProducerIdRequest,
) -> HandlerResult<InitProducerIdResponse> {
    if let Some(response) = context.forward_if_pinned::<TransactionCoordinator, _>(id, &request).await {
        return Ok(Some(response));
    }
    let version = context.version;
    let build_call = |fresh_producer_id| TransactionRequest::InitProducerId {
        request: request.clone(),
        version,
        fresh_producer_id,
    };
    match call_with_producer_id(context, id, build_call).await {
        Some(TransactionReply::InitProducerId(response)) => Ok(Some(response)),
        Some(_) => Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
        None => Ok(Some(error_response(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS))),
    }
}

/// Returns an unused producer id, or `None` if the controller does not reserve a block in time.
async fn allocate_producer_id(context: &Context) -> Option<i64> {
    let deadline_ms = context.arrived_ms + limits::PRODUCER_ID_TIMEOUT_MS;
    let id = context.broker.producer_ids.allocate(deadline_ms).await;
    id.inspect_err(|error| {
        tracing::warn!(node = context.broker.node.config.node.0, client = %context.connection.peer, %error,
            "cannot allocate a producer id");
    })
    .ok()
}

/// Calls the coordinator of a transactional id. If the coordinator needs a new producer id, allocates one and
/// repeats the call with it. Returns `None` if no id could be allocated.
pub(super) async fn call_with_producer_id(
    context: &Context,
    id: &str,
    build_call: impl Fn(Option<i64>) -> TransactionRequest,
) -> Option<TransactionReply> {
    match context.call_coordinator::<TransactionCoordinator>(id, build_call(None)).await {
        TransactionReply::ProducerIdNeeded => {
            let fresh = allocate_producer_id(context).await?;
            Some(context.call_coordinator::<TransactionCoordinator>(id, build_call(Some(fresh))).await)
        }
        reply => Some(reply),
    }
}

fn error_response(error_code: ErrorCode) -> InitProducerIdResponse {
    InitProducerIdResponse { error_code, producer_id: -1, producer_epoch: -1, ..Default::default() }
}
