//! Automatic cleanup of expired offsets, empty groups, and the group state that refers to deleted topics.

use std::sync::Arc;

use chronik_metadata::MetaImage;

use super::classic_groups::ClassicGroups;
use super::config::GroupsConfig;
use super::context::Context;
use super::limits;
use super::offsets;
use super::share;

/// The deadlines of the next cleanup checks, on the broker clock.
#[derive(Debug)]
pub(crate) struct CleanupSchedule {
    /// When to check for expired offsets next.
    expiry_due_ms: i64,
    /// The periodic check keeps the offsets that expire after this wall-clock time.
    pub(crate) expiry_limit_ms: i64,
    /// While a check for deleted topics is pending, the image from before the topics changed and the time at
    /// which the check is due.
    topics_before: Option<(Arc<MetaImage>, i64)>,
}

impl CleanupSchedule {
    pub(crate) fn new(config: &GroupsConfig, now_ms: i64) -> CleanupSchedule {
        CleanupSchedule {
            expiry_due_ms: next_expiry_check_ms(config, now_ms),
            expiry_limit_ms: i64::MAX,
            topics_before: None,
        }
    }

    /// Returns the time at which the next check is due.
    pub(crate) fn next_deadline_ms(&self) -> i64 {
        self.topics_before.as_ref().map_or(self.expiry_due_ms, |(_, due_ms)| self.expiry_due_ms.min(*due_ms))
    }

    /// Schedules a check for deleted topics if the topics differ between the two images and no check is
    /// pending.
    pub(crate) fn on_metadata(&mut self, before: Arc<MetaImage>, current: &MetaImage, now_ms: i64) {
        if self.topics_before.is_none() && !before.shares_topics_with(current) {
            self.topics_before = Some((before, now_ms.saturating_add(limits::DELETED_TOPICS_DELAY_MS)));
        }
    }

    /// If the check for deleted topics is due, takes the image from before the topics changed.
    pub(crate) fn take_topics_before_if_due(&mut self, now_ms: i64) -> Option<Arc<MetaImage>> {
        self.topics_before.take_if(|(_, due_ms)| *due_ms <= now_ms).map(|(before, _)| before)
    }

    /// Returns whether the check for expired offsets is due and, if so, schedules the next one.
    pub(crate) fn take_expiry_due(&mut self, config: &GroupsConfig, now_ms: i64) -> bool {
        let is_due = self.expiry_due_ms <= now_ms;
        if is_due {
            self.expiry_due_ms = next_expiry_check_ms(config, now_ms);
        }
        is_due
    }
}

fn next_expiry_check_ms(config: &GroupsConfig, now_ms: i64) -> i64 {
    now_ms.saturating_add(config.offsets_retention_check_interval_ms)
}

/// Deletes the offsets and share group state of topics that are in `before` but not in the current image.
pub(crate) fn purge_deleted_topics(ctx: &mut Context<'_>, before: &MetaImage) {
    let current = &ctx.config.topics;
    let mut records =
        offsets::deleted_topic_tombstones(ctx.state, before, current, ctx.config.stores_topic_ids);
    records.extend(share::records_for_deleted_topics(ctx.state, |topic| {
        before.topic_by_id(topic).is_some() && current.topic_by_id(topic).is_none()
    }));
    records.into_iter().for_each(|record| ctx.write(record));
}

/// Which groups a check for expired offsets covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpiryScope {
    /// The periodic check, which also deletes empty groups that have no offsets.
    AllGroups,
    /// A check that a test has requested. It skips groups without committed offsets, which are left for the
    /// next periodic check.
    GroupsWithOffsets,
}

/// Deletes the expired offsets of the groups in `scope`, and then each of these groups that has neither
/// members nor offsets. Share groups never expire.
pub(crate) fn expire_offsets(ctx: &mut Context<'_>, classics: &mut ClassicGroups, scope: ExpiryScope) {
    let (mut records, mut changed) = (Vec::new(), Vec::new());
    for (name, group) in ctx.state.groups() {
        if scope == ExpiryScope::GroupsWithOffsets && group.offsets.committed().next().is_none() {
            continue;
        }
        let expired =
            offsets::expiry_tombstones(ctx.config, name, group, classics.get(name), ctx.inputs.wall_ms);
        if !expired.is_empty() {
            changed.push(name.clone());
        }
        records.extend(expired);
    }
    records.into_iter().for_each(|record| ctx.write(record));
    for name in changed.into_iter().filter(|name| ctx.state.group(name).is_none()) {
        ctx.expired_groups.remember(name);
    }
    purge_deleted_groups(ctx, classics);
}

/// Drops the soft state of groups that have been deleted.
pub(crate) fn purge_deleted_groups(ctx: &mut Context<'_>, classics: &mut ClassicGroups) {
    let state = &*ctx.state;
    classics.remove_deleted(state);
    ctx.checked_image_offsets
        .retain(|name, _| state.consumer_group(name).is_some() || state.share_group(name).is_some());
    ctx.pattern_filters.retain(|name, _| state.consumer_group(name).is_some());
    ctx.initializing_since_ms.retain(|name, _| state.share_group(name).is_some());
    ctx.forced_revocations
        .retain(|(name, id)| state.consumer_group(name).is_some_and(|group| group.members.contains_key(id)));
    ctx.streams.retain(|name, _| state.streams_group(name).is_some());
}
