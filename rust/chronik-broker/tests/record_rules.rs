//! Tests of record validation on produce. Records must be decodable, must have the keys and timestamps that
//! the topic requires, and are stored with the topic's compression codec.

use bytes::{Bytes, BytesMut};
use chronik_wire::batch::{
    BatchBuilder, BatchView, Compression, split_batches, stamp_append_time, stamp_create_time,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::PartitionProduceResponse;
use chronik_wire::types::NodeId;

use crate::harness::client::{PRODUCE_VERSION, produce_request, single_record};
use crate::harness::{Options, TestCluster};

const NOW_MS: i64 = 1_700_000_000_000;
const HOUR_MS: i64 = 3_600_000;
const LEADER: NodeId = NodeId(1);

/// Produces a raw batch, so that a test can send bytes that `BatchBuilder` would not generate.
fn produce_bytes(cluster: &mut TestCluster, batch: BytesMut) -> PartitionProduceResponse {
    let mut request = produce_request("t", 0, single_record("v"), -1, 1_000);
    request.topic_data[0].partition_data[0].records = Some(batch.freeze());
    cluster.call(LEADER, PRODUCE_VERSION, &request).responses[0].partition_responses[0].clone()
}

fn stored_batch(cluster: &mut TestCluster, offset: i64) -> BatchView {
    let data = cluster.fetch(LEADER, "t", offset, 0);
    let batch = split_batches(data.records.to_bytes()).next().expect("a batch").expect("a complete batch");
    batch.verify_checksum().expect("a valid checksum");
    batch
}

fn batch_with_timestamps(times: &[i64]) -> BatchBuilder {
    times.iter().fold(BatchBuilder::new(), |batch, time| batch.record(*time, Some(b"k"), Some(b"v")))
}

fn cluster_with_topic(configs: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, configs);
    cluster
}

fn rejected_indexes(response: &PartitionProduceResponse) -> Vec<i32> {
    response.record_errors.iter().map(|record| record.batch_index).collect()
}

#[test]
fn max_timestamp_is_recomputed_from_the_records() {
    let mut cluster = cluster_with_topic(&[]);
    for (offset, claimed) in [(0, -1), (2, NOW_MS - HOUR_MS), (4, NOW_MS + 10 * HOUR_MS), (6, NOW_MS + 5)] {
        let mut batch = batch_with_timestamps(&[NOW_MS + 5, NOW_MS]).build_mut().expect("builds");
        stamp_create_time(&mut batch, claimed);
        assert_eq!(produce_bytes(&mut cluster, batch).error_code, ErrorCode::NONE);
        assert_eq!(
            stored_batch(&mut cluster, offset).header().max_timestamp,
            NOW_MS + 5,
            "claimed {claimed}"
        );
    }
}

#[test]
fn each_record_timestamp_is_checked_against_the_topic_bounds() {
    let bounds =
        [("message.timestamp.before.max.ms", "3600000"), ("message.timestamp.after.max.ms", "3600000")];
    let mut cluster = cluster_with_topic(&bounds);
    let now = NOW_MS + cluster.now_ms() as i64;
    let response = cluster.produce(
        LEADER,
        "t",
        batch_with_timestamps(&[now, now - 2 * HOUR_MS, now, now + 2 * HOUR_MS]),
    );
    assert_eq!(
        (response.error_code, rejected_indexes(&response)),
        (ErrorCode::INVALID_TIMESTAMP, vec![1, 3])
    );
    let message = response.record_errors[0].batch_index_error_message.clone().expect("a reason");
    assert!(message.contains("is out of range"), "{message}");
    // A record without a timestamp (-1) is always accepted.
    assert_eq!(cluster.produce(LEADER, "t", batch_with_timestamps(&[now, -1])).error_code, ErrorCode::NONE);
    assert_eq!(cluster.fetch(LEADER, "t", 0, 0).high_watermark, 2);
}

#[test]
fn producer_cannot_set_the_log_append_time_attribute() {
    let append_time_batch = |time| {
        let mut batch = batch_with_timestamps(&[NOW_MS, NOW_MS + 1]).build_mut().expect("builds");
        stamp_append_time(&mut batch, time);
        batch
    };
    let mut cluster = cluster_with_topic(&[]);
    assert_eq!(produce_bytes(&mut cluster, append_time_batch(NOW_MS)).error_code, ErrorCode::NONE);
    assert!(!stored_batch(&mut cluster, 0).header().attributes.is_log_append_time());

    let mut cluster = cluster_with_topic(&[("message.timestamp.type", "LogAppendTime")]);
    let response = produce_bytes(&mut cluster, append_time_batch(NOW_MS));
    assert_eq!(
        (response.error_code, rejected_indexes(&response)),
        (ErrorCode::INVALID_TIMESTAMP, vec![0, 1])
    );
}

#[test]
fn batch_with_undecodable_records_is_rejected_for_every_codec() {
    let mut cluster = cluster_with_topic(&[]);
    for codec in Compression::ALL {
        let batch = single_record("a value").compression(codec).build().expect("builds");
        let header = chronik_wire::batch::HEADER_BYTES;
        let mut broken = BytesMut::from(&batch[..]);
        broken[header..].fill(0xff);
        // Setting the timestamp recomputes the checksum, so only the records are invalid.
        stamp_create_time(&mut broken, NOW_MS);
        let response = produce_bytes(&mut cluster, broken);
        assert_eq!(response.error_code, ErrorCode::INVALID_RECORD, "{codec}: {response:?}");
        assert!(response.error_message.is_some());
    }
    assert_eq!(cluster.fetch(LEADER, "t", 0, 0).high_watermark, 0, "nothing was appended");
}

