//! ListGroups (key 16), versions 0-5.
//!
//! Lists the groups that this node coordinates; clients send the request to every node. The error is
//! COORDINATOR_LOAD_IN_PROGRESS while this node leads a partition of `__consumer_offsets` whose coordinator
//! is not active yet. On the pinned address, the response includes the groups of all nodes, because the
//! client knows only this node.
//!
//! Version 3 is flexible. Version 4 adds group states, and version 5 adds group types.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};

use super::{Context, HandlerResult};

pub(crate) async fn handle(
    context: Context,
    request: ListGroupsRequest,
) -> HandlerResult<ListGroupsResponse> {
    let mut listed = ListGroupsResponse::default();
    match list_local_groups(&context, &request).await {
        Ok(groups) => listed.groups = groups,
        Err(code) => listed.error_code = code,
    }
    if context.connection.pinned && listed.error_code == ErrorCode::NONE {
        for other in context.forward_to_all_coordinators::<Groups, _>(&request).await {
            match other {
                Some(other) if other.error_code == ErrorCode::NONE => listed.groups.extend(other.groups),
                _ => listed.error_code = ErrorCode::COORDINATOR_NOT_AVAILABLE,
            }
        }
    }
    if listed.error_code != ErrorCode::NONE {
        listed.groups.clear();
    }
    // The stable sort only has to merge the coordinators' sorted lists.
    listed.groups.sort_by(|first, other| first.group_id.cmp(&other.group_id));
    Ok(Some(listed))
}

async fn list_local_groups(
    context: &Context,
    request: &ListGroupsRequest,
) -> Result<Vec<ListedGroup>, ErrorCode> {
    let replies = context.call_all_local_group_coordinators(|| GroupCall::List {
        states_filter: request.states_filter.clone(),
        types_filter: request.types_filter.clone(),
    });
    let groups = replies.await?.into_iter().map(|reply| match reply {
        GroupReply::List(listed) => listed,
        _ => Vec::new(),
    });
    Ok(groups.flatten().collect())
}
