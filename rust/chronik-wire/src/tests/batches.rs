//! Tests of record batches: round trips, a comparison with the `kafka-protocol` crate, corrupt input and
//! decompression bombs.

use bytes::{Bytes, BytesMut};
use kafka_protocol::records as theirs;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::config_with_cases;
use crate::batch::*;
use crate::error_code::ErrorCode;
use crate::limits::{MAX_DECOMPRESSED_BYTES, MAX_STREAMED_BYTES};
use crate::testing::allocation::peak_bytes;
use crate::types::{LeaderEpoch, Offset};

type TestHeader = (String, Option<Vec<u8>>);
type TestRecord = (i64, Option<Vec<u8>>, Option<Vec<u8>>, Vec<TestHeader>);

fn test_records() -> impl Strategy<Value = Vec<TestRecord>> {
    let bytes = || option::of(vec(any::<u8>(), 0..40));
    let headers = vec(("[a-z]{0,6}", bytes()), 0..3);
    vec((0i64..1 << 45, bytes(), bytes(), headers), 1..20)
}

fn build_batch(builder: BatchBuilder, records: &[TestRecord]) -> Bytes {
    let mut builder = builder;
    for (timestamp, key, value, headers) in records {
        let headers: Vec<_> = headers.iter().map(|(key, value)| (key.as_str(), value.as_deref())).collect();
        builder.push(*timestamp, key.as_deref(), value.as_deref(), &headers);
    }
    builder.build().unwrap()
}

fn to_test_record(record: Record) -> TestRecord {
    let vec = |bytes: Bytes| bytes.to_vec();
    let headers = record.headers.iter();
    let headers = headers.map(|header| (String::from_utf8(vec(header.key)).unwrap(), header.value.map(vec)));
    (record.timestamp, record.key.map(vec), record.value.map(vec), headers.collect())
}

fn codecs() -> impl Strategy<Value = Compression> {
    proptest::sample::select(&Compression::ALL[..])
}

fn single_record_batch(value: &[u8], codec: Compression) -> Bytes {
    BatchBuilder::new().compression(codec).record(1, Some(b"k"), Some(value)).build().unwrap()
}

/// Validates the records of a batch without topic-specific rules.
fn validate_with_default_rules(batch: &BatchView) -> Result<RecordsSummary, BatchError> {
    validate_records(batch, &RecordRules::default())
}

fn validate(batch: &Bytes) -> Result<BatchView, BatchError> {
    validate_produced(batch, &BatchLimits::default())
}

/// Applies `change` to a copy of the batch and recomputes its CRC.
fn modify_and_fix_crc(batch: &Bytes, change: impl FnOnce(&mut [u8])) -> Bytes {
    let mut batch = BytesMut::from(&batch[..]);
    change(&mut batch);
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch.freeze()
}

