//! The group coordinator's hard state, built from the records of one `__consumer_offsets` partition.
//!
//! Every replica has a copy and applies each committed record to it. The leader's state machine has a second
//! copy, which also includes uncommitted records. Both are updated by the same functions. Clones share their
//! groups (copy-on-write).

mod consumer;
mod offsets;
mod share;
mod snapshot;
mod streams;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::messages::group_records::GroupMetadataValue;
use chronik_wire::types::Offset;

pub(crate) use consumer::{ConsumerGroup, Member, MemberState, ResolvedPattern};
pub(crate) use offsets::{CommittedOffset, Offsets, TopicPartition};

pub(crate) use share::{
    NamedPartitions, ShareGroup, ShareMember, named_partitions_from_lists, named_partitions_to_lists,
};
pub(crate) use snapshot::{RECORD_OVERHEAD_BYTES, offset_bytes};
pub(crate) use streams::{StreamsGroup, StreamsMember, target_assignment_value};

use super::record::GroupRecord;
use crate::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};

/// The groups and offsets stored in one partition of `__consumer_offsets`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct GroupsState {
    groups: BTreeMap<Arc<str>, Arc<Group>>,
    /// The groups that have offsets in an open transaction, by producer id.
    producers: BTreeMap<i64, BTreeSet<Arc<str>>>,
    /// The number of offset commits applied so far. It orders a transaction's offsets relative to other
    /// commits for the same partition, regardless of when the marker is applied: see
    /// [`Offsets::end_transaction`].
    position: u64,
}

/// The members and offsets of one group, of any type.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Group {
    pub(crate) membership: Membership,
    pub(crate) offsets: Offsets,
}

/// The type of a group, with the membership state of that type.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) enum Membership {
    /// The group has only offsets and no membership record.
    #[default]
    None,
    /// A classic group at its last recorded generation.
    Classic(GroupMetadataValue),
    /// A consumer group (KIP-848).
    Consumer(ConsumerGroup),
    /// A share group (KIP-932).
    Share(ShareGroup),
    /// A streams group (KIP-1071).
    Streams(StreamsGroup),
}

