//! Applies a member's request to its consumer group: bumps the group epoch if a subscription or topic has
//! changed, computes the target assignment for the new epoch, and advances the member towards its target.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::group_records::{
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};

use super::assignor::{self, AssignorInput, MemberSubscription};
use super::{needs_revocation_timer, reconcile, subscribe};
use crate::groups::context::Context;
use crate::groups::epochs::{FIRST_EPOCH, next_epoch};
use crate::groups::partitions::Partitions;
use crate::groups::record::GroupRecord;
use crate::groups::state::{ConsumerGroup, Member, MemberState};
use crate::groups::timers::Timer;
use crate::groups::topic_filter::TopicFilter;

/// Stores a member's metadata, and updates the group epoch, the target assignment and the member's assignment
/// as needed. `owned` is the partitions that the request reports, if any.
///
/// # Errors
/// [`ErrorCode::INVALID_REQUEST`] if the metadata does not fit in a record, or
/// [`ErrorCode::FENCED_MEMBER_EPOCH`] if the member must rejoin. Nothing is written in either case.
pub(super) fn update_member(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    metadata: ConsumerGroupMemberMetadataValue,
    owned: Option<&Partitions>,
    filter: &TopicFilter,
) -> Result<(), ErrorCode> {
    let known = ctx.state.consumer_group(group).and_then(|consumer| consumer.members.get(id));
    if let Some(member) = known
        && member.state == MemberState::Unknown
        && !owned.is_some_and(Partitions::is_empty)
    {
        return Err(ErrorCode::FENCED_MEMBER_EPOCH);
    }
    let known = known.map(|member| &member.metadata);
    let resubscribed = known.is_none_or(|known| {
        known.subscribed_topic_names != metadata.subscribed_topic_names
            || known.subscribed_topic_regex != metadata.subscribed_topic_regex
    });
    let has_pattern = metadata.subscribed_topic_regex.is_some();
    let mut has_new_assignor = false;
    if known != Some(&metadata) {
        let assignor = |ctx: &Context<'_>| {
            ctx.state
                .consumer_group(group)
                .map(|consumer| most_requested_assignor(consumer, &ctx.config.consumer.assignors))
        };
        let before = assignor(ctx);
        write_member_metadata(ctx, group, id, metadata)?;
        has_new_assignor = assignor(ctx) != before;
    }
    if has_pattern {
        subscribe::set_pattern_filter(ctx, group, id, filter);
    }
    let has_lost_access = has_pattern && subscribe::has_hidden_target(ctx, group, id, filter);
    bump_epoch_if_changed(ctx, group, resubscribed || has_new_assignor || has_lost_access);
    update_target_assignment(ctx, group);
    reconcile_and_write(ctx, group, id, owned)
}

fn write_member_metadata(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    metadata: ConsumerGroupMemberMetadataValue,
) -> Result<(), ErrorCode> {
    let record = GroupRecord::Member { group: group.clone(), member: id.clone(), value: Some(metadata) };
    if !record.can_be_stored() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    ctx.write(record);
    Ok(())
}

/// Bumps the group epoch if `force` is set, or if the metadata of the subscribed topics, the matches of a
/// pattern or the permissions of its members have changed.
pub(super) fn bump_epoch_if_changed(ctx: &mut Context<'_>, group: &Arc<str>, force: bool) {
    let image_offset = ctx.config.topics.offset;
    if !force && ctx.checked_image_offsets.get(group) == Some(&image_offset) {
        return;
    }
    ctx.checked_image_offsets.insert(group.clone(), image_offset);
    let matches_differ = subscribe::resolve_patterns(ctx, group);
    let Some(consumer) = ctx.state.consumer_group(group) else { return };
    let hash = subscribe::topics_hash(&ctx.config.topics, consumer.subscribed_topics());
    if force || matches_differ || hash != consumer.metadata_hash || is_target_outdated(ctx, group) {
        // As in Kafka, a first member without topics changes nothing that needs a new epoch.
        let has_topics = consumer.subscribed_topics().into_iter().next().is_some();
        let epoch = if consumer.epoch < FIRST_EPOCH && !has_topics {
            FIRST_EPOCH
        } else {
            next_epoch(consumer.epoch)
        };
        write_group_epoch(ctx, group, epoch, hash);
    }
}

/// Whether the permissions of the members with a pattern lead to another target assignment than the current one. The
/// assignors return the current assignment if their input has not changed.
fn is_target_outdated(ctx: &Context<'_>, group: &str) -> bool {
    ctx.state.consumer_group(group).is_some_and(|consumer| {
        !consumer.patterns.is_empty()
            && consumer.epoch == consumer.target_epoch
            && subscribe::has_all_filters(ctx, group)
            && changed_targets(ctx, group, consumer).is_some_and(|changed| !changed.is_empty())
    })
}

/// Starts a rebalance that the members notice. A new epoch alone would be invisible to the application, because the
/// assignors are sticky, so each member also revokes its partitions first. Classic members rejoin at a new epoch anyway.
pub(crate) fn force_rebalance(ctx: &mut Context<'_>, group: &Arc<str>) {
    let Some(consumer) = ctx.state.consumer_group(group) else { return };
    let members = consumer.members.iter().filter(|(_, member)| !member.is_classic());
    ctx.forced_revocations.extend(members.map(|(id, _)| (group.clone(), id.clone())));
    bump_epoch_if_changed(ctx, group, true);
}

