//! Encodes and decodes the share group records of `__consumer_offsets`, in Kafka's layout (record types 10 to
//! 15).

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::messages::group_records::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupKey, ShareGroupMemberKey,
    ShareGroupMemberMetadataValue, ShareGroupMetadataValue, ShareGroupStatePartitionMetadataValue,
    ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataValue,
};

use crate::coordinator::CoordinatorRecord;
use crate::groups::record_codec::{decode_remaining, decode_value, encode_record};

const MEMBER: i16 = 10;
const EPOCH: i16 = 11;
const TARGET_EPOCH: i16 = 12;
const TARGET_MEMBER: i16 = 13;
const CURRENT_MEMBER: i16 = 14;
const SHARE_PARTITIONS: i16 = 15;

/// A share group record: the key fields and the new value. A value of `None` is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ShareGroupRecord {
    /// The group epoch and the hash of the subscribed topics. Its tombstone deletes the group.
    Epoch { group: Arc<str>, value: Option<ShareGroupMetadataValue> },
    /// A member's metadata and subscription.
    Member { group: Arc<str>, member: Arc<str>, value: Option<ShareGroupMemberMetadataValue> },
    /// The epoch of the target assignment.
    TargetEpoch { group: Arc<str>, value: Option<ShareGroupTargetAssignmentMetadataValue> },
    /// A member's target assignment.
    Target { group: Arc<str>, member: Arc<str>, value: Option<ShareGroupTargetAssignmentMemberValue> },
    /// A member's current assignment.
    Current { group: Arc<str>, member: Arc<str>, value: Option<ShareGroupCurrentMemberAssignmentValue> },
    /// The partitions whose share state is initialized, being initialized or being deleted.
    Partitions { group: Arc<str>, value: Option<ShareGroupStatePartitionMetadataValue> },
}

impl ShareGroupRecord {
    /// Returns the group ID.
    pub(crate) fn group(&self) -> &Arc<str> {
        match self {
            ShareGroupRecord::Epoch { group, .. }
            | ShareGroupRecord::Member { group, .. }
            | ShareGroupRecord::TargetEpoch { group, .. }
            | ShareGroupRecord::Target { group, .. }
            | ShareGroupRecord::Current { group, .. }
            | ShareGroupRecord::Partitions { group, .. } => group,
        }
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        match self {
            ShareGroupRecord::Epoch { value, .. } => value.is_none(),
            ShareGroupRecord::Member { value, .. } => value.is_none(),
            ShareGroupRecord::TargetEpoch { value, .. } => value.is_none(),
            ShareGroupRecord::Target { value, .. } => value.is_none(),
            ShareGroupRecord::Current { value, .. } => value.is_none(),
            ShareGroupRecord::Partitions { value, .. } => value.is_none(),
        }
    }

    /// Encodes the key and value for the log.
    pub(crate) fn encode(&self) -> CoordinatorRecord {
        let group_key = |group: &Arc<str>| ShareGroupKey { group_id: group.to_string() };
        let member_key = |group: &Arc<str>, member: &Arc<str>| ShareGroupMemberKey {
            group_id: group.to_string(),
            member_id: member.to_string(),
        };
        match self {
            ShareGroupRecord::Epoch { group, value } => {
                encode_record(EPOCH, &group_key(group), value.as_ref(), 0)
            }
            ShareGroupRecord::TargetEpoch { group, value } => {
                encode_record(TARGET_EPOCH, &group_key(group), value.as_ref(), 0)
            }
            ShareGroupRecord::Partitions { group, value } => {
                encode_record(SHARE_PARTITIONS, &group_key(group), value.as_ref(), 0)
            }
            ShareGroupRecord::Member { group, member, value } => {
                encode_record(MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            ShareGroupRecord::Target { group, member, value } => {
                encode_record(TARGET_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
            ShareGroupRecord::Current { group, member, value } => {
                encode_record(CURRENT_MEMBER, &member_key(group, member), value.as_ref(), 0)
            }
        }
    }

    /// Decodes a record of type `kind`; `key` is positioned after the type. Returns `None` if the type does
    /// not belong to share groups.
    ///
    /// # Errors
    /// The key or the value cannot be decoded.
    pub(crate) fn decode(
        kind: i16,
        key: Reader,
        value: Option<&Bytes>,
    ) -> Result<Option<ShareGroupRecord>, DecodeError> {
        let decode_group_key = |key| -> Result<Arc<str>, DecodeError> {
            let ShareGroupKey { group_id } = decode_remaining(key, 0)?;
            Ok(group_id.into())
        };
        let decode_member_key = |key| -> Result<(Arc<str>, Arc<str>), DecodeError> {
            let ShareGroupMemberKey { group_id, member_id } = decode_remaining(key, 0)?;
            Ok((group_id.into(), member_id.into()))
        };
        Ok(Some(match kind {
            EPOCH => ShareGroupRecord::Epoch {
                group: decode_group_key(key)?,
                value: decode_value(value, "share group value", 0..=0)?,
            },
            TARGET_EPOCH => ShareGroupRecord::TargetEpoch {
                group: decode_group_key(key)?,
                value: decode_value(value, "share group target assignment epoch", 0..=0)?,
            },
            SHARE_PARTITIONS => ShareGroupRecord::Partitions {
                group: decode_group_key(key)?,
                value: decode_value(value, "partitions of a share group", 0..=0)?,
            },
            MEMBER => {
                let (group, member) = decode_member_key(key)?;
                let value = decode_value(value, "share group member value", 0..=0)?;
                ShareGroupRecord::Member { group, member, value }
            }
            TARGET_MEMBER => {
                let (group, member) = decode_member_key(key)?;
                let value = decode_value(value, "share group target assignment", 0..=0)?;
                ShareGroupRecord::Target { group, member, value }
            }
            CURRENT_MEMBER => {
                let (group, member) = decode_member_key(key)?;
                let value = decode_value(value, "share group current assignment", 0..=0)?;
                ShareGroupRecord::Current { group, member, value }
            }
            _ => return Ok(None),
        }))
    }
}
