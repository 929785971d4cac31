//! The queries of a log: entries by index for Raft, batches by offset for Kafka, and conversions between
//! indexes and offsets.
//!
//! Offsets below the end of the compacted prefix are read from that prefix. Later ones are read from the
//! segments, or from the tail cache if they are recent.

use std::ops::ControlFlow;

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::kafka_read::{self, BatchCollector, FoundBatch, ReadResult};
use super::raft_read::{self, ByteBudget};
use super::walk::EntryFiles;
use super::{PartitionLog, snapshots};
use crate::compaction::{CompactedInfo, Prefix, PrefixPosition};
use crate::entry::{Entry, EntryHeader, EntryKind, NO_TIMESTAMP};
use crate::error::LogError;
use crate::limits::LOOKUP_WINDOW_BYTES;
use crate::snapshot::Snapshot;
use crate::terms::EpochEnd;
use crate::{Index, Term};

impl PartitionLog {
    /// Returns the term of the entry at `index`, which may also be the index directly before the first entry.
    pub fn term(&self, index: Index) -> Result<Term, LogError> {
        self.check_index_in_range(index, self.first_index().prev())?;
        Ok(self.terms.term_at(index))
    }

    /// Returns the entries `low..high`, limited to `max_bytes` of payload. The first entry is returned
    /// regardless of its size.
    pub fn entries(&self, low: Index, high: Index, max_bytes: u64) -> Result<Vec<Entry>, LogError> {
        if low >= high {
            return Ok(Vec::new());
        }
        self.check_index_in_range(low, self.first_index())?;
        self.check_index_in_range(high.prev(), self.first_index())?;
        let mut found = Vec::new();
        let mut budget = ByteBudget::new(max_bytes);
        let first_cached_index = self.first_cached_index();
        if low < first_cached_index {
            let end = high.min(first_cached_index);
            let more = raft_read::read_entries(&self.segments, low, end, &mut budget, &mut found, &self.dir)?;
            if !more || end == high {
                return Ok(found);
            }
        }
        for entry in self.tail.iter_from(low.max(first_cached_index)) {
            if entry.index >= high || !budget.try_consume(entry.data.len()) {
                break;
            }
            found.push(entry.clone());
        }
        Ok(found)
    }

    /// Whether the entries from `index` on can be read without disk I/O.
    pub fn is_cached_from(&self, index: Index) -> bool {
        index >= self.first_cached_index()
    }

