//! LeaveGroup (key 13), versions 0-5.
//!
//! Removes members from a group. The remaining members then rebalance.
//!
//! Version 3 can remove several members, also by group instance id. Version 4 is flexible, and version 5 adds
//! a reason.
//!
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
