//! AlterClientQuotas (key 49), versions 0-1.
//!
//! Any node accepts the request and passes it to the controller. Each entity succeeds or fails independently,
//! and the changes to one entity are atomic. The response is sent once every live node has applied the
//! change. An invalid entity, quota name or value gets INVALID_REQUEST. With `validate_only`, nothing is
//! changed.
//!
//! Version 1 is flexible.
//!
//! Not supported: `request_percentage` and the connection rates of IP addresses are stored and described, but
//! not enforced.
//!
//! Tests: tests/administration/quotas.rs.

use std::net::IpAddr;

use chronik_metadata::{Action, AlterQuotas, ItemError, QuotaChange, QuotaValue, ReplyBody, is_quota_name};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryData, EntryResult, OpData,
};

use super::{Context, HandlerResult};
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;

const IP_ENTITY_TYPE: &str = "ip";

pub(crate) async fn handle(
    context: Context,
    request: AlterClientQuotasRequest,
) -> HandlerResult<AlterClientQuotasResponse> {
    let entities: Vec<Vec<EntityData>> = request.entries.iter().map(|entry| entry.entity.clone()).collect();
    let entry_count = entities.len();
    let outcomes =
        alter_quotas(&context, request).await.unwrap_or_else(|error| vec![Err(error); entry_count]);
    let entries = entities.into_iter().zip(outcomes).map(|(entity, outcome)| {
        let error = outcome.err();
        EntryResult {
            error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
            error_message: error.map(|error| error.message),
            entity,
        }
    });
    Ok(Some(AlterClientQuotasResponse { throttle_time_ms: 0, entries: entries.collect() }))
}

async fn alter_quotas(
    context: &Context,
    request: AlterClientQuotasRequest,
) -> Result<Vec<Result<(), ItemError>>, ItemError> {
    let checked: Vec<Result<(), ItemError>> = request.entries.iter().map(validate_ip_entity).collect();
    let valid = request.entries.into_iter().zip(&checked).filter(|(_, checked)| checked.is_ok());
    let entries: Vec<QuotaChange> = valid.map(|(entry, _)| to_quota_change(entry)).collect();
    if entries.is_empty() {
        return Ok(checked);
    }
    let action = Action::AlterQuotas(AlterQuotas { entries });
    let (broker, deadline_ms) = (&context.broker, context.admin_deadline_ms());
    let reply = if request.validate_only {
        broker.controller.dry_run(action, deadline_ms).await
    } else {
        broker.controller.call_for(&context.connection.requester, action, deadline_ms).await
    };
    let reply = reply.map_err(|error| errors::to_item_error(&error))?;
    let ReplyBody::QuotasAltered(mut outcomes) = reply.body else {
        return Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&reply.body)));
    };
    if !request.validate_only
        && !broker.controller.await_topics_on_live_nodes(reply.offset, &[], deadline_ms).await
    {
        let message = "The request timed out. The quotas were changed, but not every broker has applied the \
            change yet."
            .to_owned();
        let timed_out = ItemError { code: ErrorCode::REQUEST_TIMED_OUT, message };
        outcomes
            .iter_mut()
            .filter(|outcome| outcome.is_ok())
            .for_each(|outcome| *outcome = Err(timed_out.clone()));
    }
    let mut outcomes = outcomes.into_iter();
    Ok(checked.into_iter().map(|checked| checked.and_then(|()| outcomes.next().unwrap_or(Ok(())))).collect())
}

/// Rejects an `ip` entity whose name is not a valid IP address.
fn validate_ip_entity(entry: &EntryData) -> Result<(), ItemError> {
    let is_invalid = |part: &EntityData| {
        let name = part.entity_name.as_deref().filter(|name| !name.is_empty());
        part.entity_type == IP_ENTITY_TYPE && name.is_some_and(|name| name.parse::<IpAddr>().is_err())
    };
    match entry.entity.iter().find(|part| is_invalid(part)) {
        Some(part) => {
            let message = format!(
                "{} is not a valid IP or resolvable host. Specify an IP address; host names are not resolved.",
                part.entity_name.as_deref().unwrap_or_default()
            );
            Err(ItemError { code: ErrorCode::INVALID_REQUEST, message })
        }
        None => Ok(()),
    }
}

fn to_quota_change(entry: EntryData) -> QuotaChange {
    let op = |op: OpData| (op.key, (!op.remove).then(|| QuotaValue::new(op.value)));
    QuotaChange {
        entity: entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect(),
        // Removing an unknown quota is a no-op instead of an error, because it cannot have been set.
        ops: entry.ops.into_iter().filter(|op| !op.remove || is_quota_name(&op.key)).map(op).collect(),
    }
}