    /// Reads complete batches, starting with the one that contains `from`, as long as they end at or below
    /// `up_to` and fit into `max_bytes`. With `at_least_one`, the first batch is returned regardless of its
    /// size. The result may be empty.
    ///
    /// # Errors
    /// [`LogError::OutOfRange`] if `from` is outside `log_start..=log_end`.
    pub fn read(
        &self,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<ReadResult, LogError> {
        self.check_offset_in_range(from)?;
        let mut collector = BatchCollector::new(from, max_bytes, at_least_one);
        let up_to = up_to.min(self.log_end());
        let compacted_end = self.compacted.end_offset();
        if from < up_to.min(compacted_end)
            && let Some(prefix) = self.compacted.prefix()
            && !kafka_read::read_batches(prefix, from, up_to, compacted_end, &mut collector, &self.dir)?
        {
            return Ok(collector.found);
        }
        let from = from.max(compacted_end);
        let tail_start = self.tail.first_offset().unwrap_or(self.log_end());
        if from < up_to.min(tail_start)
            && !kafka_read::read_batches(&self.segments, from, up_to, tail_start, &mut collector, &self.dir)?
        {
            return Ok(collector.found);
        }
        for entry in self.tail.iter_from_offset(from.max(tail_start)) {
            if entry.kind != EntryKind::Batch {
                continue;
            }
            let next_offset = entry.next_offset();
            if next_offset > up_to || !collector.has_capacity_for(entry.data.len()) {
                break;
            }
            self.tail.record_read(entry.index);
            collector.push(entry.data.clone(), next_offset);
        }
        Ok(collector.found)
    }

    /// Returns the log end offset after the entry at `index`. For the applied index, this is the high
    /// watermark.
    pub fn offset_after_index(&self, index: Index) -> Result<Offset, LogError> {
        self.check_index_in_range(index, self.first_index().prev())?;
        if index == self.last_index() {
            return Ok(self.log_end());
        }
        if index < self.first_index() {
            return Ok(self.segments.first_offset());
        }
        if let Some(entry) = self.tail.get(index) {
            return Ok(entry.next_offset());
        }
        let ordinal = self.segments.ordinal_of_index(index);
        let position =
            self.segments.segment(ordinal).map_or(0, |segment| segment.position_before_index(index));
        let header = self.find_header(ordinal, position, |header| header.index == index)?;
        Ok(header.map_or(self.log_end(), |header| header.next_offset()))
    }

    /// Returns the index of the entry that contains the record at `offset`.
    ///
    /// # Errors
    /// [`LogError::OutOfRange`] if `offset` is outside `log_start..log_end` or exists only in the compacted
    /// prefix.
    pub fn index_of_offset(&self, offset: Offset) -> Result<Index, LogError> {
        self.check_offset_in_range(offset)?;
        if offset < self.segments.first_offset() {
            return Err(self.out_of_range_error(offset));
        }
        if self.tail.first_offset().is_some_and(|first| offset >= first)
            && let Some(entry) = self.tail.iter_from_offset(offset).next()
        {
            return Ok(entry.index);
        }
        let ordinal = self.segments.ordinal_of_offset(offset);
        let position =
            self.segments.segment(ordinal).map_or(0, |segment| segment.position_before_offset(offset));
        let header = self.find_header(ordinal, position, |header| header.next_offset() > offset)?;
        header.map(|header| header.index).ok_or_else(|| self.out_of_range_error(offset))
    }

    /// Returns the first batch that ends after both `from` and the log start offset, ends at or below
    /// `up_to`, and has a timestamp of `timestamp_ms` or later.
    pub fn find_batch_by_timestamp(
        &self,
        timestamp_ms: i64,
        from: Offset,
        up_to: Offset,
    ) -> Result<Option<FoundBatch>, LogError> {
        let from = self.log_start().max(from);
        if let Some(prefix) = self.compacted.prefix()
            && let Some(batch) =
                kafka_read::find_batch_by_timestamp(prefix, 0, timestamp_ms, from, up_to, &self.dir)?
        {
            return Ok(Some(batch));
        }
        let from = from.max(self.compacted.end_offset());
        let ordinal =
            self.segments.ordinal_of_timestamp(timestamp_ms).max(self.segments.ordinal_of_offset(from));
        kafka_read::find_batch_by_timestamp(&self.segments, ordinal, timestamp_ms, from, up_to, &self.dir)
    }

    /// Returns the first batch with the largest timestamp among those that end after the log start offset and
    /// at or below `up_to`.
    pub fn find_batch_with_max_timestamp(&self, up_to: Offset) -> Result<Option<FoundBatch>, LogError> {
        let log_start = self.log_start();
        let in_prefix = match self.compacted.prefix() {
            Some(prefix) => kafka_read::max_timestamp(prefix, log_start, up_to, &self.dir)?,
            None => NO_TIMESTAMP,
        };
        let from = log_start.max(self.compacted.end_offset());
        let largest = in_prefix.max(kafka_read::max_timestamp(&self.segments, from, up_to, &self.dir)?);
        if largest == NO_TIMESTAMP {
            Ok(None)
        } else {
            self.find_batch_by_timestamp(largest, log_start, up_to)
        }
    }

    /// Returns the end offset of the largest leader epoch that is at most `epoch`, or `None` if nothing is
    /// applied. The result depends only on the entries up to `applied` and on the log start offset, so it is
    /// the same on every replica.
    pub fn epoch_end_offset(&self, epoch: Term, applied: Index) -> Result<Option<EpochEnd>, LogError> {
        let applied_end = self.offset_after_index(applied)?;
        Ok(self.terms.epoch_end(epoch, applied, applied_end, self.log_start()))
    }

    /// Returns the term in which the log start offset was written, considering only the entries up to `applied`.
    pub fn log_start_term(&self, applied: Index) -> Option<Term> {
        self.terms.term_at_offset(self.log_start(), applied)
    }

    /// Returns the snapshot directly before the first entry, which is sent to followers that need earlier
    /// entries. Returns `None` only if the log begins at index 1, in which case no follower needs one.
    pub fn snapshot_before_first_entry(&self) -> Result<Option<Snapshot>, LogError> {
        let before = self.first_index().prev();
        if before == Index::ZERO {
            return Ok(None);
        }
        let stored = snapshots::load(before, &self.dir)?;
        Ok(Some(Snapshot { prefix: self.compacted_prefix_manifest(), ..stored }))
    }

    /// Returns the newest stored snapshot. A restarted replica loads it and then applies the entries after
    /// it.
    pub fn newest_snapshot(&self) -> Result<Option<Snapshot>, LogError> {
        self.snapshots.newest_stored().map(|index| snapshots::load(index, &self.dir)).transpose()
    }

    /// Returns a description of the compacted prefix, if there is one.
    pub fn compacted_prefix_info(&self) -> Option<CompactedInfo> {
        self.compacted.prefix().map(Prefix::info)
    }

    /// Returns the encoded manifest of the compacted prefix, for a replica that must fetch it. The result is
    /// empty if there is no prefix.
    pub fn compacted_prefix_manifest(&self) -> Bytes {
        self.compacted.prefix().map_or_else(Bytes::new, |prefix| prefix.manifest.encode())
    }

    /// Reads one chunk of the compacted prefix at `position`, for another replica. Returns `None` if the
    /// prefix has been replaced or has no such position.
    pub fn read_compacted_chunk(
        &self,
        position: PrefixPosition,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, LogError> {
        self.compacted.read_chunk(position, bytes_max, &self.dir)
    }

    /// Returns the first index in the tail cache, or the next index to be appended if the cache is empty.
    fn first_cached_index(&self) -> Index {
        self.tail.first_index().unwrap_or(self.last_index().next())
    }

    /// Returns the first entry header that satisfies `predicate`, searching from `position` in the segment at
    /// `ordinal`.
    fn find_header(
        &self,
        ordinal: usize,
        position: u64,
        predicate: impl Fn(&EntryHeader) -> bool,
    ) -> Result<Option<EntryHeader>, LogError> {
        self.segments.walk(ordinal, position, LOOKUP_WINDOW_BYTES, &self.dir, |entry| {
            Ok(if predicate(&entry.header) {
                ControlFlow::Break(entry.header)
            } else {
                ControlFlow::Continue(())
            })
        })
    }

    /// Checks that `index` is within `lowest..=last_index`.
    fn check_index_in_range(&self, index: Index, lowest: Index) -> Result<(), LogError> {
        if index < lowest {
            return Err(LogError::Compacted { index, first_index: self.first_index() });
        }
        if index > self.last_index() {
            return Err(LogError::Unavailable { index, last_index: self.last_index() });
        }
        Ok(())
    }

    fn check_offset_in_range(&self, offset: Offset) -> Result<(), LogError> {
        if offset < self.log_start() || offset > self.log_end() {
            return Err(self.out_of_range_error(offset));
        }
        Ok(())
    }

    fn out_of_range_error(&self, offset: Offset) -> LogError {
        LogError::OutOfRange { offset, log_start: self.log_start(), log_end: self.log_end() }
    }
}
