//! Resolves an application's topology against the cluster's topics. The result has the number of tasks of
//! each subtopology, the internal topics that are missing, and any problem that prevents the application from
//! running.
//!
//! Partition counts are computed in three steps:
//!
//! 1. A repartition topic without a declared count gets the largest source count of the subtopology that
//!    writes to it (`repartition`).
//! 2. The topics of a copartition group, such as the inputs of a join, must all have the same count.
//! 3. A changelog topic gets the largest source count of its subtopology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::messages::streams_common::{CopartitionGroup, Subtopology, TopicInfo, Topology};
use chronik_wire::messages::streams_group_heartbeat::{Status, status};

use super::partition_counts::{
    PartitionCounts, TopologyError, incorrectly_partitioned_error, input_topics, invalid_topology,
    no_source_topics_error,
};
use super::repartition;
use crate::groups::limits;

/// The number of topic names that a status message lists; further topics are only counted.
const LISTED_TOPICS_MAX: usize = 3;

/// A topology resolved against the cluster's topics.
#[derive(Debug, Default)]
pub(crate) struct ConfiguredTopology {
    /// The subtopologies by ID. Empty if source topics are missing or partition counts do not match.
    pub(crate) subtopologies: BTreeMap<Arc<str>, ConfiguredSubtopology>,
    /// The required partition count of each internal topic.
    pub(crate) partition_counts: BTreeMap<String, i32>,
    /// The internal topics that do not exist yet, with the partition count to create them with.
    pub(crate) missing_topics: Vec<TopicInfo>,
    /// The status that prevents the application from running, if any.
    pub(crate) problem: Option<Status>,
}

/// The properties of a subtopology that the assignor needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConfiguredSubtopology {
    /// The number of tasks: one for each partition of the largest source topic.
    pub(crate) tasks: i32,
    /// Whether the subtopology is stateful, that is, has changelog topics.
    pub(crate) has_state: bool,
}

/// Resolves `topology` against the topics in `image`. Missing or incorrectly partitioned topics are not an
/// error; they are reported in `problem`.
///
/// # Errors
/// A message that explains why the topology is invalid.
pub(super) fn configure(topology: &Topology, image: &MetaImage) -> Result<ConfiguredTopology, String> {
    match PartitionCounts::compute(topology, image).and_then(|counts| counts.into_configured(topology)) {
        Ok(configured) => Ok(configured),
        Err(TopologyError::TopicMismatch(problem)) => {
            Ok(ConfiguredTopology { problem: Some(problem), ..Default::default() })
        }
        Err(TopologyError::Invalid(message)) => Err(message),
    }
}

