//! UnregisterBroker (key 64), version 0.
//!
//! Behaviour: any node takes it; the controller forgets a broker that is gone for good. One that holds replicas, or
//! without which the metadata quorum has no live majority, is rejected with INVALID_REQUEST;
//! one that nobody knows is BROKER_ID_NOT_REGISTERED. A broker that still runs is forgotten all the
//! same. Unlike in Kafka it comes back on an empty disk only. Tests: tests/administration/quorum.rs.

use chronik_metadata::{Action, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use chronik_wire::types::NodeId;

use super::{Answer, Context};
use crate::errors;
use crate::internal_rpc::controller::ControllerError;

pub(crate) async fn handle(
    context: Context,
    request: UnregisterBrokerRequest,
) -> Answer<UnregisterBrokerResponse> {
    let (id, deadline_ms) = (NodeId(request.broker_id), context.admin_deadline_ms());
    let reply = match context.broker.removal.check(id, deadline_ms).await {
        Ok(_) => context.broker.controller.call(Action::UnregisterBroker { id }, deadline_ms).await,
        Err(error) => Err(error),
    };
    let outcome = reply.and_then(|reply| match reply.body {
        ReplyBody::Done => Ok(()),
        other => Err(ControllerError::from_reply(&other)),
    });
    let refused = outcome.err().map(|error| errors::refused(&error));
    Ok(Some(UnregisterBrokerResponse {
        throttle_time_ms: 0,
        error_code: refused.as_ref().map_or(ErrorCode::NONE, |refused| refused.code),
        error_message: refused.map(|refused| refused.message),
    }))
}
