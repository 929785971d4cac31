//! Maps the endpoints of an application's processes to the partitions whose state they hold. Kafka Streams
//! uses this to route interactive queries.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::MetaImage;
use chronik_wire::messages::streams_common::Topology;
use chronik_wire::messages::streams_group_heartbeat::{EndpointToPartitions, TopicPartition};

use super::partition_counts::input_topics;
use crate::groups::state::StreamsGroup;
use crate::groups::streams_tasks::Tasks;

/// Returns the active and standby partitions of every member that has a user endpoint.
pub(super) fn partitions_by_endpoint(streams: &StreamsGroup, image: &MetaImage) -> Vec<EndpointToPartitions> {
    let Some(topology) = &streams.topology else { return Vec::new() };
    let members = streams.members.values().filter_map(|member| {
        member.metadata.user_endpoint.clone().map(|user_endpoint| EndpointToPartitions {
            user_endpoint,
            active_partitions: source_partitions(topology, image, &member.assigned.active),
            standby_partitions: source_partitions(topology, image, &member.assigned.standby),
        })
    });
    members.collect()
}

/// Returns the source partitions that `tasks` read. A topic with fewer partitions than its subtopology has
/// tasks contributes none for the higher task numbers.
fn source_partitions(topology: &Topology, image: &MetaImage, tasks: &Tasks) -> Vec<TopicPartition> {
    let by_id: BTreeMap<&str, &BTreeSet<i32>> =
        tasks.iter_by_key().map(|(id, tasks)| (&**id, tasks)).collect();
    let mut partitions: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        let Some(tasks) = by_id.get(subtopology.subtopology_id.as_str()) else { continue };
        for topic in input_topics(subtopology).filter_map(|name| image.topic(name)) {
            let exists = |partition: &&i32| {
                usize::try_from(**partition).is_ok_and(|index| index < topic.partitions.len())
            };
            partitions.entry(&topic.name).or_default().extend(tasks.iter().filter(exists));
        }
    }
    let list = |(topic, partitions): (&str, BTreeSet<i32>)| TopicPartition {
        topic: topic.to_owned(),
        partitions: partitions.into_iter().collect(),
    };
    partitions.into_iter().map(list).collect()
}
