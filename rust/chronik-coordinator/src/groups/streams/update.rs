//! Bumps the group epoch when an input of the assignment changes, computes the target assignment for the new
//! epoch, and writes the reconciliation steps of members.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::messages::streams_common::KeyValue;
use chronik_wire::messages::streams_group_records::{
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMetadataValue,
};

use super::assignor::{self, AssignorMember};
use super::reconcile;
use super::topology::{ConfiguredTopology, configure};
use crate::groups::consumer::topics_hash;
use crate::groups::context::Context;
use crate::groups::epochs::next_epoch;
use crate::groups::state::{MemberState, StreamsGroup, target_assignment_value};
use crate::groups::streams_record::StreamsGroupRecord;
use crate::groups::streams_tasks::Assignment;
use crate::groups::timers::Timer;

/// Kafka's name for the only configuration that the assignment depends on.
const STANDBY_REPLICAS: &str = "num.standby.replicas";
/// The value of `validated_topology_epoch` while the group has no topology, or its topics are missing or have
/// the wrong partition counts.
const NOT_VALIDATED: i32 = -1;

/// Bumps the group epoch if `force` is set, or if the topic metadata, the validity of the topology or the
/// number of standby replicas has changed.
pub(super) fn bump_epoch_if_changed(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    configured: &ConfiguredTopology,
    force: bool,
) {
    let Some(streams) = ctx.state.streams_group(group) else { return };
    let replicas = standby_replicas(ctx, group);
    let metadata = StreamsGroupMetadataValue {
        epoch: streams.metadata.epoch,
        metadata_hash: topics_hash(&ctx.config.topics, streams.required_topics()),
        validated_topology_epoch: match (&streams.topology, &configured.problem) {
            (Some(topology), None) => topology.epoch,
            _ => NOT_VALIDATED,
        },
        last_assignment_configs: Some(vec![KeyValue {
            key: STANDBY_REPLICAS.to_owned(),
            value: replicas.to_string(),
        }]),
    };
    if force || metadata != streams.metadata {
        write_next_epoch(ctx, group, metadata);
    }
}

/// Bumps the group epoch unconditionally, after a member has been removed.
pub(super) fn bump_epoch(ctx: &mut Context<'_>, group: &Arc<str>) {
    if let Some(streams) = ctx.state.streams_group(group) {
        write_next_epoch(ctx, group, streams.metadata.clone());
    }
}

fn write_next_epoch(ctx: &mut Context<'_>, group: &Arc<str>, metadata: StreamsGroupMetadataValue) {
    let epoch = next_epoch(metadata.epoch);
    let value = Some(StreamsGroupMetadataValue { epoch, ..metadata });
    ctx.write(StreamsGroupRecord::Epoch { group: group.clone(), value }.into());
}

fn standby_replicas(ctx: &Context<'_>, group: &str) -> usize {
    usize::try_from(ctx.config.setting_for_group(ctx.config.streams.standby_replicas, group)).unwrap_or(0)
}

/// Computes a new target assignment if the group epoch has changed since the last one. If the initial
/// rebalance delay or the assignment interval prevents that, returns the message for the `ASSIGNMENT_DELAYED`
/// status.
pub(super) fn update_target_assignment(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    configured: &ConfiguredTopology,
) -> Option<&'static str> {
    if ctx.timers.is_set(group, Timer::Rebalance) {
        return Some("Assignment delayed due to the configured initial rebalance delay.");
    }
    let streams = ctx.state.streams_group(group)?;
    if streams.metadata.epoch == streams.target_epoch {
        return None;
    }
    let interval_ms = ctx.config.setting_for_group(ctx.config.streams.assignment_interval_ms, group);
    let last_ms = ctx.streams.get(group).and_then(|soft| soft.assigned_at_ms);
    if last_ms.is_some_and(|last_ms| ctx.inputs.now_ms < last_ms.saturating_add(interval_ms)) {
        return Some("Assignment delayed due to the configured assignment interval.");
    }
    write_target_assignment(ctx, group, configured);
    None
}

/// Computes the target assignment when the initial rebalance delay ends.
pub(super) fn on_initial_delay_expired(ctx: &mut Context<'_>, group: &Arc<str>) {
    let topology = ctx.state.streams_group(group).and_then(|streams| streams.topology.clone());
    if let Some(Ok(configured)) = topology.map(|topology| configure(&topology, &ctx.config.topics)) {
        update_target_assignment(ctx, group, &configured);
    }
}

fn write_target_assignment(ctx: &mut Context<'_>, group: &Arc<str>, configured: &ConfiguredTopology) {
    let Some(streams) = ctx.state.streams_group(group) else { return };
    let targets = match configured.problem {
        None => {
            let replicas = standby_replicas(ctx, group);
            assignor::assign(&assignor_members(streams), &configured.subtopologies, replicas)
        }
        Some(_) => streams.members.keys().map(|id| (id.clone(), Assignment::default())).collect(),
    };
    let assignment_epoch = streams.metadata.epoch;
    let changed: Vec<(Arc<str>, Assignment)> =
        targets.into_iter().filter(|(id, target)| streams.targets.get(id) != Some(target)).collect();
    for (member, target) in changed {
        let value = Some(target_assignment_value(&target));
        ctx.write(StreamsGroupRecord::Target { group: group.clone(), member, value }.into());
    }
    // Write the assignment epoch last: a new leader that finds only the targets in the log computes them
    // again. The timestamp is informational; the assignment interval is measured on the broker clock.
    let assignment_timestamp = ctx.inputs.wall_ms;
    let value = Some(StreamsGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp });
    ctx.write(StreamsGroupRecord::TargetEpoch { group: group.clone(), value }.into());
    ctx.streams.entry(group.clone()).or_default().assigned_at_ms = Some(ctx.inputs.now_ms);
}

fn assignor_members(streams: &StreamsGroup) -> BTreeMap<Arc<str>, AssignorMember<'_>> {
    let members = streams.members.iter();
    members
        .map(|(id, member)| {
            let process = member.metadata.process_id.as_str();
            (id.clone(), AssignorMember { process, previous_target: streams.targets.get(id) })
        })
        .collect()
}

/// Moves a member one step towards its target, writes its new assignment, and starts or cancels its
/// revocation timer. `owned` holds the tasks that the member reports, if the heartbeat includes them.
pub(super) fn reconcile_and_write(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    owned: Option<&Assignment>,
) {
    let Some(streams) = ctx.state.streams_group(group) else { return };
    let Some(next) = reconcile::reconcile_member(streams, id, owned) else { return };
    let is_revoking = next.state == MemberState::UnrevokedPartitions;
    let timeout_ms = is_revoking.then_some(i64::from(next.metadata.rebalance_timeout_ms));
    let value = Some(next.to_record());
    ctx.write(StreamsGroupRecord::Current { group: group.clone(), member: id.clone(), value }.into());
    match timeout_ms {
        Some(timeout_ms) => ctx.set_timer(group, Timer::Revocation(id.clone()), timeout_ms),
        None => ctx.timers.cancel(group, Timer::Revocation(id.clone())),
    }
}
