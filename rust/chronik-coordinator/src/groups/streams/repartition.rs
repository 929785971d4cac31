//! Computes the partition counts of an application's repartition topics.
//!
//! A repartition topic has the count that the topology declares. Otherwise it has as many partitions as the
//! largest source of the subtopology that writes to it, so counts propagate downstream from one subtopology
//! to the next. In a cycle, only the sources whose counts are already known are considered.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use chronik_wire::messages::streams_common::Subtopology;

use super::partition_counts::{PartitionCounts, TopologyError, input_topics, invalid_topology};

/// Computes the partition count of every repartition topic and stores it in `counts`.
pub(super) fn compute_partition_counts<'a>(
    subtopologies: &'a [Subtopology],
    counts: &mut PartitionCounts<'a>,
) -> Result<(), TopologyError> {
    let repartition_sources =
        || subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
    let sinks: BTreeSet<&str> = subtopologies
        .iter()
        .flat_map(|subtopology| &subtopology.repartition_sink_topics)
        .map(String::as_str)
        .collect();
    if let Some(topic) =
        repartition_sources().find(|topic| topic.partitions == 0 && !sinks.contains(&*topic.name))
    {
        return Err(invalid_topology(format!(
            "Failed to compute number of partitions for all repartition topics, because a repartition source topic \
             is never used as a sink topic. The topic is {}.",
            topic.name
        )));
    }
    let fixed = repartition_sources().filter(|topic| topic.partitions != 0);
    counts.computed.extend(fixed.map(|topic| (topic.name.as_str(), topic.partitions)));
    let mut traversal = TopologyTraversal::new(subtopologies, counts);
    while let Some((index, subtopology)) = traversal.next() {
        let largest = input_topics(subtopology)
            .filter_map(|source| traversal.source_partition_count(counts, source))
            .max();
        let Some(largest) = largest else {
            let id = &subtopology.subtopology_id;
            return Err(invalid_topology(format!(
                "Failed to compute number of partitions for all repartition topics. There may be loops in the \
                 topology that cannot be resolved. Check subtopology {id}."
            )));
        };
        traversal.mark_visited(index);
        for sink in &subtopology.repartition_sink_topics {
            if !counts.computed.contains_key(sink.as_str()) {
                counts.computed.insert(sink, largest);
                traversal.on_topic_resolved(sink);
            }
        }
    }
    Ok(())
}

/// Visits the subtopologies in the order in which the partition counts of their sources become known.
struct TopologyTraversal<'a> {
    subtopologies: &'a [Subtopology],
    /// For each repartition topic without a declared count, the indexes of the subtopologies that read it.
    readers: BTreeMap<&'a str, Vec<usize>>,
    /// For each subtopology, the number of sources whose count is still unknown; `None` once it has been
    /// visited.
    unresolved_sources: Vec<Option<usize>>,
    ready: VecDeque<usize>,
    /// Unvisited subtopologies for which some, but not all, source counts are known.
    partially_resolved: BTreeSet<usize>,
}

impl<'a> TopologyTraversal<'a> {
    fn new(subtopologies: &'a [Subtopology], counts: &PartitionCounts<'a>) -> TopologyTraversal<'a> {
        let mut traversal = TopologyTraversal {
            subtopologies,
            readers: BTreeMap::new(),
            unresolved_sources: Vec::new(),
            ready: VecDeque::new(),
            partially_resolved: BTreeSet::new(),
        };
        for (index, subtopology) in subtopologies.iter().enumerate() {
            let mut unresolved_sources = 0;
            for topic in &subtopology.repartition_source_topics {
                if !counts.computed.contains_key(topic.name.as_str()) {
                    traversal.readers.entry(&topic.name).or_default().push(index);
                    unresolved_sources += 1;
                }
            }
            traversal.unresolved_sources.push(Some(unresolved_sources));
            if unresolved_sources == 0 {
                traversal.ready.push_back(index);
            } else if input_topics(subtopology).count() > unresolved_sources {
                traversal.partially_resolved.insert(index);
            }
        }
        traversal
    }

    /// Returns the partition count of a source, if known. For a repartition topic without a declared count
    /// this is the computed count, even if the topic already exists.
    fn source_partition_count(&self, counts: &PartitionCounts<'a>, source: &str) -> Option<i32> {
        match self.readers.contains_key(source) {
            true => counts.computed.get(source).copied(),
            false => counts.get(source),
        }
    }

    /// Returns the next subtopology to visit: one whose source counts are all known or, to break a cycle, the
    /// first with any known count. Failing that it returns any unvisited one, for which the caller reports an
    /// error.
    fn next(&mut self) -> Option<(usize, &'a Subtopology)> {
        let first_unvisited = || {
            (0..self.subtopologies.len())
                .find(|index| self.unresolved_sources.get(*index).is_some_and(Option::is_some))
        };
        let index = self
            .ready
            .pop_front()
            .or_else(|| self.partially_resolved.first().copied())
            .or_else(first_unvisited)?;
        self.subtopologies.get(index).map(|subtopology| (index, subtopology))
    }

    fn mark_visited(&mut self, index: usize) {
        self.partially_resolved.remove(&index);
        if let Some(unresolved_sources) = self.unresolved_sources.get_mut(index) {
            *unresolved_sources = None;
        }
    }

    /// Updates the readers of a repartition topic after its partition count has been computed.
    fn on_topic_resolved(&mut self, topic: &str) {
        for index in self.readers.get(topic).into_iter().flatten() {
            if let Some(Some(unresolved_sources)) = self.unresolved_sources.get_mut(*index) {
                *unresolved_sources -= 1;
                if *unresolved_sources == 0 {
                    self.partially_resolved.remove(index);
                    self.ready.push_back(*index);
                } else {
                    self.partially_resolved.insert(*index);
                }
            }
        }
    }
}
