//! EndTxn (key 26), versions 0-5.
//!
//! Commits or aborts a transaction. The response is sent once every partition of the transaction has its
//! marker, so a committed transaction is visible at every replica from then on. If that takes too long, the
//! error is CONCURRENT_TRANSACTIONS and the client retries. A commit waits while a backup takes its cut.
//!
//! Version 3 is flexible, and version 4 adds TRANSACTION_ABORTABLE. From version 5, the response contains the
//! producer epoch for the next transaction (KIP-890).
//!
//! Tests: tests/transactions.rs, tests/broker/test_producers.py.

use chronik_coordinator::transactions::{TransactionCoordinator, TransactionReply, TransactionRequest};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};

use super::init_producer_id::call_with_producer_id;
use super::{Context, HandlerResult};
use crate::state::connection::CloseReason;

pub(crate) async fn handle(mut context: Context, request: EndTxnRequest) -> HandlerResult<EndTxnResponse> {
    let id = request.transactional_id.clone();
    if let Some(response) = context.forward_if_pinned::<TransactionCoordinator, _>(&id, &request).await {
        return Ok(Some(response));
    }
    let _in_flight = match request.committed && !is_injected(Mutant::BackupIgnoresCommits) {
        true => Some(context.broker.node.backup_pause.admit_commit().await),
        false => None,
    };
    // The wait for a backup does not count toward the request's timeouts.
    context.arrived_ms = context.broker.runtime.now_ms();
    let version = context.version;
    let build_call = |fresh_producer_id| TransactionRequest::EndTxn {
        request: request.clone(),
        version,
        fresh_producer_id,
    };
    match call_with_producer_id(&context, &id, build_call).await {
        Some(TransactionReply::EndTxn(response)) => Ok(Some(response)),
        Some(_) => Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
        None => {
            let error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
            Ok(Some(EndTxnResponse { error_code, ..EndTxnResponse::default() }))
        }
    }
}