impl GroupsState {
    /// Returns the group with this id, of any type.
    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.groups.get(name).map(Arc::as_ref)
    }

    /// Returns the group with this id if it is a consumer group (KIP-848).
    pub(crate) fn consumer_group(&self, name: &str) -> Option<&ConsumerGroup> {
        match &self.group(name)?.membership {
            Membership::Consumer(group) => Some(group),
            _ => None,
        }
    }

    /// Returns the group with this id if it is a share group.
    pub(crate) fn share_group(&self, name: &str) -> Option<&ShareGroup> {
        match &self.group(name)?.membership {
            Membership::Share(group) => Some(group),
            _ => None,
        }
    }

    /// Returns the group with this id if it is a streams group.
    pub(crate) fn streams_group(&self, name: &str) -> Option<&StreamsGroup> {
        match &self.group(name)?.membership {
            Membership::Streams(group) => Some(group),
            _ => None,
        }
    }

    /// Iterates over all groups, sorted by id.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&Arc<str>, &Group)> {
        self.groups.iter().map(|(name, group)| (name, group.as_ref()))
    }

    /// Returns the id of the first group after `name`.
    pub(crate) fn group_id_after(&self, name: &str) -> Option<&Arc<str>> {
        self.groups.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).next().map(|(name, _)| name)
    }

    pub(crate) fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Estimates the size of a group in a snapshot, in bytes.
    pub(crate) fn group_bytes(&self, name: &Arc<str>) -> Option<usize> {
        self.group(name).map(|group| snapshot::group_bytes(name, group))
    }

    /// Returns the groups in which a producer has offsets in an open transaction.
    pub(crate) fn groups_of_producer(&self, producer: i64) -> impl Iterator<Item = &Arc<str>> {
        self.producers.get(&producer).into_iter().flatten()
    }

    /// Returns the records that move each committed offset beyond the end of its partition back to that end, each
    /// with the id of its group.
    pub fn rewind_to_log_ends(
        &self,
        log_end: impl Fn(&str, i32) -> Option<Offset>,
    ) -> Vec<(Arc<str>, CoordinatorRecord)> {
        let mut records = Vec::new();
        for (name, group) in self.groups() {
            for ((topic, partition), committed) in group.offsets.committed() {
                let Some(end) = log_end(topic, *partition).filter(|end| end.0 < committed.offset) else {
                    continue;
                };
                let value = Some(
                    CommittedOffset { offset: end.0, leader_epoch: -1, ..committed.clone() }.to_record(),
                );
                let record = GroupRecord::Offset {
                    group: name.clone(),
                    topic: topic.clone(),
                    partition: *partition,
                    value,
                };
                records.push((name.clone(), record.encode()));
            }
        }
        records
    }

    /// Applies a decoded record.
    ///
    /// # Errors
    /// The record is part of a transaction but is a membership record or a tombstone. The state is unchanged.
    pub(crate) fn apply_record(
        &mut self,
        record: GroupRecord,
        transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError> {
        if transaction.is_some() && !matches!(record, GroupRecord::Offset { value: Some(_), .. }) {
            return Err(DecodeError::inconsistent("only committed offsets can be part of a transaction"));
        }
        let name = record.group().clone();
        let group = Arc::make_mut(self.groups.entry(name.clone()).or_default());
        match record {
            GroupRecord::Offset { topic, partition, value: Some(value), .. } => {
                self.position += 1;
                let committed = CommittedOffset::from_record(value, self.position);
                if let Some(transaction) = transaction {
                    self.producers.entry(transaction.producer).or_default().insert(name.clone());
                }
                group.offsets.commit((topic, partition), committed, transaction);
            }
            GroupRecord::Offset { topic, partition, value: None, .. } => {
                for producer in group.offsets.delete(&(topic, partition)) {
                    remove_producer_group(&mut self.producers, producer, &name);
                }
            }
            GroupRecord::Classic { value: Some(value), .. } => {
                group.membership = Membership::Classic(value);
            }
            GroupRecord::Classic { value: None, .. } => {
                if matches!(group.membership, Membership::Classic(_)) {
                    group.membership = Membership::None;
                }
            }
            GroupRecord::Share(record) => group.membership.apply_share_record(record),
            GroupRecord::Streams(record) => group.membership.apply_streams_record(record),
            consumer_record => group.membership.apply_consumer_record(consumer_record),
        }
        self.remove_if_empty(&name);
        Ok(())
    }

    /// Removes a group that has neither a membership nor offsets.
    fn remove_if_empty(&mut self, name: &Arc<str>) {
        let Some(group) = self.groups.get(name) else { return };
        if group.membership == Membership::None && group.offsets.is_empty() {
            self.groups.remove(name);
        }
    }
}

/// Updates the `producers` index after a producer's last open transaction in `group` has gone.
fn remove_producer_group(producers: &mut BTreeMap<i64, BTreeSet<Arc<str>>>, producer: i64, group: &Arc<str>) {
    if let Some(groups) = producers.get_mut(&producer) {
        groups.remove(group);
        if groups.is_empty() {
            producers.remove(&producer);
        }
    }
}

impl CoordinatorState for GroupsState {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        _offset: Offset,
        _timestamp_ms: i64,
        transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError> {
        match GroupRecord::decode(record)? {
            Some(record) => self.apply_record(record, transaction),
            None => Err(DecodeError::unknown("group record", Reader::new(record.key.clone()).read_u16()?)),
        }
    }

    fn apply_marker(&mut self, transaction: OpenTransaction, committed: bool) {
        let committed = committed || is_injected(Mutant::AbortedOffsetsKept);
        let Some(names) = self.producers.remove(&transaction.producer) else { return };
        let mut still_open = BTreeSet::new();
        for name in names {
            let Some(group) = self.groups.get_mut(&name) else { continue };
            let group = Arc::make_mut(group);
            if group.offsets.end_transaction(transaction, committed) {
                still_open.insert(name.clone());
            }
            self.remove_if_empty(&name);
        }
        if !still_open.is_empty() {
            self.producers.insert(transaction.producer, still_open);
        }
    }

    fn snapshot(&self) -> Bytes {
        snapshot::write(self)
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        snapshot::read(snapshot)
    }
}
