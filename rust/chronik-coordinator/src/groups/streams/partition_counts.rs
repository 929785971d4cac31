//! The partition counts of the topics of a topology, and the errors that can occur while they are computed.

use std::collections::BTreeMap;

use chronik_metadata::MetaImage;
use chronik_wire::messages::streams_common::Subtopology;
use chronik_wire::messages::streams_group_heartbeat::{Status, status};

/// Why a topology cannot be configured.
pub(super) enum TopologyError {
    /// The topology is invalid; the heartbeat is rejected with this message.
    Invalid(String),
    /// Source topics are missing or partition counts do not match; members receive this status.
    TopicMismatch(Status),
}

pub(super) fn invalid_topology(message: impl Into<String>) -> TopologyError {
    TopologyError::Invalid(message.into())
}

pub(super) fn incorrectly_partitioned_error(message: String) -> TopologyError {
    TopologyError::TopicMismatch(Status {
        status_code: status::INCORRECTLY_PARTITIONED_TOPICS,
        status_detail: message,
    })
}

pub(super) fn no_source_topics_error(subtopology: &Subtopology) -> TopologyError {
    invalid_topology(format!("No source topics found for subtopology {}", subtopology.subtopology_id))
}

/// Returns the names of all topics that a subtopology reads: external source topics and repartition topics.
pub(super) fn input_topics(subtopology: &Subtopology) -> impl Iterator<Item = &str> {
    let repartition = subtopology.repartition_source_topics.iter().map(|topic| topic.name.as_str());
    subtopology.source_topics.iter().map(String::as_str).chain(repartition)
}

/// The partition counts of existing topics, and the counts computed for internal topics.
pub(super) struct PartitionCounts<'a> {
    pub(super) image: &'a MetaImage,
    /// The counts computed so far for internal topics.
    pub(super) computed: BTreeMap<&'a str, i32>,
}

impl PartitionCounts<'_> {
    /// Returns the partition count of a topic if it exists, and otherwise its computed count, if there is
    /// one.
    pub(super) fn get(&self, topic: &str) -> Option<i32> {
        let existing = self.image.topic(topic).map(|topic| topic.partitions.len());
        existing.and_then(|count| i32::try_from(count).ok()).or_else(|| self.computed.get(topic).copied())
    }

    pub(super) fn require_partition_count(&self, topic: &str) -> Result<i32, TopologyError> {
        self.get(topic).ok_or_else(|| {
            invalid_topology(format!("The number of partitions of topic {topic} cannot be determined."))
        })
    }

    pub(super) fn max_source_partitions(&self, subtopology: &Subtopology) -> Result<i32, TopologyError> {
        let mut largest = None;
        for source in input_topics(subtopology) {
            largest = largest.max(Some(self.require_partition_count(source)?));
        }
        largest.ok_or_else(|| no_source_topics_error(subtopology))
    }
}
