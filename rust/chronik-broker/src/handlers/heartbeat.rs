//! Heartbeat (key 12), versions 0-4.
//!
//! Behaviour: REBALANCE_IN_PROGRESS tells the member to join again, UNKNOWN_MEMBER_ID and ILLEGAL_GENERATION that it is
//! none any more, FENCED_INSTANCE_ID that a newer one has its instance id.
//! Versions: 3 static members · 4 flexible.
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};

use super::{Context, HandlerResult};

pub(crate) async fn handle(context: Context, request: HeartbeatRequest) -> HandlerResult<HeartbeatResponse> {
    let group = request.group_id.clone();
    let extract = |reply| match reply {
        GroupReply::Heartbeat(response) => Some(response),
        _ => None,
    };
    context.handle_group_request(group, request, GroupCall::Heartbeat, extract).await
}
