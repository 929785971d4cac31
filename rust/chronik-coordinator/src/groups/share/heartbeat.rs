//! Handles ShareGroupHeartbeat, version 1.
//!
//! A member joins with epoch 0 and must include its subscription. Later heartbeats carry the member epoch and
//! only the fields that changed. Epoch -1 leaves the group. The response includes the assignment if it
//! changed or if the request included the subscription. The member's previous epoch is also accepted, because
//! the response with the new epoch may have been lost. The member then gets its assignment again.
//!
//! A partition can be assigned only after its share state is initialized. The partitions that need
//! initialization are returned to the broker together with the response (see `states`).

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::group_records::ShareGroupMemberMetadataValue;
use chronik_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::response::{build_response, error_response};
use super::{restart_session, states, update};
use crate::groups::classic_groups::{ClassicGroups, group_exists};
use crate::groups::consumer::migrate;
use crate::groups::context::Context;
use crate::groups::epochs::{JOIN_EPOCH, LEAVE_EPOCH};
use crate::groups::heartbeat_error::{HeartbeatError, heartbeat_error};
use crate::groups::limits;
use crate::groups::messages;
use crate::groups::record::GroupRecord;
use crate::groups::request::{Caller, ShareInitRequest};
use crate::groups::share_record::ShareGroupRecord;
use crate::groups::state::{ShareGroup, ShareMember};
use crate::groups::timers::Timer;

/// Handles a heartbeat. Returns the response and, if there are any, the partitions whose share state the
/// broker must initialize before it responds.
pub(crate) fn heartbeat(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    request: &ShareGroupHeartbeatRequest,
    caller: &Caller,
) -> (ShareGroupHeartbeatResponse, Option<ShareInitRequest>) {
    let result = validate_request(request).and_then(|()| match request.member_epoch {
        LEAVE_EPOCH => leave(ctx, request).map(|response| (response, None)),
        _ => join_or_update_member(ctx, classics, request, caller),
    });
    result.unwrap_or_else(|error| (error_response(error), None))
}

/// Removes a member whose session has timed out.
pub(crate) fn on_timer(ctx: &mut Context<'_>, group: &Arc<str>, timer: &Timer) {
    if let Timer::Session(id) = timer {
        remove_member(ctx, group, id);
    }
}

fn validate_request(request: &ShareGroupHeartbeatRequest) -> Result<(), HeartbeatError> {
    let invalid = |message: &str| Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message));
    if request.member_id.is_empty() {
        return invalid("MemberId can't be empty.");
    }
    if request.group_id.is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if request.rack_id.as_deref() == Some("") {
        return invalid("RackId can't be empty.");
    }
    let rack_bytes = request.rack_id.as_ref().map_or(0, String::len);
    if request.member_id.len() > limits::NAME_BYTES_MAX || rack_bytes > limits::CLIENT_BYTES_MAX {
        return invalid("MemberId must not exceed 4096 bytes, and RackId must not exceed 2048 bytes.");
    }
    let names = request.subscribed_topic_names.as_deref().unwrap_or_default();
    if request.member_epoch < LEAVE_EPOCH {
        return invalid("MemberEpoch is invalid. It must be at least -1.");
    }
    if request.member_epoch == JOIN_EPOCH && names.is_empty() {
        return invalid("SubscribedTopicNames must be set in first request.");
    }
    if names.iter().map(String::len).sum::<usize>() > limits::MEMBER_METADATA_BYTES_MAX {
        return invalid("SubscribedTopicNames must not exceed 1 MiB.");
    }
    Ok(())
}

