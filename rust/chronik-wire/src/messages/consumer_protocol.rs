//! The consumer protocol of classic groups: the subscription and assignment that consumers embed in the
//! opaque bytes of JoinGroup and SyncGroup. Each is prefixed with its 16-bit version.
//!
//! Version 1 adds the owned partitions, version 2 the generation and version 3 the rack.
//!
//! These structures are not requests. The coordinator decodes them only when it needs a consumer's
//! subscription or owned partitions. Other group protocols may use any encoding.

use bytes::Bytes;

use crate::codec::{DecodeError, EncodeError, Message, NEVER, Reader, Writer};

message! {
    pub struct ConsumerProtocolSubscription [0..=3, flexible NEVER..] {
        topics: Vec<String> [0..],
        /// Data for the client-side assignor, opaque to the broker.
        user_data: Option<Bytes> [0..],
        owned_partitions: Vec<TopicPartition> [1..],
        /// The generation in which `owned_partitions` were assigned, or -1.
        generation_id: i32 [2..] = -1,
        rack_id: Option<String> [3..],
    }

    pub struct TopicPartition {
        topic: String [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct ConsumerProtocolAssignment [0..=3, flexible NEVER..] {
        assigned_partitions: Vec<TopicPartition> [0..],
        /// Data from the client-side assignor, opaque to the broker.
        user_data: Option<Bytes> [0..],
    }
}

/// Decodes a version-prefixed structure. An unknown higher version is decoded as the latest known one, as in
/// Kafka, because new fields are only ever appended.
pub fn read_versioned<M: Message>(bytes: Bytes) -> Result<M, DecodeError> {
    let mut reader = Reader::new(bytes);
    let version = reader.read_i16()?.min(*M::VERSIONS.end());
    M::decode(&mut reader, version)
}

/// Encodes a structure with its version prefix.
pub fn write_versioned<M: Message>(message: &M, version: i16) -> Result<Bytes, EncodeError> {
    let mut writer = Writer::new();
    writer.put_i16(version);
    message.encode(&mut writer, version)?;
    Ok(writer.finish().concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions() -> Vec<TopicPartition> {
        vec![TopicPartition { topic: "t".into(), partitions: vec![2] }]
    }

    #[test]
    fn subscription_matches_the_client_encoding() {
        let subscription = ConsumerProtocolSubscription {
            topics: vec!["t".into()],
            owned_partitions: partitions(),
            generation_id: 7,
            rack_id: Some("r".into()),
            ..Default::default()
        };
        let bytes = [
            &[0u8, 3, 0, 0, 0, 1, 0, 1, b't', 255, 255, 255, 255][..],
            &[0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 7, 0, 1, b'r'],
        ]
        .concat();
        assert_eq!(write_versioned(&subscription, 3).unwrap(), bytes);
        assert_eq!(read_versioned::<ConsumerProtocolSubscription>(bytes.into()).unwrap(), subscription);
    }

    #[test]
    fn unknown_higher_version_is_decoded_as_the_latest() {
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: partitions(),
            user_data: Some(Bytes::from_static(b"u")),
        };
        let mut bytes = write_versioned(&assignment, 3).unwrap().to_vec();
        assert_eq!(bytes[..2], [0, 3]);
        bytes[1] = 9;
        bytes.extend([0xde, 0xad]);
        assert_eq!(read_versioned::<ConsumerProtocolAssignment>(bytes.into()).unwrap(), assignment);
    }

    #[test]
    fn malformed_bytes_are_an_error() {
        for bytes in [&b""[..], b"\0", b"\0\0", b"\xff\xff\0\0\0\0", b"\0\0\x7f\xff\xff\xff"] {
            let bytes = Bytes::copy_from_slice(bytes);
            assert!(read_versioned::<ConsumerProtocolSubscription>(bytes.clone()).is_err());
            assert!(read_versioned::<ConsumerProtocolAssignment>(bytes).is_err());
        }
    }
}
