//! ShareGroupHeartbeat (key 76), version 1.
//!
//! Lets a member join or leave a share group, and keeps its membership alive. The response is sent once the
//! coordinator's records for the heartbeat are committed. Partitions that have no share state yet are
//! initialized at their share coordinator within the same heartbeat, before they are assigned to the member.
//!
//! Tests: tests/share_groups.rs.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::{Context, HandlerResult};
use crate::api::share_groups::initialize::initialize_share_states;
use crate::state::connection::CloseReason;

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