fn join_or_update_member(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    request: &ShareGroupHeartbeatRequest,
    caller: &Caller,
) -> Result<(ShareGroupHeartbeatResponse, Option<ShareInitRequest>), HeartbeatError> {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let id: Arc<str> = Arc::from(request.member_id.as_str());
    let empty_group = ShareGroup::default();
    let share =
        find_group(ctx, classics, &group, request.member_epoch == JOIN_EPOCH)?.unwrap_or(&empty_group);
    let existing = share.members.get(&id);
    if existing.is_none() && share.members.len() >= ctx.config.share.members_max {
        let message = messages::group_full_message("share", ctx.config.share.members_max);
        return Err(heartbeat_error(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
    }
    validate_member_epoch(&group, &id, existing, request.member_epoch)?;
    // A member with an earlier epoch has missed a response, and the assignment in it.
    let known_assignment =
        existing.filter(|member| member.epoch == request.member_epoch).map(|member| member.assigned.clone());
    let metadata = updated_metadata(existing, request, caller);
    let existing = existing.map(|member| &member.metadata);
    let resubscribed =
        existing.is_none_or(|existing| existing.subscribed_topic_names != metadata.subscribed_topic_names);
    if existing != Some(&metadata) {
        write_member_metadata(ctx, &group, &id, metadata)?;
    }
    update::bump_epoch_if_changed(ctx, &group, resubscribed);
    update::update_target_assignment(ctx, &group);
    update::reconcile(ctx, &group, &id);
    let initialization = states::prepare_state_initialization(ctx, &group);
    restart_session(ctx, &group, &id);
    let mut response = build_response(ctx, &group, &id)?;
    let updated_member = ctx.state.share_group(&group).and_then(|share| share.members.get(&id));
    let changed = known_assignment.as_ref() != updated_member.map(|member| &member.assigned);
    if !(changed || request.member_epoch == JOIN_EPOCH || request.subscribed_topic_names.is_some()) {
        response.assignment = None;
    }
    Ok((response, initialization))
}

/// Looks up a share group. Returns `None` if the group does not exist and this join may create it.
fn find_group<'a>(
    ctx: &'a Context<'_>,
    classics: &ClassicGroups,
    group: &Arc<str>,
    is_joining: bool,
) -> Result<Option<&'a ShareGroup>, HeartbeatError> {
    if let Some(share) = ctx.state.share_group(group) {
        return Ok(Some(share));
    }
    let not_found = |message: String| Err(heartbeat_error(ErrorCode::GROUP_ID_NOT_FOUND, message));
    if group_exists(ctx.state, classics, group) {
        return not_found(format!("Group {group} is not a share group."));
    }
    if !is_joining {
        return not_found(format!("Share group {group} not found. Join it with epoch 0."));
    }
    migrate::check_group_limit(ctx, classics)?;
    Ok(None)
}

fn validate_member_epoch(
    group: &str,
    id: &Arc<str>,
    existing: Option<&ShareMember>,
    epoch: i32,
) -> Result<(), HeartbeatError> {
    if epoch == JOIN_EPOCH {
        return Ok(());
    }
    let Some(existing) = existing else {
        let message = messages::unknown_member_message(id, group);
        return Err(heartbeat_error(ErrorCode::UNKNOWN_MEMBER_ID, message));
    };
    // Accept the previous epoch too: the response with the current epoch may have been lost.
    if epoch == existing.epoch || epoch == existing.previous_epoch {
        return Ok(());
    }
    let message = messages::fenced_epoch_message("share", epoch, existing.epoch);
    Err(heartbeat_error(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

/// Returns the member's metadata after this request. Fields that the request omits keep their values.
fn updated_metadata(
    existing: Option<&ShareMember>,
    request: &ShareGroupHeartbeatRequest,
    caller: &Caller,
) -> ShareGroupMemberMetadataValue {
    let existing = existing.map(|member| member.metadata.clone()).unwrap_or_default();
    let names = request.subscribed_topic_names.clone().map(migrate::sort_and_dedup);
    ShareGroupMemberMetadataValue {
        rack_id: request.rack_id.clone().or(existing.rack_id),
        client_id: caller.client_id.clone(),
        client_host: caller.client_host.clone(),
        subscribed_topic_names: names.unwrap_or(existing.subscribed_topic_names),
    }
}

fn write_member_metadata(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    metadata: ShareGroupMemberMetadataValue,
) -> Result<(), HeartbeatError> {
    let value = Some(metadata);
    let record: GroupRecord =
        ShareGroupRecord::Member { group: group.clone(), member: id.clone(), value }.into();
    if !record.can_be_stored() {
        return Err(heartbeat_error(
            ErrorCode::INVALID_REQUEST,
            "The member's metadata is too large to be stored.",
        ));
    }
    ctx.write(record);
    Ok(())
}

fn leave(
    ctx: &mut Context<'_>,
    request: &ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, HeartbeatError> {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let id: Arc<str> = Arc::from(request.member_id.as_str());
    let Some(share) = ctx.state.share_group(&group) else {
        return Err(heartbeat_error(
            ErrorCode::GROUP_ID_NOT_FOUND,
            format!("Share group {group} not found."),
        ));
    };
    if !share.members.contains_key(&id) {
        return Err(heartbeat_error(
            ErrorCode::UNKNOWN_MEMBER_ID,
            messages::unknown_member_message(&id, &group),
        ));
    }
    remove_member(ctx, &group, &id);
    Ok(ShareGroupHeartbeatResponse {
        member_id: Some(request.member_id.clone()),
        member_epoch: request.member_epoch,
        ..Default::default()
    })
}

/// Removes a member from its group and bumps the group epoch.
fn remove_member(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let Some(share) = ctx.state.share_group(group).filter(|share| share.members.contains_key(id)) else {
        return;
    };
    let has_target = share.targets.contains_key(id);
    let (name, member) = (|| group.clone(), || id.clone());
    ctx.write(ShareGroupRecord::Current { group: name(), member: member(), value: None }.into());
    if has_target {
        ctx.write(ShareGroupRecord::Target { group: name(), member: member(), value: None }.into());
    }
    ctx.write(ShareGroupRecord::Member { group: name(), member: member(), value: None }.into());
    ctx.timers.cancel(group, Timer::Session(id.clone()));
    update::bump_epoch_if_changed(ctx, group, true);
}
