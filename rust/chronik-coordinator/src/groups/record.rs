//! Encodes and decodes the records of `__consumer_offsets`, in Kafka's format.
//!
//! A key starts with a 16-bit record type, and a value with a 16-bit version. This module chooses the
//! versions to write. Other record types that Kafka may write to this topic, such as the partition metadata
//! of early consumer and streams groups, decode to `None`. The records of share groups and streams groups are
//! declared in those modules.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::messages::group_records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupKey, ConsumerGroupMemberKey,
    ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue, ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue, GroupMetadataKey, GroupMetadataMember, GroupMetadataValue,
    OffsetCommitKey, OffsetCommitValue,
};
use chronik_wire::types::TopicId;

use super::limits;
use super::record_codec::{decode_remaining, decode_value, encode_record};
use super::share_record::ShareGroupRecord;
use super::streams_record::{STREAMS_RECORD_TYPES, StreamsGroupRecord};
use crate::coordinator::CoordinatorRecord;

const LEGACY_OFFSET: i16 = 0;
const OFFSET: i16 = 1;
const CLASSIC_GROUP: i16 = 2;
const CONSUMER_EPOCH: i16 = 3;
const CONSUMER_MEMBER: i16 = 5;
const TARGET_EPOCH: i16 = 6;
const TARGET_MEMBER: i16 = 7;
const CURRENT_MEMBER: i16 = 8;
const PATTERN: i16 = 16;

/// The last non-flexible versions, which Kafka writes.
const CLASSIC_GROUP_VERSION: i16 = 3;
const OFFSET_VERSION: i16 = 3;
/// The flexible versions. They allow longer strings, which a record from another writer may contain.
const CLASSIC_GROUP_FLEXIBLE: i16 = 4;
const OFFSET_FLEXIBLE: i16 = 4;
/// The only version of the offset value that has an expiry time.
const OFFSET_WITH_EXPIRY: i16 = 1;

/// A decoded record. A `value` of `None` is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum GroupRecord {
    /// A committed offset.
    Offset { group: Arc<str>, topic: Arc<str>, partition: i32, value: Option<OffsetCommitValue> },
    /// A classic group.
    Classic { group: Arc<str>, value: Option<GroupMetadataValue> },
    /// The epoch of a consumer group. Its tombstone deletes the group.
    Epoch { group: Arc<str>, value: Option<ConsumerGroupMetadataValue> },
    /// A consumer group member's metadata, such as its client id and subscription.
    Member { group: Arc<str>, member: Arc<str>, value: Option<ConsumerGroupMemberMetadataValue> },
    /// The epoch of the target assignment.
    TargetEpoch { group: Arc<str>, value: Option<ConsumerGroupTargetAssignmentMetadataValue> },
    /// A member's target assignment.
    Target { group: Arc<str>, member: Arc<str>, value: Option<ConsumerGroupTargetAssignmentMemberValue> },
    /// A member's current assignment.
    Current { group: Arc<str>, member: Arc<str>, value: Option<ConsumerGroupCurrentMemberAssignmentValue> },
    /// The topics that a subscription pattern matches.
    Pattern { group: Arc<str>, pattern: Arc<str>, value: Option<ConsumerGroupRegularExpressionValue> },
    /// A record of a share group.
    Share(ShareGroupRecord),
    /// A record of a streams group.
    Streams(StreamsGroupRecord),
}

impl From<ShareGroupRecord> for GroupRecord {
    fn from(record: ShareGroupRecord) -> GroupRecord {
        GroupRecord::Share(record)
    }
}

impl From<StreamsGroupRecord> for GroupRecord {
    fn from(record: StreamsGroupRecord) -> GroupRecord {
        GroupRecord::Streams(record)
    }
}

impl GroupRecord {
    /// Returns the id of the group that the record belongs to.
    pub(crate) fn group(&self) -> &Arc<str> {
        match self {
            GroupRecord::Offset { group, .. }
            | GroupRecord::Classic { group, .. }
            | GroupRecord::Epoch { group, .. }
            | GroupRecord::Member { group, .. }
            | GroupRecord::TargetEpoch { group, .. }
            | GroupRecord::Target { group, .. }
            | GroupRecord::Current { group, .. }
            | GroupRecord::Pattern { group, .. } => group,
            GroupRecord::Share(record) => record.group(),
            GroupRecord::Streams(record) => record.group(),
        }
    }

    /// Whether a record written by [`GroupRecord::encode`] is an offset record. Checks only the record type.
    pub(crate) fn is_offset(record: &CoordinatorRecord) -> bool {
        record.key.starts_with(&OFFSET.to_be_bytes())
    }

