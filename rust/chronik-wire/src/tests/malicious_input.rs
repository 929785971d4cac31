//! Tests that malicious input causes no panic, and that decoding uses memory proportional to the size of the
//! input.

use bytes::{Bytes, BytesMut};
use proptest::collection::vec;
use proptest::prelude::*;

use super::{config_with_cases, encode_body, sample_sources};
use crate::codec::{DecodeErrorKind, Layout, Message, Reader, put_unsigned_varlong, put_varlong};
use crate::for_each_message;
use crate::limits::{DECODE_BYTES_FLOOR, MAX_TAGGED_FIELDS};
use crate::messages::*;
use crate::testing::allocation::peak_bytes;
use crate::testing::sample::{Sample, SampleSource};

/// Decodes `bytes` and asserts the memory bound, whether or not decoding succeeds. Returns whether the bytes
/// were exactly one valid message.
fn decode_and_check_memory<M: Message>(bytes: &Bytes, version: i16) -> bool {
    let frame = bytes.clone();
    let mut complete = false;
    let peak = peak_bytes(|| {
        let mut reader = Reader::new(frame);
        let message = M::decode(&mut reader, version);
        complete = message.is_ok() && reader.remaining() == 0;
    });
    let allowed = 16 * bytes.len() + DECODE_BYTES_FLOOR + 4096;
    assert!(peak <= allowed, "{} version {version}: {peak} bytes for a frame of {}", M::NAME, bytes.len());
    complete
}

fn decode_bounded_in_each_version<M: Message>(bytes: &Bytes) {
    for version in M::VERSIONS {
        decode_and_check_memory::<M>(bytes, version);
    }
}

fn for_each_encoded_version<M: Message + Sample>(source: &SampleSource, check: impl Fn(&Bytes, i16)) {
    for version in M::VERSIONS {
        let message = M::sample(&mut source.clone(), Layout::new(version, M::FLEXIBLE_FROM));
        check(&encode_body(&message, version), version);
    }
}

/// Overwrites single bytes and groups of four bytes with values that make invalid lengths, and decodes each
/// result.
fn check_mutations<M: Message + Sample>(source: &SampleSource) {
    for_each_encoded_version::<M>(source, |bytes, version| {
        // In long samples, mutate only some positions, so that the test stays fast.
        let step = 1 + bytes.len() / 100;
        for at in (0..bytes.len()).step_by(step) {
            for byte in [0x00, 0x01, 0x7f, 0x80, 0xff] {
                let mut mutated = bytes.to_vec();
                mutated[at] = byte;
                decode_and_check_memory::<M>(&mutated.into(), version);
            }
            for number in [-1, -2, i32::MIN, i32::MAX, 0x00ff_ffff, -1 << 8] {
                let mut mutated = bytes.to_vec();
                let end = bytes.len().min(at + 4);
                mutated[at..end].copy_from_slice(&number.to_be_bytes()[..end - at]);
                decode_and_check_memory::<M>(&mutated.into(), version);
            }
        }
    });
}

fn check_truncations<M: Message + Sample>(source: &SampleSource) {
    for_each_encoded_version::<M>(source, |bytes, version| {
        for end in 0..bytes.len() {
            let complete = decode_and_check_memory::<M>(&bytes.slice(..end), version);
            assert!(
                !complete,
                "{} version {version} is complete after {end} of {} bytes",
                M::NAME,
                bytes.len()
            );
        }
    });
}

proptest! {
    #![proptest_config(config_with_cases(12))]

    #[test]
    #[ignore = "long; `make test-rust-long` runs it"]
    fn mutated_messages_decode_within_bounded_memory(source in sample_sources()) {
        for_each_message!(check_mutations(&source));
    }

    #[test]
    fn truncated_message_never_decodes(source in sample_sources()) {
        for_each_message!(check_truncations(&source));
    }
}

proptest! {
    #![proptest_config(config_with_cases(2_000))]

    #[test]
    fn random_bytes_decode_within_bounded_memory(bytes in vec(any::<u8>(), 0..300)) {
        let bytes = Bytes::from(bytes);
        for_each_message!(decode_bounded_in_each_version(&bytes));
    }
}

/// A frame of one repeated byte decodes to arrays of minimal elements, which is the worst ratio of memory to
/// input.
#[test]
fn large_frames_of_a_repeated_byte_decode_within_bounded_memory() {
    for byte in [0x00, 0x01, 0x02, 0x03, 0x10, 0x7f, 0xff] {
        let mut frame = vec![byte; 200_000];
        for length_prefix in [&[][..], &[0xff, 0xff, 0x03], &[0x80, 0x80, 0x0c], &[0x00, 0x01, 0x00, 0x00]] {
            frame[..length_prefix.len()].copy_from_slice(length_prefix);
            let bytes = Bytes::from(frame.clone());
            for_each_message!(decode_bounded_in_each_version(&bytes));
        }
    }
}

