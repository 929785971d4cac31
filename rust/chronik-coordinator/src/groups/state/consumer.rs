//! The hard state of a consumer group (KIP-848), as built from its records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::messages::group_records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
    ConsumerGroupRegularExpressionValue, OwnedTopicPartitions,
};
use chronik_wire::types::TopicId;

use crate::groups::partitions::Partitions;
use crate::groups::record::GroupRecord;

/// A consumer group (KIP-848).
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ConsumerGroup {
    /// The group epoch, which is bumped whenever the members, their subscriptions or the subscribed topics
    /// change.
    pub(crate) epoch: i32,
    /// The hash of the subscribed topics when the epoch was last bumped.
    pub(crate) metadata_hash: i64,
    /// The group epoch for which the target assignment was computed.
    pub(crate) target_epoch: i32,
    /// The members, by member id.
    pub(crate) members: BTreeMap<Arc<str>, Member>,
    /// The target assignment, by member id.
    pub(crate) targets: BTreeMap<Arc<str>, Partitions>,
    /// The topics that each subscription pattern matches, by pattern.
    pub(crate) patterns: BTreeMap<Arc<str>, ResolvedPattern>,
    /// For each partition, the member that has it assigned or pending revocation. Derived from `members`.
    owners: BTreeMap<(TopicId, i32), Arc<str>>,
}

/// A member of a consumer group.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Member {
    /// The metadata that the member sent, such as its client id and subscription.
    pub(crate) metadata: ConsumerGroupMemberMetadataValue,
    /// The member epoch, which the member must send in its requests.
    pub(crate) epoch: i32,
    /// The previous member epoch, which the member sends if it missed a response.
    pub(crate) previous_epoch: i32,
    pub(crate) state: MemberState,
    /// The member's current assignment.
    pub(crate) assigned: Partitions,
    /// The partitions that the member has not yet revoked.
    pub(crate) revoking: Partitions,
    /// The epoch at which each partition in `assigned` and `revoking` was assigned (KIP-1251).
    pub(crate) assignment_epochs: BTreeMap<(TopicId, i32), i32>,
}

/// The progress of a member's reconciliation with its target assignment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum MemberState {
    /// The member has the full target assignment of its epoch.
    #[default]
    Stable,
    /// The member must revoke partitions before it can move to the next epoch.
    UnrevokedPartitions,
    /// The member is waiting for partitions that other members have not yet revoked.
    UnreleasedPartitions,
    /// A state that this version does not know, which a newer Kafka may have written.
    Unknown,
}

impl MemberState {
    /// Returns the number that represents the state in records.
    fn to_code(self) -> i8 {
        match self {
            MemberState::Stable => 0,
            MemberState::UnrevokedPartitions => 1,
            MemberState::UnreleasedPartitions => 2,
            MemberState::Unknown => 127,
        }
    }

    fn from_code(code: i8) -> Self {
        match code {
            0 => MemberState::Stable,
            1 => MemberState::UnrevokedPartitions,
            2 => MemberState::UnreleasedPartitions,
            _ => MemberState::Unknown,
        }
    }
}

/// The topics that a subscription pattern matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ResolvedPattern {
    /// The topic names, in sorted order.
    pub(crate) topics: Vec<String>,
    /// The offset of the metadata image against which the pattern was resolved.
    pub(crate) version: i64,
    /// When the pattern was resolved, in milliseconds since the Unix epoch.
    pub(crate) timestamp_ms: i64,
}

impl Member {
    /// Returns the record value for the member's current assignment.
    pub(crate) fn to_record(&self) -> ConsumerGroupCurrentMemberAssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.to_code(),
            assigned_partitions: self.to_record_lists(&self.assigned),
            partitions_pending_revocation: self.to_record_lists(&self.revoking),
        }
    }

    /// Converts partitions of this member to record lists that include their assignment epochs.
    fn to_record_lists(&self, partitions: &Partitions) -> Vec<OwnedTopicPartitions> {
        let to_list = |(topic_id, partitions): (TopicId, &BTreeSet<i32>)| OwnedTopicPartitions {
            topic_id,
            partitions: partitions.iter().copied().collect(),
            assignment_epochs: partitions
                .iter()
                .map(|partition| self.assignment_epoch(topic_id, *partition).unwrap_or(self.epoch))
                .collect(),
        };
        partitions.iter_by_topic().map(to_list).collect()
    }

    /// Returns the epoch at which a partition was assigned; `None` if the member neither has it nor is
    /// revoking it.
    pub(crate) fn assignment_epoch(&self, topic: TopicId, partition: i32) -> Option<i32> {
        self.assignment_epochs.get(&(topic, partition)).copied()
    }

    /// Returns a copy of the member at `epoch` with a new assignment. Partitions that are new to the member
    /// get `epoch` as their assignment epoch.
    pub(crate) fn with_assignment(
        &self,
        epoch: i32,
        state: MemberState,
        assigned: Partitions,
        revoking: Partitions,
    ) -> Member {
        let with_epoch = |partition: (TopicId, i32)| {
            (partition, self.assignment_epoch(partition.0, partition.1).unwrap_or(epoch))
        };
        let assignment_epochs = assigned.iter().chain(revoking.iter()).map(with_epoch).collect();
        let (metadata, previous_epoch) = (self.metadata.clone(), self.epoch);
        Member { metadata, epoch, previous_epoch, state, assigned, revoking, assignment_epochs }
    }

    /// Sets the epochs, state and partitions from a current-assignment record.
    fn apply_assignment(&mut self, value: &ConsumerGroupCurrentMemberAssignmentValue) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        self.state = MemberState::from_code(value.state);
        let lists = [&value.assigned_partitions, &value.partitions_pending_revocation];
        let [assigned, revoking] = lists.map(|lists| {
            Partitions::from_lists(lists.iter().map(|list| (list.topic_id, list.partitions.as_slice())))
        });
        (self.assigned, self.revoking) = (assigned, revoking);
        self.assignment_epochs =
            lists.into_iter().flatten().flat_map(|list| assignment_epochs(list, self.epoch)).collect();
    }

    /// Whether the member uses the classic protocol.
    pub(crate) fn is_classic(&self) -> bool {
        self.metadata.classic_member_metadata.is_some()
    }
}

