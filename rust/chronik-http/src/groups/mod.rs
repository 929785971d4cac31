//! Lists and describes groups of all types, with their members and lag. The coordinators authorize these
//! requests with the HTTP client's ACLs.

mod group;
mod members;
mod offsets;

use chronik_wire::messages::ListGroupsRequest;
use chronik_wire::types::NodeId;

pub(crate) use self::group::{CommittedOffset, Group, Member, total_lag};
use crate::context::RequestContext;
use crate::limits;
use crate::partitions;
use crate::response::HttpError;

const LIST_VERSION: i16 = 5;

/// Lists the groups that one node coordinates, without their members and offsets.
pub(crate) async fn list(context: &RequestContext<'_>, coordinator: NodeId) -> Result<Vec<Group>, HttpError> {
    let response = context.send_request(coordinator, LIST_VERSION, &ListGroupsRequest::default()).await?;
    context.check_error_code(response.error_code, "the group list")?;
    let groups = response.groups.into_iter().map(|listed| Group {
        name: listed.group_id,
        kind: listed.group_type.to_lowercase(),
        state: listed.group_state,
        coordinator,
        members: None,
        offsets: None,
    });
    Ok(groups.collect())
}

/// Fills in the members, offsets and lag of each group. Anything that cannot be retrieved stays `None`.
pub(crate) async fn fill_in_details(context: &RequestContext<'_>, groups: &mut [Group]) {
    let mut remaining: Vec<&mut Group> = groups.iter_mut().collect();
    // Groups with the same type and coordinator are described together.
    while let Some((node, kind)) = remaining.first().map(|first| (first.coordinator, first.kind.clone())) {
        let batch: Vec<&mut Group> = remaining
            .extract_if(.., |group| group.coordinator == node && group.kind == kind)
            .take(limits::GROUPS_PER_REQUEST_MAX)
            .collect();
        let names: Vec<String> = batch.iter().map(|group| group.name.clone()).collect();
        let mut members =
            members::describe_members(context, node, &kind, names.clone()).await.unwrap_or_default();
        let mut offsets = offsets::fetch_offsets(context, node, &kind, names).await.unwrap_or_default();
        for group in batch {
            (group.members, group.offsets) = (members.remove(&group.name), offsets.remove(&group.name));
        }
    }
    let all = groups.iter_mut().flat_map(|group| group.offsets.iter_mut().flatten());
    let with_leader: Vec<_> = all
        .filter_map(|committed| {
            Some((partitions::leader_replica(context, &committed.topic, committed.partition)?, committed))
        })
        .collect();
    let leaders =
        partitions::describe_replicas(context, with_leader.iter().map(|(leader, _)| *leader).collect()).await;
    for (leader, committed) in with_leader {
        committed.end = leaders.get(&leader).map(|leader| leader.high_watermark).filter(|end| *end >= 0);
        committed.lag = committed.lag.or(committed.end.map(|end| end - committed.offset));
    }
}
