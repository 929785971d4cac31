//! ConsumerGroupHeartbeat, versions 0-1.
//!
//! A member joins with epoch 0 and its full subscription. Later heartbeats carry its member epoch and only
//! the fields that have changed. Epoch -1 leaves the group; epoch -2 lets a static member leave temporarily
//! and keep its assignment for its restart. The response includes the assignment if it has changed or the
//! request had all fields. To tolerate a lost response, the previous epoch is accepted from a member that
//! owns only partitions of its current assignment.
//!
//! Version 1 adds regex subscriptions and client-generated member ids (KIP-1082).

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::consumer_group_heartbeat::{Assignment, TopicPartitions};
use chronik_wire::messages::group_records::ConsumerGroupMemberMetadataValue;
use chronik_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::migrate;
use super::{restart_session, update};
use crate::groups::classic_groups::ClassicGroups;
use crate::groups::context::Context;
use crate::groups::epochs::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
use crate::groups::heartbeat_error::{HeartbeatError, heartbeat_error};
use crate::groups::limits;
use crate::groups::messages;
use crate::groups::partitions::Partitions;
use crate::groups::record::GroupRecord;
use crate::groups::request::Caller;
use crate::groups::state::{Member, MemberState};
use crate::pattern::Pattern;

/// The first version in which clients generate their own member ids.
const MEMBER_ID_FROM: i16 = 1;

/// Handles a ConsumerGroupHeartbeat request.
pub(crate) fn heartbeat(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    mut request: ConsumerGroupHeartbeatRequest,
    caller: &Caller,
) -> ConsumerGroupHeartbeatResponse {
    if request.member_id.is_empty() && request.member_epoch == JOIN_EPOCH && caller.version < MEMBER_ID_FROM {
        request.member_id = ctx.new_uuid();
    }
    let result = validate_request(ctx, &request).and_then(|()| match request.member_epoch {
        LEAVE_EPOCH | LEAVE_STATIC_EPOCH => super::leave::leave(ctx, classics, &request),
        _ => join_or_update(ctx, classics, &request, caller),
    });
    result.unwrap_or_else(|(error_code, message)| ConsumerGroupHeartbeatResponse {
        error_code,
        error_message: Some(message),
        ..Default::default()
    })
}

fn validate_request(
    ctx: &Context<'_>,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<(), HeartbeatError> {
    let invalid = |message: &str| Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message));
    if request.group_id.trim().is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if request.member_id.is_empty() {
        return invalid("MemberId can't be empty.");
    }
    let optional = [&request.instance_id, &request.rack_id];
    if request.instance_id.as_deref() == Some("") {
        return invalid("InstanceId can't be empty.");
    }
    if request.rack_id.as_deref() == Some("") {
        return invalid("RackId can't be empty.");
    }
    let too_long =
        |value: &Option<String>| value.as_ref().is_some_and(|value| value.len() > limits::CLIENT_BYTES_MAX);
    if optional.into_iter().any(too_long) || request.member_id.len() > limits::NAME_BYTES_MAX {
        return invalid(
            "MemberId must not exceed 4096 bytes, and InstanceId and RackId must not exceed 2048 bytes.",
        );
    }
    match request.member_epoch {
        ..LEAVE_STATIC_EPOCH => return invalid("MemberEpoch is invalid. It must be at least -2."),
        LEAVE_STATIC_EPOCH if request.instance_id.is_none() => {
            return invalid("InstanceId can't be null. Only a static member can leave with epoch -2.");
        }
        JOIN_EPOCH => validate_join(request)?,
        _ => {}
    }
    if let Some(name) = &request.server_assignor
        && !ctx.config.consumer.assignors.contains(name)
    {
        let known = ctx.config.consumer.assignors.join(", ");
        let message = format!("ServerAssignor {name} is not supported. Supported assignors: {known}.");
        return Err(heartbeat_error(ErrorCode::UNSUPPORTED_ASSIGNOR, message));
    }
    let names_bytes: usize = request.subscribed_topic_names.iter().flatten().map(String::len).sum();
    if names_bytes > limits::MEMBER_METADATA_BYTES_MAX {
        return invalid("SubscribedTopicNames must not exceed 1 MiB.");
    }
    Ok(())
}

fn validate_join(request: &ConsumerGroupHeartbeatRequest) -> Result<(), HeartbeatError> {
    let invalid = |message: &str| Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message));
    if request.rebalance_timeout_ms == -1 {
        return invalid("RebalanceTimeoutMs must be provided in first request.");
    }
    if !request.topic_partitions.as_ref().is_some_and(Vec::is_empty) {
        return invalid("TopicPartitions must be empty when (re-)joining.");
    }
    // An empty list is valid: clients that resolve patterns themselves join with one until a topic matches.
    if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
        return invalid(
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        );
    }
    Ok(())
}

