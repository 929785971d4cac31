//! Share groups (KIP-932): members that read the same partitions side by side. Which records each gets is not decided
//! here but by the leaders of the partitions; this machine says who reads which partition.
//!
//! Everything but the timers is hard: it lives in [`crate::groups::state::ShareGroup`] and changes only by records. A
//! member says what it wants (`heartbeat`); the group's epoch rises, states are initialized for partitions that have
//! none, and targets are computed over those that have (`update`, `assignor`). The states belong to the share
//! coordinators: what they are to do leaves with the answer, and the broker reports back when it is done (`states`).
//! `describe` describes and moves.

mod assignor;
mod describe;
mod group;
mod heartbeat;
mod record;
mod states;
mod update;

use std::sync::Arc;

pub(crate) use describe::describe;
pub(crate) use heartbeat::{heartbeat, on_timer};
pub(crate) use record::ShareGroupRecord;
pub(crate) use states::{
    initialized_partitions, on_states_deleted, on_states_initialized, prepare_offset_reset,
    prepare_state_deletion, records_for_deleted_topics,
};

use super::context::Context;
use super::state::Membership;
use super::timers::Timer;

/// Kafka's name of the protocol.
pub(crate) const PROTOCOL_TYPE: &str = "share";

/// Starts the sessions of all members, when a coordinator becomes active.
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

/// Gives a member a full session from now on.
fn restart_session(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let timeout_ms = ctx.config.share_session_timeout_ms(group);
    ctx.set_timer(group, Timer::Session(id.clone()), timeout_ms);
}
