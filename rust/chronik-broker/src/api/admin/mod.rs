//! The logic behind the admin APIs for ACLs, delegation tokens, repairs and unclean elections, and the enforcement of
//! client quotas.

pub(crate) mod acls;
pub(crate) mod delegation_tokens;
pub(crate) mod repair;
pub(crate) mod throttling;
pub(crate) mod unclean_elections;

use chronik_metadata::{Action, CommandReply, ItemError};

use crate::api::request::Context;
use crate::shard::errors;

/// Submits a change of ACLs, users or delegation tokens to the controller, and waits until every node enforces it.
pub(crate) async fn change_access(context: &Context, action: Action) -> Result<CommandReply, ItemError> {
    let deadline_ms = context.admin_deadline_ms();
    let reply = context.broker.controller.call_for(&context.connection.requester, action, deadline_ms).await;
    let reply = reply.map_err(|error| errors::to_item_error(&error))?;
    context.broker.access_lease.await_enforcement(reply.offset).await;
    Ok(reply)
}
