//! Tracks which partitions of a share group have share state at a share coordinator, and starts the
//! initialization, reset and deletion of that state.
//!
//! Each operation has three steps:
//!
//! 1. The group coordinator writes a record that marks the partitions as initializing or deleting.
//! 2. The broker sends the requests to the share coordinators.
//! 3. The broker reports the result, and the group coordinator records it.
//!
//! If the result of an initialization is never reported, a heartbeat requests it again after
//! `initialize_retry_ms`. That is safe because such a request leaves existing share state unchanged.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ShareGroupHeartbeatResponse;
use chronik_wire::messages::group_records::{ShareGroupMetadataValue, ShareTopicPartitions};
use chronik_wire::types::TopicId;

use super::response::{build_response, error_response};
use super::update;
use crate::groups::classic_groups::{ClassicGroups, group_exists};
use crate::groups::consumer::migrate;
use crate::groups::context::Context;
use crate::groups::epochs::next_epoch;
use crate::groups::limits;
use crate::groups::record::GroupRecord;
use crate::groups::request::{ShareInitReport, ShareInitRequest};
use crate::groups::share_record::ShareGroupRecord;
use crate::groups::state::{
    GroupsState, NamedPartitions, ShareGroup, named_partitions_from_lists, named_partitions_to_lists,
};

/// Marks the subscribed partitions that have no share state as initializing, and returns them for the broker
/// to initialize. Returns `None` if there are none or if the record would be too large.
pub(super) fn prepare_state_initialization(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
) -> Option<ShareInitRequest> {
    let share = ctx.state.share_group(group)?;
    let retry_ms = ctx.config.share.initialize_retry_ms;
    let is_recent = |requested_ms: &i64| ctx.inputs.now_ms.saturating_sub(*requested_ms) < retry_ms;
    let empty = NamedPartitions::new();
    let in_progress = match ctx.initializing_since_ms.get(group) {
        Some(requested_ms) if is_recent(requested_ms) => &share.initializing,
        _ => &empty,
    };
    let missing = share.uninitialized_partitions(&ctx.config.topics, in_progress);
    if missing.is_empty() {
        return None;
    }
    let state_epoch = share.epoch;
    let mut next = share.clone();
    next.initializing = merge_partitions(next.initializing, missing.clone());
    next.deleting.retain(|topic, _| !missing.contains_key(topic));
    if !try_write_partition_metadata(ctx, group, &next) {
        return None;
    }
    ctx.initializing_since_ms.insert(group.clone(), ctx.inputs.now_ms);
    Some(ShareInitRequest { state_epoch, topics: named_partitions_to_lists(&missing) })
}

/// Writes the partition metadata record of `next` if it differs from the current one. Returns `false`,
/// without writing, if the record exceeds the size limit.
fn try_write_partition_metadata(ctx: &mut Context<'_>, group: &Arc<str>, next: &ShareGroup) -> bool {
    let value = Some(next.partition_metadata_value());
    let current = ctx.state.share_group(group).map(ShareGroup::partition_metadata_value);
    if current == value {
        return true;
    }
    let record: GroupRecord = ShareGroupRecord::Partitions { group: group.clone(), value }.into();
    let fits = record.encode().size_bytes() <= limits::RECORD_BYTES_MAX;
    if fits {
        ctx.write(record);
    }
    fits
}

fn merge_partitions(mut all: NamedPartitions, added: NamedPartitions) -> NamedPartitions {
    for (topic, (name, partitions)) in added {
        all.entry(topic).or_insert_with(|| (name, Default::default())).1.extend(partitions);
    }
    all
}

fn subtract_partitions(mut all: NamedPartitions, removed: &NamedPartitions) -> NamedPartitions {
    for (topic, (_, partitions)) in removed {
        if let Some((_, current)) = all.get_mut(topic) {
            current.retain(|partition| !partitions.contains(partition));
        }
    }
    all.retain(|_, (_, partitions)| !partitions.is_empty());
    all
}

/// Records for which partitions initialization succeeded or failed. If a heartbeat triggered the
/// initialization, returns that member's response with its updated assignment; otherwise returns an empty
/// response.
pub(crate) fn on_states_initialized(
    ctx: &mut Context<'_>,
    report: ShareInitReport,
) -> ShareGroupHeartbeatResponse {
    let group: Arc<str> = Arc::from(report.group_id.as_str());
    if let Some(share) = ctx.state.share_group(&group) {
        let (succeeded, failed) =
            (named_partitions_from_lists(report.initialized), named_partitions_from_lists(report.failed));
        let mut next = share.clone();
        next.initializing = subtract_partitions(subtract_partitions(next.initializing, &succeeded), &failed);
        next.initialized = merge_partitions(next.initialized, succeeded);
        try_write_partition_metadata(ctx, &group, &next);
        if next.initializing.is_empty() {
            ctx.initializing_since_ms.remove(&group);
        }
    }
    let Some(id) = report.member_id.map(Arc::from) else { return ShareGroupHeartbeatResponse::default() };
    update::bump_epoch_if_changed(ctx, &group, false);
    update::update_target_assignment(ctx, &group);
    update::reconcile(ctx, &group, &id);
    build_response(ctx, &group, &id).unwrap_or_else(error_response)
}

