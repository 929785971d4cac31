//! OffsetDelete (key 47), version 0.
//!
//! Deletes a group's committed offsets for topics that the group does not subscribe to. A subscribed topic
//! gets GROUP_SUBSCRIBED_TO_TOPIC.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse};

use super::{Context, HandlerResult};

pub(crate) async fn handle(
    context: Context,
    request: OffsetDeleteRequest,
) -> HandlerResult<OffsetDeleteResponse> {
    let group = request.group_id.clone();
    let extract = |reply| match reply {
        GroupReply::OffsetDelete(response) => Some(response),
        _ => None,
    };
    context.handle_group_request(group, request, GroupCall::OffsetDelete, extract).await
}
