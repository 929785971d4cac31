//! How many partitions the repartition topics of an application get.
//!
//! Behaviour: as many as the application says, or else as many as the largest topic that is read where they are
//! written. So the sizes go down the topology from part to part; where parts feed each other in a circle, what is known
//! of the sources has to do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use chronik_wire::messages::streams_common::Subtopology;

use super::topology::{Sizes, TopologyError, invalid, sources};

/// Decides the size of every repartition topic.
pub(super) fn decide<'a>(parts: &'a [Subtopology], sizes: &mut Sizes<'a>) -> Result<(), TopologyError> {
    let read = || parts.iter().flat_map(|part| &part.repartition_source_topics);
    let written: BTreeSet<&str> =
        parts.iter().flat_map(|part| &part.repartition_sink_topics).map(String::as_str).collect();
    if let Some(topic) = read().find(|topic| topic.partitions == 0 && !written.contains(&*topic.name)) {
        return Err(invalid(format!(
            "Failed to compute number of partitions for all repartition topics, because a repartition source topic \
             is never used as a sink topic. The topic is {}.",
            topic.name
        )));
    }
    let fixed = read().filter(|topic| topic.partitions != 0);
    sizes.decided.extend(fixed.map(|topic| (topic.name.as_str(), topic.partitions)));
    let mut flow = Flow::new(parts, sizes);
    while let Some((index, part)) = flow.next() {
        let largest = sources(part).filter_map(|source| flow.size(sizes, source)).max();
        let Some(largest) = largest else {
            let id = &part.subtopology_id;
            return Err(invalid(format!(
                "Failed to compute number of partitions for all repartition topics. There may be loops in the \
                 topology that cannot be resolved. Check subtopology {id}."
            )));
        };
        flow.done(index);
        for sink in &part.repartition_sink_topics {
            if !sizes.decided.contains_key(sink.as_str()) {
                sizes.decided.insert(sink, largest);
                flow.known(sink);
            }
        }
    }
    Ok(())
}

/// The parts that write repartition topics, in the order in which the sizes of their sources become known.
struct Flow<'a> {
    parts: &'a [Subtopology],
    /// Where each repartition topic of open size is read.
    readers: BTreeMap<&'a str, Vec<usize>>,
    /// How many sources of each part still have no size; `None` for parts that are done.
    open: Vec<Option<usize>>,
    ready: VecDeque<usize>,
    /// Parts that are not done, and have a source whose size is known.
    begun: BTreeSet<usize>,
}

impl<'a> Flow<'a> {
    fn new(parts: &'a [Subtopology], sizes: &Sizes<'a>) -> Flow<'a> {
        let mut flow = Flow {
            parts,
            readers: BTreeMap::new(),
            open: Vec::new(),
            ready: VecDeque::new(),
            begun: BTreeSet::new(),
        };
        for (index, part) in parts.iter().enumerate() {
            let mut open = 0;
            for topic in &part.repartition_source_topics {
                if !sizes.decided.contains_key(topic.name.as_str()) {
                    flow.readers.entry(&topic.name).or_default().push(index);
                    open += 1;
                }
            }
            flow.open.push(Some(open));
            if open == 0 {
                flow.ready.push_back(index);
            } else if sources(part).count() > open {
                flow.begun.insert(index);
            }
        }
        flow
    }

    /// The size of a source. That of a repartition topic does not depend on whether it exists already.
    fn size(&self, sizes: &Sizes<'a>, source: &str) -> Option<i32> {
        match self.readers.contains_key(source) {
            true => sizes.decided.get(source).copied(),
            false => sizes.get(source),
        }
    }

    /// The next part: one whose sources all have sizes, or else, within a circle, the first with any that has.
    fn next(&mut self) -> Option<(usize, &'a Subtopology)> {
        let undone =
            || (0..self.parts.len()).find(|index| self.open.get(*index).is_some_and(Option::is_some));
        let index = self.ready.pop_front().or_else(|| self.begun.first().copied()).or_else(undone)?;
        self.parts.get(index).map(|part| (index, part))
    }

    fn done(&mut self, index: usize) {
        self.begun.remove(&index);
        if let Some(open) = self.open.get_mut(index) {
            *open = None;
        }
    }

    /// The size of a repartition topic is known.
    fn known(&mut self, topic: &str) {
        for index in self.readers.get(topic).into_iter().flatten() {
            if let Some(Some(open)) = self.open.get_mut(*index) {
                *open -= 1;
                if *open == 0 {
                    self.begun.remove(index);
                    self.ready.push_back(*index);
                } else {
                    self.begun.insert(*index);
                }
            }
        }
    }
}
