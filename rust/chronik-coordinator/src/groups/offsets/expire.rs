//! How offsets go by themselves: by age, or with their topic.
//!
//! Behaviour: an empty classic group's offsets are kept for the retention from when it became empty; those of another
//! group that is empty, and those of topics that its members no longer read, from when they were committed. Nothing
//! goes that an open transaction may yet change. A group of which nothing is left goes as well.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::types::TopicId;

use crate::groups::classic::{ClassicGroup, ClassicState};
use crate::groups::config::GroupsConfig;
use crate::groups::record::GroupRecord;
use crate::groups::state::{CommittedOffset, Group, GroupsState, Membership, TopicPartition};

/// What the retention of a group's offsets depends on.
enum RetentionRule {
    /// Nobody is in it or ever was: every offset counts from its commit.
    FromCommit,
    /// Nobody is in it any more since then, on the wall clock: every offset counts from there.
    EmptySince(i64),
    /// Its members read these topics; offsets of others count from the commit.
    KeepSubscribed(BTreeSet<String>),
    /// Its members may read any topic.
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

    /// From when on the retention of an offset counts, if it does.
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

/// The records that delete what has expired by `wall_ms` of one group. `classic` is what the leader knows of its
/// members.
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
        .map(|(key, _)| tombstone(name, key))
        .collect();
    // A share group stays until somebody deletes it.
    let is_share = matches!(group.membership, Membership::Share(_));
    if records.len() == group.offsets.len() && !is_share && !has_members(group, classic) {
        records.extend(group_tombstones(name, group));
    }
    records
}

fn has_members(group: &Group, classic: Option<&ClassicGroup>) -> bool {
    match &group.membership {
        Membership::Consumer(consumer) => !consumer.members.is_empty(),
        Membership::Share(share) => !share.members.is_empty(),
        Membership::Streams(streams) => !streams.members.is_empty(),
        Membership::None | Membership::Classic(_) => classic.is_some_and(|classic| !classic.is_idle()),
    }
}

/// The records that delete a group without members, but for its offsets.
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

/// The record that deletes an offset.
pub(crate) fn tombstone(group: &Arc<str>, key: &TopicPartition) -> GroupRecord {
    let (topic, partition) = key;
    GroupRecord::Offset { group: group.clone(), topic: topic.clone(), partition: *partition, value: None }
}

/// The records that delete the offsets of topics that `before` had and `current` has not. A topic that is in neither says
/// nothing: this node may know less of the cluster than whoever committed.
pub(crate) fn deleted_topic_tombstones(
    state: &GroupsState,
    before: &MetaImage,
    current: &MetaImage,
) -> Vec<GroupRecord> {
    let is_deleted = |topic: TopicId| {
        topic != TopicId::ZERO && before.topic_by_id(topic).is_some() && current.topic_by_id(topic).is_none()
    };
    let mut records = Vec::new();
    for (name, group) in state.groups() {
        for (key, offset) in group.offsets.committed() {
            if is_deleted(offset.topic_id) {
                records.push(tombstone(name, key));
            }
        }
    }
    records
}
