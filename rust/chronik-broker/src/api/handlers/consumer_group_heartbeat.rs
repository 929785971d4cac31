//! ConsumerGroupHeartbeat (key 68), versions 0-1.
//!
//! Lets a member join or leave a consumer group of KIP-848, and reconciles its assignment. The response is
//! sent once the coordinator's records for the heartbeat are committed.
//!
//! Version 1 adds regular expression subscriptions and client-generated member ids.
//!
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