/// Returns the assignment epoch of each partition in a list. If the record has no assignment epochs, the
/// member epoch is used.
fn assignment_epochs(
    list: &OwnedTopicPartitions,
    member_epoch: i32,
) -> impl Iterator<Item = ((TopicId, i32), i32)> {
    let epochs = list.assignment_epochs.iter().copied().chain(std::iter::repeat(member_epoch.max(0)));
    let key = |partition: &i32| (list.topic_id, *partition);
    list.partitions.iter().map(key).zip(epochs)
}

impl ResolvedPattern {
    pub(crate) fn to_record(&self) -> ConsumerGroupRegularExpressionValue {
        ConsumerGroupRegularExpressionValue {
            topics: self.topics.clone(),
            version: self.version,
            timestamp: self.timestamp_ms,
        }
    }
}

impl ConsumerGroup {
    /// Returns the member that has a partition assigned or pending revocation.
    pub(crate) fn owner(&self, topic: TopicId, partition: i32) -> Option<&Arc<str>> {
        self.owners.get(&(topic, partition))
    }

    /// Returns the member with this instance id.
    pub(crate) fn static_member(&self, instance_id: &str) -> Option<(&Arc<str>, &Member)> {
        self.members.iter().find(|(_, member)| member.metadata.instance_id.as_deref() == Some(instance_id))
    }

    fn apply_assignment(&mut self, id: Arc<str>, value: &ConsumerGroupCurrentMemberAssignmentValue) {
        self.remove_from_owners(&id);
        let member = self.members.entry(id.clone()).or_default();
        member.apply_assignment(value);
        for partition in member.assigned.iter().chain(member.revoking.iter()) {
            self.owners.insert(partition, id.clone());
        }
    }

    /// Removes a member's partitions from the `owners` index.
    fn remove_from_owners(&mut self, id: &Arc<str>) {
        let Some(member) = self.members.get(id) else { return };
        for partition in member.assigned.iter().chain(member.revoking.iter()) {
            if self.owners.get(&partition) == Some(id) {
                self.owners.remove(&partition);
            }
        }
    }

    pub(super) fn apply(&mut self, record: GroupRecord) {
        match record {
            GroupRecord::Epoch { value: Some(value), .. } => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
            }
            GroupRecord::Member { member, value: Some(value), .. } => {
                self.members.entry(member).or_default().metadata = value;
            }
            GroupRecord::Member { member, value: None, .. } => {
                self.remove_from_owners(&member);
                self.members.remove(&member);
            }
            GroupRecord::TargetEpoch { value, .. } => {
                self.target_epoch = value.map_or(0, |value| value.assignment_epoch);
            }
            GroupRecord::Target { member, value: Some(value), .. } => {
                let target = Partitions::from_lists(
                    value.topic_partitions.iter().map(|list| (list.topic_id, list.partitions.as_slice())),
                );
                self.targets.insert(member, target);
            }
            GroupRecord::Target { member, value: None, .. } => {
                self.targets.remove(&member);
            }
            GroupRecord::Current { member, value: Some(value), .. } => self.apply_assignment(member, &value),
            GroupRecord::Current { member, value: None, .. } => {
                // Clear only the assignment. The tombstone of the `Member` record removes the member.
                if self.members.contains_key(&member) {
                    self.apply_assignment(member, &ConsumerGroupCurrentMemberAssignmentValue::default());
                }
            }
            GroupRecord::Pattern { pattern, value: Some(value), .. } => {
                let ConsumerGroupRegularExpressionValue { topics, version, timestamp } = value;
                self.patterns.insert(pattern, ResolvedPattern { topics, version, timestamp_ms: timestamp });
            }
            GroupRecord::Pattern { pattern, value: None, .. } => {
                self.patterns.remove(&pattern);
            }
            // Handled by `Membership::apply_consumer_record` and `GroupsState::apply_record`.
            GroupRecord::Epoch { value: None, .. }
            | GroupRecord::Offset { .. }
            | GroupRecord::Classic { .. }
            | GroupRecord::Share(_)
            | GroupRecord::Streams(_) => {}
        }
    }
}
