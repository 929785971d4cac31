//! A group's committed offsets, and the pending offsets of open transactions.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use chronik_wire::messages::group_records::OffsetCommitValue;
use chronik_wire::types::TopicId;

use super::footprint::Footprint;
use crate::coordinator::OpenTransaction;

/// A topic name and partition number. Offsets are keyed by name because a commit does not always have a topic
/// id.
pub(crate) type TopicPartition = (Arc<str>, i32);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CommittedOffset {
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: Arc<str>,
    pub(crate) commit_timestamp_ms: i64,
    /// An explicit expiry time that overrides the broker's retention. Only old clients request one.
    pub(crate) expire_timestamp_ms: Option<i64>,
    /// [`TopicId::ZERO`] if the topic id was not recorded with the commit.
    pub(crate) topic_id: TopicId,
    /// The sequence number of this commit among all offset commits on the coordinator partition.
    pub(crate) position: u64,
}

impl CommittedOffset {
    pub(crate) fn from_record(value: OffsetCommitValue, position: u64) -> Self {
        CommittedOffset {
            offset: value.offset,
            leader_epoch: value.leader_epoch,
            // The default needs no allocation.
            metadata: if value.metadata.is_empty() { Arc::default() } else { value.metadata.into() },
            commit_timestamp_ms: value.commit_timestamp,
            expire_timestamp_ms: (value.expire_timestamp != -1).then_some(value.expire_timestamp),
            topic_id: value.topic_id,
            position,
        }
    }

    pub(crate) fn to_record(&self) -> OffsetCommitValue {
        OffsetCommitValue {
            offset: self.offset,
            leader_epoch: self.leader_epoch,
            metadata: self.metadata.to_string(),
            commit_timestamp: self.commit_timestamp_ms,
            expire_timestamp: self.expire_timestamp_ms.unwrap_or(-1),
            topic_id: self.topic_id,
        }
    }
}

/// The values are boxed, because the nodes of a map are about half empty. The keys of a topic share its name.
type OffsetMap = BTreeMap<TopicPartition, Box<CommittedOffset>>;

/// The memory of an entry in an [`OffsetMap`], without its strings.
const OFFSET_BYTES: usize = 160;
/// The memory of the first node of a map.
const MAP_BYTES: usize = 350;

fn stored_name<'a>(map: &'a OffsetMap, topic: &Arc<str>) -> Option<&'a Arc<str>> {
    map.range((topic.clone(), i32::MIN)..).next().map(|((name, _), _)| name).filter(|name| *name == topic)
}

fn entry_footprint(topic: &str, offset: &CommittedOffset, owns_name: bool) -> Footprint {
    let texts = [owns_name.then_some(topic), Some(&*offset.metadata).filter(|text| !text.is_empty())];
    let memory = OFFSET_BYTES + Footprint::texts(texts.into_iter().flatten()).memory;
    Footprint { records: 1, stored: topic.len() + offset.metadata.len(), memory }
}

fn insert(
    map: &mut OffsetMap,
    total: &mut Footprint,
    (topic, index): TopicPartition,
    offset: Box<CommittedOffset>,
) {
    let shared = stored_name(map, &topic);
    *total = *total + entry_footprint(&topic, &offset, shared.is_none());
    if let Some(replaced) = map.insert((shared.unwrap_or(&topic).clone(), index), offset) {
        *total = *total - entry_footprint(&topic, &replaced, false);
    }
}

fn remove(
    map: &mut OffsetMap,
    total: &mut Footprint,
    partition: &TopicPartition,
) -> Option<Box<CommittedOffset>> {
    let (topic, removed) = (&partition.0, map.remove(partition)?);
    *total = *total - entry_footprint(topic, &removed, stored_name(map, topic).is_none());
    Some(removed)
}

/// The offsets of one group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Offsets {
    committed: OffsetMap,
    /// Offsets of open transactions, by producer id and epoch.
    open: BTreeMap<(i64, i16), OffsetMap>,
    /// The footprint of the entries of all maps.
    entries: Footprint,
}

