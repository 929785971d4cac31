//! SyncGroup (key 14), versions 0-5.
//!
//! Behaviour: the coordinator answers with the member's assignment once the leader's is committed.
//! Versions: 3 static members · 4 flexible · 5 protocol type and name, checked.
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
    context.handle_group_request(group, request, GroupCall::Sync, extract).await
}