fn join_or_update(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request: &ConsumerGroupHeartbeatRequest,
    caller: &Caller,
) -> Result<ConsumerGroupHeartbeatResponse, HeartbeatError> {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let id: Arc<str> = Arc::from(request.member_id.as_str());
    let owned = request.topic_partitions.as_ref().map(|lists| {
        Partitions::from_lists(lists.iter().map(|list| (list.topic_id, list.partitions.as_slice())))
    });
    if let Some(pattern) = request.subscribed_topic_regex.as_deref().filter(|pattern| !pattern.is_empty())
        && Pattern::new(pattern).is_none()
    {
        let message = format!(
            "SubscribedTopicRegex `{pattern:.200}` is not a valid regular expression, or it is too large."
        );
        return Err(heartbeat_error(ErrorCode::INVALID_REGULAR_EXPRESSION, message));
    }
    let joins = request.member_epoch == JOIN_EPOCH;
    migrate::ensure_consumer_group(ctx, classics, &group, joins)?;
    let slot = find_member_slot(ctx, &group, &id, request, owned.as_ref())?;
    if let MemberSlot::Replaces(old_id) = &slot {
        replace_static_member(ctx, &group, old_id, &id);
    }
    let before = ctx.state.consumer_group(&group).and_then(|consumer| consumer.members.get(&id));
    // A member with an earlier epoch has missed a response, and the assignment in it.
    let known_assignment =
        before.filter(|member| member.epoch == request.member_epoch).map(|member| member.assigned.clone());
    let metadata = updated_metadata(before, request, caller);
    update::update_member(ctx, &group, &id, metadata, owned.as_ref(), &caller.topics)
        .map_err(|error| heartbeat_error(error, "The member must abandon all its partitions and rejoin."))?;
    restart_session(ctx, &group, &id);
    let member = ctx.state.consumer_group(&group).and_then(|consumer| consumer.members.get(&id));
    let Some(member) = member else {
        return Err(heartbeat_error(
            ErrorCode::UNKNOWN_MEMBER_ID,
            messages::unknown_member_message(&id, &group),
        ));
    };
    let is_full_request = request.rebalance_timeout_ms != -1
        && (request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some())
        && request.topic_partitions.is_some();
    let sends_assignment = joins || is_full_request || known_assignment.as_ref() != Some(&member.assigned);
    Ok(ConsumerGroupHeartbeatResponse {
        member_id: Some(id.to_string()),
        member_epoch: member.epoch,
        heartbeat_interval_ms: ctx.config.consumer_heartbeat_interval_ms(&group),
        assignment: sends_assignment.then(|| response_assignment(member)),
        ..Default::default()
    })
}

/// How the sender of a heartbeat relates to the group's current members.
enum MemberSlot {
    /// The sender is already a member.
    Existing,
    /// The sender is a new member, and the group is not full.
    New,
    /// The sender is a restarted static member and replaces the member with this id.
    Replaces(Arc<str>),
}