proptest! {
    #![proptest_config(config_with_cases(400))]

    #[test]
    fn records_round_trip_with_every_codec(records in test_records(), codec in codecs()) {
        let builder = BatchBuilder::new().compression(codec).base_offset(Offset(500)).producer(9, 2, 77);
        let batch = build_batch(builder, &records);
        prop_assert_eq!(validate(&batch).unwrap_err(), BatchError::BaseOffset { offset: 500 });
        let batch = BatchView::parse(batch).unwrap();
        let summary = validate_with_default_rules(&batch).unwrap();
        let largest = records.iter().map(|record| record.0).max().unwrap();
        prop_assert_eq!(summary.max_timestamp, largest.max(-1));
        let keyed = RecordRules { requires_key: true, ..RecordRules::default() };
        let rejected = validate_records(&batch, &keyed).unwrap().rejected;
        let keyless: Vec<_> = (0..)
            .zip(&records)
            .filter(|(_, record)| record.1.is_none())
            .map(|(at, _)| (at, RecordViolation::MissingKey))
            .collect();
        prop_assert_eq!(rejected, keyless);
        prop_assert_eq!(batch.header().max_timestamp, largest);
        prop_assert_eq!(batch.header().next_offset(), Offset(500 + records.len() as i64));
        prop_assert_eq!(batch.header().last_sequence(), 76 + records.len() as i32);
        let read: Vec<_> = batch.records().unwrap().map(Result::unwrap).collect();
        let offsets: Vec<_> = read.iter().map(|record| record.offset.0 - 500).collect();
        prop_assert_eq!(offsets, (0..records.len() as i64).collect::<Vec<_>>());
        prop_assert_eq!(read.into_iter().map(to_test_record).collect::<Vec<_>>(), records);
    }

    /// Uses uncompressed batches only, because `kafka-protocol` is built without its compression features.
    #[test]
    fn kafka_protocol_crate_decodes_our_batches(records in test_records(), transactional in any::<bool>()) {
        let mut builder = BatchBuilder::new().base_offset(Offset(3)).leader_epoch(LeaderEpoch(8)).producer(9, 2, 77);
        if transactional {
            builder = builder.transactional();
        }
        let batch = build_batch(builder, &records);
        let set = theirs::RecordBatchDecoder::decode(&mut batch.clone()).unwrap();
        prop_assert_eq!(set.records.len(), records.len());
        for (index, (record, (timestamp, key, value, headers))) in set.records.iter().zip(&records).enumerate() {
            prop_assert_eq!(record.offset, 3 + index as i64);
            prop_assert_eq!((record.timestamp, record.producer_id, record.producer_epoch), (*timestamp, 9, 2));
            prop_assert_eq!((record.partition_leader_epoch, record.transactional), (8, transactional));
            prop_assert_eq!(record.key.as_deref(), key.as_deref());
            prop_assert_eq!(record.value.as_deref(), value.as_deref());
            // `kafka-protocol` stores headers in a map, which keeps only the last of several equal keys.
            for (key, value) in &record.headers {
                prop_assert!(headers.iter().any(|(k, v)| k.as_str() == &**key && v.as_deref() == value.as_deref()));
            }
        }
    }

    #[test]
    fn corrupt_batch_is_rejected_without_panic(
        records in test_records(), codec in codecs(), at in any::<prop::sample::Index>(), flip in 1u8..,
    ) {
        let batch = build_batch(BatchBuilder::new().compression(codec), &records);
        let mut corrupt = batch.to_vec();
        let at = at.index(corrupt.len());
        corrupt[at] ^= flip;
        let corrupt = Bytes::from(corrupt);
        // Only a change to the leader epoch is accepted: the CRC does not cover it, and the broker overwrites
        // it. The CRC does not cover the base offset either, but that must be 0.
        let unchecked = (12..16).contains(&at);
        prop_assert_eq!(validate(&corrupt).is_ok(), unchecked, "byte {}", at);
        // With a valid CRC, the same corruption reaches the decompressors and the record parser.
        let with_valid_crc = modify_and_fix_crc(&batch, |bytes| bytes[at] ^= flip);
        if let Ok(view) = BatchView::parse(with_valid_crc) {
            let _ = validate_with_default_rules(&view);
            if let Ok(records) = view.records() {
                let _ = records.flatten().map(|record| record.headers.iter().count()).sum::<usize>();
            }
        }
    }

    #[test]
    fn random_payload_is_parsed_within_bounded_memory(
        bytes in vec(any::<u8>(), 0..400),
        codec in codecs(),
        count in any::<i32>(),
    ) {
        let batch = modify_and_fix_crc(&single_record_batch(&bytes, Compression::None), |header| {
            header[22] = codec.id() as u8;
            header[57..61].copy_from_slice(&count.to_be_bytes());
        });
        let mut batch = BytesMut::from(&batch[..HEADER_BYTES]);
        batch.extend_from_slice(&bytes);
        let length = (batch.len() - OVERHEAD_BYTES) as i32;
        batch[8..12].copy_from_slice(&length.to_be_bytes());
        let peak = peak_bytes(|| {
            let view = BatchView::parse(batch.freeze()).unwrap();
            let _ = validate_with_default_rules(&view);
            let _ = view.records().map(|records| records.flatten().count());
        });
        // The limit allows for the fixed-size windows and tables of the codecs.
        prop_assert!(peak < 10 << 20, "{} took {} bytes", codec, peak);
    }

    #[test]
    fn split_batches_separates_batches_and_detects_truncation(counts in vec(1usize..5, 0..6), cut in 1usize..60) {
        let batches: Vec<_> = counts.iter().map(|count| {
            let records = vec![(5, None, Some(vec![1, 2, 3]), Vec::new()); *count];
            build_batch(BatchBuilder::new(), &records)
        }).collect();
        let joined = super::concat_chunks(batches.clone());
        let split: Result<Vec<_>, _> =
            split_batches(joined.clone()).map(|view| view.map(BatchView::into_bytes)).collect();
        prop_assert_eq!(split.unwrap(), batches.clone());
        if !joined.is_empty() {
            let split: Vec<_> = split_batches(joined.slice(..joined.len() - cut)).collect();
            prop_assert_eq!(split.len(), batches.len());
            prop_assert!(split.iter().take(batches.len() - 1).all(Result::is_ok));
            let is_truncated = matches!(split.last(), Some(Err(BatchError::Truncated { .. })));
            prop_assert!(is_truncated);
        }
    }
}

