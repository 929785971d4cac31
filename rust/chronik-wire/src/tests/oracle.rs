//! Differential tests with the `kafka-protocol` crate as the oracle. That crate is generated from Kafka's own
//! schema.
//!
//! The oracle must decode our bytes and encode them back identically. The `Debug` output of both sides must
//! also agree in field names and values, because otherwise two fields of the same type could be swapped
//! unnoticed. The oracle gets only valid input, because its decoder aborts on huge lengths.

use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Decodable, Encodable};
use proptest::prelude::*;

use super::{config_with_cases, encode_body, sample_sources};
use crate::codec::{Layout, Message, Reader};
use crate::for_each_api;
use crate::messages::*;
use crate::testing::sample::{Sample, SampleSource};

/// `make_valid` corrects the fields of a sample that cannot have an arbitrary value.
fn check<Ours, Theirs>(source: &SampleSource, make_valid: fn(&mut Ours))
where
    Ours: Message + Sample,
    Theirs: Encodable + Decodable + std::fmt::Debug,
{
    for version in Ours::VERSIONS {
        let mut ours = Ours::sample(&mut source.clone(), Layout::new(version, Ours::FLEXIBLE_FROM));
        make_valid(&mut ours);
        let bytes = encode_body(&ours, version);
        let mut rest = bytes.clone();
        let theirs = Theirs::decode(&mut rest, version)
            .unwrap_or_else(|error| panic!("{} version {version}: {error:#}", Ours::NAME));
        assert!(rest.is_empty(), "{} version {version}: {} bytes left", Ours::NAME, rest.len());
        let mut reencoded = bytes::BytesMut::new();
        theirs.encode(&mut reencoded, version).unwrap();
        assert_eq!(reencoded, bytes, "{} version {version}", Ours::NAME);
        let tokens_of = |debug: String| comparable_tokens(Ours::NAME, &debug);
        assert_eq!(tokens_of(format!("{ours:?}")), tokens_of(format!("{theirs:?}")), "version {version}");
        let decoded = Ours::decode(&mut Reader::new(reencoded.freeze()), version).unwrap();
        assert_eq!(decoded, ours, "version {version}");
    }
}

/// The fields that only one side has, as pairs of message name prefix and field name. They are the oracle's
/// container for unknown tags, fields of versions that one side does not support, and chronik's extension
/// tags.
const IGNORED_FIELDS: [(&str, &str); 17] = [
    ("", "unknown_tagged_fields"),
    ("InitProducerId", "enable_2_pc"),
    ("InitProducerId", "keep_prepared_txn"),
    ("InitProducerId", "ongoing_txn_producer_id"),
    ("InitProducerId", "ongoing_txn_producer_epoch"),
    ("DescribeCluster", "health_check"),
    ("DescribeCluster", "readmitted_node"),
    ("ElectLeaders", "allow_empty"),
    ("ElectLeaders", "apply_repair"),
    ("ElectLeaders", "accept_loss"),
    ("ElectLeaders", "readmitted_node"),
    ("DescribeLogDirs", "include_diagnosis"),
    ("DescribeLogDirs", "include_progress"),
    ("DescribeLogDirs", "high_watermark"),
    ("DescribeLogDirs", "log_start_offset"),
    ("ShareFetchRequest", "partition_max_bytes"),
    // chronik has only the marker of a null description, which the oracle does not print.
    ("StreamsGroupDescribeResponse", "topology_description"),
];

/// Extracts the field names and scalar values from `Debug` output, in order, without the wrapper types that
/// differ between the two sides. Null and empty values are omitted: the byte comparison covers them, and the
/// two sides disagree on some defaults of fields that a version lacks.
fn comparable_tokens(message: &str, debug: &str) -> Vec<String> {
    let is_ignored =
        |name| IGNORED_FIELDS.iter().any(|(prefix, field)| message.starts_with(prefix) && *field == name);
    let mut tokens = Vec::new();
    let mut skipping = false;
    // Cut off the chronik extensions that are the last fields of their messages.
    let debug = debug.split(", progress: [").next().unwrap_or_default();
    let debug = debug.split(", repairs: [").next().unwrap_or_default();
    let debug = debug.split(", checked_by: ").next().unwrap_or_default();
    for word in
        without_byte_strings(&normalize_extension_tags(debug)).split([' ', ',', '(', ')', '[', ']', '{', '}'])
    {
        let name = word.strip_suffix(':');
        if let Some(name) = name {
            skipping = is_ignored(name) || name == "records";
            if !is_ignored(name) {
                tokens.push(
                    match name {
                        // `match` is a Rust keyword, so each side renamed that field differently.
                        "_match" => "match_name",
                        "generation_id_or_member_epoch" => "generation_id",
                        name => name,
                    }
                    .to_owned(),
                );
            }
        } else if !skipping && is_scalar(word) {
            tokens.push(if word.len() == 36 { word.replace('-', "") } else { word.to_owned() });
        }
    }
    tokens
}

/// Rewrites chronik's extension tags, which the oracle prints as `tag: bytes`, into plain byte strings, so
/// that `without_byte_strings` removes them.
fn normalize_extension_tags(debug: &str) -> String {
    (10_000..=10_003).fold(debug.to_owned(), |debug, tag| debug.replace(&format!("{tag}: b\""), "(b\""))
}

/// Removes `b"..."` literals. The two sides print byte fields differently, and the byte comparison covers
/// them.
fn without_byte_strings(debug: &str) -> String {
    let mut kept = String::new();
    let mut rest = debug;
    while let Some((before, bytes)) = rest.split_once("(b\"") {
        kept.push_str(before);
        let mut escaped = false;
        let end = bytes.find(|c| {
            let ends = c == '"' && !escaped;
            escaped = c == '\\' && !escaped;
            ends
        });
        rest = end.map_or("", |end| &bytes[end + 1..]);
    }
    kept + rest
}

fn is_scalar(word: &str) -> bool {
    let is_number = |word: &str| word.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    match word {
        "" | "\"\"" => false,
        "true" | "false" => true,
        word => word.starts_with('"') || is_number(word),
    }
}

proptest! {
    #![proptest_config(config_with_cases(200))]

    #[test]
    fn every_message_matches_the_kafka_protocol_crate(source in sample_sources()) {
        macro_rules! each {
            (StreamsGroupDescribeRequest, $response:ident) => {
                check::<StreamsGroupDescribeRequest, theirs::StreamsGroupDescribeRequest>(&source, |_| ());
                check::<$response, theirs::$response>(&source, |response| {
                    response.groups.iter_mut().for_each(|group| group.topology_description = -1);
                });
            };
            ($request:ident, $response:ident) => {
                check::<$request, theirs::$request>(&source, |_| ());
                check::<$response, theirs::$response>(&source, |_| ());
            };
        }
        for_each_api!(each);
    }
}

#[test]
fn comparison_detects_swapped_fields_and_changed_values() {
    let (a, b) = ("P { leader_id: BrokerId(5), rack: None }", "P { rack: None, leader_id: 5 }");
    assert_ne!(comparable_tokens("P", a), comparable_tokens("P", b));
    assert_eq!(
        comparable_tokens("P", a),
        comparable_tokens("P", "P { leader_id: 5, rack: None, unknown_tagged_fields: {} }")
    );
    assert_ne!(comparable_tokens("P", a), comparable_tokens("P", "P { leader_id: 6, rack: None }"));
}
