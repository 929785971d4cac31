//! Lists and describes groups of all types, with their members and lag. The coordinators authorize these
//! requests with the HTTP client's ACLs.

mod group;
mod members;
mod offsets;

use std::collections::BTreeSet;

use chronik_wire::messages::ListGroupsRequest;
use chronik_wire::types::NodeId;

pub(crate) use self::group::{Group, Member, Progress};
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
        progress: None,
        is_complete: false,
    });
    Ok(groups.collect())
}

/// Fills in the members, offsets and lag of each group. Anything that cannot be retrieved stays `None`.
pub(crate) async fn fill_in_details(context: &RequestContext<'_>, groups: &mut [Group]) {
    let mut remaining: Vec<&mut Group> = groups.iter_mut().collect();
    let mut added_max = limits::UNCOMMITTED_PARTITIONS_MAX;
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
            (group.members, group.progress) = (members.remove(&group.name), offsets.remove(&group.name));
            add_uncommitted(context, group, &mut added_max);
        }
    }
    let all = groups.iter_mut().flat_map(|group| group.progress.iter_mut().flatten());
    let with_leader: Vec<_> = all
        .filter_map(|progress| {
            Some((partitions::leader_replica(context, &progress.topic, progress.partition)?, progress))
        })
        .collect();
    let leaders =
        partitions::describe_replicas(context, with_leader.iter().map(|(leader, _)| *leader).collect()).await;
    for (leader, progress) in with_leader {
        if let Some(log) = leaders.get(&leader).filter(|log| log.high_watermark >= 0) {
            let position = progress.committed.unwrap_or(0).max(log.log_start_offset);
            progress.end = Some(log.high_watermark);
            progress.lag.get_or_insert(log.high_watermark - position);
        }
    }
}

/// Adds the partitions of the group's topics that have no commit, and subtracts their number from `added_max`. A
/// consumer that is stuck before its first commit in a partition would otherwise show no lag.
fn add_uncommitted(context: &RequestContext<'_>, group: &mut Group, added_max: &mut usize) {
    let (Some(members), Some(progress)) = (&group.members, &mut group.progress) else { return };
    let assigned = members.iter().flat_map(|member| &member.assignment).map(|(topic, _)| topic.as_str());
    let committed: BTreeSet<_> = progress.iter().map(|each| (each.topic.as_str(), each.partition)).collect();
    let names: BTreeSet<_> = committed.iter().map(|(topic, _)| *topic).chain(assigned).collect();
    // The leaders are asked without the client's ACLs.
    let visible = names.into_iter().filter(|name| context.visibility.may_describe_topic(name));
    let all = visible.flat_map(|name| {
        let count = context.image.topic(name).map_or(0, |topic| topic.partitions.len());
        (0..).take(count).map(move |partition| (name, partition))
    });
    let added: Vec<_> = all
        .filter(|key| !committed.contains(key))
        .take(*added_max)
        .map(|(topic, partition)| Progress {
            topic: topic.to_owned(),
            partition,
            committed: None,
            end: None,
            lag: None,
        })
        .collect();
    *added_max -= added.len();
    group.is_complete = *added_max > 0;
    progress.extend(added);
    progress.sort_by(|left, right| (&left.topic, left.partition).cmp(&(&right.topic, right.partition)));
}
