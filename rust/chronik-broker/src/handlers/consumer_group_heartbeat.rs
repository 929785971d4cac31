//! ConsumerGroupHeartbeat (key 68), versions 0-1.
//!
//! Behaviour: joins, leaves and reconciles a member of a KIP-848 group; the answer leaves when its records are
//! committed.
//! Versions: 1 regular expressions, member ids made by the client.
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};

use super::{Context, HandlerResult};

pub(crate) async fn handle(
    context: Context,
    request: ConsumerGroupHeartbeatRequest,
) -> HandlerResult<ConsumerGroupHeartbeatResponse> {
    let group = request.group_id.clone();
    let extract = |reply| match reply {
        GroupReply::ConsumerHeartbeat(response) => Some(response),
        _ => None,
    };
    context.handle_group_request(group, request, GroupCall::ConsumerHeartbeat, extract).await
}
