//! The logic behind the admin APIs for ACLs, delegation tokens, repairs and unclean elections, and the enforcement of
//! client quotas.

pub(crate) mod acls;
pub(crate) mod delegation_tokens;
pub(crate) mod repair;
pub(crate) mod throttling;
pub(crate) mod unclean_elections;

use chronik_metadata::{Action, CommandReply, ItemError};
use chronik_wire::error_code::ErrorCode;

use crate::api::request::Context;
use crate::shard::errors;

/// Submits an action to the controller and waits until every live node has applied it.
pub(crate) async fn commit_and_propagate(
    context: &Context,
    action: Action,
) -> Result<CommandReply, ItemError> {
    let deadline_ms = context.admin_deadline_ms();
    let reply = context.broker.controller.call_for(&context.connection.requester, action, deadline_ms).await;
    let reply = reply.map_err(|error| errors::to_item_error(&error))?;
    if !context.broker.controller.await_topics_on_live_nodes(reply.offset, &[], deadline_ms).await {
        let message =
            "The request timed out. The change was committed, but not every broker has applied it yet."
                .to_owned();
        return Err(ItemError { code: ErrorCode::REQUEST_TIMED_OUT, message });
    }
    Ok(reply)
}
