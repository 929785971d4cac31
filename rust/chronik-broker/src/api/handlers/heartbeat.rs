//! Heartbeat (key 12), versions 0-4.
//!
//! Keeps a member of a classic group alive. REBALANCE_IN_PROGRESS means that the member must rejoin.
//! UNKNOWN_MEMBER_ID and ILLEGAL_GENERATION mean that it is no longer a member of the current generation.
//! FENCED_INSTANCE_ID means that a newer member has taken over its group instance id.
//!
//! Version 3 adds static members, and version 4 is flexible.
//!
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
