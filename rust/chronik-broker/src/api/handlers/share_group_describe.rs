//! ShareGroupDescribe (key 77), version 1.
//!
//! Describes share groups with their epochs, members and assignments. An unknown group or a group of another
//! type gets GROUP_ID_NOT_FOUND. A group that this node does not coordinate gets NOT_COORDINATOR.
//!
//! Tests: tests/share_groups.rs.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::share_group_describe::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};

use super::{Context, HandlerResult};
use crate::api::authorization::operations::authorized_group_operations;

pub(crate) async fn handle(
    context: Context,
    request: ShareGroupDescribeRequest,
) -> HandlerResult<ShareGroupDescribeResponse> {
    let (permissions, with_operations) = (context.permissions.clone(), request.include_authorized_operations);
    let single_group_request =
        |group| ShareGroupDescribeRequest { group_ids: vec![group], include_authorized_operations: false };
    let call = |group_id| GroupCall::ShareDescribe { group_id };
    let extract = |reply| match reply {
        GroupReply::ShareDescribe(group) => Some(group),
        _ => None,
    };
    let results = |response: ShareGroupDescribeResponse| response.groups;
    let mut groups =
        context.describe_groups(request.group_ids, single_group_request, results, call, extract).await?;
    for group in &mut groups {
        group.authorized_operations =
            authorized_group_operations(&permissions, with_operations, &group.group_id, group.error_code);
    }
    Ok(Some(ShareGroupDescribeResponse { groups, ..ShareGroupDescribeResponse::default() }))
}