#[test]
fn each_batch_error_maps_to_its_error_code() {
    let good = single_record_batch(b"value", Compression::None);
    let expect_error = |batch: Bytes, code: ErrorCode| {
        let error = validate(&batch).unwrap_err();
        assert_eq!(error.error_code(), code, "{error}");
        error
    };
    let set = |at: usize, field: &[u8]| {
        let field = field.to_vec();
        modify_and_fix_crc(&good, move |batch| batch[at..at + field.len()].copy_from_slice(&field))
    };
    let mut flipped = good.to_vec();
    flipped[70] ^= 1;
    let error = expect_error(flipped.into(), ErrorCode::CORRUPT_MESSAGE);
    assert!(matches!(error, BatchError::Checksum { .. }));
    let invalid = ErrorCode::INVALID_RECORD;
    assert_eq!(expect_error(Bytes::new(), invalid), BatchError::NotOneBatch { count: 0 });
    assert_eq!(
        expect_error(super::concat_chunks(vec![good.clone(), good.clone()]), invalid),
        BatchError::NotOneBatch { count: 2 }
    );
    assert!(matches!(expect_error(good.slice(..good.len() - 1), invalid), BatchError::Truncated { .. }));
    assert!(matches!(
        expect_error(good.slice(..30), invalid),
        BatchError::Truncated { needed: 61, received: 30 }
    ));
    assert_eq!(expect_error(set(16, &[1]), invalid), BatchError::Magic { magic: 1 });
    let corrupt = ErrorCode::CORRUPT_MESSAGE;
    assert_eq!(expect_error(set(16, &[3]), corrupt), BatchError::Magic { magic: 3 });
    assert_eq!(expect_error(set(16, &[0x82]), corrupt), BatchError::Magic { magic: -126 });
    assert_eq!(expect_error(set(8, &[0xff; 4]), corrupt), BatchError::BadLength { length: -1 });
    assert_eq!(expect_error(set(8, &[0, 0, 0, 48]), corrupt), BatchError::BadLength { length: 48 });
    assert_eq!(expect_error(set(57, &[0; 4]), invalid), BatchError::Count { count: 0, last_offset_delta: 0 });
    assert_eq!(
        expect_error(set(57, &[0, 0, 0, 2]), invalid),
        BatchError::Count { count: 2, last_offset_delta: 0 }
    );
    assert_eq!(
        expect_error(set(23, &[0xff; 4]), invalid),
        BatchError::Count { count: 1, last_offset_delta: -1 }
    );
    let error = expect_error(set(57, &[0x80, 0, 0, 0]), invalid);
    assert_eq!(error, BatchError::Count { count: i32::MIN, last_offset_delta: 0 });
    assert_eq!(expect_error(set(22, &[0x20]), invalid), BatchError::ControlBatch);
    assert!(matches!(
        expect_error(set(22, &[0x10]), invalid),
        BatchError::Producer { transactional: true, .. }
    ));
    assert!(matches!(expect_error(set(43, &[0; 8]), invalid), BatchError::Producer { producer_id: 0, .. }));
    let unsupported = ErrorCode::UNSUPPORTED_COMPRESSION_TYPE;
    assert_eq!(expect_error(set(22, &[5]), unsupported), BatchError::UnknownCompression { id: 5 });
}

#[test]
fn legacy_lz4_frame_is_rejected_before_allocating() {
    let magic = 0x184C_2102_u32.to_le_bytes();
    let legacy = Bytes::from([&magic[..], &24_u32.to_le_bytes(), &[0x0f; 24]].concat());
    let peak = peak_bytes(|| {
        let result = Compression::Lz4.decompress(&legacy);
        assert!(matches!(result, Err(BatchError::Decompress { .. })), "{result:?}");
    });
    assert!(peak < 1_000, "{peak} bytes");
}

