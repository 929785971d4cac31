//! StreamsGroupDescribe (key 89), versions 0-1.
//!
//! Describes streams groups with their epochs, topologies, members and tasks. An unknown group or a group of
//! another type gets GROUP_ID_NOT_FOUND. A group that this node does not coordinate gets NOT_COORDINATOR.
//!
//! Tests: tests/streams_groups.rs.

use chronik_coordinator::groups::{GroupCall, GroupReply};
use chronik_wire::messages::streams_group_describe::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};

use super::{Context, HandlerResult};
use crate::api::authorization::operations::authorized_group_operations;

pub(crate) async fn handle(
    context: Context,
    request: StreamsGroupDescribeRequest,
) -> HandlerResult<StreamsGroupDescribeResponse> {
    let (permissions, with_operations) = (context.permissions.clone(), request.include_authorized_operations);
    let single_group_request =
        |group| StreamsGroupDescribeRequest { group_ids: vec![group], ..Default::default() };
    let call = |group_id| GroupCall::StreamsDescribe { group_id };
    let extract = |reply| match reply {
        GroupReply::StreamsDescribe(group) => Some(group),
        _ => None,
    };
    let results = |response: StreamsGroupDescribeResponse| response.groups;
    let mut groups =
        context.describe_groups(request.group_ids, single_group_request, results, call, extract).await?;
    for group in &mut groups {
        group.topology_description_status =
            i8::from(request.include_topology_description && group.error_code.is_none());
        group.authorized_operations =
            authorized_group_operations(&permissions, with_operations, &group.group_id, group.error_code);
    }
    Ok(Some(StreamsGroupDescribeResponse { groups, ..StreamsGroupDescribeResponse::default() }))
}