impl<'a> PartitionCounts<'a> {
    fn compute(topology: &'a Topology, image: &'a MetaImage) -> Result<PartitionCounts<'a>, TopologyError> {
        let subtopologies = &topology.subtopologies;
        if let Some(subtopology) =
            subtopologies.iter().find(|subtopology| input_topics(subtopology).next().is_none())
        {
            return Err(no_source_topics_error(subtopology));
        }
        let mut counts = PartitionCounts { image, computed: BTreeMap::new() };
        let source_topics = subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
        let absent: BTreeSet<&str> =
            source_topics.map(String::as_str).filter(|name| image.topic(name).is_none()).collect();
        if !absent.is_empty() {
            return Err(TopologyError::TopicMismatch(Status {
                status_code: status::MISSING_SOURCE_TOPICS,
                status_detail: format!("Source topics {} are missing.", format_topic_list(&absent)),
            }));
        }
        repartition::compute_partition_counts(subtopologies, &mut counts)?;
        let repartition_topics =
            subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
        let declared: BTreeMap<&str, i32> =
            repartition_topics.map(|topic| (topic.name.as_str(), topic.partitions)).collect();
        for subtopology in subtopologies {
            for group in &subtopology.copartition_groups {
                counts.enforce_copartitioning(subtopology, group, &declared)?;
            }
        }
        for subtopology in subtopologies {
            let largest = counts.max_source_partitions(subtopology)?;
            let changelogs = subtopology.state_changelog_topics.iter();
            counts.computed.extend(changelogs.map(|topic| (topic.name.as_str(), largest)));
        }
        Ok(counts)
    }

    /// Gives the repartition topics of a copartition group a common partition count, and fails if the counts
    /// conflict.
    ///
    /// External source topics determine the count; without them the declared counts do, and otherwise the
    /// largest count. `declared` has an entry for every repartition topic, where 0 means that any count is
    /// acceptable.
    fn enforce_copartitioning(
        &mut self,
        subtopology: &'a Subtopology,
        group: &CopartitionGroup,
        declared: &BTreeMap<&str, i32>,
    ) -> Result<(), TopologyError> {
        let names = copartitioned_topics(subtopology, group)?;
        let (internal, external): (Vec<&str>, Vec<&str>) =
            names.iter().partition(|name| declared.contains_key(*name));
        let has_declared_count = |name: &&&str| declared.get(**name).is_some_and(|count| *count != 0);
        let authoritative: Vec<&str> = match external.is_empty() {
            true => internal.iter().filter(has_declared_count).copied().collect(),
            false => external,
        };
        let mut counts: BTreeMap<&str, i32> = BTreeMap::new();
        for name in &authoritative {
            counts.insert(name, self.require_partition_count(name)?);
        }
        let required = match counts.values().next() {
            Some(first) if counts.values().all(|count| count == first) => *first,
            Some(_) => {
                let listed: Vec<String> =
                    counts.iter().map(|(name, count)| format!("{name}={count}")).collect();
                let listed = listed.join(", ");
                return Err(incorrectly_partitioned_error(format!(
                    "Following topics do not have the same number of partitions: [{listed}]"
                )));
            }
            None => {
                let mut largest = 0;
                for name in &internal {
                    largest = largest.max(self.require_partition_count(name)?);
                }
                largest
            }
        };
        for name in internal {
            let own_count = declared.get(name).copied().filter(|count| *count != 0);
            if let Some(own_count) = own_count.filter(|own_count| *own_count != required) {
                return Err(incorrectly_partitioned_error(format!(
                    "Number of partitions [{own_count}] of repartition topic [{name}] doesn't match number \
                     of partitions [{required}] of the source topic."
                )));
            }
            self.computed.insert(name, required);
        }
        Ok(())
    }

    fn into_configured(self, topology: &Topology) -> Result<ConfiguredTopology, TopologyError> {
        let mut subtopologies = BTreeMap::new();
        let mut internal: BTreeMap<&str, &TopicInfo> = BTreeMap::new();
        let mut tasks: i64 = 0;
        for subtopology in &topology.subtopologies {
            let has_state = !subtopology.state_changelog_topics.is_empty();
            let configured =
                ConfiguredSubtopology { tasks: self.max_source_partitions(subtopology)?, has_state };
            tasks += i64::from(configured.tasks);
            subtopologies.insert(Arc::from(&*subtopology.subtopology_id), configured);
            let topics =
                subtopology.repartition_source_topics.iter().chain(&subtopology.state_changelog_topics);
            internal.extend(topics.map(|topic| (topic.name.as_str(), topic)));
        }
        if tasks > limits::TASKS_PER_GROUP_MAX {
            let max = limits::TASKS_PER_GROUP_MAX;
            return Err(invalid_topology(format!("The topology has {tasks} tasks, but the limit is {max}.")));
        }
        let (mut partition_counts, mut missing_topics) = (BTreeMap::new(), Vec::new());
        for (name, topic) in internal {
            let expected = self.computed.get(name).copied().unwrap_or(topic.partitions);
            partition_counts.insert(name.to_owned(), expected);
            match self.image.topic(name).map(|topic| topic.partitions.len()) {
                None => missing_topics.push(TopicInfo { partitions: expected, ..topic.clone() }),
                Some(found) if i32::try_from(found) == Ok(expected) => {}
                Some(found) => {
                    return Err(incorrectly_partitioned_error(format!(
                        "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                    )));
                }
            }
        }
        let names: BTreeSet<&str> = missing_topics.iter().map(|topic| topic.name.as_str()).collect();
        let problem = (!names.is_empty()).then(|| Status {
            status_code: status::MISSING_INTERNAL_TOPICS,
            status_detail: format!("Internal topics are missing: {}", format_topic_list(&names)),
        });
        Ok(ConfiguredTopology { subtopologies, partition_counts, missing_topics, problem })
    }
}

/// Resolves the indexes of a copartition group to topic names.
fn copartitioned_topics<'a>(
    subtopology: &'a Subtopology,
    group: &CopartitionGroup,
) -> Result<BTreeSet<&'a str>, TopologyError> {
    let absent = || {
        invalid_topology(format!(
            "A copartition group of subtopology {} refers to a source topic that the subtopology does not have.",
            subtopology.subtopology_id
        ))
    };
    let mut names = BTreeSet::new();
    for index in &group.source_topics {
        let topic = usize::try_from(*index).ok().and_then(|index| subtopology.source_topics.get(index));
        names.insert(topic.ok_or_else(absent)?.as_str());
    }
    for index in &group.repartition_source_topics {
        let topic =
            usize::try_from(*index).ok().and_then(|index| subtopology.repartition_source_topics.get(index));
        names.insert(topic.ok_or_else(absent)?.name.as_str());
    }
    Ok(names)
}

fn format_topic_list(topics: &BTreeSet<&str>) -> String {
    let shown: Vec<&str> = topics.iter().take(LISTED_TOPICS_MAX).copied().collect();
    match topics.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} additional topics", shown.join(", ")),
    }
}