#[test]
fn the_size_limit_is_exact() {
    let batch = single_record_batch(&[0; 1_000], Compression::None);
    let at = BatchLimits { max_batch_bytes: batch.len() };
    validate_produced(&batch, &at).unwrap();
    let below = BatchLimits { max_batch_bytes: batch.len() - 1 };
    let error = validate_produced(&batch, &below).unwrap_err();
    assert_eq!(error.error_code(), ErrorCode::MESSAGE_TOO_LARGE);
}

#[test]
fn stamping_keeps_the_checksum_and_every_other_byte() {
    let original = single_record_batch(b"value", Compression::Zstd);
    let mut batch = into_mutable(original.clone());
    stamp_offset_and_epoch(&mut batch, Offset(1 << 40), LeaderEpoch(6));
    assert_eq!(batch[8..12], original[8..12]);
    assert_eq!(batch[16..], original[16..]);
    let view = BatchView::parse(batch.freeze()).unwrap();
    view.verify_checksum().unwrap();
    assert_eq!(
        (view.header().base_offset, view.header().partition_leader_epoch),
        (Offset(1 << 40), LeaderEpoch(6))
    );
    assert_eq!(view.records().unwrap().next().unwrap().unwrap().offset, Offset(1 << 40));
}

#[test]
fn stamp_append_time_replaces_timestamps_and_updates_crc() {
    let mut batch = BatchBuilder::new().record(1, None, None).record(9, None, None).build_mut().unwrap();
    stamp_append_time(&mut batch, 1_234);
    let view = validate(&batch.freeze()).unwrap();
    let timestamps: Vec<_> = view.records().unwrap().map(|record| record.unwrap().timestamp).collect();
    assert_eq!(timestamps, [1_234, 1_234]);
}

#[test]
fn into_unique_copies_only_shared_bytes() {
    let unshared = Bytes::from(vec![1; 100_000]);
    let address = unshared.as_ptr();
    let other = unshared.clone();
    let copy = into_mutable(unshared);
    assert_ne!(copy.as_ptr(), address);
    assert_eq!(into_mutable(other).as_ptr(), address);
}

#[test]
fn transaction_markers_are_control_batches() {
    for marker in [ControlMarker::Abort, ControlMarker::Commit] {
        let batch = BatchBuilder::new().producer(5, 1, -1).end_txn_marker(7, marker, 3).build().unwrap();
        assert_eq!(validate(&batch), Err(BatchError::ControlBatch), "clients may not write them");
        let view = BatchView::parse(batch).unwrap();
        let attributes = view.header().attributes;
        assert!(attributes.is_control() && attributes.is_transactional());
        let record = view.records().unwrap().next().unwrap().unwrap();
        assert_eq!(ControlMarker::from_key(&record.key.unwrap()), Some(marker));
        assert_eq!(record.value.unwrap()[..], [0, 0, 0, 0, 0, 3]);
    }
    assert_eq!(ControlMarker::from_key(&[0, 0, 0, 2]), None);
    assert_eq!(ControlMarker::from_key(&[]), None);
}

#[test]
fn sequence_numbers_wrap_after_the_largest() {
    let batch =
        BatchBuilder::new().producer(1, 0, i32::MAX).record(0, None, None).record(0, None, None).build();
    let view = BatchView::parse(batch.unwrap()).unwrap();
    assert_eq!(view.header().last_sequence(), 0);
}

#[test]
fn an_empty_batch_is_not_built() {
    assert!(matches!(BatchBuilder::new().build(), Err(BuildError::Empty)));
}

/// Builds a batch with `payload` verbatim after a header that declares one record and `codec`.
fn batch_with_raw_payload(codec: Compression, payload: &[u8]) -> BatchView {
    let mut batch = BytesMut::from(&single_record_batch(b"", Compression::None)[..HEADER_BYTES]);
    batch.extend_from_slice(payload);
    let length = (batch.len() - OVERHEAD_BYTES) as i32;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = codec.id() as u8;
    BatchView::parse(batch.freeze()).unwrap()
}

