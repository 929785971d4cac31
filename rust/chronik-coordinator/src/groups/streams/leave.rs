//! Removes members from a streams group, on request or after a timeout, and records shutdown requests.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::update;
use crate::groups::context::Context;
use crate::groups::heartbeat_error::{HeartbeatError, heartbeat_error};
use crate::groups::messages;
use crate::groups::streams_record::StreamsGroupRecord;
use crate::groups::timers::Timer;

/// Handles a heartbeat with which a member leaves the group.
pub(super) fn leave(
    ctx: &mut Context<'_>,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<StreamsGroupHeartbeatResponse, HeartbeatError> {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let id: Arc<str> = Arc::from(request.member_id.as_str());
    let Some(streams) = ctx.state.streams_group(&group) else {
        return Err(heartbeat_error(
            ErrorCode::GROUP_ID_NOT_FOUND,
            format!("Streams group {group} not found."),
        ));
    };
    if !streams.members.contains_key(&id) {
        return Err(heartbeat_error(
            ErrorCode::UNKNOWN_MEMBER_ID,
            messages::unknown_member_message(&id, &group),
        ));
    }
    if request.shutdown_application {
        request_shutdown(ctx, &group, &id);
    }
    remove_member(ctx, &group, &id);
    Ok(StreamsGroupHeartbeatResponse {
        member_id: request.member_id.clone(),
        member_epoch: request.member_epoch,
        ..Default::default()
    })
}

/// Records that a member has requested a shutdown of the whole application. Heartbeat responses carry the
/// shutdown status until the group is empty.
pub(super) fn request_shutdown(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let soft = ctx.streams.entry(group.clone()).or_default();
    soft.shutdown_requested_by.get_or_insert_with(|| id.clone());
}

/// Removes a member from its group and bumps the group epoch. Removing the last member also drops the group's
/// soft state.
fn remove_member(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let Some(streams) = ctx.state.streams_group(group).filter(|streams| streams.members.contains_key(id))
    else {
        return;
    };
    let (has_target, is_last) = (streams.targets.contains_key(id), streams.members.len() == 1);
    let (name, member) = (|| group.clone(), || id.clone());
    ctx.write(StreamsGroupRecord::Current { group: name(), member: member(), value: None }.into());
    if has_target {
        ctx.write(StreamsGroupRecord::Target { group: name(), member: member(), value: None }.into());
    }
    ctx.write(StreamsGroupRecord::Member { group: name(), member: member(), value: None }.into());
    for timer in [Timer::Session, Timer::Revocation] {
        ctx.timers.cancel(group, timer(id.clone()));
    }
    update::bump_epoch(ctx, group);
    if is_last {
        ctx.streams.remove(group);
        ctx.timers.cancel(group, Timer::Rebalance);
    }
}

/// Handles an expired timer. A session or revocation timeout removes the member; the end of the initial
/// rebalance delay triggers the assignment.
pub(crate) fn on_timer(ctx: &mut Context<'_>, group: &Arc<str>, timer: &Timer) {
    match timer {
        Timer::Session(id) | Timer::Revocation(id) => remove_member(ctx, group, id),
        Timer::Rebalance => update::on_initial_delay_expired(ctx, group),
        _ => {}
    }
}
