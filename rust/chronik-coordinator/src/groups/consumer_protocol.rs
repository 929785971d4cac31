//! Encodes and decodes the embedded consumer protocol: the subscriptions and assignments that consumers
//! exchange as opaque bytes in JoinGroup and SyncGroup.

use bytes::Bytes;
use chronik_wire::codec::{Message, Reader};
use chronik_wire::messages::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, read_versioned, write_versioned,
};

/// The protocol type of consumers.
pub(crate) const PROTOCOL_TYPE: &str = "consumer";
/// The latest supported version of both the subscription and the assignment.
const LATEST_VERSION: i16 = 3;

/// Decodes a subscription; `None` if the bytes are invalid.
pub(crate) fn decode_subscription(bytes: &Bytes) -> Option<ConsumerProtocolSubscription> {
    read_versioned(bytes.clone()).ok()
}

/// Decodes only the topics of a subscription, with which every version begins. Some clients, such as Faust, announce
/// a later version than they write.
pub(crate) fn decode_topics(bytes: &Bytes) -> Option<Vec<String>> {
    let mut reader = Reader::new(bytes.clone());
    reader.read_i16().ok()?;
    Some(ConsumerProtocolSubscription::decode(&mut reader, 0).ok()?.topics)
}

/// Returns the version of an encoded subscription, clamped to the supported range.
pub(crate) fn subscription_version(bytes: &Bytes) -> i16 {
    let head = bytes.first_chunk().map_or(0, |head| i16::from_be_bytes(*head));
    head.clamp(0, LATEST_VERSION)
}

/// Decodes an assignment; `None` if the bytes are invalid. Empty bytes are an empty assignment.
pub(crate) fn decode_assignment(bytes: &Bytes) -> Option<ConsumerProtocolAssignment> {
    if bytes.is_empty() {
        return Some(ConsumerProtocolAssignment::default());
    }
    read_versioned(bytes.clone()).ok()
}

/// Encodes an assignment for a consumer that uses `version`.
pub(crate) fn encode_assignment(assignment: &ConsumerProtocolAssignment, version: i16) -> Bytes {
    write_versioned(assignment, version).expect("topic names are short and partitions are bounded")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscription_of_newer_version_decodes_and_garbage_does_not() {
        let bytes =
            Bytes::from_static(b"\0\x07\0\0\0\x01\0\x01t\xff\xff\xff\xff\0\0\0\0\0\0\0\x05\xff\xff more");
        let read = decode_subscription(&bytes).expect("a subscription");
        assert_eq!(
            (subscription_version(&bytes), read.topics, read.generation_id),
            (3, vec!["t".to_owned()], 5)
        );
        assert_eq!(decode_subscription(&Bytes::from_static(b"garbage")), None);
        assert_eq!(decode_assignment(&Bytes::new()), Some(ConsumerProtocolAssignment::default()));
    }
}
