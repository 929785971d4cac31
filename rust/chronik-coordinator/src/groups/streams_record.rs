//! Encodes and decodes the streams group records of `__consumer_offsets`, in Kafka's layout (record types 17
//! and 19 to 23).

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::messages::streams_common::Topology;
use chronik_wire::messages::streams_group_records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupKey, StreamsGroupMemberKey,
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataValue,
};

use crate::coordinator::CoordinatorRecord;
use crate::groups::record_codec::{decode_remaining, decode_value, encode_record};

/// The range that contains the record types of streams groups.
pub(crate) const STREAMS_RECORD_TYPES: RangeInclusive<i16> = EPOCH..=TOPOLOGY;
const EPOCH: i16 = 17;
const MEMBER: i16 = 19;
const TARGET_EPOCH: i16 = 20;
const TARGET_MEMBER: i16 = 21;
const CURRENT_MEMBER: i16 = 22;
const TOPOLOGY: i16 = 23;

/// A streams group record: the key fields and the new value. A value of `None` is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum StreamsGroupRecord {
    /// The group epoch and the inputs that the assignment depends on. Its tombstone deletes the group.
    Epoch { group: Arc<str>, value: Option<StreamsGroupMetadataValue> },
    /// A member's metadata.
    Member { group: Arc<str>, member: Arc<str>, value: Option<StreamsGroupMemberMetadataValue> },
    /// The epoch of the target assignment.
    TargetEpoch { group: Arc<str>, value: Option<StreamsGroupTargetAssignmentMetadataValue> },
    /// A member's target assignment.
    Target { group: Arc<str>, member: Arc<str>, value: Option<StreamsGroupTargetAssignmentMemberValue> },
    /// A member's current assignment.
    Current { group: Arc<str>, member: Arc<str>, value: Option<StreamsGroupCurrentMemberAssignmentValue> },
    /// The application's topology.
    Topology { group: Arc<str>, value: Option<Topology> },
}

impl StreamsGroupRecord {
    /// Returns the group ID.
    pub(crate) fn group(&self) -> &Arc<str> {
        match self {
            StreamsGroupRecord::Epoch { group, .. }
            | StreamsGroupRecord::Member { group, .. }
            | StreamsGroupRecord::TargetEpoch { group, .. }
            | StreamsGroupRecord::Target { group, .. }
            | StreamsGroupRecord::Current { group, .. }
            | StreamsGroupRecord::Topology { group, .. } => group,
        }
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        match self {
            StreamsGroupRecord::Epoch { value, .. } => value.is_none(),
            StreamsGroupRecord::Member { value, .. } => value.is_none(),
            StreamsGroupRecord::TargetEpoch { value, .. } => value.is_none(),
            StreamsGroupRecord::Target { value, .. } => value.is_none(),
            StreamsGroupRecord::Current { value, .. } => value.is_none(),
            StreamsGroupRecord::Topology { value, .. } => value.is_none(),
        }
    }

    /// Encodes the key and value for the log.
    pub(crate) fn encode(&self) -> CoordinatorRecord {
        let group_key = |group: &Arc<str>| StreamsGroupKey { group_id: group.to_string() };
        let member_key = |group: &Arc<str>, member: &Arc<str>| StreamsGroupMemberKey {
            group_id: group.to_string(),
            member_id: member.to_string(),
        };
        match self {
            StreamsGroupRecord::Epoch { group, value } => {
                encode_record(EPOCH, &group_key(group), value.as_ref(), 0)
            }
            StreamsGroupRecord::TargetEpoch { group, value } => {
                encode_record(TARGET_EPOCH, &group_key(group), value.as_ref(), 0)
            }
            StreamsGroupRecord::Topology { group, value } => {
                encode_record(TOPOLOGY, &group_key(group), value.as_ref(), 0)
            }
            StreamsGroupRecord::Member { group, member, value } => {
                encode_record(MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            StreamsGroupRecord::Target { group, member, value } => {
                encode_record(TARGET_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            StreamsGroupRecord::Current { group, member, value } => {
                encode_record(CURRENT_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
        }
    }

    /// Decodes a record of type `kind`; `key` is positioned after the type. Returns `None` if the type does
    /// not belong to streams groups.
    ///
    /// # Errors
    /// The key or the value cannot be decoded.
    pub(crate) fn decode(
        kind: i16,
        key: Reader,
        value: Option<&Bytes>,
    ) -> Result<Option<StreamsGroupRecord>, DecodeError> {
        let decode_group_key = |key| -> Result<Arc<str>, DecodeError> {
            let StreamsGroupKey { group_id } = decode_remaining(key, 0)?;
            Ok(group_id.into())
        };
        let decode_member_key = |key| -> Result<(Arc<str>, Arc<str>), DecodeError> {
            let StreamsGroupMemberKey { group_id, member_id } = decode_remaining(key, 0)?;
            Ok((group_id.into(), member_id.into()))
        };
        Ok(Some(match kind {
            EPOCH => StreamsGroupRecord::Epoch {
                group: decode_group_key(key)?,
                value: decode_value(value, "streams group value", 0..=0)?,
            },
            TARGET_EPOCH => StreamsGroupRecord::TargetEpoch {
                group: decode_group_key(key)?,
                value: decode_value(value, "streams group target assignment epoch", 0..=0)?,
            },
            TOPOLOGY => StreamsGroupRecord::Topology {
                group: decode_group_key(key)?,
                value: decode_value(value, "streams group topology", 0..=0)?,
            },
            MEMBER => {
                let (group, member) = decode_member_key(key)?;
                let value = decode_value(value, "streams group member value", 0..=0)?;
                StreamsGroupRecord::Member { group, member, value }
            }
            TARGET_MEMBER => {
                let (group, member) = decode_member_key(key)?;
                let value = decode_value(value, "streams group target assignment", 0..=0)?;
                StreamsGroupRecord::Target { group, member, value }
            }
            CURRENT_MEMBER => {
                let (group, member) = decode_member_key(key)?;
                let value = decode_value(value, "streams group current assignment", 0..=0)?;
                StreamsGroupRecord::Current { group, member, value }
            }
            _ => return Ok(None),
        }))
    }
}
