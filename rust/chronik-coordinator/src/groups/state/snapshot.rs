//! The snapshot format of the hard state: the records that rebuild it, with the position of each offset in
//! the commit order.
//!
//! Equal states produce equal bytes, because the records are written in the order of the sorted maps. A
//! snapshot is restored by applying its records.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::coded::{self, Coded, coded_struct};

use super::{CommittedOffset, ConsumerGroup, Group, GroupsState, Membership};
use crate::coordinator::{CoordinatorRecord, OpenTransaction};
use crate::groups::limits;
use crate::groups::record::GroupRecord;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::DecodeError;
use chronik_wire::messages::group_records::{
    ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};

const VERSION: u8 = 1;

struct StoredSnapshot {
    position: u64,
    records: Vec<StoredRecord>,
}
coded_struct!(StoredSnapshot { position: u64, records: Vec<StoredRecord> });

struct StoredRecord {
    /// `CommittedOffset::position` for an offset record; otherwise 0.
    position: u64,
    /// For an offset of an open transaction, the producer id and epoch.
    transaction: Option<(i64, i16)>,
    key: Bytes,
    value: Bytes,
}
coded_struct!(StoredRecord {
    position: u64,
    transaction: Option<(i64, i16)>,
    key: Bytes,
    value: Bytes,
});

/// Serializes the entire state as a [`StoredSnapshot`]. It encodes one group at a time, because the records of all
/// groups would take more memory than the state.
pub(super) fn write(state: &GroupsState) -> Bytes {
    let header = |record_count: usize| {
        let mut out = vec![VERSION];
        state.position.put(&mut out);
        u32::try_from(record_count).expect("the size of the state is limited").put(&mut out);
        out
    };
    let (mut out, mut records, mut count) = (header(0), Vec::new(), 0);
    for (name, group) in &state.groups {
        write_group(name, group, &mut records);
        count += records.len();
        records.drain(..).for_each(|record| record.put(&mut out));
    }
    let header = header(count);
    out[..header.len()].copy_from_slice(&header);
    out.into()
}

fn write_membership(name: &Arc<str>, group: &Group, out: &mut Vec<StoredRecord>) {
    match &group.membership {
        Membership::None => {}
        Membership::Classic(value) => {
            out.push(stored_membership(&GroupRecord::Classic {
                group: name.clone(),
                value: Some(value.clone()),
            }));
        }
        Membership::Consumer(consumer) => {
            out.extend(consumer_records(name, consumer).iter().map(stored_membership));
        }
        Membership::Share(share) => {
            out.extend(share.to_records(name).into_iter().map(|record| stored_membership(&record.into())));
        }
        Membership::Streams(streams) => {
            out.extend(streams.to_records(name).into_iter().map(|record| stored_membership(&record.into())));
        }
    }
}

fn write_group(name: &Arc<str>, group: &Group, out: &mut Vec<StoredRecord>) {
    write_membership(name, group, out);
    let omits_offsets = is_injected(Mutant::GroupSnapshotsForgetOffsets);
    for ((topic, partition), offset) in group.offsets.committed().filter(|_| !omits_offsets) {
        out.push(stored_offset(name, topic, *partition, offset, None));
    }
    for (transaction, (topic, partition), offset) in group.offsets.in_open_transactions() {
        out.push(stored_offset(name, topic, *partition, offset, Some(transaction)));
    }
}

fn consumer_records(name: &Arc<str>, consumer: &ConsumerGroup) -> Vec<GroupRecord> {
    let group = || name.clone();
    let epoch = ConsumerGroupMetadataValue { epoch: consumer.epoch, metadata_hash: consumer.metadata_hash };
    let target_epoch = ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: consumer.target_epoch };
    let mut records = vec![
        GroupRecord::Epoch { group: group(), value: Some(epoch) },
        GroupRecord::TargetEpoch { group: group(), value: Some(target_epoch) },
    ];
    for (id, member) in &consumer.members {
        let value = Some(member.metadata.clone());
        records.push(GroupRecord::Member { group: group(), member: id.clone(), value });
        let value = Some(member.to_record());
        records.push(GroupRecord::Current { group: group(), member: id.clone(), value });
    }
    for (id, target) in &consumer.targets {
        let value = ConsumerGroupTargetAssignmentMemberValue { topic_partitions: target.to_record() };
        records.push(GroupRecord::Target { group: group(), member: id.clone(), value: Some(value) });
    }
    for (pattern, resolved) in &consumer.patterns {
        let value = Some(resolved.to_record());
        records.push(GroupRecord::Pattern { group: group(), pattern: pattern.clone(), value });
    }
    records
}

fn stored_membership(record: &GroupRecord) -> StoredRecord {
    stored_record(record, 0, None)
}

fn stored_offset(
    group: &Arc<str>,
    topic: &Arc<str>,
    partition: i32,
    offset: &CommittedOffset,
    transaction: Option<OpenTransaction>,
) -> StoredRecord {
    let value = Some(offset.to_record());
    let record = GroupRecord::Offset { group: group.clone(), topic: topic.clone(), partition, value };
    stored_record(&record, offset.position, transaction)
}

fn stored_record(record: &GroupRecord, position: u64, transaction: Option<OpenTransaction>) -> StoredRecord {
    let CoordinatorRecord { key, value } = record.encode();
    StoredRecord {
        position,
        transaction: transaction.map(|open| (open.producer, open.epoch)),
        key,
        value: value.unwrap_or_default(),
    }
}

/// Rebuilds the state from a snapshot.
pub(super) fn read(bytes: &Bytes) -> Result<GroupsState, DecodeError> {
    let stored: StoredSnapshot =
        coded::decode_versioned(bytes, VERSION, "snapshot of groups", limits::SNAPSHOT_BYTES_MAX)?;
    let mut state = GroupsState { position: stored.position, ..GroupsState::default() };
    for StoredRecord { position, transaction, key, value } in stored.records {
        let record = CoordinatorRecord { key, value: Some(value) };
        let record = GroupRecord::decode(&record)?
            .ok_or(DecodeError::inconsistent("a group snapshot contains an unknown record type"))?;
        let transaction = transaction.map(|(producer, epoch)| OpenTransaction { producer, epoch });
        match record {
            GroupRecord::Offset { group, topic, partition, value: Some(value) } => {
                if position > stored.position {
                    return Err(DecodeError::inconsistent(
                        "an offset's position exceeds the snapshot's position",
                    ));
                }
                let offset = CommittedOffset::from_record(value, position);
                if let Some(open) = transaction {
                    state.producers.entry(open.producer).or_default().insert(group.clone());
                }
                state.update_group(&group, |group| {
                    group.offsets.commit((topic, partition), offset, transaction)
                });
            }
            other => state.apply_record(other, transaction)?,
        }
    }
    // Snapshots are compared byte by byte, so accept only the canonical encoding of a state.
    if write(&state) != *bytes {
        return Err(DecodeError::inconsistent("a group snapshot is not canonically encoded"));
    }
    Ok(state)
}
