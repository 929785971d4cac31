//! The hard state of a share group (KIP-932), as built from its records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::messages::group_records::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataValue, ShareTopic, ShareTopicPartitions,
};
use chronik_wire::types::TopicId;

use crate::groups::partitions::Partitions;
use crate::groups::share_record::ShareGroupRecord;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ShareGroup {
    /// The group epoch, which is bumped whenever the members, their subscriptions, the topics or the
    /// initialized partitions change.
    pub(crate) epoch: i32,
    /// The hash of the subscribed topics when the epoch was last bumped.
    pub(crate) metadata_hash: i64,
    /// The group epoch for which the target assignment was computed.
    pub(crate) target_epoch: i32,
    /// When the target assignment was computed, in milliseconds since the Unix epoch.
    pub(crate) target_timestamp_ms: i64,
    /// The members, by member id.
    pub(crate) members: BTreeMap<Arc<str>, ShareMember>,
    /// The target assignment, by member id.
    pub(crate) targets: BTreeMap<Arc<str>, Partitions>,
    /// Partitions whose share-partition state is being initialized.
    pub(crate) initializing: NamedPartitions,
    /// Partitions whose state is initialized. Only these are assigned to members.
    pub(crate) initialized: NamedPartitions,
    /// The ids and names of the topics whose state is being deleted.
    pub(crate) deleting: BTreeMap<TopicId, String>,
}

/// Partitions by topic id, with each topic's name. No topic has an empty set.
pub(crate) type NamedPartitions = BTreeMap<TopicId, (String, BTreeSet<i32>)>;

/// A member of a share group.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ShareMember {
    /// The metadata that the member sent, such as its client id and subscription.
    pub(crate) metadata: ShareGroupMemberMetadataValue,
    /// The member epoch, which the member must send in its heartbeats.
    pub(crate) epoch: i32,
    /// The previous member epoch, which the member sends if it missed a response.
    pub(crate) previous_epoch: i32,
    /// Kafka's code for the member state. Members of share groups are always stable (0).
    pub(crate) state: i8,
    /// The member's current assignment.
    pub(crate) assigned: Partitions,
}

impl ShareMember {
    /// Returns the record value for the member's current assignment.
    pub(crate) fn to_record(&self) -> ShareGroupCurrentMemberAssignmentValue {
        ShareGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state,
            assigned_partitions: self.assigned.to_record(),
        }
    }

    fn apply_assignment(&mut self, value: &ShareGroupCurrentMemberAssignmentValue) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        self.state = value.state;
        self.assigned = Partitions::from_record(&value.assigned_partitions);
    }
}

/// Builds a set of partitions from the lists in a record or request.
pub(crate) fn named_partitions_from_lists(lists: Vec<ShareTopicPartitions>) -> NamedPartitions {
    let mut named = NamedPartitions::new();
    for ShareTopicPartitions { topic_id, topic_name, partitions } in lists {
        if !partitions.is_empty() {
            let entry = named.entry(topic_id).or_insert_with(|| (topic_name, BTreeSet::new()));
            entry.1.extend(partitions);
        }
    }
    named
}

/// Converts a set of partitions to the lists of a record or request.
pub(crate) fn named_partitions_to_lists(named: &NamedPartitions) -> Vec<ShareTopicPartitions> {
    let list = |(topic, (name, partitions)): (&TopicId, &(String, BTreeSet<i32>))| ShareTopicPartitions {
        topic_id: *topic,
        topic_name: name.clone(),
        partitions: partitions.iter().copied().collect(),
    };
    named.iter().map(list).collect()
}

impl ShareGroup {
    /// Returns the record value that lists the initializing, initialized and deleting partitions.
    pub(crate) fn partition_metadata_value(&self) -> ShareGroupStatePartitionMetadataValue {
        let topic = |(topic_id, name): (&TopicId, &String)| ShareTopic {
            topic_id: *topic_id,
            topic_name: name.clone(),
        };
        ShareGroupStatePartitionMetadataValue {
            initializing_topics: named_partitions_to_lists(&self.initializing),
            initialized_topics: named_partitions_to_lists(&self.initialized),
            deleting_topics: self.deleting.iter().map(topic).collect(),
        }
    }

