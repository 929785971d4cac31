//! The newtypes for offsets, epochs and ids that all crates share, so that the compiler prevents mixing them
//! up.

use std::fmt;

macro_rules! number {
    ($(#[$meta:meta])* $name:ident($inner:ty)) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $inner);

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

number!(
    /// The position of a record in a partition's log. It counts records from 0, unlike a Raft index, which
    /// counts entries.
    Offset(i64)
);
number!(
    /// Kafka's leader epoch, a 32-bit value. In chronik it is the Raft term of the last applied entry.
    LeaderEpoch(i32)
);
number!(
    /// A broker's id. Never negative.
    NodeId(i32)
);
number!(
    /// The index of a partition within its topic.
    PartitionIndex(i32)
);

impl Offset {
    /// The offset that an error response carries.
    pub const UNKNOWN: Offset = Offset(-1);
    /// The first offset of every log.
    pub const ZERO: Offset = Offset(0);
}

impl LeaderEpoch {
    /// The value that a sender uses if it does not know the epoch.
    pub const NONE: LeaderEpoch = LeaderEpoch(-1);
}

/// A topic's UUID. A topic that is deleted and recreated gets a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TopicId(pub u128);

impl TopicId {
    /// The zero UUID, which in Kafka means that there is no topic id.
    pub const ZERO: TopicId = TopicId(0);
    /// The id of the metadata topic `__meta`, the same in every cluster.
    pub const META: TopicId = TopicId(1);
    /// The id of the Schema Registry's topic, the same in every cluster. It distinguishes that topic from one that an
    /// application named `__schemas` before release 0.3.
    pub const SCHEMAS: TopicId = TopicId(u128::from_be_bytes(*b"chronik__schemas"));

    /// Formats the id as Kafka does: 22 characters of URL-safe base64.
    pub fn to_base64(self) -> String {
        // 22 digits of 6 bits hold four bits more than the id has. The last digit is padded with zeros.
        let digits = (0..BASE64_ID_CHARS).map(|position| match 128 - 6 * (position as i32 + 1) {
            shift @ 0.. => (self.0 >> shift) & 63,
            shift => (self.0 << -shift) & 63,
        });
        digits.map(|digit| char::from(BASE64_DIGITS[digit as usize])).collect()
    }

    /// Parses Kafka's base64 form of an id. Returns `None` for any other text.
    pub fn from_base64(text: &str) -> Option<TopicId> {
        if text.len() != BASE64_ID_CHARS {
            return None;
        }
        let digits = text.bytes().map(|byte| BASE64_DIGITS.iter().position(|digit| *digit == byte));
        let digits: Vec<u128> =
            digits.map(|digit| digit.map(|digit| digit as u128)).collect::<Option<_>>()?;
        let (last, others) = digits.split_last()?;
        let id = others.iter().fold(0_u128, |id, digit| id << 6 | digit) << 2 | last >> 4;
        (last & 15 == 0).then_some(TopicId(id))
    }
}

/// The length of an id in base64, without padding.
const BASE64_ID_CHARS: usize = 22;
const BASE64_DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

impl fmt::Debug for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TopicId({self})")
    }
}

impl fmt::Display for TopicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The random id of a node's disk (Kafka's `directory.id`), generated when the node first starts on it. A
/// wiped disk gets a new id, even if the node id stays the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryId(pub u128);

impl fmt::Debug for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DirectoryId({self})")
    }
}

impl fmt::Display for DirectoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Identifies a partition and its Raft group. Keys are never reused, because topic ids are not.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey {
    pub topic: TopicId,
    pub partition: PartitionIndex,
}

impl PartitionKey {
    /// The only partition of the metadata topic.
    pub const META: PartitionKey = PartitionKey { topic: TopicId::META, partition: PartitionIndex(0) };
    /// The only partition of the Schema Registry's topic.
    pub const SCHEMAS: PartitionKey = PartitionKey { topic: TopicId::SCHEMAS, partition: PartitionIndex(0) };

    pub const fn new(topic: TopicId, partition: PartitionIndex) -> Self {
        PartitionKey { topic, partition }
    }
}

impl fmt::Debug for PartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_id_base64_matches_kafka() {
        // Java: new Uuid(0, 5), Uuid.METADATA_TOPIC_ID, new Uuid(-1, -1), new Uuid(0x0123456789abcdefL,
        // 0xfedcba9876543210L).
        for (id, text) in [
            (5, "AAAAAAAAAAAAAAAAAAAABQ"),
            (1, "AAAAAAAAAAAAAAAAAAAAAQ"),
            (u128::MAX, "_____________________w"),
            (0x0123_4567_89ab_cdef_fedc_ba98_7654_3210, "ASNFZ4mrze_-3LqYdlQyEA"),
        ] {
            assert_eq!(TopicId(id).to_base64(), text);
            assert_eq!(TopicId::from_base64(text), Some(TopicId(id)));
        }
        for invalid in [
            "",
            "AAAAAAAAAAAAAAAAAAAAA",
            "AAAAAAAAAAAAAAAAAAAABR",
            "AAAAAAAAAAAAAAAAAAAA+Q",
            "größeAAAAAAAAAAAAAAA",
        ] {
            assert_eq!(TopicId::from_base64(invalid), None, "{invalid}");
        }
    }
}
