//! Finds the offsets to delete because they have expired or their topic was deleted.
//!
//! In an empty classic group, the retention period starts when the group became empty, or at the commit if
//! that is later. In other empty groups, and for topics that a group no longer subscribes to, it starts at
//! the commit. An offset does not expire while an open transaction has an offset for the same partition. A
//! group with neither members nor offsets is deleted too, unless it is a share group.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::types::TopicId;

use crate::groups::classic::{ClassicGroup, ClassicState};
use crate::groups::config::GroupsConfig;
use crate::groups::record::GroupRecord;
use crate::groups::state::{CommittedOffset, Group, GroupsState, Membership, TopicPartition};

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

/// Returns the tombstones for a group's offsets that have expired by `wall_ms`, and for the group itself if
/// it then has neither offsets nor members and is not a share group. `classic` is the group's in-memory
/// state, if it is a classic group.
pub(crate) fn expiry_tombstones(
    config: &GroupsConfig,
    name: &Arc<str>,
    group: &Group,
    classic: Option<&ClassicGroup>,
    wall_ms: i64,
) -> Vec<GroupRecord> {
    let rule = RetentionRule::for_group(group, classic);
    let is_expired = |key: &TopicPartition, offset: &CommittedOffset| {
        let Some(since_ms) = rule.retention_start_ms(&key.0, offset) else { return false };
        let retained_ms = since_ms.saturating_add(config.offsets_retention_ms);
        let until_ms = offset.expire_timestamp_ms.unwrap_or(retained_ms);
        let lifetime_ms = until_ms.saturating_sub(since_ms);
        let is_due = |from_ms: i64| from_ms.saturating_add(lifetime_ms) <= wall_ms;
        until_ms <= wall_ms && config.ages_from_ms.is_none_or(is_due) && !group.offsets.is_unstable(key)
    };
    let mut records: Vec<GroupRecord> = group
        .offsets
        .committed()
        .filter(|(key, offset)| is_expired(key, offset))
        .map(|(key, _)| offset_tombstone(name, key))
        .collect();
    // A share group never expires; it must be deleted explicitly.
    let is_share = matches!(group.membership, Membership::Share(_));
    if records.len() == group.offsets.len() && !is_share && !has_members(group, classic) {
        records.extend(group_tombstones(name, group));
    }
    records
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

/// Returns the tombstones for the offsets of topics that are in `before` but not in `current`. A topic that
/// is in neither image is not considered deleted, because this node's metadata may be older than the
/// committer's. Unless the coordinator `stores_topic_ids`, an offset belongs to the topic with its name.
pub(crate) fn deleted_topic_tombstones(
    state: &GroupsState,
    before: &MetaImage,
    current: &MetaImage,
    stores_topic_ids: bool,
) -> Vec<GroupRecord> {
    let is_deleted = |topic: TopicId| {
        topic != TopicId::ZERO && before.topic_by_id(topic).is_some() && current.topic_by_id(topic).is_none()
    };
    let mut records = Vec::new();
    for (name, group) in state.groups() {
        for (key, offset) in group.offsets.committed() {
            let topic_id = match offset.topic_id {
                TopicId::ZERO if !stores_topic_ids => {
                    before.topic(&key.0).map_or(TopicId::ZERO, |topic| topic.id)
                }
                topic_id => topic_id,
            };
            if is_deleted(topic_id) {
                records.push(offset_tombstone(name, key));
            }
        }
    }
    records
}
