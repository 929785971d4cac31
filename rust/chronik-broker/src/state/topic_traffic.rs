//! Counts the records and bytes that clients write to and read from each topic at this node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use chronik_wire::batch::BatchHeader;
use chronik_wire::types::TopicId;
use parking_lot::RwLock;

use crate::limits;
use crate::state::counters::add;
use crate::state::metadata::MetadataState;

/// The traffic of one topic. Bytes are those of whole record batches.
#[derive(Debug, Default)]
pub struct TopicCounters {
    /// Records appended by Produce requests.
    pub records_in: AtomicU64,
    /// Bytes appended by Produce requests.
    pub bytes_in: AtomicU64,
    /// Records in the batches returned to consumers, without transaction markers.
    pub records_out: AtomicU64,
    /// Bytes returned to consumers.
    pub bytes_out: AtomicU64,
}

/// The counters of the topics that have had traffic. Only a topic's first batch takes the exclusive lock.
pub struct TopicTraffic {
    metadata: Arc<MetadataState>,
    topics: RwLock<BTreeMap<TopicId, Arc<TopicCounters>>>,
}

impl TopicTraffic {
    pub(crate) fn new(metadata: Arc<MetadataState>) -> TopicTraffic {
        TopicTraffic { metadata, topics: RwLock::default() }
    }

    /// Returns the counters of a topic, or `None` if it has had no traffic.
    pub fn get(&self, topic: TopicId) -> Option<Arc<TopicCounters>> {
        self.topics.read().get(&topic).cloned()
    }

    pub(crate) fn count_produced(&self, topic: TopicId, records: usize, bytes: usize) {
        self.update(topic, |counters| {
            add(&counters.records_in, records);
            add(&counters.bytes_in, bytes);
        });
    }

    /// Counts the batches of a response. Each of the `chunks` holds one or more whole batches.
    pub(crate) fn count_fetched(&self, topic: TopicId, chunks: &[Bytes]) {
        if chunks.is_empty() {
            return;
        }
        let records = chunks.iter().map(|chunk| count_records(chunk)).sum();
        let bytes = chunks.iter().map(Bytes::len).sum();
        self.update(topic, |counters| {
            add(&counters.records_out, records);
            add(&counters.bytes_out, bytes);
        });
    }

    fn update(&self, topic: TopicId, change: impl FnOnce(&TopicCounters)) {
        if let Some(counters) = self.topics.read().get(&topic) {
            return change(counters);
        }
        let mut topics = self.topics.write();
        // Read the image under the lock, so that it is not older than any topic in the map.
        let image = self.metadata.image();
        if topics.len() >= image.topic_count() + limits::DELETED_TOPIC_COUNTERS_MAX {
            topics.retain(|topic, _| image.topic_by_id(*topic).is_some());
        }
        change(topics.entry(topic).or_default());
    }
}

fn count_records(mut batches: &[u8]) -> usize {
    let mut records = 0;
    while !batches.is_empty()
        && let Ok(header) = BatchHeader::parse(batches)
    {
        if !header.attributes.is_control() {
            records += usize::try_from(header.record_count).unwrap_or(0);
        }
        batches = batches.get(header.size_bytes()..).unwrap_or_default();
    }
    records
}

#[cfg(test)]
mod tests {
    use chronik_wire::batch::{BatchBuilder, ControlMarker};

    use super::*;

    #[test]
    fn counters_of_deleted_topics_do_not_accumulate() {
        let traffic = TopicTraffic::new(Arc::default());
        for topic in 0..3 * limits::DELETED_TOPIC_COUNTERS_MAX {
            traffic.count_produced(TopicId(topic as u128), 1, 1);
        }
        assert!(traffic.topics.read().len() <= limits::DELETED_TOPIC_COUNTERS_MAX);
    }

    #[test]
    fn transaction_markers_are_not_counted_as_records() {
        let data = BatchBuilder::new().record(0, None, None).record(0, None, None).build().unwrap();
        let marker = BatchBuilder::new().producer(1, 0, -1).end_txn_marker(0, ControlMarker::Commit, 0);
        assert_eq!(count_records(&[data.clone(), marker.build().unwrap(), data].concat()), 4);
    }
}
