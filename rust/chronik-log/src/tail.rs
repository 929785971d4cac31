//! The tail cache: the newest entries in memory, which serve replication and consumers at the end of the log.
//!
//! The cached entries are contiguous, end at the log's last entry, and are limited by a byte budget. All of
//! them are also in the segments. The owner periodically [releases](TailCache::release_unused) the entries that no
//! reader is likely to need.

use std::cell::Cell;
use std::collections::VecDeque;

use chronik_wire::types::Offset;

use crate::{Entry, Index};

/// The estimated memory use of a cached entry in addition to its payload.
const ENTRY_OVERHEAD_BYTES: usize = 128;
/// With the default budget, this covers the 64 MiB that a leader may have in flight.
const UNAPPLIED_BUDGET_FACTOR: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct TailCache {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The last entry at the time of the previous release.
    last_at_release: Index,
    /// The first entry that a consumer has read since the previous release.
    first_read: Cell<Option<Index>>,
    /// The first entry that the replica has yet to apply, if it has reported one.
    unapplied_from: Option<Index>,
}

impl TailCache {
    /// Returns the size of the cached entries, including their overhead.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the next entry, and evicts the oldest ones if the budget is exceeded.
    pub(crate) fn push(&mut self, entry: Entry, budget_bytes: usize) {
        assert!(
            self.entries.back().is_none_or(|last| last.index.next() == entry.index),
            "cached entries must be contiguous"
        );
        self.bytes += cached_bytes(&entry);
        // A new partition has one entry, but the first `push_back` would allocate space for four.
        self.entries.reserve_exact(usize::from(self.entries.is_empty()));
        self.entries.push_back(entry);
        self.shrink(budget_bytes);
    }

    /// Evicts the oldest entries until the cache fits the budget, but always keeps the newest. Unapplied entries have a
    /// larger budget, because they are certain to be read again.
    pub(crate) fn shrink(&mut self, budget_bytes: usize) {
        while self.entries.len() > 1
            && let Some(oldest) = self.entries.front()
        {
            let is_unapplied = self.unapplied_from.is_some_and(|from| oldest.index >= from);
            if self.bytes
                <= budget_bytes.saturating_mul(if is_unapplied { UNAPPLIED_BUDGET_FACTOR } else { 1 })
            {
                return;
            }
            self.drop_before(oldest.index.next());
        }
    }

    pub(crate) fn set_applied(&mut self, index: Index) {
        self.unapplied_from = Some(index.next());
    }

    /// Evicts all entries and frees the buffer.
    pub(crate) fn clear(&mut self) {
        *self = TailCache::default();
    }

    /// Removes the entries from `index` on.
    pub(crate) fn truncate_from(&mut self, index: Index) {
        while let Some(last) = self.entries.back().filter(|last| last.index >= index) {
            self.bytes -= cached_bytes(last);
            self.entries.pop_back();
        }
    }

    /// Removes the entries before `index`.
    pub(crate) fn drop_before(&mut self, index: Index) {
        while let Some(first) = self.entries.front().filter(|first| first.index < index) {
            self.bytes -= cached_bytes(first);
            self.entries.pop_front();
        }
    }

    /// Records that a consumer has read the entry at `index`, so the next release keeps it and all later ones.
    pub(crate) fn record_read(&self, index: Index) {
        self.first_read.set(Some(self.first_read.get().map_or(index, |first| first.min(index))));
    }

    /// Removes the entries before `needed_from`, except those that were added or read since the previous call.
    pub(crate) fn release_unused(&mut self, needed_from: Index) {
        let last = self.entries.back().map_or(Index::ZERO, |entry| entry.index);
        let first_new = std::mem::replace(&mut self.last_at_release, last).next();
        let first_read = self.first_read.take().unwrap_or(first_new);
        self.drop_before(needed_from.min(first_new).min(first_read));
        self.entries.shrink_to(2 * self.entries.len());
    }