fn find_member_slot(
    ctx: &Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    request: &ConsumerGroupHeartbeatRequest,
    owned: Option<&Partitions>,
) -> Result<MemberSlot, HeartbeatError> {
    let joins = request.member_epoch == JOIN_EPOCH;
    let consumer = ctx.state.consumer_group(group);
    let unknown =
        || heartbeat_error(ErrorCode::UNKNOWN_MEMBER_ID, messages::unknown_member_message(id, group));
    let known = consumer.and_then(|consumer| consumer.members.get(id));
    let holder = request
        .instance_id
        .as_deref()
        .and_then(|instance_id| consumer.and_then(|consumer| consumer.static_member(instance_id)));
    let slot = match (&request.instance_id, holder, known) {
        (Some(instance_id), Some((current_id, holder)), _) if joins => {
            if holder.epoch != LEAVE_STATIC_EPOCH && !holder.is_classic() {
                let message = format!(
                    "Static member {id} with instance id {instance_id} cannot join the group because the instance id \
                     is owned by {current_id} member."
                );
                return Err(heartbeat_error(ErrorCode::UNRELEASED_INSTANCE_ID, message));
            }
            if current_id == id { MemberSlot::Existing } else { MemberSlot::Replaces(current_id.clone()) }
        }
        (Some(instance_id), Some((current_id, _)), _) if current_id != id => {
            let message = format!(
                "Static member {id} with instance id {instance_id} was fenced by member {current_id}."
            );
            return Err(heartbeat_error(ErrorCode::FENCED_INSTANCE_ID, message));
        }
        (Some(_), None, _) if !joins => return Err(unknown()),
        (_, _, Some(_)) => MemberSlot::Existing,
        (_, _, None) if joins => MemberSlot::New,
        (_, _, None) => return Err(unknown()),
    };
    if let (false, Some(member)) = (joins, known) {
        check_member_epoch(member, request.member_epoch, owned)?;
    }
    let members = consumer.map_or(0, |consumer| consumer.members.len());
    if matches!(slot, MemberSlot::New) && members >= ctx.config.consumer.members_max {
        let message = messages::group_full_message("consumer", ctx.config.consumer.members_max);
        return Err(heartbeat_error(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
    }
    Ok(slot)
}

/// Checks the member epoch of a heartbeat. The previous epoch is also accepted if the member owns only
/// partitions of its current assignment, because the response with the new epoch may have been lost.
fn check_member_epoch(member: &Member, epoch: i32, owned: Option<&Partitions>) -> Result<(), HeartbeatError> {
    if epoch == member.epoch {
        return Ok(());
    }
    let is_retry = epoch == member.previous_epoch
        && epoch < member.epoch
        && owned.is_some_and(|owned| owned.is_subset(&member.assigned));
    if is_retry {
        return Ok(());
    }
    let message = messages::fenced_epoch_message("consumer", epoch, member.epoch);
    Err(heartbeat_error(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

/// Transfers a static member's metadata, target and assignment from `old_id` to the member id of its
/// restarted instance.
pub(super) fn replace_static_member(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    old_id: &Arc<str>,
    id: &Arc<str>,
) {
    let Some(consumer) = ctx.state.consumer_group(group) else { return };
    let Some(member) = consumer.members.get(old_id) else { return };
    let mut moved = Member { epoch: JOIN_EPOCH, previous_epoch: JOIN_EPOCH, ..member.clone() };
    // The old instance is gone, so its pending revocations are complete.
    moved.revoking = Partitions::default();
    moved.state = MemberState::Stable;
    let target = consumer.targets.get(old_id).cloned();
    super::leave::write_member_tombstones(ctx, group, old_id);
    super::cancel_member_timers(ctx, group, old_id);
    let (group, member) = (group.clone(), id.clone());
    let value = Some(moved.metadata.clone());
    ctx.write(GroupRecord::Member { group: group.clone(), member: member.clone(), value });
    if let Some(target) = target {
        let value = Some(super::update::target_assignment_value(&target));
        ctx.write(GroupRecord::Target { group: group.clone(), member: member.clone(), value });
    }
    ctx.write(GroupRecord::Current { group, member, value: Some(moved.to_record()) });
}

/// Returns the member's metadata with the changes from a heartbeat applied. Fields that the request omits
/// keep their values.
fn updated_metadata(
    known: Option<&Member>,
    request: &ConsumerGroupHeartbeatRequest,
    caller: &Caller,
) -> ConsumerGroupMemberMetadataValue {
    let mut metadata = known.map(|member| member.metadata.clone()).unwrap_or_default();
    metadata.client_id.clone_from(&caller.client_id);
    metadata.client_host.clone_from(&caller.client_host);
    metadata.classic_member_metadata = None;
    if request.instance_id.is_some() {
        metadata.instance_id.clone_from(&request.instance_id);
    }
    if request.rack_id.is_some() {
        metadata.rack_id.clone_from(&request.rack_id);
    }
    if request.rebalance_timeout_ms != -1 {
        metadata.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    if request.server_assignor.is_some() {
        metadata.server_assignor.clone_from(&request.server_assignor);
    }
    if let Some(names) = &request.subscribed_topic_names {
        metadata.subscribed_topic_names.clone_from(names);
        metadata.subscribed_topic_names.sort();
        metadata.subscribed_topic_names.dedup();
    }
    if let Some(pattern) = &request.subscribed_topic_regex {
        metadata.subscribed_topic_regex = (!pattern.is_empty()).then(|| pattern.clone());
    }
    metadata
}

fn response_assignment(member: &Member) -> Assignment {
    let list = |(topic_id, partitions): (_, &BTreeSet<i32>)| TopicPartitions {
        topic_id,
        partitions: partitions.iter().copied().collect(),
    };
    Assignment { topic_partitions: member.assigned.iter_by_topic().map(list).collect() }
}
