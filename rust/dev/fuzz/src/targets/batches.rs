//! Fuzzes the parsing and validation of record batches, as producers send them and consumers receive them.

use bytes::{Bytes, BytesMut};
use chronik_wire::batch::{
    BatchBuilder, BatchError, BatchLimits, BatchView, Compression, HEADER_BYTES, MAGIC, OVERHEAD_BYTES,
    RecordRules, RecordViolation, into_mutable, split_batches, stamp_offset_and_epoch, validate_produced,
    validate_records,
};
use chronik_wire::limits::MAX_REJECTED_RECORDS;
use chronik_wire::types::{LeaderEpoch, Offset};
use kafka_protocol::records::RecordBatchDecoder;

use super::codecs::decompression_memory_limit;
use crate::FuzzOutcome;
use crate::input::Input;
use crate::memory::with_memory_limit;

/// The byte position of the magic number in a batch.
const MAGIC_AT: usize = 16;
const CHECKSUM_AT: usize = 17;
const CHECKED_FROM: usize = 21;

/// Validates the input as a produced batch. The first byte selects whether the length and the checksum are
/// fixed up first, so that mutations reach the code behind those checks. The rest is the batch.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let fix_up = input.byte() & 1 == 1;
    let bytes =
        if fix_up { fix_length_and_checksum(input.rest()) } else { Bytes::copy_from_slice(input.rest()) };
    let allowed = decompression_memory_limit(bytes.len());
    with_memory_limit("a records field", allowed, || {
        let batches = split_batches(bytes.clone()).filter_map(Result::ok);
        let split: usize = batches.map(|batch| batch.bytes().len()).sum();
        assert!(split <= bytes.len(), "the batches are larger than the input");
    });
    let Ok(batch) =
        with_memory_limit("a batch", allowed, || validate_produced(&bytes, &BatchLimits::default()))
    else {
        return FuzzOutcome::Rejected;
    };
    assert_eq!(bytes.get(MAGIC_AT).copied(), Some(MAGIC as u8), "formats 0 and 1 must be rejected");
    assert_eq!(batch.bytes(), &bytes);
    check_stamping(&batch);
    with_memory_limit("records", allowed, || check_records(&batch))
}

/// Checks that writing the base offset and the leader epoch in place keeps the checksum valid.
fn check_stamping(batch: &BatchView) {
    let mut bytes = into_mutable(batch.bytes().clone());
    stamp_offset_and_epoch(&mut bytes, Offset(1 << 40), LeaderEpoch(9));
    let stamped = BatchView::parse(bytes.freeze()).expect("a stamped batch parses");
    stamped.verify_checksum().expect("the checksum does not cover what brokers write");
    assert_eq!(stamped.header().base_offset, Offset(1 << 40));
    assert_eq!(stamped.header().record_count, batch.header().record_count);
}

/// Checks that records that pass validation can be iterated, and that their number matches the header.
fn check_records(batch: &BatchView) -> FuzzOutcome {
    let decoded = batch.records().map(|records| records.collect::<Vec<_>>());
    let rules = RecordRules { requires_key: true, ..RecordRules::default() };
    let Ok(summary) = validate_records(batch, &rules) else { return FuzzOutcome::Rejected };
    let decoded = match decoded {
        // Decompressing into memory has a lower size limit than validation, which decompresses as a stream.
        Err(BatchError::DecompressionBomb { .. }) => return FuzzOutcome::Accepted,
        decoded => decoded.expect("records that pass the check decompress"),
    };
    assert_eq!(decoded.len(), batch.header().record_count as usize);
    let mut keyless = 0;
    for (delta, record) in decoded.iter().enumerate() {
        let record = record.as_ref().expect("records that pass the check can be read");
        assert_eq!(record.offset.0, batch.header().base_offset.0.saturating_add(delta as i64));
        assert_eq!(record.headers.iter().count(), record.headers.len());
        keyless += usize::from(record.key.is_none());
    }
    assert_eq!(
        summary.rejected.iter().filter(|(_, violation)| *violation == RecordViolation::MissingKey).count(),
        keyless.min(MAX_REJECTED_RECORDS)
    );
    if batch.header().attributes.compression() == Ok(Compression::None) {
        // `kafka-protocol` requires UTF-8 header keys, so it may reject the batch. If it accepts the batch,
        // the record counts must agree.
        if let Ok(set) = RecordBatchDecoder::decode(&mut batch.bytes().clone()) {
            assert_eq!(set.records.len(), decoded.len());
        }
    }
    FuzzOutcome::Accepted
}

/// Returns a copy of a batch with its length field and checksum recomputed.
pub(super) fn fix_length_and_checksum(bytes: &[u8]) -> Bytes {
    let mut bytes = BytesMut::from(bytes);
    if bytes.len() >= HEADER_BYTES {
        let length = (bytes.len() - OVERHEAD_BYTES) as i32;
        bytes[OVERHEAD_BYTES - 4..OVERHEAD_BYTES].copy_from_slice(&length.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[CHECKED_FROM..]);
        bytes[CHECKSUM_AT..CHECKED_FROM].copy_from_slice(&checksum.to_be_bytes());
    }
    bytes.freeze()
}

/// Returns a batch for each codec, a transactional batch, a batch with headers, and a batch with magic number
/// 1.
pub fn seeds() -> Vec<Vec<u8>> {
    let plain =
        || BatchBuilder::new().record(1_000, Some(b"key"), Some(b"value")).record(1_001, None, Some(b"next"));
    let mut builders: Vec<BatchBuilder> =
        Compression::ALL.iter().map(|codec| plain().compression(*codec)).collect();
    builders.push(plain().producer(9, 1, 5).transactional());
    let mut with_headers = plain();
    with_headers.push(1_002, None, None, &[("a", Some(b"b")), ("c", None)]);
    builders.push(with_headers);
    let build = |builder: BatchBuilder| builder.build().expect("a small batch can be written");
    let mut seeds: Vec<Vec<u8>> =
        builders.into_iter().map(build).map(|batch| [&[1][..], &batch].concat()).collect();
    let mut old = seeds.first().cloned().unwrap_or_default();
    old[1 + MAGIC_AT] = 1;
    seeds.push(old);
    seeds
}
