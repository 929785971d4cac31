//! A type-erased table of all Kafka request and response messages, so that an input byte can select one.

use std::ops::RangeInclusive;
use std::sync::OnceLock;

use bytes::{Bytes, BytesMut};
use chronik_wire::codec::{Layout, Message, Reader, Writer};
use chronik_wire::for_each_api;
use chronik_wire::messages::*;
use chronik_wire::testing::sample::{Sample, SampleSource};
use kafka_protocol::messages as theirs;
use kafka_protocol::protocol::{Decodable, Encodable, Message as TheirMessage};

use crate::input::Input;

/// The operations on one message type.
pub(crate) struct MessageType {
    pub(crate) name: &'static str,
    pub(crate) versions: RangeInclusive<i16>,
    /// Decodes a body and encodes it again. Returns `None` if decoding fails or leaves trailing bytes.
    pub(crate) canonicalize: fn(Bytes, i16) -> Option<Bytes>,
    /// Generates a message from arbitrary bytes and returns its encoding.
    pub(crate) sample: fn(Vec<u8>, i16) -> Bytes,
    /// Decodes a body and encodes it again with the reference implementation, the `kafka-protocol` crate,
    /// which is generated from Kafka's schemas. Returns `None` if that crate lacks the message or the
    /// version. The bytes must be valid, because the crate trusts length fields.
    pub(crate) reference_round_trip: fn(&Bytes, i16) -> Option<Bytes>,
}

impl MessageType {
    /// Reads two bytes that select a message type and one of its versions.
    pub(crate) fn choose(input: &mut Input<'_>) -> (&'static MessageType, i16) {
        let message_types = all();
        let selected = &message_types[input.below(message_types.len())];
        let count = usize::from(selected.versions.end().abs_diff(*selected.versions.start())) + 1;
        let version = selected.versions.clone().nth(input.below(count));
        (selected, version.expect("the number is below the count of versions"))
    }

    /// Returns the two bytes for which [`MessageType::choose`] selects the message type at `index` and this
    /// version.
    pub(crate) fn selector_bytes(index: usize, version: i16) -> [u8; 2] {
        let first = all().get(index).map_or(0, |body| *body.versions.start());
        [index as u8, version.abs_diff(first) as u8]
    }
}

/// Returns all message types. Each request is followed by its response.
pub(crate) fn all() -> &'static [MessageType] {
    static MESSAGE_TYPES: OnceLock<Vec<MessageType>> = OnceLock::new();
    MESSAGE_TYPES.get_or_init(|| {
        let mut message_types = Vec::new();
        macro_rules! both {
            (StreamsGroupHeartbeatRequest, $response:ident) => {
                message_types.push(message_type::<StreamsGroupHeartbeatRequest>(no_reference));
                message_types.push(message_type::<$response>(no_reference));
            };
            (StreamsGroupDescribeRequest, $response:ident) => {
                message_types.push(message_type::<StreamsGroupDescribeRequest>(no_reference));
                message_types.push(message_type::<$response>(no_reference));
            };
            ($request:ident, $response:ident) => {
                message_types.push(message_type::<$request>(round_trip_with::<theirs::$request>));
                message_types.push(message_type::<$response>(round_trip_with::<theirs::$response>));
            };
        }
        for_each_api!(both);
        message_types
    })
}

fn message_type<Ours: Message + Sample>(
    reference_round_trip: fn(&Bytes, i16) -> Option<Bytes>,
) -> MessageType {
    MessageType {
        name: Ours::NAME,
        versions: Ours::VERSIONS,
        canonicalize: |bytes, version| {
            let mut reader = Reader::new(bytes);
            let message = Ours::decode(&mut reader, version).ok()?;
            reader.finish().ok()?;
            Some(encode_body(&message, version))
        },
        sample: |bytes, version| {
            let message =
                Ours::sample(&mut SampleSource::new(bytes), Layout::new(version, Ours::FLEXIBLE_FROM));
            encode_body(&message, version)
        },
        reference_round_trip,
    }
}

fn round_trip_with<Theirs: TheirMessage + Encodable + Decodable>(
    bytes: &Bytes,
    version: i16,
) -> Option<Bytes> {
    if version < Theirs::VERSIONS.min || version > Theirs::VERSIONS.max {
        return None;
    }
    let name = std::any::type_name::<Theirs>();
    let mut rest = bytes.clone();
    let message = Theirs::decode(&mut rest, version)
        .unwrap_or_else(|error| panic!("{name} version {version}: {error:#}"));
    assert!(rest.is_empty(), "{name} version {version}: {} bytes left", rest.len());
    let mut encoded_again = BytesMut::new();
    message
        .encode(&mut encoded_again, version)
        .unwrap_or_else(|error| panic!("{name} version {version}: {error:#}"));
    Some(encoded_again.freeze())
}

/// The round trip for messages that `kafka-protocol` does not support, which are those of streams groups.
fn no_reference(_: &Bytes, _: i16) -> Option<Bytes> {
    None
}

/// Encodes a message body into one contiguous buffer.
pub(crate) fn encode_body<M: Message>(message: &M, version: i16) -> Bytes {
    let mut writer = Writer::new();
    message
        .encode(&mut writer, version)
        .unwrap_or_else(|error| panic!("{} version {version} does not encode: {error}", M::NAME));
    Bytes::from(writer.finish().concat())
}
