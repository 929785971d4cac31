//! Builds requests for a single partition, and decodes fetched records. Where a request can identify a topic
//! by name or by ID, both are set, and the request version determines which is encoded.

use std::collections::BTreeSet;

use chronik_history::{Record, Text};
use chronik_wire::batch::{BatchBuilder, BatchError, BatchView, EndTransaction, split_batches};
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use chronik_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use chronik_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use chronik_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::TopicPartition;

/// A Produce version that uses topic IDs.
pub(super) const PRODUCE_VERSION: i16 = 13;
/// The last Produce version in which a transactional producer sends AddPartitionsToTxn itself. It uses topic
/// names.
pub(super) const PRODUCE_VERSION_TRANSACTION_V1: i16 = 11;
/// Fetch versions: one without sessions (6), and one each with fetch sessions (10, KIP-227), preferred read
/// replicas (12, KIP-392) and topic IDs (16).
pub(super) const FETCH_VERSIONS: &[i16] = &[6, 10, 12, 16];
pub(super) const LIST_OFFSETS_VERSION: i16 = 7;
pub(super) const OFFSET_FOR_LEADER_EPOCH_VERSION: i16 = 4;
pub(super) const METADATA_VERSION: i16 = 12;

/// The size limit of a fetch and of each of its partitions, in bytes.
pub(super) const FETCH_BYTES: i32 = 64 << 10;

pub(super) fn build_produce_request(
    topic_partition: &TopicPartition,
    batch: BatchBuilder,
    timeout_ms: i32,
) -> ProduceRequest {
    let records = Some(batch.build().expect("a small batch can be built"));
    ProduceRequest {
        acks: -1,
        timeout_ms,
        topic_data: vec![TopicProduceData {
            name: topic_partition.topic.to_string(),
            topic_id: topic_partition.topic_id,
            partition_data: vec![PartitionProduceData { index: topic_partition.index, records }],
        }],
        ..ProduceRequest::default()
    }
}

pub(super) fn build_fetch_request(
    topic_partition: &TopicPartition,
    offset: i64,
    max_wait_ms: i32,
    rack: &str,
) -> FetchRequest {
    FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: FETCH_BYTES,
        topics: vec![build_fetch_topic(topic_partition, offset)],
        rack_id: rack.to_owned(),
        ..FetchRequest::default()
    }
}

/// Builds the entry of a Fetch request for one partition.
pub(super) fn build_fetch_topic(topic_partition: &TopicPartition, offset: i64) -> FetchTopic {
    let partition = FetchPartition {
        partition: topic_partition.index,
        fetch_offset: offset,
        partition_max_bytes: FETCH_BYTES,
        ..FetchPartition::default()
    };
    FetchTopic {
        topic: topic_partition.topic.to_string(),
        topic_id: topic_partition.topic_id,
        partitions: vec![partition],
    }
}

pub(super) fn build_list_offsets_request(
    topic_partition: &TopicPartition,
    timestamp: i64,
) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition {
        partition_index: topic_partition.index,
        timestamp,
        ..ListOffsetsPartition::default()
    };
    let topic = ListOffsetsTopic { name: topic_partition.topic.to_string(), partitions: vec![partition] };
    ListOffsetsRequest { topics: vec![topic], ..ListOffsetsRequest::default() }
}

pub(super) fn build_offset_for_leader_epoch_request(
    topic_partition: &TopicPartition,
    epoch: i32,
) -> OffsetForLeaderEpochRequest {
    let partition = OffsetForLeaderPartition {
        partition: topic_partition.index,
        leader_epoch: epoch,
        ..OffsetForLeaderPartition::default()
    };
    let topic =
        OffsetForLeaderTopic { topic: topic_partition.topic.to_string(), partitions: vec![partition] };
    OffsetForLeaderEpochRequest { replica_id: -1, topics: vec![topic] }
}

pub(super) fn build_metadata_request(topic_partition: &TopicPartition) -> MetadataRequest {
    let topic = MetadataRequestTopic { topic_id: topic_partition.topic_id, name: None };
    MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    }
}

/// Returns the batches of a result. As in Apache Kafka, a truncated batch may follow them.
pub(super) fn complete_batches(data: &PartitionData) -> impl Iterator<Item = BatchView> {
    split_batches(data.records.to_bytes()).enumerate().map_while(|(position, batch)| match batch {
        Err(BatchError::Truncated { .. }) if position > 0 => None,
        batch => Some(batch.expect("a result begins with a complete batch, and has only valid ones")),
    })
}

/// Returns the records at or after `offset` that an application would see, and the next offset to fetch.
/// Control batches and the aborted transactions listed in the response are skipped.
pub(super) fn decode_visible_records(data: &PartitionData, offset: i64) -> (Vec<Record>, Option<i64>) {
    let mut records = Vec::new();
    let mut next = None;
    let mut aborted = AbortedFilter::new(data);
    for batch in complete_batches(data) {
        batch.verify_checksum().expect("a fetched batch has a valid checksum");
        next = Some(batch.header().next_offset().0);
        if aborted.should_skip(&batch) {
            continue;
        }
        for record in batch.records().expect("a fetched batch can be decompressed") {
            let record = record.expect("a fetched record can be decoded");
            let value = record.value.as_deref().unwrap_or_default();
            let record_offset = record.offset.0;
            if record_offset >= offset {
                records.push(Record {
                    offset: record_offset,
                    value: Text::from(String::from_utf8_lossy(value).as_ref()),
                });
            }
        }
    }
    (records, next)
}

/// Tracks which producers have an aborted transaction at the current position in a Fetch response.
struct AbortedFilter {
    /// The first offset and producer ID of the aborted transactions not yet reached, in descending order.
    upcoming: Vec<(i64, i64)>,
    producers: BTreeSet<i64>,
}

impl AbortedFilter {
    fn new(data: &PartitionData) -> AbortedFilter {
        let list = data.aborted_transactions.iter().flatten();
        let mut upcoming: Vec<_> = list.map(|aborted| (aborted.first_offset, aborted.producer_id)).collect();
        upcoming.sort_unstable_by(|one, other| other.cmp(one));
        AbortedFilter { upcoming, producers: BTreeSet::new() }
    }

    /// Whether a batch is hidden from the application. It must be called for every batch, in offset order.
    fn should_skip(&mut self, batch: &BatchView) -> bool {
        let header = batch.header();
        while let Some((first_offset, producer)) = self.upcoming.last().copied() {
            if first_offset >= header.next_offset().0 {
                break;
            }
            self.upcoming.pop();
            self.producers.insert(producer);
        }
        if let Some(end) = EndTransaction::read(batch) {
            self.producers.remove(&end.producer_id);
        }
        header.attributes.is_control()
            || header.attributes.is_transactional() && self.producers.contains(&header.producer_id)
    }
}