/// Records that the share coordinators have deleted the group's share state for `topics`.
pub(crate) fn on_states_deleted(ctx: &mut Context<'_>, group: &Arc<str>, topics: &[TopicId]) {
    if let Some(share) = ctx.state.share_group(group) {
        let mut next = share.clone();
        next.deleting.retain(|topic, _| !topics.contains(topic));
        try_write_partition_metadata(ctx, group, &next);
    }
}

/// Returns the partitions whose share state is initialized. The list is empty if the group does not exist; a
/// group of another type gives `GROUP_ID_NOT_FOUND`.
pub(crate) fn initialized_partitions(
    state: &GroupsState,
    classics: &ClassicGroups,
    group: &str,
) -> Result<Vec<ShareTopicPartitions>, ErrorCode> {
    match state.share_group(group) {
        Some(share) => Ok(named_partitions_to_lists(&share.initialized)),
        None if group_exists(state, classics, group) => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        None => Ok(Vec::new()),
    }
}

/// Returns the record that removes deleted topics from the partition metadata of a share group, if it has any.
pub(crate) fn record_for_deleted_topics(
    state: &GroupsState,
    name: &Arc<str>,
    is_deleted: impl Fn(&TopicId) -> bool,
) -> Option<GroupRecord> {
    let share = state.share_group(name)?;
    let mut next = share.clone();
    next.initializing.retain(|topic, _| !is_deleted(topic));
    next.initialized.retain(|topic, _| !is_deleted(topic));
    next.deleting.retain(|topic, _| !is_deleted(topic));
    let value = next.partition_metadata_value();
    (value != share.partition_metadata_value())
        .then(|| ShareGroupRecord::Partitions { group: name.clone(), value: Some(value) }.into())
}

/// Looks up a share group that must have no members. Returns `None` if no group has this ID, and an error if
/// the group has members or is of another type.
fn find_empty_group<'a>(
    ctx: &'a Context<'_>,
    classics: &ClassicGroups,
    group: &Arc<str>,
) -> Result<Option<&'a ShareGroup>, ErrorCode> {
    match ctx.state.share_group(group) {
        Some(share) if share.members.is_empty() => Ok(Some(share)),
        Some(_) => Err(ErrorCode::NON_EMPTY_GROUP),
        None if group_exists(ctx.state, classics, group) => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        None => Ok(None),
    }
}

/// Marks partitions as initializing so that the broker can reset their start offsets
/// (AlterShareGroupOffsets). Bumps the group epoch and returns it as the state epoch to use. The group must
/// be empty, and is created if it does not exist. Does nothing if there are no partitions.
pub(crate) fn prepare_offset_reset(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    group: &Arc<str>,
    topics: Vec<ShareTopicPartitions>,
) -> Result<i32, ErrorCode> {
    let share = match find_empty_group(ctx, classics, group)? {
        Some(share) => share.clone(),
        None => {
            migrate::check_group_limit(ctx, classics).map_err(|(error, _)| error)?;
            ShareGroup::default()
        }
    };
    let to_reset = named_partitions_from_lists(topics);
    if to_reset.is_empty() {
        return Ok(share.epoch);
    }
    // The higher epoch fences partition leaders that still use the old share state.
    let epoch = next_epoch(share.epoch);
    let value = Some(ShareGroupMetadataValue { epoch, metadata_hash: share.metadata_hash });
    let mut next = share;
    next.initialized = subtract_partitions(next.initialized, &to_reset);
    next.deleting.retain(|topic, _| !to_reset.contains_key(topic));
    next.initializing = merge_partitions(next.initializing, to_reset);
    ctx.write(ShareGroupRecord::Epoch { group: group.clone(), value }.into());
    if !try_write_partition_metadata(ctx, group, &next) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    ctx.initializing_since_ms.insert(group.clone(), ctx.inputs.now_ms);
    Ok(epoch)
}

/// Marks the share state of `topics`, or of all topics if `None`, as deleting. Returns the partitions whose
/// state the broker must delete. The group must be empty.
pub(crate) fn prepare_state_deletion(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    group: &Arc<str>,
    topics: Option<&[TopicId]>,
) -> Result<Vec<ShareTopicPartitions>, ErrorCode> {
    let share = find_empty_group(ctx, classics, group)?.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
    let is_selected = |topic: &TopicId| topics.is_none_or(|topics| topics.contains(topic));
    let mut to_delete = merge_partitions(share.initialized.clone(), share.initializing.clone());
    to_delete.retain(|topic, _| is_selected(topic));
    // Retry earlier deletions whose completion was never reported. Only their topics are recorded, so include
    // every partition of those topics.
    let unfinished: BTreeMap<TopicId, String> = share
        .deleting
        .iter()
        .filter(|(topic, _)| is_selected(topic))
        .map(|(id, name)| (*id, name.clone()))
        .collect();
    for (topic, name) in unfinished {
        let count = ctx.config.topics.topic_by_id(topic).map_or(0, |topic| topic.partitions.len());
        let partitions = 0..i32::try_from(count).unwrap_or(i32::MAX);
        to_delete.entry(topic).or_insert_with(|| (name, Default::default())).1.extend(partitions);
    }
    let mut next = share.clone();
    next.initializing = subtract_partitions(next.initializing, &to_delete);
    next.initialized = subtract_partitions(next.initialized, &to_delete);
    next.deleting.extend(to_delete.iter().map(|(topic, (name, _))| (*topic, name.clone())));
    if !try_write_partition_metadata(ctx, group, &next) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    Ok(named_partitions_to_lists(&to_delete))
}
