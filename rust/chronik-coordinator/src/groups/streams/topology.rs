//! An application's topology beside the topics there are: how many tasks each part has, which internal topics are
//! missing, and what keeps the application from running.
//!
//! Behaviour: an internal topic whose size the application leaves open has as many partitions as the largest topic that
//! is read where it is written, or kept where it is a changelog; sources that are joined must have equally many.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::messages::streams_common::{CopartitionGroup, Subtopology, TopicInfo, Topology};
use chronik_wire::messages::streams_group_heartbeat::{Status, status};

use super::repartition;
use crate::groups::limits;

/// How many topics a message names before it only counts them.
const TOPICS_NAMED: usize = 3;

/// A topology beside the topics there are.
#[derive(Debug, Default)]
pub(crate) struct ConfiguredTopology {
    /// Its parts by name; none if the topics it reads are not there or do not fit.
    pub(crate) subtopologies: BTreeMap<Arc<str>, ConfiguredSubtopology>,
    /// How many partitions each internal topic has or is to have.
    pub(crate) partitions: BTreeMap<String, i32>,
    /// The internal topics that do not exist, as they are to be created.
    pub(crate) missing: Vec<TopicInfo>,
    /// What keeps the application from running.
    pub(crate) problem: Option<Status>,
}

/// A part of a topology.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConfiguredSubtopology {
    /// How many tasks it has: one for each partition of its largest source.
    pub(crate) tasks: i32,
    /// Whether its tasks have state.
    pub(crate) has_state: bool,
}

/// Why a topology cannot be configured.
pub(super) enum TopologyError {
    /// It makes no sense, whatever the topics.
    Invalid(String),
    /// It does not fit the topics there are.
    Topics(Status),
}

pub(super) fn invalid(message: impl Into<String>) -> TopologyError {
    TopologyError::Invalid(message.into())
}

pub(super) fn mispartitioned(message: String) -> TopologyError {
    TopologyError::Topics(Status {
        status_code: status::INCORRECTLY_PARTITIONED_TOPICS,
        status_detail: message,
    })
}

/// Looks what the topology comes to with the topics there are.
///
/// # Errors
/// In words, why no topics could make it run.
pub(super) fn configure(topology: &Topology, image: &MetaImage) -> Result<ConfiguredTopology, String> {
    match Sizes::of(topology, image).and_then(|sizes| sizes.configured(topology)) {
        Ok(configured) => Ok(configured),
        Err(TopologyError::Topics(problem)) => {
            Ok(ConfiguredTopology { problem: Some(problem), ..Default::default() })
        }
        Err(TopologyError::Invalid(message)) => Err(message),
    }
}

/// All sources of a part: the application's own topics and repartition topics.
pub(super) fn sources(part: &Subtopology) -> impl Iterator<Item = &str> {
    let repartition = part.repartition_source_topics.iter().map(|topic| topic.name.as_str());
    part.source_topics.iter().map(String::as_str).chain(repartition)
}

/// How many partitions topics have, or are to have.
pub(super) struct Sizes<'a> {
    image: &'a MetaImage,
    /// What was found out about internal topics.
    pub(super) decided: BTreeMap<&'a str, i32>,
}

