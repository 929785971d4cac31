//! JoinGroup (key 11), versions 0-9.
//!
//! Adds a member to a classic group. The coordinator responds once the join phase of the rebalance is
//! complete, so the request can wait for other members.
//!
//! Versions:
//!
//! - 1: rebalance timeout.
//! - 4: a first join gets its member id with MEMBER_ID_REQUIRED and must be repeated.
//! - 5: static members.
//! - 6: flexible.
//! - 7: protocol type in the response.
//! - 8: reason.
//! - 9: the group leader can be instructed to skip the assignment.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::join_group::{JoinGroupRequest, JoinGroupResponse};

use super::{Context, HandlerResult};

pub(crate) async fn handle(
    mut context: Context,
    request: JoinGroupRequest,
) -> HandlerResult<JoinGroupResponse> {
    context.rebalance_wait_ms = u64::try_from(request.rebalance_timeout_ms).unwrap_or(0);
    let group = request.group_id.clone();
    let extract = |reply| match reply {
        GroupReply::Join(response) => Some(response),
        _ => None,
    };
    context.handle_rebalance_request(group, request, GroupCall::Join, extract).await
}
