//! The partitions of a cluster and their reassignments, by topic name and index.

use std::collections::BTreeMap;
use std::fmt;

use chronik_wire::messages::describe_log_dirs::METADATA_TOPIC;
use chronik_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsResponse, OngoingPartitionReassignment,
};
use chronik_wire::messages::metadata::{MetadataResponse, MetadataResponsePartition};
use serde::Serialize;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct TopicPartition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
}

pub(crate) type Partitions = BTreeMap<TopicPartition, MetadataResponsePartition>;
pub(crate) type Reassignments = BTreeMap<TopicPartition, OngoingPartitionReassignment>;

impl TopicPartition {
    pub(crate) fn new(topic: &str, partition: i32) -> TopicPartition {
        TopicPartition { topic: topic.to_owned(), partition }
    }

    pub(crate) fn metadata() -> TopicPartition {
        TopicPartition::new(METADATA_TOPIC, 0)
    }

    pub(crate) fn is_metadata(&self) -> bool {
        self.topic == METADATA_TOPIC
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.topic, self.partition)
    }
}

pub(crate) fn index_partitions(response: MetadataResponse) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in response.topics {
        let name = topic.name.unwrap_or_default();
        partitions.extend(
            topic.partitions.into_iter().map(|row| (TopicPartition::new(&name, row.partition_index), row)),
        );
    }
    partitions
}

pub(crate) fn index_reassignments(response: ListPartitionReassignmentsResponse) -> Reassignments {
    let mut running = Reassignments::new();
    for topic in response.topics {
        running.extend(
            topic
                .partitions
                .into_iter()
                .map(|row| (TopicPartition::new(&topic.name, row.partition_index), row)),
        );
    }
    running
}
