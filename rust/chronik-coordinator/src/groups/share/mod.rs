//! Membership and partition assignment of share groups (KIP-932), whose members may consume the same
//! partition concurrently. This module decides which member reads which partition. The partition leaders
//! decide which records each member receives (see [`crate::share`]).
//!
//! The hard state of a group is stored in [`crate::groups::state::ShareGroup`] and changes only through
//! records; timers are soft state. A rebalance works as follows:
//!
//! 1. A member sends a new subscription (`heartbeat`), which bumps the group epoch.
//! 2. The target assignment is computed over the partitions whose share state is initialized, and the member
//!    moves to its target immediately (`update`, `assignor`).
//! 3. Subscribed partitions without share state are returned to the broker, which has the share coordinators
//!    initialize them and reports the result (`states`). Step 2 is then repeated with the new partitions.
//!
//! `describe` implements ShareGroupDescribe.

mod assignor;
mod describe;
mod group;
mod heartbeat;
mod response;
mod states;
mod update;

use std::sync::Arc;

pub(crate) use describe::describe;
pub(crate) use heartbeat::{heartbeat, on_timer};
pub(crate) use states::{
    initialized_partitions, on_states_deleted, on_states_initialized, prepare_offset_reset,
    prepare_state_deletion, record_for_deleted_topics,
};

use super::context::Context;
use super::state::Membership;
use super::timers::Timer;

/// Kafka's protocol type of share groups.
pub(crate) const PROTOCOL_TYPE: &str = "share";

/// Starts the session timers of all members. Called when a coordinator becomes active.
pub(crate) fn restart_timers(ctx: &mut Context<'_>) {
    let mut members = Vec::new();
    for (name, group) in ctx.state.groups() {
        if let Membership::Share(share) = &group.membership {
            members.extend(share.members.keys().map(|id| (name.clone(), id.clone())));
        }
    }
    for (group, id) in members {
        restart_session(ctx, &group, &id);
    }
}

/// Resets a member's session timer to the full session timeout.
fn restart_session(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let timeout_ms = ctx.config.share_session_timeout_ms(group);
    ctx.set_timer(group, Timer::Session(id.clone()), timeout_ms);
}
