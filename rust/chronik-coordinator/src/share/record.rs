//! Encodes and decodes the records of `__share_group_state`, in Kafka's layout.
//!
//! A key begins with a 16-bit record type and a value with a 16-bit version. A snapshot record holds the full
//! state of a share-partition, and an update record a change to it. Deleting a state writes a tombstone for
//! both types.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, Message, Reader, Writer};
use chronik_wire::messages::read_share_group_state::StateBatch as WireBatch;
use chronik_wire::messages::share_state_records::{ShareSnapshotValue, ShareStateKey, ShareUpdateValue};
use chronik_wire::types::{LeaderEpoch, Offset, PartitionIndex};

use super::delivery::{DeliveryState, StateBatch};
use super::persisted::{ShareState, ShareUpdate};
use super::request::ShareKey;
use crate::coordinator::CoordinatorRecord;

const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 1;
const VERSION: i16 = 0;

/// A decoded record of `__share_group_state`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ShareRecord {
    /// The full state; `None` deletes it.
    Snapshot(ShareKey, Option<ShareState>),
    /// An incremental change. `None` does not affect the state; it only lets compaction remove the last
    /// update.
    Update(ShareKey, Option<ShareUpdate>),
}

impl ShareRecord {
    pub(crate) fn encode(&self) -> CoordinatorRecord {
        match self {
            ShareRecord::Snapshot(key, state) => CoordinatorRecord {
                key: encode_key(SNAPSHOT, key),
                value: state.as_ref().map(|state| encode_with_prefix(VERSION, &snapshot_value(state))),
            },
            ShareRecord::Update(key, update) => CoordinatorRecord {
                key: encode_key(UPDATE, key),
                value: update.as_ref().map(|update| encode_with_prefix(VERSION, &update_value(update))),
            },
        }
    }

    /// Decodes a record.
    ///
    /// # Errors
    /// The record has an unknown type or version, or is malformed.
    pub(crate) fn decode(record: &CoordinatorRecord) -> Result<ShareRecord, DecodeError> {
        let mut reader = Reader::new(record.key.clone());
        let kind = reader.read_i16()?;
        if ![SNAPSHOT, UPDATE].contains(&kind) {
            return Err(DecodeError::unknown("share state record", kind as u16));
        }
        let key = ShareStateKey::decode(&mut reader, VERSION)?;
        reader.finish()?;
        let key = ShareKey {
            group: Arc::from(key.group_id),
            topic: key.topic_id,
            partition: PartitionIndex(key.partition),
        };
        Ok(match (kind, &record.value) {
            (SNAPSHOT, None) => ShareRecord::Snapshot(key, None),
            (SNAPSHOT, Some(value)) => ShareRecord::Snapshot(key, Some(read_snapshot(value)?)),
            (_, None) => ShareRecord::Update(key, None),
            (_, Some(value)) => ShareRecord::Update(key, Some(read_update(value)?)),
        })
    }
}

fn snapshot_value(state: &ShareState) -> ShareSnapshotValue {
    ShareSnapshotValue {
        snapshot_epoch: state.snapshot_epoch,
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch.0,
        start_offset: state.start.0,
        delivery_complete_count: state.complete_record_count(),
        create_timestamp: state.created_ms,
        write_timestamp: state.written_ms,
        state_batches: to_wire_batches(&state.batches),
    }
}

fn update_value(update: &ShareUpdate) -> ShareUpdateValue {
    ShareUpdateValue {
        snapshot_epoch: update.snapshot_epoch,
        leader_epoch: update.leader_epoch.0,
        start_offset: update.start.0,
        delivery_complete_count: update.complete_count,
        state_batches: to_wire_batches(&update.batches),
    }
}

fn read_snapshot(value: &Bytes) -> Result<ShareState, DecodeError> {
    let value: ShareSnapshotValue = decode_value(value)?;
    Ok(ShareState {
        snapshot_epoch: value.snapshot_epoch,
        state_epoch: value.state_epoch,
        leader_epoch: LeaderEpoch(value.leader_epoch),
        start: Offset(value.start_offset),
        created_ms: value.create_timestamp,
        written_ms: value.write_timestamp,
        updates: 0,
        batches: from_wire_batches(&value.state_batches)?,
    })
}

fn read_update(value: &Bytes) -> Result<ShareUpdate, DecodeError> {
    let value: ShareUpdateValue = decode_value(value)?;
    Ok(ShareUpdate {
        snapshot_epoch: value.snapshot_epoch,
        leader_epoch: LeaderEpoch(value.leader_epoch),
        start: Offset(value.start_offset),
        complete_count: value.delivery_complete_count,
        batches: from_wire_batches(&value.state_batches)?,
    })
}

/// Converts state batches to the format of messages and records.
pub fn to_wire_batches(batches: &[StateBatch]) -> Vec<WireBatch> {
    let batch = |batch: &StateBatch| WireBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state.to_code(),
        delivery_count: batch.delivery_count,
    };
    batches.iter().map(batch).collect()
}

