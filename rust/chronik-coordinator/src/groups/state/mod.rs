//! The group coordinator's hard state, built from the records of one `__consumer_offsets` partition.
//!
//! Every replica has a copy and applies each committed record to it. The leader's state machine has a second
//! copy, which also includes uncommitted records. Both are updated by the same functions. Clones share their
//! groups (copy-on-write).

mod consumer;
mod coordinator_state;
mod footprint;
mod membership;
mod membership_size;
mod offsets;
mod share;
mod snapshot;
mod streams;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::ops::Bound;
use std::sync::Arc;

use chronik_wire::codec::DecodeError;
use chronik_wire::types::Offset;

pub(crate) use consumer::{ConsumerGroup, Member, MemberState, ResolvedPattern};
pub(crate) use membership::Membership;
pub(crate) use offsets::{CommittedOffset, Offsets, TopicPartition};

pub(crate) use footprint::RECORD_OVERHEAD_BYTES;
pub(crate) use share::{
    NamedPartitions, ShareGroup, ShareMember, named_partitions_from_lists, named_partitions_to_lists,
};
pub(crate) use streams::{StreamsGroup, StreamsMember, target_assignment_value};

use self::footprint::Footprint;
use super::record::GroupRecord;
use crate::coordinator::{CoordinatorRecord, OpenTransaction};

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
    /// The sum of [`Group::footprint`] over all groups.
    footprint: Footprint,
}

/// The members and offsets of one group, of any type.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Group {
    pub(crate) membership: Membership,
    pub(crate) offsets: Offsets,
    membership_footprint: Footprint,
}

impl Group {
    fn is_empty(&self) -> bool {
        self.membership == Membership::None && self.offsets.is_empty()
    }

    fn has_member_maps(&self) -> bool {
        match &self.membership {
            Membership::None | Membership::Classic(_) => false,
            Membership::Consumer(group) => group.members.len() + group.targets.len() > 0,
            Membership::Share(group) => group.members.len() + group.targets.len() > 0,
            Membership::Streams(group) => group.members.len() + group.targets.len() > 0,
        }
    }

    fn footprint(&self, name: &str) -> Footprint {
        /// The entry in the map of groups, and the headers of its allocations.
        const ENTRY_BYTES: usize = 100;
        /// The first nodes of the maps of members and targets.
        const MAPS_BYTES: usize = 3_500;
        if self.is_empty() {
            return Footprint::default();
        }
        let parts = self.membership_footprint + self.offsets.footprint();
        let stored = parts.records * (name.len() + RECORD_OVERHEAD_BYTES);
        let maps = if self.has_member_maps() { MAPS_BYTES } else { 0 };
        parts + Footprint { records: 0, stored, memory: maps + ENTRY_BYTES + size_of::<Group>() + name.len() }
    }

    fn apply_membership_record(&mut self, record: GroupRecord) {
        let (membership, part) = (&mut self.membership, membership_size::changed_part(&record));
        let group_type = discriminant(membership);
        let mut others = self.membership_footprint - membership_size::measure(membership, part.as_deref());
        match record {
            GroupRecord::Classic { value: Some(value), .. } => *membership = Membership::Classic(value),
            GroupRecord::Classic { value: None, .. } => {
                if matches!(membership, Membership::Classic(_)) {
                    *membership = Membership::None;
                }
            }
            GroupRecord::Share(record) => membership.apply_share_record(record),
            GroupRecord::Streams(record) => membership.apply_streams_record(record),
            consumer_record => membership.apply_consumer_record(consumer_record),
        }
        if discriminant(membership) != group_type {
            // The members of the previous type are gone.
            others = part.as_ref().map(|_| membership_size::measure(membership, None)).unwrap_or_default();
        }
        self.membership_footprint = others + membership_size::measure(membership, part.as_deref());
        if part.is_some() && !self.has_member_maps() {
            // An emptied map keeps its first node, but its clone does not. Abandoned groups stay for days.
            self.membership = self.membership.clone();
        }
    }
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

    /// Estimates the size of a snapshot, in bytes.
    pub(crate) fn snapshot_bytes(&self) -> usize {
        self.footprint.stored
    }

    /// Returns the ids of the groups that have committed offsets.
    pub fn groups_with_offsets(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups().filter(|(_, group)| group.offsets.committed().next().is_some()).map(|(name, _)| name)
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
        match record {
            GroupRecord::Offset { topic, partition, value: Some(value), .. } => {
                self.position += 1;
                let committed = CommittedOffset::from_record(value, self.position);
                if let Some(transaction) = transaction {
                    self.producers.entry(transaction.producer).or_default().insert(name.clone());
                }
                self.update_group(&name, |group| {
                    group.offsets.commit((topic, partition), committed, transaction)
                });
            }
            GroupRecord::Offset { topic, partition, value: None, .. } => {
                for producer in self.update_group(&name, |group| group.offsets.delete(&(topic, partition))) {
                    remove_producer_group(&mut self.producers, producer, &name);
                }
            }
            record => self.update_group(&name, |group| group.apply_membership_record(record)),
        }
        Ok(())
    }

    /// Changes a group, creating it if necessary, and removes it if it is left without a membership and offsets.
    fn update_group<R>(&mut self, name: &Arc<str>, change: impl FnOnce(&mut Group) -> R) -> R {
        let group = Arc::make_mut(self.groups.entry(name.clone()).or_default());
        let others = self.footprint - group.footprint(name);
        let result = change(group);
        self.footprint = others + group.footprint(name);
        if group.is_empty() {
            self.groups.remove(name);
        }
        result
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