/// Returns compressed zeros that expand to slightly more than the size limit, built by repeating one
/// compressed chunk.
fn decompression_bomb(codec: Compression) -> Vec<u8> {
    let chunk_bytes = if codec == Compression::Snappy { 32_000 } else { 64_000 };
    let chunk = single_record_batch(&vec![0; chunk_bytes], codec).slice(HEADER_BYTES..);
    let chunk_count = MAX_DECOMPRESSED_BYTES / chunk_bytes + 1;
    match codec {
        Compression::None => vec![0; MAX_DECOMPRESSED_BYTES],
        // Gzip members and zstd frames can be concatenated.
        Compression::Gzip | Compression::Zstd => chunk.repeat(chunk_count),
        // A 16-byte header, followed by blocks.
        Compression::Snappy => [&chunk[..16], &chunk[16..].repeat(chunk_count)].concat(),
        // A 7-byte header, blocks, and a 4-byte end mark.
        Compression::Lz4 => [&chunk[..7], &chunk[7..chunk.len() - 4].repeat(chunk_count), &[0; 4]].concat(),
    }
}

#[test]
fn large_compressible_value_is_validated_in_bounded_memory() {
    for codec in Compression::ALL {
        let batch = single_record_batch(&vec![b'x'; 16 << 20], codec);
        let view = BatchView::parse(batch.clone()).unwrap();
        let mut result = None;
        let peak = peak_bytes(|| result = Some(validate_with_default_rules(&view)));
        result.unwrap().unwrap_or_else(|error| panic!("{codec}: {error}"));
        // Memory is needed for the codec's windows and blocks, but not for the 16 MiB value.
        assert!(peak < 5 << 20, "{codec} took {peak} bytes");
    }
}

#[test]
fn decompression_bombs_are_rejected_within_bounded_memory() {
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let view = batch_with_raw_payload(codec, &decompression_bomb(codec));
        let mut result = None;
        let peak = peak_bytes(|| result = Some(view.records().map(drop)));
        let error = result.unwrap().unwrap_err();
        assert_eq!(error, BatchError::DecompressionBomb { codec, limit: MAX_DECOMPRESSED_BYTES });
        assert_eq!(error.error_code(), ErrorCode::INVALID_RECORD);
        // A growing vector briefly holds both its old and its new allocation.
        assert!(peak <= 4 * MAX_DECOMPRESSED_BYTES, "{codec} took {peak} bytes");
    }
}

#[test]
fn record_above_decompressed_limit_is_rejected_before_it_is_read() {
    // A record length of 512 MiB + 1, with no data after it.
    let length = [0x82, 0x80, 0x80, 0x80, 0x04];
    let compressed = zstd::stream::encode_all(&length[..], 1).unwrap();
    let view = batch_with_raw_payload(Compression::Zstd, &compressed);
    let compacted = RecordRules { requires_key: true, ..RecordRules::default() };
    for rules in [RecordRules::default(), compacted] {
        let error = validate_records(&view, &rules).unwrap_err();
        assert_eq!(
            error,
            BatchError::DecompressionBomb { codec: Compression::Zstd, limit: MAX_STREAMED_BYTES }
        );
    }
}

#[test]
fn a_stream_does_not_copy_a_large_uncompressed_record() {
    let builder = BatchBuilder::new().record(0, None, Some(b"a")).record(1, None, Some(&vec![7; 8 << 20]));
    let batch = BatchView::parse(builder.record(2, None, Some(b"b")).build().unwrap()).unwrap();
    let mut streamed = Vec::new();
    assert!(peak_bytes(|| streamed.extend(RecordStream::new(&batch, usize::MAX).unwrap())) < 1 << 20);
    assert!(batch.records().unwrap().eq(streamed));
}

