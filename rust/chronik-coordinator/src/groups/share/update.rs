//! Bumps the group epoch, computes the target assignment and moves members to it.
//!
//! A member moves to its target in one step. Partitions can be shared, so no other member has to revoke them
//! first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::messages::group_records::{
    ShareGroupMetadataValue, ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataValue,
};
use chronik_wire::types::TopicId;

use super::assignor::{self, MemberSubscription};
use crate::groups::consumer::topics_hash;
use crate::groups::context::Context;
use crate::groups::epochs::next_epoch;
use crate::groups::partitions::Partitions;
use crate::groups::share_record::ShareGroupRecord;
use crate::groups::state::{ShareGroup, ShareMember};

/// Bumps the group epoch if `force` is set, if the metadata of the subscribed topics has changed, or if an
/// assignable partition is missing from the target assignment.
pub(super) fn bump_epoch_if_changed(ctx: &mut Context<'_>, group: &Arc<str>, force: bool) {
    let Some(share) = ctx.state.share_group(group) else { return };
    let has_unassigned = share.epoch == share.target_epoch && has_unassigned_partitions(ctx, share);
    let image_offset = ctx.config.topics.offset;
    if !force && !has_unassigned && ctx.checked_image_offsets.get(group) == Some(&image_offset) {
        return;
    }
    ctx.checked_image_offsets.insert(group.clone(), image_offset);
    let metadata_hash = topics_hash(&ctx.config.topics, share.subscribed_topics());
    if force || has_unassigned || metadata_hash != share.metadata_hash {
        let epoch = next_epoch(share.epoch);
        let value = Some(ShareGroupMetadataValue { epoch, metadata_hash });
        ctx.write(ShareGroupRecord::Epoch { group: group.clone(), value }.into());
    }
}

/// Whether some subscribed, assignable partition is in no member's target assignment.
fn has_unassigned_partitions(ctx: &Context<'_>, share: &ShareGroup) -> bool {
    let image = &ctx.config.topics;
    let subscribed = share.subscribed_topics().into_iter().filter_map(|name| image.topic(name));
    let subscribed_ids: BTreeSet<TopicId> = subscribed.map(|topic| topic.id).collect();
    let assigned: Partitions = share.targets.values().flat_map(Partitions::iter).collect();
    !share
        .assignable_partitions(image)
        .filtered(|topic, _| subscribed_ids.contains(topic))
        .is_subset(&assigned)
}

/// Computes and writes a new target assignment if the group epoch has changed since the last one.
pub(super) fn update_target_assignment(ctx: &mut Context<'_>, group: &Arc<str>) {
    let Some(share) = ctx.state.share_group(group) else { return };
    if share.epoch == share.target_epoch {
        return;
    }
    let image = &ctx.config.topics;
    let subscription = |(id, member): (&Arc<str>, &ShareMember)| {
        let previous_target = share.targets.get(id).cloned().unwrap_or_default();
        (id.clone(), MemberSubscription { topics: member.subscribed_topic_ids(image), previous_target })
    };
    let subscriptions: BTreeMap<Arc<str>, MemberSubscription> =
        share.members.iter().map(subscription).collect();
    let targets = assignor::assign(&subscriptions, &share.assignable_partitions(image));
    let assignment_epoch = share.epoch;
    let changed: Vec<(Arc<str>, Partitions)> =
        targets.into_iter().filter(|(id, target)| share.targets.get(id) != Some(target)).collect();
    for (member, target) in changed {
        let value = Some(ShareGroupTargetAssignmentMemberValue { topic_partitions: target.to_record() });
        ctx.write(ShareGroupRecord::Target { group: group.clone(), member, value }.into());
    }
    // Write the assignment epoch last: a new leader that finds only the targets in the log computes them
    // again.
    let assignment_timestamp = ctx.inputs.wall_ms;
    let value = Some(ShareGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp });
    ctx.write(ShareGroupRecord::TargetEpoch { group: group.clone(), value }.into());
}

/// Moves a member to its target assignment and to the assignment epoch, unless it is already at that epoch.
pub(super) fn reconcile(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let Some(share) = ctx.state.share_group(group) else { return };
    let Some(member) = share.members.get(id).filter(|member| member.epoch != share.target_epoch) else {
        return;
    };
    let next = ShareMember {
        metadata: member.metadata.clone(),
        epoch: share.target_epoch,
        previous_epoch: member.epoch,
        state: 0,
        assigned: share.targets.get(id).cloned().unwrap_or_default(),
    };
    let value = Some(next.to_record());
    ctx.write(ShareGroupRecord::Current { group: group.clone(), member: id.clone(), value }.into());
}
