//! ConsumerGroupDescribe (key 69), versions 0-1.
//!
//! Describes consumer groups of KIP-848 with their epochs, members and assignments. An unknown group or a
//! group of another type gets GROUP_ID_NOT_FOUND. A group that this node does not coordinate gets
//! NOT_COORDINATOR.
//!
//! Version 1 adds the member type.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};

use super::{Context, HandlerResult};
use crate::api::authorization::operations::authorized_group_operations;

pub(crate) async fn handle(
    context: Context,
    request: ConsumerGroupDescribeRequest,
) -> HandlerResult<ConsumerGroupDescribeResponse> {
    let (permissions, with_operations) = (context.permissions.clone(), request.include_authorized_operations);
    let single_group_request =
        |group| ConsumerGroupDescribeRequest { group_ids: vec![group], include_authorized_operations: false };
    let call = |group_id| GroupCall::ConsumerDescribe { group_id };
    let extract = |reply| match reply {
        GroupReply::ConsumerDescribe(group) => Some(group),
        _ => None,
    };
    let results = |response: ConsumerGroupDescribeResponse| response.groups;
    let mut groups =
        context.describe_groups(request.group_ids, single_group_request, results, call, extract).await?;
    for group in &mut groups {
        group.authorized_operations =
            authorized_group_operations(&permissions, with_operations, &group.group_id, group.error_code);
    }
    Ok(Some(ConsumerGroupDescribeResponse { groups, ..ConsumerGroupDescribeResponse::default() }))
}