#[test]
fn large_keys_and_values_are_filtered_and_skipped_in_bounded_memory() {
    let large = vec![b'x'; 8 << 20];
    for codec in [Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let builder = BatchBuilder::new().compression(codec).record(0, Some(&large), Some(b"dropped"));
        let builder = builder.record(1, Some(b"a"), Some(&large)).record(2, Some(b"b"), None);
        let batch = BatchView::parse(builder.build().unwrap()).unwrap();
        let (large_key, mut retained, mut streamed) = (KeyFingerprint::of(&large), None, Vec::new());
        let peak = peak_bytes(|| {
            retained = Some(retain_records(&batch, |record| record.key != Some(large_key)));
            streamed.extend(RecordStream::new(&batch, 1_000).unwrap());
        });
        assert!(peak < 2 << 20, "{codec} took {peak} bytes");
        let Some(Ok(Retained::Some(retained))) = retained else { panic!("two of three records are kept") };
        let expected: Vec<_> = batch.records().unwrap().skip(1).collect();
        assert!(BatchView::parse(retained).unwrap().records().unwrap().eq(expected.clone()), "{codec}");
        let too_large = Err(BatchError::DecompressionBomb { codec, limit: 1_000 });
        assert_eq!(streamed, [too_large.clone(), too_large, expected[1].clone()]);
    }
}

#[test]
fn snappy_block_with_impossible_size_is_rejected_before_allocating() {
    // The varint declares 2 GiB, with no data after it.
    let view = batch_with_raw_payload(Compression::Snappy, &[0xff, 0xff, 0xff, 0xff, 0x07]);
    let mut error = None;
    let peak = peak_bytes(|| error = validate_with_default_rules(&view).err());
    assert!(error.unwrap().to_string().contains("impossible uncompressed size"));
    assert!(peak < 50_000, "{peak}");
}

#[test]
fn lz4_frame_with_a_wrong_end_is_rejected_but_stays_readable() {
    let built =
        BatchBuilder::new().compression(Compression::Lz4).record(0, None, Some(b"v")).build().unwrap();
    let frame = &built[HEADER_BYTES..];
    for (payload, problem) in
        [(&frame[..frame.len() - 4], "no end mark"), (&[frame, b"x"].concat(), "follow the frame")]
    {
        let view = batch_with_raw_payload(Compression::Lz4, payload);
        assert!(validate_with_default_rules(&view).unwrap_err().to_string().contains(problem));
        assert_eq!(view.records().unwrap().flatten().count(), 1);
    }
}

#[test]
fn validation_lists_the_records_that_violate_topic_rules() {
    let records = [(-1, None), (5, Some(b"k")), (50, Some(b"k")), (20, None)];
    let mut builder = BatchBuilder::new();
    for (timestamp, key) in records {
        builder.push(timestamp, key.map(|key| &key[..]), None, &[]);
    }
    let batch = builder.build().unwrap();
    let view = validate(&batch).unwrap();
    let rejected = |requires_key, allowed_timestamps| {
        validate_records(&view, &RecordRules { requires_key, allowed_timestamps, ..RecordRules::default() })
            .unwrap()
            .rejected
    };
    // The first record has no timestamp, so the timestamp bounds do not apply to it.
    let late = (2, RecordViolation::TimestampOutOfRange(50));
    assert_eq!(rejected(false, Some(5..=20)), [late]);
    assert_eq!(
        rejected(true, Some(5..=20)),
        [(0, RecordViolation::MissingKey), late, (3, RecordViolation::MissingKey)]
    );
    assert_eq!(rejected(false, None), []);

    let log_append_time_batch = modify_and_fix_crc(&batch, |header| header[22] |= 8);
    let view = validate(&log_append_time_batch).unwrap();
    let summary =
        validate_records(&view, &RecordRules { allowed_timestamps: None, ..RecordRules::default() }).unwrap();
    assert_eq!(summary.rejected.len(), 4);
    assert_eq!(summary.rejected[0], (0, RecordViolation::LogAppendTimeFromProducer));
}

#[test]
fn raw_snappy_is_read_as_well_as_the_java_framing() {
    let uncompressed = single_record_batch(b"some value", Compression::None).slice(HEADER_BYTES..);
    let raw = snap::raw::Encoder::new().compress_vec(&uncompressed).unwrap();
    let view = batch_with_raw_payload(Compression::Snappy, &raw);
    assert_eq!(view.records().unwrap().next().unwrap().unwrap().value.unwrap()[..], b"some value"[..]);
    assert!(
        single_record_batch(b"some value", Compression::Snappy)[HEADER_BYTES..].starts_with(b"\x82SNAPPY\0")
    );
}