    /// Returns the index of the oldest cached entry.
    pub(crate) fn first_index(&self) -> Option<Index> {
        self.entries.front().map(|entry| entry.index)
    }

    /// Returns the base offset of the oldest cached entry.
    pub(crate) fn first_offset(&self) -> Option<Offset> {
        self.entries.front().map(|entry| entry.base_offset)
    }

    pub(crate) fn get(&self, index: Index) -> Option<&Entry> {
        let first = self.first_index()?;
        self.entries.get(usize::try_from(index.0.checked_sub(first.0)?).ok()?)
    }

    /// Iterates over the entries from `index` on. Yields nothing if that entry is not cached.
    pub(crate) fn iter_from(&self, index: Index) -> impl Iterator<Item = &Entry> {
        let skip = self.first_index().and_then(|first| index.0.checked_sub(first.0));
        let skip = skip.and_then(|skip| usize::try_from(skip).ok()).unwrap_or(usize::MAX);
        self.entries.range(skip.min(self.entries.len())..)
    }

    /// Iterates over the entries from the one that contains `offset`. The caller must ensure that `offset` is
    /// not before the cached range.
    pub(crate) fn iter_from_offset(&self, offset: Offset) -> impl Iterator<Item = &Entry> {
        let skip = self.entries.partition_point(|entry| entry.next_offset() <= offset);
        self.entries.range(skip..)
    }
}

fn cached_bytes(entry: &Entry) -> usize {
    entry.data.len() + ENTRY_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::batch_entry;

    /// Returns the cached size of each test entry.
    fn bytes_per_entry() -> usize {
        cached_bytes(&batch_entry(1, 1, 0, 2, &[0; 39]))
    }

    fn filled_tail_cache(budget_bytes: usize) -> TailCache {
        let mut tail = TailCache::default();
        for index in 1..=10_u64 {
            let base = i64::try_from(index - 1).unwrap() * 2;
            tail.push(batch_entry(index, 1, base, 2, &[0; 39]), budget_bytes);
        }
        tail
    }

    #[test]
    fn cache_stays_within_budget_but_keeps_the_last_entry() {
        let entry_bytes = bytes_per_entry();
        assert_eq!(filled_tail_cache(4 * entry_bytes).first_index(), Some(Index(7)));
        assert_eq!(filled_tail_cache(4 * entry_bytes).bytes(), 4 * entry_bytes);
        assert_eq!(filled_tail_cache(0).first_index(), Some(Index(10)));
    }

    #[test]
    fn release_keeps_entries_that_are_new_needed_or_ahead_of_a_consumer() {
        let mut tail = filled_tail_cache(usize::MAX);
        tail.release_unused(Index(11));
        assert_eq!(tail.first_index(), Some(Index(1)), "all entries are new");
        tail.release_unused(Index(3));
        assert_eq!(tail.first_index(), Some(Index(3)));
        [Index(6), Index(8)].into_iter().for_each(|index| tail.record_read(index));
        tail.release_unused(Index(11));
        assert_eq!(tail.first_index(), Some(Index(6)));
        tail.release_unused(Index(11));
        assert_eq!((tail.first_index(), tail.bytes()), (None, 0));
    }

    #[test]
    fn entries_are_found_by_index_and_by_offset() {
        let mut tail = filled_tail_cache(usize::MAX);
        tail.shrink(6 * bytes_per_entry());
        assert!(tail.get(Index(4)).is_none());
        assert_eq!(tail.get(Index(5)).unwrap().base_offset, Offset(8));
        assert_eq!(tail.iter_from(Index(9)).count(), 2);
        assert_eq!(tail.iter_from(Index(4)).count(), 0);
        assert_eq!(tail.iter_from_offset(Offset(9)).next().unwrap().index, Index(5));
        tail.truncate_from(Index(6));
        assert_eq!(tail.bytes(), bytes_per_entry());
        tail.truncate_from(Index(5));
        assert_eq!((tail.bytes(), tail.first_index()), (0, None));
    }
}