impl<'a> Sizes<'a> {
    fn of(topology: &'a Topology, image: &'a MetaImage) -> Result<Sizes<'a>, TopologyError> {
        let parts = &topology.subtopologies;
        if let Some(part) = parts.iter().find(|part| sources(part).next().is_none()) {
            return Err(reads_nothing(part));
        }
        let mut sizes = Sizes { image, decided: BTreeMap::new() };
        let sources_read = parts.iter().flat_map(|part| &part.source_topics);
        let absent: BTreeSet<&str> =
            sources_read.map(String::as_str).filter(|name| image.topic(name).is_none()).collect();
        if !absent.is_empty() {
            return Err(TopologyError::Topics(Status {
                status_code: status::MISSING_SOURCE_TOPICS,
                status_detail: format!("Source topics {} are missing.", named(&absent)),
            }));
        }
        repartition::decide(parts, &mut sizes)?;
        let repartition_topics = parts.iter().flat_map(|part| &part.repartition_source_topics);
        let fixed: BTreeMap<&str, i32> =
            repartition_topics.map(|topic| (topic.name.as_str(), topic.partitions)).collect();
        for part in parts {
            for joined in &part.copartition_groups {
                sizes.make_equal(part, joined, &fixed)?;
            }
        }
        for part in parts {
            let largest = sizes.largest_source(part)?;
            let changelogs = part.state_changelog_topics.iter();
            sizes.decided.extend(changelogs.map(|topic| (topic.name.as_str(), largest)));
        }
        Ok(sizes)
    }

    /// How many partitions a topic has or is to have, if that is known.
    pub(super) fn get(&self, topic: &str) -> Option<i32> {
        let existing = self.image.topic(topic).map(|topic| topic.partitions.len());
        existing.and_then(|count| i32::try_from(count).ok()).or_else(|| self.decided.get(topic).copied())
    }

    fn known(&self, topic: &str) -> Result<i32, TopologyError> {
        self.get(topic).ok_or_else(|| {
            invalid(format!("The number of partitions of topic {topic} cannot be determined."))
        })
    }

    fn largest_source(&self, part: &Subtopology) -> Result<i32, TopologyError> {
        let mut largest = None;
        for source in sources(part) {
            largest = largest.max(Some(self.known(source)?));
        }
        largest.ok_or_else(|| reads_nothing(part))
    }

    /// Gives joined sources the same size. `fixed` has all repartition topics: those with 0 take any size.
    fn make_equal(
        &mut self,
        part: &'a Subtopology,
        joined: &CopartitionGroup,
        fixed: &BTreeMap<&str, i32>,
    ) -> Result<(), TopologyError> {
        let names = joined_names(part, joined)?;
        let (internal, own): (Vec<&str>, Vec<&str>) =
            names.iter().partition(|name| fixed.contains_key(*name));
        let has_size = |name: &&&str| fixed.get(**name).is_some_and(|count| *count != 0);
        let binding: Vec<&str> = match own.is_empty() {
            true => internal.iter().filter(has_size).copied().collect(),
            false => own,
        };
        let mut counts: BTreeMap<&str, i32> = BTreeMap::new();
        for name in &binding {
            counts.insert(name, self.known(name)?);
        }
        let size = match counts.values().next() {
            Some(first) if counts.values().all(|count| count == first) => *first,
            Some(_) => {
                let sizes: Vec<String> =
                    counts.iter().map(|(name, count)| format!("{name}={count}")).collect();
                let sizes = sizes.join(", ");
                return Err(mispartitioned(format!(
                    "Following topics do not have the same number of partitions: [{sizes}]"
                )));
            }
            None => {
                let mut largest = 0;
                for name in &internal {
                    largest = largest.max(self.known(name)?);
                }
                largest
            }
        };
        for name in internal {
            let own = fixed.get(name).copied().filter(|count| *count != 0);
            if let Some(own) = own.filter(|own| *own != size) {
                return Err(mispartitioned(format!(
                    "Number of partitions [{own}] of repartition topic [{name}] doesn't match number of partitions [{size}] \
                     of the source topic."
                )));
            }
            self.decided.insert(name, size);
        }
        Ok(())
    }

    fn configured(self, topology: &Topology) -> Result<ConfiguredTopology, TopologyError> {
        let mut subtopologies = BTreeMap::new();
        let mut internal: BTreeMap<&str, &TopicInfo> = BTreeMap::new();
        let mut tasks: i64 = 0;
        for part in &topology.subtopologies {
            let has_state = !part.state_changelog_topics.is_empty();
            let configured = ConfiguredSubtopology { tasks: self.largest_source(part)?, has_state };
            tasks += i64::from(configured.tasks);
            subtopologies.insert(Arc::from(&*part.subtopology_id), configured);
            let topics = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
            internal.extend(topics.map(|topic| (topic.name.as_str(), topic)));
        }
        if tasks > limits::TASKS_PER_GROUP_MAX {
            let most = limits::TASKS_PER_GROUP_MAX;
            return Err(invalid(format!("The topology has {tasks} tasks, but the limit is {most}.")));
        }
        let (mut partitions, mut missing) = (BTreeMap::new(), Vec::new());
        for (name, topic) in internal {
            let expected = self.decided.get(name).copied().unwrap_or(topic.partitions);
            partitions.insert(name.to_owned(), expected);
            match self.image.topic(name).map(|topic| topic.partitions.len()) {
                None => missing.push(TopicInfo { partitions: expected, ..topic.clone() }),
                Some(found) if i32::try_from(found) == Ok(expected) => {}
                Some(found) => {
                    return Err(mispartitioned(format!(
                        "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                    )));
                }
            }
        }
        let names: BTreeSet<&str> = missing.iter().map(|topic| topic.name.as_str()).collect();
        let problem = (!names.is_empty()).then(|| Status {
            status_code: status::MISSING_INTERNAL_TOPICS,
            status_detail: format!("Internal topics are missing: {}", named(&names)),
        });
        Ok(ConfiguredTopology { subtopologies, partitions, missing, problem })
    }
}

fn reads_nothing(part: &Subtopology) -> TopologyError {
    invalid(format!("No source topics found for subtopology {}", part.subtopology_id))
}

/// The names of joined sources.
fn joined_names<'a>(
    part: &'a Subtopology,
    joined: &CopartitionGroup,
) -> Result<BTreeSet<&'a str>, TopologyError> {
    let absent = || {
        invalid(format!(
            "A copartition group of subtopology {} refers to a source topic that the subtopology does not have.",
            part.subtopology_id
        ))
    };
    let mut names = BTreeSet::new();
    for index in &joined.source_topics {
        let topic = usize::try_from(*index).ok().and_then(|index| part.source_topics.get(index));
        names.insert(topic.ok_or_else(absent)?.as_str());
    }
    for index in &joined.repartition_source_topics {
        let topic = usize::try_from(*index).ok().and_then(|index| part.repartition_source_topics.get(index));
        names.insert(topic.ok_or_else(absent)?.name.as_str());
    }
    Ok(names)
}

fn named(topics: &BTreeSet<&str>) -> String {
    let shown: Vec<&str> = topics.iter().take(TOPICS_NAMED).copied().collect();
    match topics.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} additional topics", shown.join(", ")),
    }
}
