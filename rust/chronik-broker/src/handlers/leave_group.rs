//! LeaveGroup (key 13), versions 0-5.
//!
//! Behaviour: members leave, and the others share what they had.
//! Versions: 3 several members at once, also by instance id · 4 flexible · 5 reason.
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::leave_group::{LeaveGroupRequest, LeaveGroupResponse};

use super::{Context, HandlerResult};

pub(crate) async fn handle(
    context: Context,
    request: LeaveGroupRequest,
) -> HandlerResult<LeaveGroupResponse> {
    let group = request.group_id.clone();
    let extract = |reply| match reply {
        GroupReply::Leave(response) => Some(response),
        _ => None,
    };
    context.handle_group_request(group, request, GroupCall::Leave, extract).await
}