#[test]
fn highly_compressible_value_is_accepted() {
    let mut cluster = cluster_with_topic(&[("cleanup.policy", "compact")]);
    let value = Bytes::from(vec![b'x'; 6_000_000]);
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let batch = BatchBuilder::new().compression(codec).record(NOW_MS, Some(b"k"), Some(&value));
        assert_eq!(cluster.produce(LEADER, "t", batch).error_code, ErrorCode::NONE, "{codec}");
    }
}

#[test]
fn compacted_topic_rejects_records_without_a_key() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[("cleanup.policy", "compact,delete")]);
    let rejected = cluster.produce(LEADER, "t", single_record("no key"));
    assert_eq!(rejected.error_code, ErrorCode::INVALID_RECORD, "{rejected:?}");
    let mixed = BatchBuilder::new().compression(Compression::Zstd).record(NOW_MS, Some(b"k"), Some(b"v"));
    let mixed = mixed.record(NOW_MS, None, Some(b"v"));
    let rejected = cluster.produce(LEADER, "t", mixed);
    assert_eq!((rejected.error_code, rejected_indexes(&rejected)), (ErrorCode::INVALID_RECORD, vec![1]));
    assert_eq!(
        cluster.produce(LEADER, "t", BatchBuilder::new().record(NOW_MS, Some(b"k"), None)).error_code,
        ErrorCode::NONE
    );
    cluster.create_topic("plain", 1, &[]);
    assert_eq!(cluster.produce(LEADER, "plain", single_record("no key")).error_code, ErrorCode::NONE);
}

#[test]
fn topic_compression_type_overrides_the_producer_codec() {
    let mut cluster = TestCluster::start(1, &Options::default());
    for (topic, compression_type) in
        [("t-zstd", "zstd"), ("t-plain", "uncompressed"), ("t-lz4", "lz4"), ("t-any", "producer")]
    {
        cluster.create_topic(topic, 1, &[("compression.type", compression_type)]);
        for (number, codec) in (0_i64..).zip(Compression::ALL) {
            let batch = BatchBuilder::new().compression(codec);
            let batch =
                batch.record(NOW_MS, Some(b"k"), Some(b"a value, a value, a value, a value, a value"));
            assert_eq!(cluster.produce(LEADER, topic, batch).error_code, ErrorCode::NONE);
            let data = cluster.fetch(LEADER, topic, number, 0);
            let stored =
                split_batches(data.records.to_bytes()).next().expect("a batch").expect("a complete batch");
            stored.verify_checksum().expect("a valid checksum");
            let stored_codec = stored.header().attributes.compression().expect("a known codec");
            let expected = match compression_type {
                "producer" => codec.name(),
                "uncompressed" => "none",
                other => other,
            };
            assert_eq!(stored_codec.name(), expected, "{topic}");
            let records: Vec<_> =
                stored.records().expect("records").map(|record| record.expect("record")).collect();
            assert_eq!((records.len(), records[0].offset.0), (1, number));
        }
    }
}

#[test]
fn batch_that_exceeds_the_size_limit_after_recompression_is_rejected() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let configs = [("compression.type", "uncompressed"), ("max.message.bytes", "1000")];
    cluster.create_topic("t", 1, &configs);
    let batch = |bytes: usize| {
        let value = vec![b'x'; bytes];
        BatchBuilder::new().compression(Compression::Gzip).record(NOW_MS, Some(b"k"), Some(&value))
    };
    assert_eq!(cluster.produce(LEADER, "t", batch(5_000)).error_code, ErrorCode::MESSAGE_TOO_LARGE);
    assert_eq!(cluster.produce(LEADER, "t", batch(800)).error_code, ErrorCode::NONE);
}

#[test]
fn lz4_batch_with_linked_blocks_is_stored_with_independent_ones() {
    /// The frame's flags, block size and header checksum follow the batch header and a magic number.
    const DESCRIPTOR: std::ops::Range<usize> = 65..68;
    let builder = || BatchBuilder::new().compression(Compression::Lz4).record(NOW_MS, None, Some(b"v"));
    let mut linked = builder().build_mut().expect("a batch");
    linked[DESCRIPTOR].copy_from_slice(&[0x40, 0x40, 0xc0]);
    let crc = chronik_wire::crc::crc32c(&linked[21..]);
    linked[17..21].copy_from_slice(&crc.to_be_bytes());

    let mut cluster = TestCluster::start(1, &Options::default());
    for compression_type in ["producer", "lz4"] {
        cluster.create_topic(compression_type, 1, &[("compression.type", compression_type)]);
        let mut request = produce_request(compression_type, 0, builder(), -1, 1_000);
        request.topic_data[0].partition_data[0].records = Some(linked.clone().freeze());
        let response = cluster.call(LEADER, 7, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        let stored = cluster.fetch(LEADER, compression_type, 0, 0).records.to_bytes();
        assert_eq!(stored[DESCRIPTOR], [0x60, 0x40, 0x82], "{compression_type}");
    }
}

#[test]
fn zstd_requires_produce_version_7() {
    let mut cluster = TestCluster::start(1, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let batch = || BatchBuilder::new().compression(Compression::Zstd).record(NOW_MS, None, Some(b"v"));
    for (version, expected) in [(6, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE), (7, ErrorCode::NONE)] {
        let request = produce_request("t", 0, batch(), -1, 1_000);
        let response = cluster.call(LEADER, version, &request);
        assert_eq!(response.responses[0].partition_responses[0].error_code, expected, "version {version}");
    }
}