fn write_group_epoch(ctx: &mut Context<'_>, group: &Arc<str>, epoch: i32, metadata_hash: i64) {
    let value = Some(ConsumerGroupMetadataValue { epoch, metadata_hash });
    ctx.write(GroupRecord::Epoch { group: group.clone(), value });
}

/// Computes a new target assignment if the group epoch is ahead of the target epoch.
fn update_target_assignment(ctx: &mut Context<'_>, group: &Arc<str>) {
    let Some(consumer) = ctx.state.consumer_group(group) else { return };
    if consumer.epoch == consumer.target_epoch {
        return;
    }
    let Some(changed) = changed_targets(ctx, group, consumer) else { return };
    let assignment_epoch = consumer.epoch;
    for (member, target) in changed {
        let value = Some(target_assignment_value(&target));
        ctx.write(GroupRecord::Target { group: group.clone(), member, value });
    }
    // Write the epoch last: a new leader that finds only some of these records computes the targets again.
    let value = Some(ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch });
    ctx.write(GroupRecord::TargetEpoch { group: group.clone(), value });
}

/// Runs the group's assignor, and returns the targets that differ from the current ones.
fn changed_targets(
    ctx: &Context<'_>,
    group: &str,
    consumer: &ConsumerGroup,
) -> Option<Vec<(Arc<str>, Partitions)>> {
    let assign = assignor::by_name(&most_requested_assignor(consumer, &ctx.config.consumer.assignors))
        .or_else(|| assignor::by_name("uniform"))?;
    let targets = assign(&assignor_input(ctx, group, consumer));
    Some(targets.into_iter().filter(|(id, target)| consumer.targets.get(id) != Some(target)).collect())
}

/// Returns the record value for a member's target assignment.
pub(crate) fn target_assignment_value(target: &Partitions) -> ConsumerGroupTargetAssignmentMemberValue {
    ConsumerGroupTargetAssignmentMemberValue { topic_partitions: target.to_record() }
}

/// Returns the assignor that most members request, or the first of `assignors` if no member requests one.
pub(super) fn most_requested_assignor(consumer: &ConsumerGroup, assignors: &[String]) -> String {
    let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
    for member in consumer.members.values() {
        if let Some(name) = &member.metadata.server_assignor {
            *votes.entry(name).or_default() += 1;
        }
    }
    let max_votes = votes.values().max();
    let preferred =
        votes.iter().find(|(_, count)| Some(*count) == max_votes).map(|(name, _)| (*name).to_owned());
    preferred.or_else(|| assignors.first().cloned()).unwrap_or_default()
}

fn assignor_input(ctx: &Context<'_>, group: &str, consumer: &ConsumerGroup) -> AssignorInput {
    let image = &ctx.config.topics;
    let mut input = AssignorInput::default();
    for (id, member) in &consumer.members {
        let topics = subscribe::subscribed_topic_ids(ctx, group, id);
        for topic in topics.iter().filter_map(|topic| image.topic_by_id(*topic)) {
            let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            input.partition_counts.insert(topic.id, count);
        }
        let instance_id = member.metadata.instance_id.clone();
        let previous_target = consumer.targets.get(id).cloned().unwrap_or_default();
        input.members.insert(id.clone(), MemberSubscription { instance_id, topics, previous_target });
    }
    input
}

fn reconcile_and_write(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    owned: Option<&Partitions>,
) -> Result<(), ErrorCode> {
    let Some(consumer) = ctx.state.consumer_group(group) else { return Ok(()) };
    let Some(member) = consumer.members.get(id) else { return Ok(()) };
    let is_forced = ctx.forced_revocations.remove(&(group.clone(), id.clone()));
    let next = match is_forced.then(|| reconcile::revoke_all(member, owned)).flatten() {
        Some(revoking) => revoking,
        None if reconcile::needs_reconciliation(consumer, member, owned) => {
            let subscribed = subscribe::subscribed_topic_ids(ctx, group, id);
            reconcile::reconcile_member(consumer, id, member, &subscribed, owned)?
        }
        None => return Ok(()),
    };
    if is_unchanged(&next, member) {
        return Ok(());
    }
    let timeout_ms = needs_revocation_timer(&next).then_some(i64::from(next.metadata.rebalance_timeout_ms));
    let value = Some(next.to_record());
    ctx.write(GroupRecord::Current { group: group.clone(), member: id.clone(), value });
    match timeout_ms {
        Some(timeout_ms) => ctx.set_timer(group, Timer::Revocation(id.clone()), timeout_ms),
        None => ctx.timers.cancel(group, Timer::Revocation(id.clone())),
    }
    Ok(())
}

/// Whether reconciliation has changed nothing. `previous_epoch` is not compared, because it must keep its
/// value while the member waits.
fn is_unchanged(next: &Member, member: &Member) -> bool {
    next.epoch == member.epoch
        && next.state == member.state
        && next.assigned == member.assigned
        && next.revoking == member.revoking
}
