//! Tests that every message survives encoding and decoding in every version.

use proptest::prelude::*;

use super::{config_with_cases, encode_body, sample_sources};
use crate::codec::{DecodeErrorKind, EncodeError, Layout, Message, Reader, Writer};
use crate::for_each_message;
use crate::messages::*;
use crate::testing::sample::{Sample, SampleSource};

fn check<M: Message + Sample>(source: &SampleSource) {
    for version in M::VERSIONS {
        let message = M::sample(&mut source.clone(), Layout::new(version, M::FLEXIBLE_FROM));
        let bytes = encode_body(&message, version);
        let mut reader = Reader::new(bytes.clone());
        let decoded = M::decode(&mut reader, version).unwrap();
        assert_eq!(decoded, message, "version {version}");
        assert_eq!(reader.remaining(), 0, "{} version {version}", M::NAME);
        assert_eq!(encode_body(&decoded, version), bytes, "{} version {version}", M::NAME);
    }
}

proptest! {
    #![proptest_config(config_with_cases(300))]

    #[test]
    fn every_message_survives_a_round_trip(source in sample_sources()) {
        for_each_message!(check(&source));
    }
}

#[test]
fn unsupported_versions_fail_to_encode_and_decode() {
    fn check_rejected<M: Message>() {
        for version in [M::VERSIONS.start() - 1, M::VERSIONS.end() + 1, i16::MIN, i16::MAX] {
            let error = M::decode(&mut Reader::new(bytes::Bytes::new()), version).unwrap_err();
            assert_eq!(error.kind, DecodeErrorKind::UnsupportedVersion { version });
            let error = M::default().encode(&mut Writer::new(), version).unwrap_err();
            assert_eq!(error, EncodeError::UnsupportedVersion { message: M::NAME, version });
        }
    }
    for_each_message!(check_rejected());
}

#[test]
fn unknown_tagged_fields_are_skipped() {
    // ApiVersions request version 3: two compact strings, then one field with the unknown tag 77.
    let bytes = bytes::Bytes::from_static(b"\x02a\x02b\x01\x4d\x03xyz");
    let mut reader = Reader::new(bytes);
    let request = ApiVersionsRequest::decode(&mut reader, 3).unwrap();
    assert_eq!((request.client_software_name.as_str(), request.client_software_version.as_str()), ("a", "b"));
    assert_eq!(reader.remaining(), 0);
}

#[test]
fn fetch_without_records_is_empty_and_not_null() {
    use crate::messages::fetch::{FetchableTopicResponse, PartitionData};
    let partitions = vec![PartitionData { aborted_transactions: None, ..PartitionData::default() }];
    let responses = vec![FetchableTopicResponse { partitions, ..FetchableTopicResponse::default() }];
    let response = FetchResponse { responses, ..FetchResponse::default() };
    let old = encode_body(&response, 11);
    assert_eq!(old[old.len() - 4..], [0, 0, 0, 0], "length 0, not -1");
    // Compact length 1, which means empty, followed by the empty tag sections of the partition, topic and
    // response.
    let new = encode_body(&response, 12);
    assert_eq!(new[new.len() - 4..], [1, 0, 0, 0]);
}

#[test]
fn null_and_empty_topics_of_metadata_differ() {
    let all = MetadataRequest::default();
    let none = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    for version in 1..=13 {
        for request in [&all, &none] {
            let decoded =
                MetadataRequest::decode(&mut Reader::new(encode_body(request, version)), version).unwrap();
            assert_eq!(decoded.topics, request.topics, "version {version}");
        }
    }
    assert_eq!(
        encode_body(&all, 0),
        encode_body(&none, 0),
        "version 0 requests all topics with the empty list"
    );
}

#[test]
fn a_tagged_field_with_its_default_takes_no_bytes() {
    let bytes = encode_body(&ProduceResponse::default(), 10);
    assert_eq!(bytes[..], [1, 0, 0, 0, 0, 0]);
}

#[test]
fn list_offsets_11_has_the_layout_of_10() {
    let request = ListOffsetsRequest {
        topics: vec![list_offsets::ListOffsetsTopic {
            name: "t".into(),
            partitions: vec![Default::default()],
        }],
        ..Default::default()
    };
    assert_eq!(encode_body(&request, 11), encode_body(&request, 10));
}
