//! Read-only queries on a share group and its members.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::types::TopicId;

use crate::groups::partitions::Partitions;
use crate::groups::share_record::ShareGroupRecord;
use crate::groups::state::{NamedPartitions, ShareGroup, ShareMember};

impl ShareGroup {
    /// Returns Kafka's name for the group state.
    pub(crate) fn state_name(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    /// Returns the names of the topics that at least one member subscribes to.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        let names = self.members.values().flat_map(|member| &member.metadata.subscribed_topic_names);
        names.map(String::as_str).collect()
    }

    /// Returns the partitions that can be assigned: their topic exists and their share state is initialized.
    pub(crate) fn assignable_partitions(&self, image: &MetaImage) -> Partitions {
        self.initialized
            .iter()
            .filter(|(topic, _)| image.topic_by_id(**topic).is_some())
            .flat_map(|(topic, (_, partitions))| partitions.iter().map(|partition| (*topic, *partition)))
            .collect()
    }

    /// Returns the subscribed partitions whose share state is not initialized, excluding those in
    /// `in_progress`.
    pub(crate) fn uninitialized_partitions(
        &self,
        image: &MetaImage,
        in_progress: &NamedPartitions,
    ) -> NamedPartitions {
        let is_listed = |all: &NamedPartitions, topic: TopicId, partition: i32| {
            all.get(&topic).is_some_and(|(_, partitions)| partitions.contains(&partition))
        };
        let mut missing = NamedPartitions::new();
        for topic in self.subscribed_topics().into_iter().filter_map(|name| image.topic(name)) {
            let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            let partitions: BTreeSet<i32> = (0..count)
                .filter(|partition| {
                    !is_listed(&self.initialized, topic.id, *partition)
                        && !is_listed(in_progress, topic.id, *partition)
                })
                .collect();
            if !partitions.is_empty() {
                missing.insert(topic.id, (topic.name.to_string(), partitions));
            }
        }
        missing
    }

    /// Returns the tombstones that delete the group and all of its members.
    pub(crate) fn tombstones(&self, group: &Arc<str>) -> Vec<ShareGroupRecord> {
        let name = || group.clone();
        let mut records = Vec::new();
        for member in self.members.keys() {
            records.push(ShareGroupRecord::Current { group: name(), member: member.clone(), value: None });
        }
        for member in self.targets.keys() {
            records.push(ShareGroupRecord::Target { group: name(), member: member.clone(), value: None });
        }
        records.push(ShareGroupRecord::TargetEpoch { group: name(), value: None });
        for member in self.members.keys() {
            records.push(ShareGroupRecord::Member { group: name(), member: member.clone(), value: None });
        }
        records.push(ShareGroupRecord::Partitions { group: name(), value: None });
        records.push(ShareGroupRecord::Epoch { group: name(), value: None });
        records
    }
}

impl ShareMember {
    /// Returns the IDs of the subscribed topics that exist.
    pub(crate) fn subscribed_topic_ids(&self, image: &MetaImage) -> BTreeSet<TopicId> {
        let names = self.metadata.subscribed_topic_names.iter();
        names.filter_map(|name| image.topic(name)).map(|topic| topic.id).collect()
    }
}
