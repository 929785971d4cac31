//! Streams groups (KIP-1071): the threads of an application of Kafka Streams. The coordinator knows how the application
//! is built, has its internal topics created, and hands out its tasks.
//!
//! Everything but the timers and [`StreamsSoftState`] is hard: it lives in [`crate::groups::state::StreamsGroup`] and changes
//! only by records. A member says how the application is built and what it has (`heartbeat`, `validate`); that is laid
//! beside the topics there are (`topology`, `repartition`); what is missing leaves with the answer for the broker to
//! create. Then the group's epoch rises, targets are computed (`update`, `assignor`), and the member moves a step
//! (`reconcile`). `endpoints` tells the application's processes where to ask for each other's state.

mod assignor;
mod describe;
mod endpoints;
mod group;
mod heartbeat;
mod leave;
mod reconcile;
mod record;
mod repartition;
mod tasks;
mod topology;
#[cfg(test)]
mod topology_tests;
mod update;
mod validate;

use std::sync::Arc;

pub(crate) use describe::describe;
pub(crate) use heartbeat::heartbeat;
pub(crate) use leave::on_timer;
pub(crate) use record::{STREAMS_RECORD_TYPES, StreamsGroupRecord};
pub(crate) use tasks::{Assignment, Task, Tasks, to_list};

use super::context::Context;
use super::state::{MemberState, Membership};
use super::timers::Timer;

/// Kafka's name of the protocol.
pub(crate) const PROTOCOL_TYPE: &str = "streams";

/// What only the leader knows of a streams group with members. The next one begins without.
#[derive(Debug, Default)]
pub(crate) struct StreamsSoftState {
    /// Who wanted the whole application to stop.
    shutdown_requested_by: Option<Arc<str>>,
    /// Raised whenever a process that answers queries gets other tasks.
    endpoint_epoch: i32,
    /// When the targets were last computed, on the broker clock.
    assigned_at_ms: Option<i64>,
}

/// Starts the deadlines of all members, when a coordinator becomes active.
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

/// Gives a member a full session from now on.
fn restart_session(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let timeout_ms = ctx.config.for_group(ctx.config.streams.session_timeout_ms, group);
    ctx.set_timer(group, Timer::Session(id.clone()), timeout_ms);
}