#[test]
fn seven_bytes_of_metadata_cannot_claim_two_billion_topics() {
    let bomb = Bytes::from_static(&[0x7f, 0xff, 0xff, 0xff, 0, 0, 0]);
    for version in 0..=8 {
        let error = MetadataRequest::decode(&mut Reader::new(bomb.clone()), version).unwrap_err();
        assert_eq!(error.at, "MetadataRequest.topics");
        assert_eq!(error.kind, DecodeErrorKind::ArrayTooLong { count: 0x7fff_ffff, remaining: 3 });
        assert!(!decode_and_check_memory::<MetadataRequest>(&bomb, version));
    }
}

#[test]
fn negative_length_and_unexpected_null_have_distinct_errors() {
    let minus_two = Bytes::from_static(&[0xff, 0xff, 0xff, 0xfe]);
    let error = MetadataRequest::decode(&mut Reader::new(minus_two), 1).unwrap_err();
    assert_eq!(error.kind, DecodeErrorKind::NegativeLength { length: -2 });
    let null = Bytes::from_static(&[0xff, 0xff, 0xff, 0xff]);
    let error = MetadataRequest::decode(&mut Reader::new(null), 0).unwrap_err();
    assert_eq!(error.kind, DecodeErrorKind::UnexpectedNull);
}

#[test]
fn number_of_tagged_fields_is_limited() {
    let frame = |count: u32| {
        let mut writer = crate::codec::Writer::new();
        writer.put_slice(&[1, 1]);
        writer.put_unsigned_varint(count);
        for _ in 0..count {
            writer.put_slice(&[99, 0]);
        }
        super::concat_chunks(writer.finish())
    };
    let mut reader = Reader::new(frame(MAX_TAGGED_FIELDS));
    ApiVersionsRequest::decode(&mut reader, 3).unwrap();
    let error = ApiVersionsRequest::decode(&mut Reader::new(frame(MAX_TAGGED_FIELDS + 1)), 3).unwrap_err();
    assert_eq!(error.kind, DecodeErrorKind::TooManyTaggedFields { count: MAX_TAGGED_FIELDS + 1 });
}

#[test]
fn strings_must_be_utf8() {
    let bytes = Bytes::from_static(&[0x02, 0xff, 0x01, 0x00]);
    let error = ApiVersionsRequest::decode(&mut Reader::new(bytes), 3).unwrap_err();
    assert_eq!(error.kind, DecodeErrorKind::NotUtf8);
}

#[test]
fn array_above_the_memory_budget_is_rejected() {
    // A million empty strings: one byte each on the wire, 24 in memory.
    let mut frame = vec![0x01; 1_000_000];
    frame[..3].copy_from_slice(&[0x81, 0x80, 0x3d]);
    let error = DeleteTopicsRequest::decode(&mut Reader::new(frame.into()), 4).unwrap_err();
    assert!(matches!(error.kind, DecodeErrorKind::TooMuchMemory { .. }), "{error}");
}

#[test]
fn varints_round_trip_and_out_of_range_values_are_rejected() {
    for value in [0, 1, 127, 128, 300, u64::from(u32::MAX), u64::MAX] {
        let mut out = BytesMut::new();
        put_unsigned_varlong(&mut out, value);
        put_varlong(&mut out, value as i64);
        let mut reader = Reader::new(out.freeze());
        assert_eq!(reader.read_unsigned_varlong(), Ok(value));
        assert_eq!(reader.read_varlong(), Ok(value as i64));
        reader.finish().unwrap();
    }
    let read = |bytes: &'static [u8]| Reader::new(Bytes::from_static(bytes));
    let overflow = DecodeErrorKind::VarintOverflow;
    assert_eq!(read(&[0xff; 11]).read_unsigned_varlong().unwrap_err().kind, overflow);
    assert_eq!(read(&[0xff, 0xff, 0xff, 0xff, 0x10]).read_unsigned_varint().unwrap_err().kind, overflow);
    let above = DecodeErrorKind::TooLarge { value: 10, max: 5 };
    assert_eq!(read(&[10, 1, 2]).read_count(5, 1).unwrap_err().kind, above);
    let short = DecodeErrorKind::ArrayTooLong { count: 10, remaining: 2 };
    assert_eq!(read(&[10, 1, 2]).read_count(50, 1).unwrap_err().kind, short);
}
