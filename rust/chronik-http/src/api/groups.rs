//! `/api/groups` and `/api/group`: the list of groups, and the members and offsets of one group.

use std::collections::BTreeSet;

use chronik_wire::error_code::ErrorCode;
use serde_json::{Value, json};

use crate::context::RequestContext;
use crate::groups::{self, Group, Member, Progress};
use crate::request::Request;
use crate::response::{HttpError, Status};
use crate::{limits, partitions};

/// The leaders of this topic's partitions are the group coordinators.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub(super) async fn list(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let (all, note) = list_matching_groups(context, &request.name_filter()).await;
    let mut shown = request.paginate(&all)?.to_vec();
    groups::fill_in_details(context, &mut shown).await;
    let groups = shown.iter().map(|group| {
        let members = group.members.as_ref().map(Vec::len);
        json!({ "name": group.name, "type": group.kind, "state": group.state, "members": members, "lag": group.lag() })
    });
    Ok(json!({ "total": all.len(), "groups": groups.collect::<Value>(), "note": note }))
}

pub(super) async fn describe(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let name = request.required_param("name")?;
    let (mut found, note) = list_matching_groups(context, &|other| other == name).await;
    if let Some(note) = note.filter(|_| found.is_empty()) {
        return Err(Status::UNAVAILABLE.with_message(note));
    }
    groups::fill_in_details(context, &mut found).await;
    let group = found
        .first()
        .ok_or_else(|| context.http_error(ErrorCode::GROUP_ID_NOT_FOUND, &format!("group {name}")))?;
    let (Some(members), Some(offsets)) = (&group.members, &group.progress) else {
        let text =
            format!("the coordinator did not describe group {name}; check your ACLs for the group, or retry");
        return Err(Status::UNAVAILABLE.with_message(text));
    };
    Ok(json!({
        "name": group.name,
        "type": group.kind,
        "state": group.state,
        "coordinator": group.coordinator.0,
        "lag": group.lag(),
        "members_total": members.len(),
        "members": members.iter().take(limits::LIST_MAX).map(member_json).collect::<Value>(),
        "total": offsets.len(),
        "offsets": request.paginate(offsets)?.iter().map(offset_json).collect::<Value>(),
    }))
}

/// Lists the groups that pass `name_filter` from all coordinators, sorted by name. Also returns a note if
/// groups may be missing because a coordinator is unavailable.
async fn list_matching_groups(
    context: &RequestContext<'_>,
    name_filter: &dyn Fn(&str) -> bool,
) -> (Vec<Group>, Option<String>) {
    let coordinators = context
        .image
        .topic(OFFSETS_TOPIC)
        .map(|topic| partitions::statuses_for_topic(context, topic))
        .unwrap_or_default();
    let leaders: BTreeSet<_> = coordinators.iter().map(|partition| partition.leader).collect();
    let mut cause = leaders.contains(&None).then(|| {
        format!("a partition of {OFFSETS_TOPIC} is offline; start the nodes that host its replicas")
    });
    let mut all = Vec::new();
    for node in leaders.into_iter().flatten() {
        match groups::list(context, node).await {
            Ok(groups) => all.extend(groups.into_iter().filter(|group| name_filter(&group.name))),
            Err(error) => cause = Some(error.message),
        }
    }
    all.sort_unstable_by(|left, right| left.name.cmp(&right.name));
    (all, cause.map(|cause| format!("groups may be missing: {cause}")))
}

fn member_json(Member { id, client, host, assignment }: &Member) -> Value {
    let assignment =
        assignment.iter().map(|(topic, partitions)| json!({ "topic": topic, "partitions": partitions }));
    json!({ "id": id, "client": client, "host": host, "assignment": assignment.collect::<Value>() })
}

fn offset_json(Progress { topic, partition, committed, end, lag }: &Progress) -> Value {
    json!({ "topic": topic, "partition": partition, "committed": committed, "end_offset": end, "lag": lag })
}
