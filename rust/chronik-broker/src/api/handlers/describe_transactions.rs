//! DescribeTransactions (key 65), version 0.
//!
//! Each transactional id is described by its coordinator. An id that this node does not coordinate gets
//! NOT_COORDINATOR, and an unknown id gets TRANSACTIONAL_ID_NOT_FOUND.
//!
//! Tests: tests/transactions.rs, tests/broker/test_producers.py.

use chronik_coordinator::transactions::{TransactionCoordinator, TransactionReply, TransactionRequest};
use chronik_wire::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
};

use super::{Context, HandlerResult};
use crate::api::response_items::ResponseItems;

pub(crate) async fn handle(
    context: Context,
    request: DescribeTransactionsRequest,
) -> HandlerResult<DescribeTransactionsResponse> {
    context.check_group_count(request.transactional_ids.len())?;
    let mut response = DescribeTransactionsResponse::default();
    let mut items = ResponseItems::new(&context, request.transactional_ids.len());
    for transactional_id in request.transactional_ids {
        let single_id_request =
            DescribeTransactionsRequest { transactional_ids: vec![transactional_id.clone()] };
        if let Some(forwarded) = context
            .forward_if_pinned::<TransactionCoordinator, _>(&transactional_id, &single_id_request)
            .await
        {
            response.transaction_states.extend(items.admit(forwarded.transaction_states)?);
            continue;
        }
        let id = transactional_id.clone();
        let call = TransactionRequest::Describe { transactional_id };
        if let TransactionReply::Describe(state) =
            context.call_coordinator::<TransactionCoordinator>(&id, call).await
        {
            response.transaction_states.push(items.admit(state)?);
        }
    }
    Ok(Some(response))
}
