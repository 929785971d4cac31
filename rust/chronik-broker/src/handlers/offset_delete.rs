//! OffsetDelete (key 47), versions 0.
//!
//! Behaviour: forgets offsets of topics that the group does not subscribe to; GROUP_SUBSCRIBED_TO_TOPIC for the others.
//! Versions: 0.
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
