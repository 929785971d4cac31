//! DeleteGroups (key 42), versions 0-3.
//!
//! Deletes empty groups, each at its coordinator. A group with members gets NON_EMPTY_GROUP, and an unknown
//! group gets GROUP_ID_NOT_FOUND. For a share group, the share-partition states are deleted before the group.
//!
//! Version 2 is flexible. Version 3 adds an error message, which Kafka uses only for failures of plugins.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use std::collections::HashSet;

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};

use super::{Context, HandlerResult};
use crate::api::share_groups::initialize::delete_share_states;

pub(crate) async fn handle(
    context: Context,
    request: DeleteGroupsRequest,
) -> HandlerResult<DeleteGroupsResponse> {
    context.check_group_count(request.groups_names.len())?;
    let mut results = Vec::with_capacity(request.groups_names.len());
    let mut seen = HashSet::new();
    for group_id in request.groups_names {
        if !seen.insert(group_id.clone()) {
            continue;
        }
        let request = DeleteGroupsRequest { groups_names: vec![group_id.clone()] };
        let result = match context.forward_if_pinned::<Groups, _>(&group_id, &request).await {
            Some(response) => response.results.into_iter().next(),
            None => delete_group(&context, &group_id).await,
        };
        let unknown = || DeletableGroupResult {
            group_id,
            error_code: ErrorCode::UNKNOWN_SERVER_ERROR,
            error_message: None,
        };
        results.push(result.unwrap_or_else(unknown));
    }
    Ok(Some(DeleteGroupsResponse { results, ..DeleteGroupsResponse::default() }))
}

async fn delete_group(context: &Context, group: &str) -> Option<DeletableGroupResult> {
    let group_id = group.to_owned();
    // Delete the share-partition states first. GROUP_ID_NOT_FOUND means that this is not a share group; the
    // deletion below then reports any error.
    match delete_share_states(context, group, None).await {
        Ok(codes) => {
            if let Some(error_code) = codes.into_values().find(|code| code.is_error()) {
                return Some(DeletableGroupResult { group_id, error_code, error_message: None });
            }
        }
        Err(ErrorCode::GROUP_ID_NOT_FOUND) => {}
        Err(error_code) => return Some(DeletableGroupResult { group_id, error_code, error_message: None }),
    }
    match context.call_group_coordinator(group, GroupCall::DeleteGroup { group_id: group_id.clone() }).await {
        GroupReply::DeleteGroup(error_code) => {
            Some(DeletableGroupResult { group_id, error_code, error_message: None })
        }
        _ => None,
    }
}
