//! UnregisterBroker (key 64), version 0.
//!
//! Any node accepts the request, and the controller removes the broker's registration, even if the broker is
//! running. The request fails with INVALID_REQUEST if the broker holds replicas or the metadata quorum needs
//! it for a live majority, and with BROKER_ID_NOT_REGISTERED if it is unknown. Unlike in Kafka, the broker
//! needs an empty disk to rejoin.
//!
//! Tests: tests/administration/quorum.rs.

use chronik_metadata::removal::DiskUsage;
use chronik_metadata::{Action, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use chronik_wire::types::NodeId;

use super::{Context, HandlerResult};
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;

pub(crate) async fn handle(
    context: Context,
    request: UnregisterBrokerRequest,
) -> HandlerResult<UnregisterBrokerResponse> {
    let (id, deadline_ms) = (NodeId(request.broker_id), context.admin_deadline_ms());
    // No replica moves, so the disks do not matter.
    let reply = match context.broker.removal.check_removal(id, &DiskUsage::default(), deadline_ms).await {
        Ok(_) => {
            context
                .broker
                .controller
                .call_for(&context.connection.requester, Action::UnregisterBroker { id }, deadline_ms)
                .await
        }
        Err(error) => Err(error),
    };
    let outcome = reply.and_then(|reply| match reply.body {
        ReplyBody::Done => Ok(()),
        other => Err(ControllerError::from_unexpected_reply(&other)),
    });
    let rejection = outcome.err().map(|error| errors::to_item_error(&error));
    Ok(Some(UnregisterBrokerResponse {
        throttle_time_ms: 0,
        error_code: rejection.as_ref().map_or(ErrorCode::NONE, |rejection| rejection.code),
        error_message: rejection.map(|rejection| rejection.message),
    }))
}