/// Converts and validates the state batches of a message or record.
///
/// # Errors
/// A batch has a delivery state that is never persisted, an invalid offset range or a negative delivery
/// count.
pub fn from_wire_batches(batches: &[WireBatch]) -> Result<Vec<StateBatch>, DecodeError> {
    let batch = |batch: &WireBatch| {
        let state = DeliveryState::from_code(batch.delivery_state)
            .ok_or(DecodeError::unknown("delivery state", batch.delivery_state as u8))?;
        let (first, last) = (Offset(batch.first_offset), Offset(batch.last_offset));
        let batch = StateBatch { first, last, state, delivery_count: batch.delivery_count };
        batch
            .is_valid()
            .then_some(batch)
            .ok_or(DecodeError::inconsistent("a state batch has an invalid range or delivery count"))
    };
    batches.iter().map(batch).collect()
}

fn encode_key(kind: i16, key: &ShareKey) -> Bytes {
    let group_id = key.group.to_string();
    encode_with_prefix(kind, &ShareStateKey { group_id, topic_id: key.topic, partition: key.partition.0 })
}

fn encode_with_prefix<M: Message>(kind_or_version: i16, message: &M) -> Bytes {
    let mut writer = Writer::new();
    writer.put_i16(kind_or_version);
    message.encode(&mut writer, VERSION).expect("groups and batches are bounded when they are accepted");
    writer.finish_contiguous()
}

fn decode_value<M: Message>(bytes: &Bytes) -> Result<M, DecodeError> {
    let mut reader = Reader::new(bytes.clone());
    let version = reader.read_i16()?;
    if version != VERSION {
        return Err(DecodeError::unknown("share state version", version as u16));
    }
    let message = M::decode(&mut reader, version)?;
    reader.finish()?;
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::codec::DecodeErrorKind;
    use chronik_wire::types::TopicId;

    fn sample_key() -> ShareKey {
        ShareKey { group: Arc::from("readers"), topic: TopicId(5), partition: PartitionIndex(1) }
    }

    fn sample_batches() -> Vec<StateBatch> {
        let state = DeliveryState::Acknowledged;
        vec![StateBatch { first: Offset(12), last: Offset(14), state, delivery_count: 2 }]
    }

    fn sample_records() -> Vec<ShareRecord> {
        let state = ShareState {
            snapshot_epoch: 3,
            state_epoch: 1,
            leader_epoch: LeaderEpoch(7),
            start: Offset(10),
            created_ms: 1_000,
            written_ms: 2_000,
            updates: 0,
            batches: sample_batches(),
        };
        let update = ShareUpdate {
            snapshot_epoch: 3,
            leader_epoch: LeaderEpoch(7),
            start: Offset(-1),
            complete_count: 3,
            batches: sample_batches(),
        };
        vec![
            ShareRecord::Snapshot(sample_key(), Some(state)),
            ShareRecord::Snapshot(sample_key(), None),
            ShareRecord::Update(sample_key(), Some(update)),
            ShareRecord::Update(sample_key(), None),
        ]
    }

    #[test]
    fn records_round_trip() {
        for record in sample_records() {
            assert_eq!(ShareRecord::decode(&record.encode()), Ok(record));
        }
    }

    #[test]
    fn layout_matches_kafka() {
        let update = sample_records()[2].encode();
        let mut expected_key = b"\0\x01\0\x07readers".to_vec();
        expected_key.extend(5_u128.to_be_bytes());
        expected_key.extend(1_i32.to_be_bytes());
        assert_eq!(update.key[..], expected_key);
        let mut expected = b"\0\0".to_vec();
        expected.extend(3_i32.to_be_bytes());
        expected.extend(7_i32.to_be_bytes());
        expected.extend((-1_i64).to_be_bytes());
        // One batch, without tagged fields.
        expected.push(2);
        expected.extend(12_i64.to_be_bytes());
        expected.extend(14_i64.to_be_bytes());
        expected.extend(*b"\x02\0\x02\0");
        // The delivery complete count is tagged field 0, with a length of four bytes.
        expected.extend(*b"\x01\0\x04\0\0\0\x03");
        assert_eq!(update.value.as_deref(), Some(&expected[..]));
    }

    #[test]
    fn unknown_record_type_and_truncated_value_are_rejected() {
        let good = sample_records()[0].encode();
        let other = CoordinatorRecord { key: Bytes::from_static(b"\0\x02\0\x01x"), value: None };
        assert!(matches!(ShareRecord::decode(&other).unwrap_err().kind, DecodeErrorKind::Unknown { .. }));
        let value = good.value.clone().expect("a value");
        for length in 0..value.len() {
            let truncated = CoordinatorRecord { value: Some(value.slice(..length)), ..good.clone() };
            assert!(ShareRecord::decode(&truncated).is_err(), "{length} bytes");
        }
    }
}
