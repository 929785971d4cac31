//! How many partitions the repartition topics of an application get.
//!
//! Behaviour: as many as the application says, or else as many as the largest topic that is read where they are
//! written. So the sizes go down the topology from part to part; where parts feed each other in a circle, what is known
//! of the sources has to do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use chronik_wire::messages::streams_common::Subtopology;

use super::topology::{PartitionCounts, TopologyError, invalid_topology, sources};

/// Decides the size of every repartition topic.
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
        let largest =
            sources(subtopology).filter_map(|source| traversal.source_partition_count(counts, source)).max();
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

/// The parts that write repartition topics, in the order in which the sizes of their sources become known.
struct TopologyTraversal<'a> {
    subtopologies: &'a [Subtopology],
    /// Where each repartition topic of open size is read.
    readers: BTreeMap<&'a str, Vec<usize>>,
    /// How many sources of each part still have no size; `None` for parts that are done.
    unresolved_sources: Vec<Option<usize>>,
    ready: VecDeque<usize>,
    /// Parts that are not done, and have a source whose size is known.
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
            } else if sources(subtopology).count() > unresolved_sources {
                traversal.partially_resolved.insert(index);
            }
        }
        traversal
    }

    /// The size of a source. That of a repartition topic does not depend on whether it exists already.
    fn source_partition_count(&self, counts: &PartitionCounts<'a>, source: &str) -> Option<i32> {
        match self.readers.contains_key(source) {
            true => counts.computed.get(source).copied(),
            false => counts.get(source),
        }
    }

    /// The next part: one whose sources all have sizes, or else, within a circle, the first with any that has.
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

    /// The size of a repartition topic is known.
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
