//! Removes members from a consumer group (KIP-848) when they leave, their session expires, or they do not
//! revoke partitions in time.
//!
//! The member's partitions are released immediately and the group epoch is bumped. A static member that
//! leaves with epoch -2 keeps its assignment until its session expires. If only classic members remain and
//! the migration policy allows it, the group is downgraded to a classic group.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::migrate;
use super::{cancel_member_timers, update};
use crate::groups::classic_groups::ClassicGroups;
use crate::groups::context::Context;
use crate::groups::epochs::LEAVE_STATIC_EPOCH;
use crate::groups::heartbeat_error::{HeartbeatError, heartbeat_error};
use crate::groups::messages;
use crate::groups::partitions::Partitions;
use crate::groups::record::GroupRecord;
use crate::groups::state::{Member, MemberState};
use crate::groups::timers::Timer;

/// Handles a heartbeat with epoch -1 or -2.
pub(super) fn leave(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatResponse, HeartbeatError> {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let id: Arc<str> = Arc::from(request.member_id.as_str());
    let Some(consumer) = ctx.state.consumer_group(&group) else {
        let message = format!("Consumer group {group} not found.");
        return Err(heartbeat_error(ErrorCode::GROUP_ID_NOT_FOUND, message));
    };
    let holder = request.instance_id.as_deref().map(|instance_id| consumer.static_member(instance_id));
    let known = match holder {
        Some(Some((current_id, _))) if *current_id != id => {
            let message = format!(
                "Static member {id} with instance id {} was fenced by member {current_id}.",
                request.instance_id.as_deref().unwrap_or_default()
            );
            return Err(heartbeat_error(ErrorCode::FENCED_INSTANCE_ID, message));
        }
        Some(None) => None,
        _ => consumer.members.get(&id),
    };
    let Some(member) = known else {
        return Err(heartbeat_error(
            ErrorCode::UNKNOWN_MEMBER_ID,
            messages::unknown_member_message(&id, &group),
        ));
    };
    if request.member_epoch == LEAVE_STATIC_EPOCH {
        let departed = Member {
            epoch: LEAVE_STATIC_EPOCH,
            state: MemberState::Stable,
            revoking: Partitions::default(),
            ..member.clone()
        };
        let value = Some(departed.to_record());
        ctx.timers.cancel(&group, Timer::Revocation(id.clone()));
        ctx.write(GroupRecord::Current { group, member: id, value });
    } else {
        remove_members(ctx, classics, &group, &[id]);
    }
    Ok(ConsumerGroupHeartbeatResponse {
        member_id: Some(request.member_id.clone()),
        member_epoch: request.member_epoch,
        ..Default::default()
    })
}

/// Removes members, and either bumps the group epoch or downgrades the group to a classic group.
pub(super) fn remove_members(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    group: &Arc<str>,
    ids: &[Arc<str>],
) {
    if migrate::should_downgrade_without(ctx, group, ids) {
        migrate::downgrade_to_classic(ctx, classics, group, ids);
        return;
    }
    for id in ids {
        write_member_tombstones(ctx, group, id);
        cancel_member_timers(ctx, group, id);
    }
    update::bump_epoch_if_changed(ctx, group, true);
}

/// Writes the tombstones that delete a member.
pub(super) fn write_member_tombstones(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let (group, member) = (group.clone(), id.clone());
    ctx.write(GroupRecord::Current { group: group.clone(), member: member.clone(), value: None });
    ctx.write(GroupRecord::Target { group: group.clone(), member: member.clone(), value: None });
    ctx.write(GroupRecord::Member { group, member, value: None });
}

/// Removes the member whose timer has expired.
pub(crate) fn on_timer(ctx: &mut Context<'_>, classics: &mut ClassicGroups, group: &Arc<str>, timer: &Timer) {
    let id = match timer {
        Timer::Session(_) if is_injected(Mutant::SessionsNeverEnd) => return,
        Timer::Session(id) | Timer::Revocation(id) | Timer::ClassicJoin(id) | Timer::ClassicSync(id) => id,
        Timer::Rebalance | Timer::Sync | Timer::PendingMember(_) => return,
    };
    if ctx.state.consumer_group(group).is_some_and(|group| group.members.contains_key(id)) {
        remove_members(ctx, classics, group, std::slice::from_ref(id));
    }
}
