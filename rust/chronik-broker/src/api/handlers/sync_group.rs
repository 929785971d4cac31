//! SyncGroup (key 14), versions 0-5.
//!
//! Returns a member's assignment. The coordinator responds once the assignment from the group leader is
//! committed.
//!
//! Version 3 adds static members, and version 4 is flexible. Version 5 adds the protocol type and name, which
//! the coordinator validates.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::sync_group::{SyncGroupRequest, SyncGroupResponse};

use super::{Context, HandlerResult};

pub(crate) async fn handle(context: Context, request: SyncGroupRequest) -> HandlerResult<SyncGroupResponse> {
    let group = request.group_id.clone();
    let extract = |reply| match reply {
        GroupReply::Sync(response) => Some(response),
        _ => None,
    };
    context.handle_rebalance_request(group, request, GroupCall::Sync, extract).await
}
