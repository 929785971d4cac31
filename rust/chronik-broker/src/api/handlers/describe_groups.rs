//! DescribeGroups (key 15), versions 0-6.
//!
//! Describes classic groups with their state and members. A group that this node does not coordinate gets
//! NOT_COORDINATOR.
//!
//! Versions:
//!
//! - 3: authorized operations.
//! - 4: static members.
//! - 5: flexible.
//! - 6: an unknown group gets GROUP_ID_NOT_FOUND with a message. Earlier versions report it in the state
//!   `Dead`.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};

use super::{Context, HandlerResult};
use crate::api::authorization::operations::authorized_group_operations;

pub(crate) async fn handle(
    context: Context,
    request: DescribeGroupsRequest,
) -> HandlerResult<DescribeGroupsResponse> {
    let (permissions, with_operations) = (context.permissions.clone(), request.include_authorized_operations);
    let single_group_request =
        |group| DescribeGroupsRequest { groups: vec![group], include_authorized_operations: false };
    let call = |group_id| GroupCall::Describe { group_id };
    let extract = |reply| match reply {
        GroupReply::Describe(group) => Some(group),
        _ => None,
    };
    let results = |response: DescribeGroupsResponse| response.groups;
    let mut groups =
        context.describe_groups(request.groups, single_group_request, results, call, extract).await?;
    for group in &mut groups {
        group.authorized_operations =
            authorized_group_operations(&permissions, with_operations, &group.group_id, group.error_code);
    }
    Ok(Some(DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() }))
}
