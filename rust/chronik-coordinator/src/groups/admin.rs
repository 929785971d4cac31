//! The administrative group requests: ListGroups, DescribeGroups and DeleteGroups.
//!
//! A group is listed once it has members or offsets. DescribeGroups reports an unknown group in state `Dead`,
//! and from version 6 also returns GROUP_ID_NOT_FOUND. Each describe API treats groups of other types as not
//! found.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_groups::{DescribedGroup, DescribedGroupMember};
use chronik_wire::messages::list_groups::ListedGroup;

use super::classic::{ClassicGroup, ClassicMember, ClassicState};
use super::classic_groups::ClassicGroups;
use super::cleanup::forget_group;
use super::consumer_protocol;
use super::context::Context;
use super::offsets;
use super::record::GroupRecord;
use super::share;
use super::state::{GroupsState, Membership};
use super::streams;

/// The first DescribeGroups version that returns an error for an unknown group.
const DESCRIBE_NOT_FOUND_FROM: i16 = 6;
const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";
const SHARE: &str = "share";
const STREAMS: &str = "streams";

/// Lists the groups of this partition that are in one of `states` and of one of `types`. An empty filter
/// matches every group.
pub(crate) fn list_groups(
    state: &GroupsState,
    classics: &ClassicGroups,
    states: &[String],
    types: &[String],
) -> Vec<ListedGroup> {
    let matches_filter = |filter: &[String], value: &str| {
        filter.is_empty() || filter.iter().any(|entry| entry.eq_ignore_ascii_case(value))
    };
    // A classic group in its first rebalance has no record in the log yet.
    let unrecorded = classics.group_ids().filter(|name| state.group(name).is_none());
    let names = state.groups().map(|(name, _)| name).chain(unrecorded);
    let mut listed: Vec<ListedGroup> = names
        .map(|name| to_listed_group(state, classics, name))
        .filter(|group| {
            matches_filter(states, &group.group_state) && matches_filter(types, &group.group_type)
        })
        .collect();
    listed.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    listed
}

fn to_listed_group(state: &GroupsState, classics: &ClassicGroups, name: &Arc<str>) -> ListedGroup {
    let membership = state.group(name).map(|group| &group.membership);
    let (protocol_type, group_state, group_type) = match membership {
        Some(Membership::Consumer(consumer)) => {
            (consumer_protocol::PROTOCOL_TYPE, consumer.state_name(), CONSUMER)
        }
        Some(Membership::Share(group)) => (share::PROTOCOL_TYPE, group.state_name(), SHARE),
        Some(Membership::Streams(group)) => (streams::PROTOCOL_TYPE, group.state_name(), STREAMS),
        _ => match classics.get(name) {
            Some(group) => (group.protocol_type().unwrap_or_default(), group.state().name(), CLASSIC),
            None => ("", ClassicState::Empty.name(), CLASSIC),
        },
    };
    ListedGroup {
        group_id: name.to_string(),
        protocol_type: protocol_type.to_owned(),
        group_state: group_state.to_owned(),
        group_type: group_type.to_owned(),
    }
}

/// Describes a classic group.
pub(crate) fn describe_group(
    state: &GroupsState,
    classics: &ClassicGroups,
    group_id: String,
    version: i16,
) -> DescribedGroup {
    let membership = state.group(&group_id).map(|group| &group.membership);
    let is_other_type =
        matches!(membership, Some(Membership::Consumer(_) | Membership::Share(_) | Membership::Streams(_)));
    match classics.get(&group_id) {
        Some(group) if !is_other_type => describe_classic(group_id, group),
        None if !is_other_type && state.group(&group_id).is_some() => DescribedGroup {
            group_id,
            group_state: ClassicState::Empty.name().to_owned(),
            ..Default::default()
        },
        _ => {
            let not_found = version >= DESCRIBE_NOT_FOUND_FROM;
            let message = || format!("Group {group_id} not found.");
            DescribedGroup {
                error_code: if not_found { ErrorCode::GROUP_ID_NOT_FOUND } else { ErrorCode::NONE },
                error_message: not_found.then(message),
                group_state: "Dead".to_owned(),
                group_id,
                ..Default::default()
            }
        }
    }
}

/// Deletes an empty group, including its offsets and pending member ids.
pub(crate) fn delete_group(ctx: &mut Context<'_>, classics: &mut ClassicGroups, group_id: &str) -> ErrorCode {
    let name: Arc<str> = Arc::from(group_id);
    let records = match build_deletion_tombstones(ctx.state, classics, &name) {
        Ok(records) => records,
        Err(error) => return error,
    };
    records.into_iter().for_each(|record| ctx.write(record));
    classics.remove(&name);
    ctx.timers.cancel_group(&name);
    forget_group(ctx, classics, &name);
    ErrorCode::NONE
}

fn build_deletion_tombstones(
    state: &GroupsState,
    classics: &ClassicGroups,
    name: &Arc<str>,
) -> Result<Vec<GroupRecord>, ErrorCode> {
    let classic = classics.get(name);
    if classic.is_some_and(|group| group.state() != ClassicState::Empty) {
        return Err(ErrorCode::NON_EMPTY_GROUP);
    }
    let Some(group) = state.group(name) else {
        // A group without records can still exist in memory if it has only pending member ids.
        return classic.map(|_| Vec::new()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND);
    };
    let has_members = match &group.membership {
        Membership::Consumer(consumer) => !consumer.members.is_empty(),
        Membership::Share(share) => !share.members.is_empty(),
        Membership::Streams(streams) => !streams.members.is_empty(),
        Membership::None | Membership::Classic(_) => false,
    };
    if has_members {
        return Err(ErrorCode::NON_EMPTY_GROUP);
    }
    let committed = group.offsets.committed().map(|(partition, _)| partition);
    let open = group.offsets.in_open_transactions().map(|(_, partition, _)| partition);
    let mut records: Vec<GroupRecord> =
        committed.chain(open).map(|partition| offsets::offset_tombstone(name, partition)).collect();
    records.extend(offsets::group_tombstones(name, group));
    Ok(records)
}

fn describe_classic(group_id: String, group: &ClassicGroup) -> DescribedGroup {
    let is_stable = group.state() == ClassicState::Stable;
    let protocol = group.protocol().filter(|_| is_stable).unwrap_or_default();
    let member = |(id, member): (&Arc<str>, &ClassicMember)| DescribedGroupMember {
        member_id: id.to_string(),
        group_instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        member_metadata: member.metadata(protocol),
        member_assignment: if is_stable { member.assignment.clone() } else { Bytes::new() },
    };
    DescribedGroup {
        group_id,
        group_state: group.state().name().to_owned(),
        protocol_type: group.protocol_type().unwrap_or_default().to_owned(),
        protocol_data: protocol.to_owned(),
        members: group.members().iter().map(member).collect(),
        ..Default::default()
    }
}
