//! Automatic cleanup of expired offsets, empty groups, and the group state that refers to deleted topics.
//!
//! A *sweep* visits all groups in the order of their ids, in steps of bounded size. Requests are served between the steps,
//! so each step decides by the state at its own time.

use std::sync::Arc;

use chronik_wire::types::TopicId;

use super::classic_groups::ClassicGroups;
use super::config::GroupsConfig;
use super::context::Context;
use super::state::{CommittedOffset, TopicPartition};
use super::{offsets, share};
use crate::coordinator::Inputs;
use crate::deleted_topics::DeletedTopics;
use crate::limits::{CHECKS_PER_DELETION, CLEANUP_STEP_ITEMS_MAX};

/// The deadlines of the next sweeps, on the broker clock.
#[derive(Debug)]
pub(crate) struct CleanupSchedule {
    /// When to check for expired offsets next.
    expiry_due_ms: i64,
    /// The periodic check keeps the offsets that expire after this wall-clock time.
    pub(crate) expiry_limit_ms: i64,
    pub(crate) deleted_topics: DeletedTopics,
    pub(crate) running: Option<Sweep>,
}

impl CleanupSchedule {
    pub(crate) fn new(config: &GroupsConfig, now_ms: i64) -> CleanupSchedule {
        CleanupSchedule {
            expiry_due_ms: next_expiry_check_ms(config, now_ms),
            expiry_limit_ms: i64::MAX,
            deleted_topics: DeletedTopics::default(),
            running: None,
        }
    }

    /// Returns the time at which the next sweep is due, or `None` while one is running.
    pub(crate) fn next_deadline_ms(&self) -> Option<i64> {
        self.running.is_none().then(|| self.expiry_due_ms.min(self.deleted_topics.due_ms.unwrap_or(i64::MAX)))
    }

    /// Begins a sweep if one is due, and returns whether it did.
    pub(crate) fn begin_if_due(
        &mut self,
        config: &GroupsConfig,
        Inputs { now_ms, wall_ms, .. }: Inputs,
    ) -> bool {
        if self.next_deadline_ms().is_none_or(|due_ms| now_ms < due_ms) {
            return false;
        }
        let mut sweep = Sweep {
            deleted_topics: self.deleted_topics.take_if_due(now_ms),
            began_ms: wall_ms,
            ..Sweep::default()
        };
        if self.expiry_due_ms <= now_ms {
            self.expiry_due_ms = next_expiry_check_ms(config, now_ms);
            sweep.expired_by_ms = Some(wall_ms.min(self.expiry_limit_ms));
        }
        self.running = Some(sweep);
        true
    }
}

fn next_expiry_check_ms(config: &GroupsConfig, now_ms: i64) -> i64 {
    now_ms.saturating_add(config.offsets_retention_check_interval_ms)
}

/// What a sweep deletes, and how far it has come.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    deleted_topics: Option<DeletedTopics>,
    /// The wall-clock time by which offsets expire, if this sweep checks that.
    expired_by_ms: Option<i64>,
    began_ms: i64,
    /// The current group. The empty id sorts first.
    group: Arc<str>,
    /// The last offset of that group that was visited.
    after: Option<TopicPartition>,
}

impl Sweep {
    /// Runs one step, and returns the sweep unless it is complete.
    pub(crate) fn step(mut self, ctx: &mut Context<'_>, classics: &mut ClassicGroups) -> Option<Sweep> {
        let mut items = CLEANUP_STEP_ITEMS_MAX;
        while items > 0 {
            items -= self.visit_group(ctx, classics, items).max(1);
            if self.after.is_none() {
                self.group = ctx.state.group_id_after(&self.group)?.clone();
            }
        }
        Some(self)
    }

    /// Cleans up the current group with the work of at most `limit` deletions, and returns the work done.
    fn visit_group(&mut self, ctx: &mut Context<'_>, classics: &mut ClassicGroups, limit: usize) -> usize {
        let (name, after) = (self.group.clone(), self.after.take());
        let Some(group) = ctx.state.group(&name) else { return 0 };
        let is_expired = self
            .expired_by_ms
            .map(|by_ms| offsets::expiry_test(ctx.config, group, classics.get(&name), by_ms));
        let (mut records, mut kept, mut work) = (Vec::new(), 0, 0);
        for (key, offset) in group.offsets.committed_after(after) {
            if self.is_of_deleted_topic(ctx.config, key, offset)
                || is_expired.as_ref().is_some_and(|test| test(key, offset))
            {
                records.push(offsets::offset_tombstone(&name, key));
            } else {
                kept += 1;
            }
            work = records.len() + kept / CHECKS_PER_DELETION;
            if work == limit {
                self.after = Some(key.clone());
                break;
            }
        }
        drop(is_expired);
        if let Some(topics) = &self.deleted_topics {
            records.extend(share::record_for_deleted_topics(ctx.state, &name, |id| topics.ids.contains(id)));
        }
        records.into_iter().for_each(|record| ctx.write(record));
        if self.expired_by_ms.is_some() {
            delete_group_if_expired(ctx, classics, &name);
        }
        if ctx.state.group(&name).is_none() {
            forget_group(ctx, classics, &name);
        }
        work
    }

    /// Unless the coordinator stores topic ids, an offset belongs to the topic that had its name at the time of the commit.
    fn is_of_deleted_topic(
        &self,
        config: &GroupsConfig,
        key: &TopicPartition,
        offset: &CommittedOffset,
    ) -> bool {
        self.deleted_topics.as_ref().is_some_and(|topics| match offset.topic_id {
            TopicId::ZERO => {
                !config.stores_topic_ids
                    && topics.names.contains(&key.0)
                    && offset.commit_timestamp_ms <= self.began_ms
            }
            id => topics.ids.contains(&id),
        })
    }
}

fn delete_group_if_expired(ctx: &mut Context<'_>, classics: &ClassicGroups, name: &Arc<str>) {
    if let Some(group) =
        ctx.state.group(name).filter(|group| offsets::is_group_expired(group, classics.get(name)))
    {
        offsets::group_tombstones(name, group).into_iter().for_each(|record| ctx.write(record));
    }
    if ctx.state.group(name).is_none() {
        ctx.expired_groups.remember(name.clone());
    }
}

/// Deletes all expired offsets in one step, for a test that waits for it. Groups without committed offsets are left for the
/// next periodic check.
pub(crate) fn expire_offsets_now(ctx: &mut Context<'_>, classics: &mut ClassicGroups) {
    let with_offsets = ctx.state.groups().filter(|(_, group)| group.offsets.committed().next().is_some());
    for group in with_offsets.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
        Sweep { group, expired_by_ms: Some(ctx.inputs.wall_ms), ..Sweep::default() }.visit_group(
            ctx,
            classics,
            usize::MAX,
        );
    }
}

/// Drops the soft state of a group that has no records any more.
pub(crate) fn forget_group(ctx: &mut Context<'_>, classics: &mut ClassicGroups, name: &Arc<str>) {
    // A classic group in its first rebalance has members, but no record yet.
    if classics.get(name).is_some_and(|group| group.has_no_members_or_pending_ids()) {
        classics.remove(name);
    }
    ctx.checked_image_offsets.remove(name);
    ctx.pattern_filters.remove(name);
    ctx.initializing_since_ms.remove(name);
    ctx.streams.remove(name);
    // Only tests add to this set.
    ctx.forced_revocations.retain(|(group, _)| group != name);
}