impl Offsets {
    /// Whether the group has no offsets, including those of open transactions.
    pub(crate) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.open.is_empty()
    }

    /// Returns the number of offsets, including those of open transactions.
    pub(crate) fn len(&self) -> usize {
        self.entries.records
    }

    pub(super) fn footprint(&self) -> Footprint {
        // An open transaction also has entries in `open` and in the index of producers.
        self.entries + Footprint::memory(MAP_BYTES * (1 + 3 * self.open.len()))
    }

    /// Returns the number of open transactions that have offsets in this group.
    pub(crate) fn open_transaction_count(&self) -> usize {
        self.open.len()
    }

    /// Whether this transaction has offsets in this group.
    pub(crate) fn contains_transaction(&self, transaction: OpenTransaction) -> bool {
        self.open.contains_key(&(transaction.producer, transaction.epoch))
    }

    /// Whether a later epoch of the same producer has an open transaction in this group.
    pub(crate) fn is_fenced(&self, transaction: OpenTransaction) -> bool {
        let OpenTransaction { producer, epoch } = transaction;
        let last = self.open.range((producer, epoch)..=(producer, i16::MAX)).next_back();
        last.is_some_and(|((_, newest), _)| *newest > epoch)
    }

    /// Returns the committed offset of a partition, ignoring open transactions.
    pub(crate) fn get(&self, partition: &TopicPartition) -> Option<&CommittedOffset> {
        self.committed.get(partition).map(Box::as_ref)
    }

    /// Iterates over the committed offsets.
    pub(crate) fn committed(&self) -> impl Iterator<Item = (&TopicPartition, &CommittedOffset)> {
        self.committed.iter().map(|(partition, offset)| (partition, &**offset))
    }

    pub(crate) fn committed_after(
        &self,
        after: Option<TopicPartition>,
    ) -> impl Iterator<Item = (&TopicPartition, &CommittedOffset)> {
        self.committed
            .range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            .map(|(partition, offset)| (partition, &**offset))
    }

    /// Iterates over the offsets of open transactions.
    pub(crate) fn in_open_transactions(
        &self,
    ) -> impl Iterator<Item = (OpenTransaction, &TopicPartition, &CommittedOffset)> {
        self.open.iter().flat_map(|(&(producer, epoch), offsets)| {
            offsets
                .iter()
                .map(move |(partition, offset)| (OpenTransaction { producer, epoch }, partition, &**offset))
        })
    }

    /// Whether an open transaction has an offset for the partition.
    pub(crate) fn is_unstable(&self, partition: &TopicPartition) -> bool {
        self.open.values().any(|offsets| offsets.contains_key(partition))
    }

    /// Applies a commit.
    pub(crate) fn commit(
        &mut self,
        partition: TopicPartition,
        offset: CommittedOffset,
        transaction: Option<OpenTransaction>,
    ) {
        let map = match transaction {
            None => &mut self.committed,
            Some(OpenTransaction { producer, epoch }) => self.open.entry((producer, epoch)).or_default(),
        };
        insert(map, &mut self.entries, partition, Box::new(offset));
    }

    /// Deletes a partition's offset, including its offsets in open transactions, which precede the deletion
    /// in the log. Returns the producers that no longer have an open transaction in this group as a result.
    pub(crate) fn delete(&mut self, partition: &TopicPartition) -> Vec<i64> {
        remove(&mut self.committed, &mut self.entries, partition);
        let mut emptied = Vec::new();
        self.open.retain(|(producer, _), offsets| {
            remove(offsets, &mut self.entries, partition);
            if offsets.is_empty() {
                emptied.push(*producer);
            }
            !offsets.is_empty()
        });
        emptied.retain(|producer| !self.has_open_transaction(*producer));
        emptied
    }

    fn has_open_transaction(&self, producer: i64) -> bool {
        self.open.range((producer, i16::MIN)..=(producer, i16::MAX)).next().is_some()
    }

    /// Applies a transaction marker, which ends the producer's transactions up to the marker's epoch. Returns
    /// whether the producer still has an open transaction in this group.
    ///
    /// The leader's state machine sees a marker only once it is committed, and by then it may have applied
    /// commits that follow the marker in the log. An offset from the transaction therefore never replaces one
    /// with a later record: the last record wins, regardless of the order in which the marker and later
    /// commits are applied.
    pub(crate) fn end_transaction(&mut self, ended: OpenTransaction, committed: bool) -> bool {
        let producer_range = (ended.producer, i16::MIN)..=(ended.producer, ended.epoch);
        let keys: Vec<_> = self.open.range(producer_range).map(|(key, _)| *key).collect();
        for key in keys {
            let mut offsets = self.open.remove(&key).unwrap_or_default();
            while let Some(partition) = offsets.keys().next().cloned()
                && let Some(offset) = remove(&mut offsets, &mut self.entries, &partition)
            {
                let is_superseded =
                    self.committed.get(&partition).is_some_and(|known| known.position > offset.position);
                if committed && !is_superseded {
                    insert(&mut self.committed, &mut self.entries, partition, offset);
                }
            }
        }
        self.has_open_transaction(ended.producer)
    }
}
