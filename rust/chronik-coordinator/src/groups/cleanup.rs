//! What goes by itself: expired offsets, and what groups have of deleted topics.

use std::sync::Arc;

use chronik_metadata::MetaImage;

use super::classic_groups::ClassicGroups;
use super::config::GroupsConfig;
use super::context::Context;
use super::limits;
use super::offsets;
use super::share;

/// When to look for what goes by itself.
#[derive(Debug)]
pub(crate) struct CleanupSchedule {
    /// When to look for expired offsets next.
    expiry_due_ms: i64,
    /// The topics as they were when we last looked for deleted ones, and when to look again.
    topics_before: Option<(Arc<MetaImage>, i64)>,
}

impl CleanupSchedule {
    /// Begins at a time of the broker clock.
    pub(crate) fn new(config: &GroupsConfig, now_ms: i64) -> CleanupSchedule {
        CleanupSchedule { expiry_due_ms: next_expiry_ms(config, now_ms), topics_before: None }
    }

    /// When there is something to look for next.
    pub(crate) fn next_deadline_ms(&self) -> i64 {
        self.topics_before.as_ref().map_or(self.expiry_due_ms, |(_, due_ms)| self.expiry_due_ms.min(*due_ms))
    }

    /// The cluster's metadata have changed.
    pub(crate) fn on_metadata(&mut self, before: Arc<MetaImage>, current: &MetaImage, now_ms: i64) {
        if self.topics_before.is_none() && !before.shares_topics_with(current) {
            self.topics_before = Some((before, now_ms.saturating_add(limits::DELETED_TOPICS_DELAY_MS)));
        }
    }

    /// The topics as they were, if it is time to look for deleted ones.
    pub(crate) fn take_topics_due(&mut self, now_ms: i64) -> Option<Arc<MetaImage>> {
        self.topics_before.take_if(|(_, due_ms)| *due_ms <= now_ms).map(|(before, _)| before)
    }

    /// Whether it is time to look for expired offsets; if so, the next time is a while away.
    pub(crate) fn take_expiry_due(&mut self, config: &GroupsConfig, now_ms: i64) -> bool {
        let is_due = self.expiry_due_ms <= now_ms;
        if is_due {
            self.expiry_due_ms = next_expiry_ms(config, now_ms);
        }
        is_due
    }
}

fn next_expiry_ms(config: &GroupsConfig, now_ms: i64) -> i64 {
    now_ms.saturating_add(config.offsets_retention_check_interval_ms)
}

/// Forgets what groups have of topics that `before` had and that are no more.
pub(crate) fn purge_deleted_topics(ctx: &mut Context<'_>, before: &MetaImage) {
    let current = &ctx.config.topics;
    let mut records = offsets::deleted_topic_tombstones(ctx.state, before, current);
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
    /// An extra check, which leaves those groups until the next periodic one.
    GroupsWithOffsets,
}

/// Deletes expired offsets, and groups that have neither members nor offsets left.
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
        ctx.expired_groups.add(name);
    }
    purge_deleted_groups(ctx, classics);
}

/// Drops what is left in memory of groups that were deleted.
pub(crate) fn purge_deleted_groups(ctx: &mut Context<'_>, classics: &mut ClassicGroups) {
    let state = &*ctx.state;
    classics.remove_deleted(state);
    ctx.checked_image_offsets.retain(|name, _| state.consumer(name).is_some() || state.share(name).is_some());
    ctx.pattern_filters.retain(|name, _| state.consumer(name).is_some());
    ctx.initializing_since_ms.retain(|name, _| state.share(name).is_some());
    ctx.forced_revocations
        .retain(|(name, id)| state.consumer(name).is_some_and(|group| group.members.contains_key(id)));
    ctx.streams.retain(|name, _| state.streams(name).is_some());
}