#[test]
fn zstd_window_above_the_limit_is_rejected() {
    use std::io::Write;
    let compress = |window_log: u32| {
        let mut encoder = zstd::stream::Encoder::new(Vec::new(), 1).unwrap();
        encoder.window_log(window_log).unwrap();
        encoder.write_all(&[7; 100]).unwrap();
        encoder.flush().unwrap();
        encoder.finish().unwrap()
    };
    let error =
        validate_with_default_rules(&batch_with_raw_payload(Compression::Zstd, &compress(28))).unwrap_err();
    assert!(matches!(error, BatchError::Decompress { codec: Compression::Zstd, .. }), "{error}");
    // At the limit, decompression succeeds. The error comes from the content, which is not a valid record.
    let error =
        validate_with_default_rules(&batch_with_raw_payload(Compression::Zstd, &compress(27))).unwrap_err();
    assert!(matches!(error, BatchError::Record { .. }), "{error}");
}

#[test]
fn malformed_records_are_rejected_with_a_reason() {
    let expect_rejected = |payload: &[u8], reason: &str| {
        let error =
            validate_with_default_rules(&batch_with_raw_payload(Compression::None, payload)).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    };
    // length 6: attributes, timestamp delta, offset delta, null key, null value, no headers
    let good = [12, 0, 0, 0, 1, 1, 0];
    validate_with_default_rules(&batch_with_raw_payload(Compression::None, &good)).unwrap();
    expect_rejected(&[], "it is truncated");
    expect_rejected(&[13, 0, 0, 0, 1, 1, 0], "length is negative");
    expect_rejected(&[14, 0, 0, 0, 1, 1, 0], "past the end of the batch");
    expect_rejected(&[12, 0, 0, 2, 1, 1, 0], "offset is out of sequence");
    expect_rejected(&[12, 0, 0, 0, 3, 1, 0], "length is negative");
    expect_rejected(&[12, 0, 0, 0, 1, 8, 0], "past the end of the record");
    expect_rejected(&[12, 0, 0, 0, 1, 1, 1], "header count is negative");
    expect_rejected(&[12, 0, 0, 0, 1, 1, 2], "it is truncated");
    expect_rejected(&[14, 0, 0, 0, 1, 1, 0, 0], "length does not match");
    expect_rejected(&[16, 0, 0, 0, 1, 1, 2, 1, 1], "header has no key");
    expect_rejected(&[0xff, 0xff, 0xff, 0xff, 0xff, 0], "varint is too long");
    expect_rejected(&[12, 0, 0, 0, 1, 1, 0, 0], "bytes follow");
}

#[test]
fn a_null_key_and_an_empty_one_differ() {
    let batch = BatchBuilder::new().record(0, None, Some(b"")).record(0, Some(b""), None).build().unwrap();
    let view = validate(&batch).unwrap();
    let records: Vec<_> = view.records().unwrap().map(Result::unwrap).collect();
    assert_eq!((records[0].key.clone(), records[0].value.clone()), (None, Some(Bytes::new())));
    assert_eq!((records[1].key.clone(), records[1].value.clone()), (Some(Bytes::new()), None));
    let keyed = RecordRules { requires_key: true, ..RecordRules::default() };
    assert_eq!(validate_records(&view, &keyed).unwrap().rejected, [(0, RecordViolation::MissingKey)]);
}

#[test]
fn builder_reports_its_record_count_and_encoded_size() {
    let mut builder = BatchBuilder::new();
    assert!(builder.is_empty());
    builder.push(i64::MAX, Some(b"key"), Some(&[0; 300]), &[("h", None), ("", Some(b"x"))]);
    builder.push(0, None, None, &[]);
    assert_eq!(builder.len(), 2);
    let expected = builder.uncompressed_batch_bytes();
    assert_eq!(builder.build().unwrap().len(), expected);
}

#[test]
fn decompressed_size_limit_applies_to_each_record_of_a_compressed_batch() {
    let is_valid = |compression, value: &[u8]| {
        let batch = BatchBuilder::new().compression(compression).record(0, None, Some(value)).record(
            0,
            None,
            Some(value),
        );
        let rules = RecordRules { decompressed_record_bytes_max: 100, ..RecordRules::default() };
        validate_records(&BatchView::parse(batch.build().unwrap()).unwrap(), &rules).is_ok()
    };
    assert!(is_valid(Compression::Gzip, &[0; 80]));
    assert!(!is_valid(Compression::Gzip, &[0; 100]));
    assert!(is_valid(Compression::None, &[0; 100]));
}