    /// Whether any partition of the group is initializing, initialized or being deleted.
    pub(crate) fn has_share_state(&self) -> bool {
        !self.initializing.is_empty() || !self.initialized.is_empty() || !self.deleting.is_empty()
    }

    /// Returns the records that rebuild this group, for a snapshot.
    pub(crate) fn to_records(&self, group: &Arc<str>) -> Vec<ShareGroupRecord> {
        let name = || group.clone();
        let epoch = ShareGroupMetadataValue { epoch: self.epoch, metadata_hash: self.metadata_hash };
        let target_epoch = ShareGroupTargetAssignmentMetadataValue {
            assignment_epoch: self.target_epoch,
            assignment_timestamp: self.target_timestamp_ms,
        };
        let mut records = vec![
            ShareGroupRecord::Epoch { group: name(), value: Some(epoch) },
            ShareGroupRecord::TargetEpoch { group: name(), value: Some(target_epoch) },
        ];
        for (id, member) in &self.members {
            let value = Some(member.metadata.clone());
            records.push(ShareGroupRecord::Member { group: name(), member: id.clone(), value });
            let value = Some(member.to_record());
            records.push(ShareGroupRecord::Current { group: name(), member: id.clone(), value });
        }
        for (id, target) in &self.targets {
            let value = ShareGroupTargetAssignmentMemberValue { topic_partitions: target.to_record() };
            records.push(ShareGroupRecord::Target { group: name(), member: id.clone(), value: Some(value) });
        }
        if self.has_share_state() {
            let value = Some(self.partition_metadata_value());
            records.push(ShareGroupRecord::Partitions { group: name(), value });
        }
        records
    }

    pub(super) fn apply(&mut self, record: ShareGroupRecord) {
        match record {
            ShareGroupRecord::Epoch { value: Some(value), .. } => {
                self.epoch = value.epoch;
                self.metadata_hash = value.metadata_hash;
            }
            // Handled by `Membership::apply_share_record`.
            ShareGroupRecord::Epoch { value: None, .. } => {}
            ShareGroupRecord::Member { member, value: Some(value), .. } => {
                self.members.entry(member).or_default().metadata = value;
            }
            ShareGroupRecord::Member { member, value: None, .. } => {
                self.members.remove(&member);
            }
            ShareGroupRecord::TargetEpoch { value, .. } => {
                let value = value.unwrap_or_default();
                self.target_epoch = value.assignment_epoch;
                self.target_timestamp_ms = value.assignment_timestamp;
            }
            ShareGroupRecord::Target { member, value: Some(value), .. } => {
                self.targets.insert(member, Partitions::from_record(&value.topic_partitions));
            }
            ShareGroupRecord::Target { member, value: None, .. } => {
                self.targets.remove(&member);
            }
            ShareGroupRecord::Current { member, value: Some(value), .. } => {
                self.members.entry(member).or_default().apply_assignment(&value);
            }
            ShareGroupRecord::Current { member, value: None, .. } => {
                // Clear only the assignment. The tombstone of the `Member` record removes the member.
                if let Some(member) = self.members.get_mut(&member) {
                    member.apply_assignment(&ShareGroupCurrentMemberAssignmentValue::default());
                }
            }
            ShareGroupRecord::Partitions { value, .. } => {
                let value = value.unwrap_or_default();
                self.initializing = named_partitions_from_lists(value.initializing_topics);
                self.initialized = named_partitions_from_lists(value.initialized_topics);
                let deleting = value.deleting_topics.into_iter();
                self.deleting = deleting.map(|topic| (topic.topic_id, topic.topic_name)).collect();
            }
        }
    }
}
