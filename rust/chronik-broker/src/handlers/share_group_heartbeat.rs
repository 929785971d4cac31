//! ShareGroupHeartbeat (key 76), version 1.
//!
//! Behaviour: joins, keeps alive and leaves a share group; the answer leaves when its records are committed. Partitions
//! that nobody has read yet get a state at their share coordinator before the member gets them, within the same
//! heartbeat.
//! Tests: tests/share_groups.rs.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::{Context, HandlerResult};
use crate::connection::CloseReason;
use crate::share_groups::initialize::initialize_share_states;

pub(crate) async fn handle(
    context: Context,
    request: ShareGroupHeartbeatRequest,
) -> HandlerResult<ShareGroupHeartbeatResponse> {
    let group = request.group_id.clone();
    if let Some(response) = context.forward_if_pinned::<Groups, _>(&group, &request).await {
        return Ok(Some(response));
    }
    let member = request.member_id.clone();
    match context.call_group_coordinator(&group, GroupCall::ShareHeartbeat(request)).await {
        GroupReply::ShareHeartbeat { initialize: Some(initialization), .. } => {
            Ok(Some(initialize_share_states(&context, &group, member, initialization).await))
        }
        GroupReply::ShareHeartbeat { response, initialize: None } => Ok(Some(response)),
        _ => Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
    }
}
