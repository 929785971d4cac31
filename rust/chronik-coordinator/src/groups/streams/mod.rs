//! Streams groups (KIP-1071), whose members are the stream threads of a Kafka Streams application. The
//! coordinator stores the application's topology, has its internal topics created and assigns its tasks.
//!
//! The hard state of a group is stored in [`crate::groups::state::StreamsGroup`] and changes only through
//! records; timers and [`StreamsSoftState`] exist only on the leader. A rebalance works as follows:
//!
//! 1. A member sends its topology and the tasks that it owns (`heartbeat`, `validate`).
//! 2. The topology is resolved against the cluster's topics (`topology`, `repartition`). Missing internal
//!    topics are returned to the broker, which creates them and submits the heartbeat again.
//! 3. The group epoch is bumped and a new target assignment is computed (`update`, `assignor`).
//! 4. With each heartbeat, a member moves one step towards its target (`reconcile`).
//!
//! `endpoints` provides the routing information for interactive queries.

mod assignor;
mod describe;
mod endpoints;
mod group;
mod heartbeat;
mod leave;
mod partition_counts;
mod reconcile;
mod repartition;
mod topology;
#[cfg(test)]
mod topology_tests;
mod update;
mod validate;

use std::sync::Arc;

pub(crate) use describe::describe;
pub(crate) use heartbeat::heartbeat;
pub(crate) use leave::on_timer;

use super::context::Context;
use super::state::{MemberState, Membership};
use super::timers::Timer;

/// Kafka's protocol type of streams groups.
pub(crate) const PROTOCOL_TYPE: &str = "streams";

/// Starts the session timers of all members, and the revocation timers of those that are revoking tasks.
/// Called when a coordinator becomes active.
pub(crate) fn restart_timers(ctx: &mut Context<'_>) {
    let mut members = Vec::new();
    for (name, group) in ctx.state.groups() {
        if let Membership::Streams(streams) = &group.membership {
            members.extend(streams.members.iter().map(|(id, member)| {
                let is_revoking = member.state == MemberState::UnrevokedPartitions;
                let timeout_ms = is_revoking.then_some(i64::from(member.metadata.rebalance_timeout_ms));
                (name.clone(), id.clone(), timeout_ms)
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

/// Resets a member's session timer to the full session timeout.
fn restart_session(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let timeout_ms = ctx.config.setting_for_group(ctx.config.streams.session_timeout_ms, group);
    ctx.set_timer(group, Timer::Session(id.clone()), timeout_ms);
}
