//! The replicated layer of producer state: the table of producers that results from the applied entries.

use std::collections::BTreeMap;

use chronik_log::Index;
use chronik_wire::types::Offset;
use smallvec::SmallVec;

use super::check::check_batch;
use super::{AcceptedBatch, BatchDecision, ProducerBatch, ProducerStatus, TransactionMarker};
use crate::limits;

/// The applied state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProducerEntry {
    pub(super) status: ProducerStatus,
    /// The most recent batches of the current epoch, oldest first. They are inline, because a snapshot and the deletion of
    /// a topic visit all producers in one turn.
    pub(super) batches: SmallVec<AcceptedBatch, { limits::PRODUCER_BATCHES_MAX }>,
    /// Largest timestamp in the producer's latest batch or marker, in milliseconds.
    pub(super) timestamp_ms: i64,
    /// Index of the producer's latest batch or marker. The producer with the lowest one is evicted when the
    /// table is full.
    pub(super) last_used_index: Index,
    /// The time of the first `ProducerClock` entry after the producer's latest batch or marker; `None` until
    /// there is such an entry.
    pub(super) last_used_ms: Option<i64>,
}

/// All producers of one partition, as of the applied index.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AppliedProducers {
    pub(super) by_id: BTreeMap<i64, ProducerEntry>,
    /// The producers that may be evicted, by the index of their last use. Producers with an open transaction
    /// are excluded.
    pub(super) by_last_use: BTreeMap<Index, i64>,
    /// The producers with an open transaction, by the offset of its first record.
    pub(super) open: BTreeMap<Offset, i64>,
    /// The latest time from a `ProducerClock` entry, in milliseconds.
    pub(super) clock_ms: i64,
    /// Whether any producer has ever expired or been evicted. Until then, an unknown producer that uses
    /// transaction version 2 must start at sequence 0, because any other number means that an earlier batch
    /// was lost.
    pub(super) has_removed_producers: bool,
}

impl AppliedProducers {
    /// Returns an empty table that accepts any first sequence number, as if all producers had expired. Used
    /// only by mutants.
    pub(crate) fn all_expired() -> AppliedProducers {
        AppliedProducers { has_removed_producers: true, ..AppliedProducers::default() }
    }

    /// Checks a batch's epoch, sequence numbers and transaction against the applied state only, ignoring
    /// proposals in flight. Any batch of an unknown producer is accepted.
    pub(crate) fn check_batch(&self, batch: &ProducerBatch) -> BatchDecision {
        if let Some(producer) = self.by_id.get(&batch.producer) {
            return check_batch(batch, producer.status, producer.batches.iter());
        }
        BatchDecision::Append
    }

    /// Whether an unknown producer may have been removed from this table earlier.
    pub(crate) fn has_removed_producers(&self) -> bool {
        self.has_removed_producers
    }

    /// Returns the status of a producer, if it is known.
    pub(crate) fn status(&self, producer: i64) -> Option<ProducerStatus> {
        self.by_id.get(&producer).map(|producer| producer.status)
    }

    /// Returns the recent batches of a producer's current epoch, oldest first.
    pub(super) fn recent_batches(&self, producer: i64) -> impl Iterator<Item = &AcceptedBatch> {
        self.by_id.get(&producer).into_iter().flat_map(|producer| &producer.batches)
    }

