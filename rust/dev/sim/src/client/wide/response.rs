//! Matches a Fetch response with a wide reader's partitions, and checks the rules that the history of a single
//! partition cannot show: which partitions a response lists (KIP-227), and how they share `max_bytes` (KIP-74).

use chronik_wire::batch::split_batches;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse, PartitionData};

use super::partition::{AssignedPartition, Watermarks};
use super::request::FetchOptions;
use crate::client::TopicPartition;
use crate::client::size_limits::SizeLimits;

/// One assigned partition in a response.
struct Entry {
    partition: TopicPartition,
    /// `None` if the response omits the partition.
    data: Option<PartitionData>,
    /// Whether the fetch offset is below the end that the response reports.
    is_below_end: bool,
    /// Whether the broker has sent watermarks that an omission can stand for.
    can_be_omitted: bool,
}

impl Entry {
    fn record_bytes(&self) -> usize {
        self.data.as_ref().map_or(0, |data| data.records.len())
    }

    fn batch_count(&self) -> usize {
        self.data.as_ref().map_or(0, |data| split_batches(data.records.to_bytes()).count())
    }
}

/// A response, indexed like the reader's assigned partitions.
pub(super) struct WideResponse {
    entries: Vec<Entry>,
    /// The partitions that were not requested or are listed twice.
    unexpected: Vec<String>,
    is_incremental: bool,
    /// Whether the response continues a backlog, so that it says nothing about the partitions that it omits.
    pub(super) may_leave_out: bool,
    record_bytes: usize,
    max_bytes: usize,
    partition_max_bytes: usize,
    limits: SizeLimits,
}

impl WideResponse {
    pub(super) fn new(
        request: &FetchRequest,
        response: FetchResponse,
        options: &FetchOptions,
        assigned: &[AssignedPartition],
        limits: SizeLimits,
    ) -> WideResponse {
        let is_incremental = request.session_epoch > 0;
        let mut entries: Vec<Entry> = assigned
            .iter()
            .map(|state| Entry {
                partition: state.partition.clone(),
                data: None,
                is_below_end: false,
                can_be_omitted: is_incremental && state.high_watermark().is_some(),
            })
            .collect();
        let mut unexpected = Vec::new();
        for topic in response.responses {
            let is_of_topic = |partition: &TopicPartition| {
                if options.uses_topic_ids() {
                    partition.topic_id == topic.topic_id
                } else {
                    *partition.topic == topic.topic
                }
            };
            for data in topic.partitions {
                let found = entries.iter_mut().zip(assigned).find(|(entry, _)| {
                    entry.partition.index == data.partition_index && is_of_topic(&entry.partition)
                });
                match found.filter(|(entry, _)| entry.data.is_none()) {
                    Some((entry, state)) => {
                        let end = Watermarks::of(&data).map(|watermarks| watermarks.end(options.isolation));
                        entry.is_below_end = end.is_some_and(|end| state.position() < end);
                        entry.data = Some(data);
                    }
                    None => unexpected
                        .push(format!("{:?} {:?}/{}", topic.topic, topic.topic_id, data.partition_index)),
                }
            }
        }
        WideResponse {
            record_bytes: entries.iter().map(Entry::record_bytes).sum(),
            entries,
            unexpected,
            is_incremental,
            may_leave_out: false,
            limits,
            max_bytes: options.max_bytes as usize,
            partition_max_bytes: options.partition_max_bytes as usize,
        }
    }

    /// Returns the result of a partition, or `None` if the response omits it.
    pub(super) fn data(&self, index: usize) -> Option<&PartitionData> {
        self.entries.get(index)?.data.as_ref()
    }

    /// Whether the response omits a partition that it could not have reported as unchanged.
    pub(super) fn is_left_out(&self, index: usize) -> bool {
        self.entries.get(index).is_some_and(|entry| entry.data.is_none() && !entry.can_be_omitted)
    }

    pub(super) fn has_left_out(&self) -> bool {
        (0..self.entries.len()).any(|index| self.is_left_out(index))
    }

    pub(super) fn has_records(&self, index: usize) -> bool {
        self.entries.get(index).is_some_and(|entry| entry.record_bytes() > 0)
    }

    /// Whether a partition may lack records because of the size limits.
    pub(super) fn is_size_limited(&self, index: usize) -> bool {
        !self.has_records(index)
            && self.limits.may_exclude_batch(self.record_bytes, self.max_bytes, self.partition_max_bytes)
    }

    /// Describes the rules that the response violates. `backlogs` has, for each partition, whether the node had
    /// reported records at its fetch offset before the request.
    pub(super) fn find_violations(&self, backlogs: &[bool]) -> Vec<String> {
        let unexpected =
            self.unexpected.iter().map(|name| format!("a response lists {name} unrequested or twice"));
        let omitted = self
            .entries
            .iter()
            .filter(|entry| entry.data.is_none() && !entry.can_be_omitted && !self.may_leave_out)
            .map(|entry| {
                format!("a response omits {}, although no earlier watermarks apply", entry.partition.key)
            });
        unexpected.chain(omitted).chain(self.find_excess()).chain(self.find_overtaking(backlogs)).collect()
    }

    fn find_excess(&self) -> Option<String> {
        let is_too_large = self.record_bytes > self.max_bytes
            || self.entries.iter().any(|entry| entry.record_bytes() > self.partition_max_bytes);
        let has_several_batches = || {
            let oversized = self.entries.iter().filter(|entry| {
                self.record_bytes > self.max_bytes || entry.record_bytes() > self.partition_max_bytes
            });
            oversized.map(Entry::batch_count).sum::<usize>() > 1
        };
        (is_too_large && has_several_batches()).then(|| {
            format!(
                "a response with {} bytes of records exceeds max_bytes {} or partition_max_bytes {} with \
                 several batches",
                self.record_bytes, self.max_bytes, self.partition_max_bytes
            )
        })
    }

    /// Finds a partition with a backlog that got no records although only later ones did. The order of an
    /// incremental fetch is known only to the broker.
    fn find_overtaking(&self, backlogs: &[bool]) -> Option<String> {
        let first_served = self.entries.iter().position(|entry| entry.record_bytes() > 0)?;
        let mut earlier = self.entries.iter().zip(backlogs).take(first_served);
        let (skipped, _) =
            earlier.find(|(entry, backlog)| !self.is_incremental && **backlog && entry.is_below_end)?;
        Some(format!(
            "{} got no records, but {} did, which is later in the request",
            skipped.partition.key,
            self.entries.get(first_served)?.partition.key
        ))
    }
}
