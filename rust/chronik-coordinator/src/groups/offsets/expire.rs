//! Finds the offsets and groups that have expired.
//!
//! In an empty classic group, the retention period starts when the group became empty, or at the commit if
//! that is later. In other empty groups, and for topics that a group no longer subscribes to, it starts at
//! the commit. An offset does not expire while an open transaction has an offset for the same partition. A
//! group with neither members nor offsets is deleted too, unless it is a share group.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::groups::classic::{ClassicGroup, ClassicState};
use crate::groups::config::GroupsConfig;
use crate::groups::record::GroupRecord;
use crate::groups::state::{CommittedOffset, Group, Membership, TopicPartition};

/// Decides which offsets of a group can expire, and when their retention period starts.
enum RetentionRule {
    /// The group has never had members. Retention starts at each offset's commit.
    FromCommit,
    /// The classic group has been empty since this wall-clock time. Retention starts then, or at the commit
    /// if that is later.
    EmptySince(i64),
    /// The members subscribe to these topics, whose offsets are kept. For other topics, retention starts at
    /// the commit.
    KeepSubscribed(BTreeSet<String>),
    /// No offset expires: the classic group is rebalancing or its subscriptions are unknown, or the group is
    /// a share group.
    KeepAll,
}

impl RetentionRule {
    fn for_group(group: &Group, classic: Option<&ClassicGroup>) -> RetentionRule {
        if let Membership::Consumer(consumer) = &group.membership {
            return RetentionRule::KeepSubscribed(
                consumer.subscribed_topics().into_iter().map(str::to_owned).collect(),
            );
        }
        if let Membership::Streams(streams) = &group.membership {
            return RetentionRule::KeepSubscribed(
                streams.subscribed_topics().into_iter().map(str::to_owned).collect(),
            );
        }
        if let Membership::Share(_) = &group.membership {
            return RetentionRule::KeepAll;
        }
        match classic.filter(|classic| classic.protocol_type().is_some()) {
            None => RetentionRule::FromCommit,
            Some(classic) if classic.state() == ClassicState::Empty => {
                RetentionRule::EmptySince(classic.state_since_ms())
            }
            Some(classic) if classic.state() == ClassicState::Stable => {
                classic.subscribed_topics().map_or(RetentionRule::KeepAll, RetentionRule::KeepSubscribed)
            }
            Some(_) => RetentionRule::KeepAll,
        }
    }

    /// Returns the wall-clock time at which an offset's retention period starts; `None` if the offset cannot
    /// expire.
    fn retention_start_ms(&self, topic: &str, offset: &CommittedOffset) -> Option<i64> {
        match self {
            RetentionRule::FromCommit => Some(offset.commit_timestamp_ms),
            RetentionRule::EmptySince(empty_since_ms) => {
                Some(offset.commit_timestamp_ms.max(*empty_since_ms))
            }
            RetentionRule::KeepSubscribed(topics) if topics.contains(topic) => None,
            RetentionRule::KeepSubscribed(_) => Some(offset.commit_timestamp_ms),
            RetentionRule::KeepAll => None,
        }
    }
}

/// Returns a test for whether an offset of `group` has expired by `wall_ms`. `classic` is the group's in-memory
/// state, if it is a classic group.
pub(crate) fn expiry_test(
    config: &GroupsConfig,
    group: &Group,
    classic: Option<&ClassicGroup>,
    wall_ms: i64,
) -> impl Fn(&TopicPartition, &CommittedOffset) -> bool {
    let rule = RetentionRule::for_group(group, classic);
    move |key: &TopicPartition, offset: &CommittedOffset| {
        let Some(since_ms) = rule.retention_start_ms(&key.0, offset) else { return false };
        let retained_ms = since_ms.saturating_add(config.offsets_retention_ms);
        let until_ms = offset.expire_timestamp_ms.unwrap_or(retained_ms);
        let lifetime_ms = until_ms.saturating_sub(since_ms);
        let is_due = |from_ms: i64| from_ms.saturating_add(lifetime_ms) <= wall_ms;
        until_ms <= wall_ms && config.ages_from_ms.is_none_or(is_due) && !group.offsets.is_unstable(key)
    }
}

/// Whether the group has neither offsets nor members. A share group never expires; it must be deleted explicitly.
pub(crate) fn is_group_expired(group: &Group, classic: Option<&ClassicGroup>) -> bool {
    group.offsets.is_empty()
        && !matches!(group.membership, Membership::Share(_))
        && !has_members(group, classic)
}

/// Whether the group has members or, in a classic group, pending member ids.
fn has_members(group: &Group, classic: Option<&ClassicGroup>) -> bool {
    match &group.membership {
        Membership::Consumer(consumer) => !consumer.members.is_empty(),
        Membership::Share(share) => !share.members.is_empty(),
        Membership::Streams(streams) => !streams.members.is_empty(),
        Membership::None | Membership::Classic(_) => {
            classic.is_some_and(|classic| !classic.has_no_members_or_pending_ids())
        }
    }
}

/// Returns the tombstones that delete an empty group, but not its offsets.
pub(crate) fn group_tombstones(name: &Arc<str>, group: &Group) -> Vec<GroupRecord> {
    match &group.membership {
        Membership::None => Vec::new(),
        Membership::Classic(_) => vec![GroupRecord::Classic { group: name.clone(), value: None }],
        Membership::Consumer(consumer) => consumer.tombstones(name),
        Membership::Share(share) => share.tombstones(name).into_iter().map(GroupRecord::Share).collect(),
        Membership::Streams(streams) => {
            streams.tombstones(name).into_iter().map(GroupRecord::Streams).collect()
        }
    }
}

/// Returns the tombstone for one offset.
pub(crate) fn offset_tombstone(group: &Arc<str>, key: &TopicPartition) -> GroupRecord {
    let (topic, partition) = key;
    GroupRecord::Offset { group: group.clone(), topic: topic.clone(), partition: *partition, value: None }
}