    /// Returns the id, status, last sequence number and last timestamp of every producer, ordered by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (i64, ProducerStatus, Option<i32>, i64)> + '_ {
        self.by_id.iter().map(|(id, producer)| {
            let last = producer.batches.last().map(|batch| batch.sequences.last);
            (*id, producer.status, last, producer.timestamp_ms)
        })
    }

    /// Returns the first offset of a producer's open transaction, and its last sequence number and timestamp.
    pub(crate) fn open_transaction(&self, id: i64) -> Option<(Offset, Option<i32>, i64)> {
        let producer = self.by_id.get(&id)?;
        let last = producer.batches.last().map(|batch| batch.sequences.last);
        Some((producer.status.transaction_start?, last, producer.timestamp_ms))
    }

    /// Records an applied batch. It is not validated again, because the leader did that before it proposed
    /// the batch.
    pub(crate) fn apply_batch(
        &mut self,
        batch: &ProducerBatch,
        base_offset: Offset,
        timestamp_ms: i64,
        index: Index,
    ) {
        let before = self.status(batch.producer).unwrap_or_else(|| ProducerStatus::new(batch.epoch));
        let after = before.after_batch(batch, base_offset);
        let producer = self.update_status(batch.producer, after, timestamp_ms, index);
        if let Some(sequences) = batch.sequences {
            if producer.batches.len() >= limits::PRODUCER_BATCHES_MAX {
                producer.batches.remove(0);
            }
            producer.batches.push(AcceptedBatch { sequences, base_offset });
        }
        self.evict_least_recently_used();
    }

    /// Records an applied marker. Returns the start offset of the transaction that it ended, if one was open.
    pub(crate) fn apply_marker(
        &mut self,
        marker: &TransactionMarker,
        timestamp_ms: i64,
        index: Index,
    ) -> Option<Offset> {
        let before = self.status(marker.producer).unwrap_or_else(|| ProducerStatus::new(marker.epoch));
        self.update_status(marker.producer, before.after_marker(marker), timestamp_ms, index);
        self.evict_least_recently_used();
        before.transaction_start
    }

    /// Returns the start offset of the oldest open transaction.
    pub(crate) fn first_unstable_offset(&self) -> Option<Offset> {
        self.open.first_key_value().map(|(offset, _)| *offset)
    }

    /// Returns the number of open transactions.
    pub(crate) fn open_transaction_count(&self) -> usize {
        self.open.len()
    }

    /// Applies a `ProducerClock` entry. Producers that were used since the previous such entry get `now_ms`
    /// as their time of last use. Producers last used before `forget_before_ms` are removed, unless they have
    /// an open transaction.
    pub(crate) fn advance_clock_and_expire(&mut self, now_ms: i64, forget_before_ms: i64) {
        self.clock_ms = self.clock_ms.max(now_ms);
        let by_id = &mut self.by_id;
        let mut stamp = |id| {
            let unstamped = by_id.get_mut(id).filter(|producer| producer.last_used_ms.is_none());
            unstamped.map(|producer| producer.last_used_ms = Some(now_ms)).is_some()
        };
        for id in self.open.values() {
            stamp(id);
        }
        for id in self.by_last_use.values().rev() {
            if !stamp(id) {
                break;
            }
        }
        self.expire(forget_before_ms, usize::MAX);
    }

    /// Removes up to `count` of the producers that were last used before `before_ms` and have no open transaction.
    pub(crate) fn expire(&mut self, before_ms: i64, count: usize) {
        for _ in 0..count {
            if !self.has_idle_since(before_ms) {
                return;
            }
            self.remove_least_recently_used();
        }
    }

    /// Whether [`expire`](Self::expire) would remove a producer. The times ascend in the order of use.
    pub(crate) fn has_idle_since(&self, before_ms: i64) -> bool {
        let oldest = self.by_last_use.values().next().and_then(|id| self.by_id.get(id)?.last_used_ms);
        oldest.is_some_and(|last_used_ms| last_used_ms < before_ms)
    }

    /// Whether a producer needs a `ProducerClock` entry before it can expire.
    pub(crate) fn needs_clock(&self) -> bool {
        let newest = self.by_last_use.values().next_back().and_then(|id| self.by_id.get(id));
        newest.is_some_and(|producer| producer.last_used_ms.is_none())
    }

    /// Returns the latest time from a `ProducerClock` entry.
    pub(crate) fn clock_ms(&self) -> i64 {
        self.clock_ms
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Sets a producer's status after the entry at `index`, and updates the `by_last_use` and `open` indexes.
    fn update_status(
        &mut self,
        id: i64,
        after: ProducerStatus,
        timestamp_ms: i64,
        index: Index,
    ) -> &mut ProducerEntry {
        let producer = self.by_id.entry(id).or_insert_with(|| ProducerEntry {
            status: ProducerStatus::new(after.epoch),
            batches: SmallVec::new(),
            timestamp_ms,
            last_used_index: Index::ZERO,
            last_used_ms: None,
        });
        if producer.status.epoch != after.epoch {
            producer.batches.clear();
        }
        self.by_last_use.remove(&producer.last_used_index);
        if let Some(start) = producer.status.transaction_start {
            self.open.remove(&start);
        }
        match after.transaction_start {
            Some(start) => drop(self.open.insert(start, id)),
            None => drop(self.by_last_use.insert(index, id)),
        }
        (producer.status, producer.timestamp_ms) = (after, timestamp_ms);
        (producer.last_used_index, producer.last_used_ms) = (index, None);
        producer
    }

    /// A leader admits no more producers with sequence numbers than fit, but leaders before release 0.7 did.
    fn evict_least_recently_used(&mut self) {
        for _ in limits::PRODUCERS_MAX..self.by_id.len() {
            self.remove_least_recently_used();
        }
    }

    fn remove_least_recently_used(&mut self) {
        if let Some((_, oldest)) = self.by_last_use.pop_first() {
            self.by_id.remove(&oldest);
            self.has_removed_producers = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::SequenceRange;

    fn batch(producer: i64, first: i32) -> ProducerBatch {
        let sequences = Some(SequenceRange { first, last: first });
        ProducerBatch { producer, epoch: 0, sequences, transactional: false }
    }

    fn transactional_batch(producer: i64, first: i32) -> ProducerBatch {
        ProducerBatch { transactional: true, ..batch(producer, first) }
    }

    fn commit_marker(producer: i64) -> TransactionMarker {
        TransactionMarker { producer, epoch: 0, commit: true, coordinator_epoch: 1 }
    }

    fn apply(producers: &mut AppliedProducers, batch: &ProducerBatch, base_offset: i64, index: u64) {
        producers.apply_batch(batch, Offset(base_offset), 1_000, Index(index));
    }

    #[test]
    fn five_batches_are_remembered() {
        let mut producers = AppliedProducers::default();
        for sequence in 0..6 {
            assert_eq!(producers.check_batch(&batch(1, sequence)), BatchDecision::Append);
            apply(&mut producers, &batch(1, sequence), i64::from(sequence) * 10, sequence as u64 + 1);
        }
        let original =
            AcceptedBatch { sequences: SequenceRange { first: 1, last: 1 }, base_offset: Offset(10) };
        assert_eq!(producers.check_batch(&batch(1, 1)), BatchDecision::Duplicate(original));
        assert_eq!(
            producers.check_batch(&batch(1, 0)),
            BatchDecision::OutOfOrder(5),
            "only the last five batches are kept"
        );
    }

    #[test]
    fn unused_producer_expires_and_may_restart_at_any_sequence() {
        let mut producers = AppliedProducers::default();
        assert!(!producers.has_removed_producers());
        apply(&mut producers, &batch(1, 0), 0, 1);
        producers.advance_clock_and_expire(1_000, 0);
        apply(&mut producers, &batch(2, 0), 1, 3);
        producers.advance_clock_and_expire(5_000, 2_000);
        assert_eq!(producers.len(), 1, "producer 1 was last used at 1000, producer 2 at 5000");
        assert!(producers.has_removed_producers());
        assert_eq!(producers.check_batch(&batch(1, 3)), BatchDecision::Append);
        assert_eq!(producers.clock_ms(), 5_000);
    }

    #[test]
    fn full_table_evicts_the_least_recently_used_producer() {
        let mut producers = AppliedProducers::default();
        let count = limits::PRODUCERS_MAX as i64;
        for id in 0..count {
            apply(&mut producers, &batch(id, 0), id, id as u64 + 1);
        }
        apply(&mut producers, &batch(0, 1), count, count as u64 + 1);
        assert_eq!(producers.len(), limits::PRODUCERS_MAX);
        apply(&mut producers, &batch(count, 0), count + 1, count as u64 + 2);
        assert_eq!(producers.len(), limits::PRODUCERS_MAX);
        assert!(producers.status(1).is_none(), "producer 0 was used again, so producer 1 is evicted");
        assert!(producers.status(0).is_some());
        assert_eq!(producers.by_last_use.len(), producers.by_id.len());
    }

    #[test]
    fn a_transaction_is_open_from_its_first_batch_to_its_marker() {
        let mut producers = AppliedProducers::default();
        apply(&mut producers, &transactional_batch(1, 0), 10, 1);
        apply(&mut producers, &transactional_batch(2, 0), 20, 2);
        apply(&mut producers, &transactional_batch(1, 1), 30, 3);
        assert_eq!(
            (producers.first_unstable_offset(), producers.open_transaction_count()),
            (Some(Offset(10)), 2)
        );
        assert_eq!(producers.apply_marker(&commit_marker(1), 1_000, Index(4)), Some(Offset(10)));
        assert_eq!(producers.first_unstable_offset(), Some(Offset(20)));
        assert_eq!(
            producers.apply_marker(&commit_marker(1), 1_000, Index(5)),
            None,
            "nothing is open any more"
        );
        assert_eq!(
            producers.check_batch(&transactional_batch(1, 2)),
            BatchDecision::Append,
            "sequences continue after a marker"
        );
        let bumped = TransactionMarker { epoch: 1, ..commit_marker(2) };
        assert_eq!(producers.apply_marker(&bumped, 1_000, Index(6)), Some(Offset(20)));
        assert_eq!(producers.check_batch(&transactional_batch(2, 1)), BatchDecision::Fenced(1));
        let next = ProducerBatch { epoch: 1, ..transactional_batch(2, 0) };
        assert_eq!(producers.check_batch(&next), BatchDecision::Append, "a new epoch restarts at sequence 0");
        assert_eq!((producers.first_unstable_offset(), producers.open_transaction_count()), (None, 0));
    }

    #[test]
    fn producer_with_an_open_transaction_is_never_removed() {
        let mut producers = AppliedProducers::default();
        apply(&mut producers, &transactional_batch(0, 0), 0, 1);
        for id in 1..=limits::PRODUCERS_MAX as i64 {
            apply(&mut producers, &batch(id, 0), id, id as u64 + 1);
        }
        assert!(producers.status(0).is_some() && producers.status(1).is_none());
        producers.advance_clock_and_expire(1_000, 0);
        producers.advance_clock_and_expire(9_000, 5_000);
        assert_eq!((producers.len(), producers.open_transaction_count()), (1, 1));
        assert!(producers.by_last_use.is_empty());
        producers.apply_marker(&commit_marker(0), 1_000, Index(1 << 20));
        producers.advance_clock_and_expire(9_001, 5_000);
        producers.advance_clock_and_expire(99_000, 50_000);
        assert_eq!(producers.len(), 0, "the producer expires once its transaction has ended");
    }
}