    pub(crate) fn encode(&self) -> CoordinatorRecord {
        let text = |part: &Arc<str>| part.to_string();
        match self {
            GroupRecord::Offset { group, topic, partition, value } => {
                let key = OffsetCommitKey { group: text(group), topic: text(topic), partition: *partition };
                let version = value.as_ref().map_or(0, offset_value_version);
                encode_record(OFFSET, &key, value.as_ref(), version)
            }
            GroupRecord::Classic { group, value } => {
                let key = GroupMetadataKey { group: text(group) };
                let version = value.as_ref().map_or(0, classic_value_version);
                encode_record(CLASSIC_GROUP, &key, value.as_ref(), version)
            }
            GroupRecord::Epoch { group, value } => {
                encode_record(CONSUMER_EPOCH, &ConsumerGroupKey { group_id: text(group) }, value.as_ref(), 0)
            }
            GroupRecord::TargetEpoch { group, value } => {
                encode_record(TARGET_EPOCH, &ConsumerGroupKey { group_id: text(group) }, value.as_ref(), 0)
            }
            GroupRecord::Member { group, member, value } => {
                encode_record(CONSUMER_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            GroupRecord::Target { group, member, value } => {
                encode_record(TARGET_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            GroupRecord::Current { group, member, value } => {
                encode_record(CURRENT_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            GroupRecord::Pattern { group, pattern, value } => {
                let key = ConsumerGroupRegularExpressionKey {
                    group_id: text(group),
                    regular_expression: text(pattern),
                };
                encode_record(PATTERN, &key, value.as_ref(), 0)
            }
            GroupRecord::Share(record) => record.encode(),
            GroupRecord::Streams(record) => record.encode(),
        }
    }

    /// Whether the record fits in a batch and every replica can decode it. The decoder limits the memory that
    /// it allocates, so a record with very many small elements can fail to decode.
    pub(crate) fn can_be_stored(&self) -> bool {
        let record = self.encode();
        record.size_bytes() <= limits::RECORD_BYTES_MAX && GroupRecord::decode(&record).is_ok()
    }

    /// Decodes a record; returns `None` if its type is unknown.
    ///
    /// # Errors
    /// The key or the value does not decode.
    pub(crate) fn decode(record: &CoordinatorRecord) -> Result<Option<GroupRecord>, DecodeError> {
        let mut key = Reader::new(record.key.clone());
        let kind = key.read_i16()?;
        // These two types keep slices of their value, which would keep a whole log buffer or snapshot alive.
        let copy = record
            .value
            .as_deref()
            .filter(|_| matches!(kind, CLASSIC_GROUP | CONSUMER_MEMBER))
            .map(Bytes::copy_from_slice);
        let value = copy.as_ref().or(record.value.as_ref());
        Ok(Some(match kind {
            LEGACY_OFFSET | OFFSET => {
                let key: OffsetCommitKey = decode_remaining(key, 0)?;
                GroupRecord::Offset {
                    group: key.group.into(),
                    topic: key.topic.into(),
                    partition: key.partition,
                    value: decode_value(value, "offset commit value", 0..=4)?,
                }
            }
            CLASSIC_GROUP => {
                let key: GroupMetadataKey = decode_remaining(key, 0)?;
                GroupRecord::Classic {
                    group: key.group.into(),
                    value: decode_value(value, "group metadata value", 0..=4)?,
                }
            }
            CONSUMER_EPOCH => {
                let key: ConsumerGroupKey = decode_remaining(key, 0)?;
                GroupRecord::Epoch {
                    group: key.group_id.into(),
                    value: decode_value(value, "consumer group value", 0..=0)?,
                }
            }
            TARGET_EPOCH => {
                let key: ConsumerGroupKey = decode_remaining(key, 0)?;
                GroupRecord::TargetEpoch {
                    group: key.group_id.into(),
                    value: decode_value(value, "target assignment epoch", 0..=0)?,
                }
            }
            CONSUMER_MEMBER => {
                let (group, member) = split_member_key(decode_remaining(key, 0)?);
                GroupRecord::Member { group, member, value: decode_value(value, "member value", 0..=0)? }
            }
            TARGET_MEMBER => {
                let (group, member) = split_member_key(decode_remaining(key, 0)?);
                GroupRecord::Target { group, member, value: decode_value(value, "target assignment", 0..=0)? }
            }
            CURRENT_MEMBER => {
                let (group, member) = split_member_key(decode_remaining(key, 0)?);
                GroupRecord::Current {
                    group,
                    member,
                    value: decode_value(value, "current assignment", 0..=0)?,
                }
            }
            PATTERN => {
                let key: ConsumerGroupRegularExpressionKey = decode_remaining(key, 0)?;
                GroupRecord::Pattern {
                    group: key.group_id.into(),
                    pattern: key.regular_expression.into(),
                    value: decode_value(value, "pattern value", 0..=0)?,
                }
            }
            kind if STREAMS_RECORD_TYPES.contains(&kind) => {
                return Ok(StreamsGroupRecord::decode(kind, key, value)?.map(GroupRecord::Streams));
            }
            kind => return Ok(ShareGroupRecord::decode(kind, key, value)?.map(GroupRecord::Share)),
        }))
    }
}

/// Chooses the version for an offset value: 1 if it has an expiry time, 4 if it has a topic id or very long
/// metadata, and otherwise 3.
fn offset_value_version(value: &OffsetCommitValue) -> i16 {
    if value.expire_timestamp != -1 {
        OFFSET_WITH_EXPIRY
    } else if value.topic_id == TopicId::ZERO && fits_non_flexible(&value.metadata) {
        OFFSET_VERSION
    } else {
        OFFSET_FLEXIBLE
    }
}

/// Chooses the version for a classic group's value: the flexible one only if a string requires it.
fn classic_value_version(value: &GroupMetadataValue) -> i16 {
    let group_strings = [Some(&value.protocol_type), value.protocol.as_ref(), value.leader.as_ref()];
    let member_strings = value.members.iter().flat_map(|member| {
        let GroupMetadataMember { member_id, group_instance_id, client_id, client_host, .. } = member;
        [Some(member_id), group_instance_id.as_ref(), Some(client_id), Some(client_host)]
    });
    match group_strings.into_iter().chain(member_strings).flatten().all(|text| fits_non_flexible(text)) {
        true => CLASSIC_GROUP_VERSION,
        false => CLASSIC_GROUP_FLEXIBLE,
    }
}

/// Whether a string fits the 16-bit length prefix of non-flexible versions.
fn fits_non_flexible(text: &str) -> bool {
    i16::try_from(text.len()).is_ok()
}

fn member_key(group: &Arc<str>, member: &Arc<str>) -> ConsumerGroupMemberKey {
    ConsumerGroupMemberKey { group_id: group.to_string(), member_id: member.to_string() }
}

fn split_member_key(key: ConsumerGroupMemberKey) -> (Arc<str>, Arc<str>) {
    (key.group_id.into(), key.member_id.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset_record(value: OffsetCommitValue) -> GroupRecord {
        GroupRecord::Offset { group: "g".into(), topic: "t".into(), partition: 7, value: Some(value) }
    }

    #[test]
    fn offset_record_matches_kafka_encoding() {
        let value = OffsetCommitValue {
            offset: 5,
            leader_epoch: 2,
            metadata: "m".into(),
            commit_timestamp: 9,
            ..Default::default()
        };
        let record = offset_record(value).encode();
        assert_eq!(&record.key[..], b"\0\x01\0\x01g\0\x01t\0\0\0\x07");
        let expected = b"\0\x03\0\0\0\0\0\0\0\x05\0\0\0\x02\0\x01m\0\0\0\0\0\0\0\x09";
        assert_eq!(record.value.as_deref(), Some(&expected[..]));
    }

    #[test]
    fn offset_record_version_depends_on_expiry_and_topic_id() {
        for (expire_timestamp, topic_id, version) in
            [(-1, TopicId::ZERO, 3), (77, TopicId::ZERO, 1), (-1, TopicId(4), 4)]
        {
            let value = OffsetCommitValue { offset: 1, expire_timestamp, topic_id, ..Default::default() };
            let record = offset_record(value.clone());
            let encoded = record.encode();
            assert_eq!(encoded.value.as_ref().map(|value| value[1]), Some(version));
            assert_eq!(GroupRecord::decode(&encoded), Ok(Some(record)));
        }
    }

    #[test]
    fn strings_too_long_for_non_flexible_versions_round_trip() {
        let long = "x".repeat(40_000);
        let value = OffsetCommitValue { metadata: long.clone(), ..Default::default() };
        let member = GroupMetadataMember { client_id: long, ..Default::default() };
        let group = GroupMetadataValue { members: vec![member], ..Default::default() };
        let classic = GroupRecord::Classic { group: "g".into(), value: Some(group) };
        for record in [offset_record(value), classic] {
            assert_eq!(GroupRecord::decode(&record.encode()), Ok(Some(record)));
        }
    }

    #[test]
    fn classic_group_record_matches_kafka_encoding() {
        let value = GroupMetadataValue {
            protocol_type: "c".into(),
            generation: 1,
            protocol: None,
            leader: None,
            current_state_timestamp: 3,
            members: Vec::new(),
        };
        let record = GroupRecord::Classic { group: "g".into(), value: Some(value) };
        let encoded = record.encode();
        assert_eq!(&encoded.key[..], b"\0\x02\0\x01g");
        let expected = b"\0\x03\0\x01c\0\0\0\x01\xff\xff\xff\xff\0\0\0\0\0\0\0\x03\0\0\0\0";
        assert_eq!(encoded.value.as_deref(), Some(&expected[..]));
        assert_eq!(GroupRecord::decode(&encoded), Ok(Some(record)));
    }

    #[test]
    fn unknown_record_types_decode_to_none_and_corrupt_records_fail() {
        let record = |key: &[u8], value: Option<&[u8]>| CoordinatorRecord {
            key: Bytes::copy_from_slice(key),
            value: value.map(Bytes::copy_from_slice),
        };
        for kind in [4_u8, 9, 18, 200] {
            assert_eq!(GroupRecord::decode(&record(&[0, kind, 1, 2], Some(b"?"))), Ok(None));
        }
        for corrupt in [
            record(b"", None),
            record(b"\0\x01\0\x05g", None),
            record(b"\0\x02\0\x01g", Some(b"\0\x09")),
            record(b"\0\x02\0\x01g", Some(b"\0\x03\0")),
            record(b"\0\x02\0\x01g!", None),
        ] {
            assert!(GroupRecord::decode(&corrupt).is_err(), "{corrupt:?}");
        }
    }
}
