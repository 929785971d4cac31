//! Consumer groups (KIP-848), in which the coordinator computes the assignment and rebalances incrementally.
//!
//! A change to the members, their subscriptions or the subscribed topics bumps the group epoch, and the
//! coordinator computes a target assignment for that epoch. Each member is then reconciled with its target
//! through its own heartbeats. A partition is given to its new owner only after the old owner has revoked it.
//! For example, when B joins a group in which A owns partitions 0 and 1 at epoch 1:
//!
//! 1. B sends a heartbeat with epoch 0. The group epoch becomes 2, and the target is partition 0 for A and 1
//!    for B.
//! 2. B moves to epoch 2 with no partitions, because A still owns partition 1 (`UnreleasedPartitions`).
//! 3. A's next heartbeat returns only partition 0. A stays at epoch 1 (`UnrevokedPartitions`).
//! 4. A reports that it owns only partition 0, and moves to epoch 2.
//! 5. B's next heartbeat returns partition 1.
//!
//! The group is hard state: it is stored in [`crate::groups::state::ConsumerGroup`] and changes only through
//! records. `heartbeat` and `leave` handle the requests, and `classic_member` handles those of members that
//! still use the classic protocol. They call `update`, which bumps the group epoch, computes the target
//! assignment (`assignor`) and advances the member by one step (`reconcile`).

mod assignor;
pub(crate) mod classic_member;
mod describe;
mod group;
mod heartbeat;
mod leave;
pub(crate) mod migrate;
mod reconcile;
mod subscribe;
mod update;

use std::sync::Arc;

pub(crate) use describe::describe;
pub(crate) use heartbeat::heartbeat;
pub(crate) use leave::on_timer;
pub(crate) use subscribe::topics_hash;
pub(crate) use update::force_rebalance;

use super::context::Context;
use super::state::{Member, MemberState, Membership};
use super::timers::Timer;

/// Starts the session and revocation timers of all members when the coordinator becomes active.
pub(crate) fn restart_timers(ctx: &mut Context<'_>) {
    let mut members = Vec::new();
    for (name, group) in ctx.state.groups() {
        if let Membership::Consumer(consumer) = &group.membership {
            members.extend(consumer.members.iter().map(|(id, member)| {
                let timeout_ms = i64::from(member.metadata.rebalance_timeout_ms);
                let revocation_timeout_ms = needs_revocation_timer(member).then_some(timeout_ms);
                (name.clone(), id.clone(), revocation_timeout_ms)
            }));
        }
    }
    for (group, id, revocation_timeout_ms) in members {
        restart_session(ctx, &group, &id);
        if let Some(timeout_ms) = revocation_timeout_ms {
            ctx.set_timer(&group, Timer::Revocation(id), timeout_ms);
        }
    }
}

/// Restarts a member's session timer.
pub(crate) fn restart_session(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let Some(member) = ctx.state.consumer_group(group).and_then(|consumer| consumer.members.get(id)) else {
        return;
    };
    let timeout_ms = match &member.metadata.classic_member_metadata {
        Some(classic) => i64::from(classic.session_timeout_ms),
        None => ctx.config.consumer_session_timeout_ms(group),
    };
    ctx.set_timer(group, Timer::Session(id.clone()), timeout_ms);
}

/// Cancels all timers of a member and any pending forced revocation, and drops its topic filter.
fn cancel_member_timers(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    for timer in [Timer::Session, Timer::Revocation, Timer::ClassicJoin, Timer::ClassicSync] {
        ctx.timers.cancel(group, timer(id.clone()));
    }
    ctx.forced_revocations.remove(&(group.clone(), id.clone()));
    if let Some(filters) = ctx.pattern_filters.get_mut(group) {
        filters.remove(id);
    }
}

/// Whether a member has a deadline for revoking partitions. A classic member has a deadline for rejoining
/// instead.
fn needs_revocation_timer(member: &Member) -> bool {
    member.state == MemberState::UnrevokedPartitions && !member.is_classic()
}
