//! ListTransactions (key 66), versions 0-2.
//!
//! Lists the transactional ids that this node coordinates and that match the filters; clients send the
//! request to every node. The error is COORDINATOR_LOAD_IN_PROGRESS while a coordinator on this node is not
//! active yet. On the pinned address, the response includes the transactions of all nodes.
//!
//! Version 1 adds the duration filter, and version 2 adds the transactional id pattern.
//!
//! Tests: tests/transactions.rs, tests/broker/test_producers.py.

use chronik_coordinator::transactions::{TransactionCoordinator, TransactionReply, TransactionRequest};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};

use super::{Context, HandlerResult};

pub(crate) async fn handle(
    context: Context,
    request: ListTransactionsRequest,
) -> HandlerResult<ListTransactionsResponse> {
    let mut parts = Vec::new();
    match context
        .call_all_local_coordinators::<TransactionCoordinator>(|| TransactionRequest::List(request.clone()))
        .await
    {
        Ok(replies) => parts.extend(replies.into_iter().filter_map(|reply| match reply {
            TransactionReply::List(listed) => Some(listed),
            _ => None,
        })),
        Err(error_code) => parts.push(ListTransactionsResponse { error_code, ..Default::default() }),
    }
    if context.connection.pinned {
        let unavailable = ErrorCode::COORDINATOR_NOT_AVAILABLE;
        let missing = || ListTransactionsResponse { error_code: unavailable, ..Default::default() };
        let others = context.forward_to_all_coordinators::<TransactionCoordinator, _>(&request).await;
        parts.extend(others.into_iter().map(|other| other.unwrap_or_else(missing)));
    }
    Ok(Some(merge_responses(parts)))
}

/// Merges the responses of several coordinators. If any has an error, only the first error is returned.
fn merge_responses(parts: Vec<ListTransactionsResponse>) -> ListTransactionsResponse {
    let mut merged = ListTransactionsResponse::default();
    for part in parts {
        if part.error_code != ErrorCode::NONE {
            return ListTransactionsResponse { error_code: part.error_code, ..Default::default() };
        }
        merged.unknown_state_filters = part.unknown_state_filters;
        merged.transaction_states.extend(part.transaction_states);
    }
    merged
        .transaction_states
        .sort_unstable_by(|first, other| first.transactional_id.cmp(&other.transactional_id));
    merged
}
