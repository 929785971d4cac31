//! Every request and response body behind one face, so that a byte of the input can choose among them.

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

/// One message.
pub(crate) struct MessageType {
    /// Its name.
    pub(crate) name: &'static str,
    /// Its versions.
    pub(crate) versions: RangeInclusive<i16>,
    /// Decodes a body and encodes it again; `None` if it does not decode, or not to its end.
    pub(crate) canonicalize: fn(Bytes, i16) -> Option<Bytes>,
    /// The bytes of a value made from these bytes.
    pub(crate) sample: fn(Vec<u8>, i16) -> Bytes,
    /// What the `kafka-protocol` crate, generated from Kafka's own schema, reads and writes again; `None` if it has no
    /// such version. Only for valid bytes: it believes lengths.
    pub(crate) reference_round_trip: fn(&Bytes, i16) -> Option<Bytes>,
}

impl MessageType {
    /// The message and version that the next two bytes choose.
    pub(crate) fn choose(input: &mut Input<'_>) -> (&'static MessageType, i16) {
        let message_types = all();
        let selected = &message_types[input.below(message_types.len())];
        let count = usize::from(selected.versions.end().abs_diff(*selected.versions.start())) + 1;
        let version = selected.versions.clone().nth(input.below(count));
        (selected, version.expect("the number is below the count of versions"))
    }

    /// The two bytes by which [`MessageType::choose`] comes to this message and version.
    pub(crate) fn selector_bytes(index: usize, version: i16) -> [u8; 2] {
        let first = all().get(index).map_or(0, |body| *body.versions.start());
        [index as u8, version.abs_diff(first) as u8]
    }
}

/// All messages, requests and responses in turn.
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

/// Their crate does not know streams groups yet.
fn no_reference(_: &Bytes, _: i16) -> Option<Bytes> {
    None
}

/// The bytes of a body in one piece.
pub(crate) fn encode_body<M: Message>(message: &M, version: i16) -> Bytes {
    let mut writer = Writer::new();
    message
        .encode(&mut writer, version)
        .unwrap_or_else(|error| panic!("{} version {version} does not encode: {error}", M::NAME));
    Bytes::from(writer.finish().concat())
}
