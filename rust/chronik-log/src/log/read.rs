//! What Raft and Kafka read of a log: entries by index, batches by offset, and the way between the two.
//!
//! Where the log has a compacted prefix, it answers for the offsets below its end, and the segments for the rest.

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
    /// Term of the entry at `index`. Answers for the entry before the log too.
    pub fn term(&self, index: Index) -> Result<Term, LogError> {
        self.check_index(index, self.first_index().prev())?;
        Ok(self.terms.term_at(index))
    }

    /// The entries `low..high`, as many as fit into `max_bytes` of payload, at least one.
    pub fn entries(&self, low: Index, high: Index, max_bytes: u64) -> Result<Vec<Entry>, LogError> {
        if low >= high {
            return Ok(Vec::new());
        }
        self.check_index(low, self.first_index())?;
        self.check_index(high.prev(), self.first_index())?;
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

    /// Whether the entries from `index` on can be read without the disk.
    pub fn is_cached_from(&self, index: Index) -> bool {
        index >= self.first_cached_index()
    }

    /// Reads whole batches from the one that holds `from`, as far as they end at or below `up_to` and fit into
    /// `max_bytes`; with `at_least_one` the first is returned whatever its size. Nothing is no error.
    ///
    /// [`LogError::OutOfRange`] if `from` is outside `log_start..=log_end`.
    pub fn read(
        &self,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<ReadResult, LogError> {
        self.check_offset(from)?;
        let mut collector = BatchCollector::new(from, max_bytes, at_least_one);
        let up_to = up_to.min(self.log_end());
        let compacted_end = self.compacted.end();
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
            collector.push(entry.data.clone(), next_offset);
        }
        Ok(collector.found)
    }

    /// The log end after the entry at `index`: with the applied index, the high watermark.
    pub fn offset_after_index(&self, index: Index) -> Result<Offset, LogError> {
        self.check_index(index, self.first_index().prev())?;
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

    /// Index of the entry that holds the record at `offset`. [`LogError::OutOfRange`] for the log end, and for what is
    /// compacted and no entry any more.
    pub fn index_of_offset(&self, offset: Offset) -> Result<Index, LogError> {
        self.check_offset(offset)?;
        if offset < self.segments.first_offset() {
            return Err(self.out_of_range(offset));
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
        header.map(|header| header.index).ok_or_else(|| self.out_of_range(offset))
    }

    /// The first batch that reaches beyond `from` and the log start, ends at or below `up_to`, and has a timestamp of
    /// `timestamp_ms` or later.
    pub fn offset_for_timestamp(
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
        let from = from.max(self.compacted.end());
        let ordinal =
            self.segments.ordinal_of_timestamp(timestamp_ms).max(self.segments.ordinal_of_offset(from));
        kafka_read::find_batch_by_timestamp(&self.segments, ordinal, timestamp_ms, from, up_to, &self.dir)
    }

    /// The first batch that has the largest timestamp of all at or above the log start and ending at or below
    /// `up_to`.
    pub fn max_timestamp(&self, up_to: Offset) -> Result<Option<FoundBatch>, LogError> {
        let log_start = self.log_start();
        let in_prefix = match self.compacted.prefix() {
            Some(prefix) => kafka_read::max_timestamp(prefix, log_start, up_to, &self.dir)?,
            None => NO_TIMESTAMP,
        };
        let from = log_start.max(self.compacted.end());
        let largest = in_prefix.max(kafka_read::max_timestamp(&self.segments, from, up_to, &self.dir)?);
        if largest == NO_TIMESTAMP { Ok(None) } else { self.offset_for_timestamp(largest, log_start, up_to) }
    }

    /// End offset of the largest epoch not above `epoch`, among applied entries; `None` if nothing is applied.
    /// A function of the entries up to `applied` and the log start, hence the same at every replica.
    pub fn epoch_end_offset(&self, epoch: Term, applied: Index) -> Result<Option<EpochEnd>, LogError> {
        let applied_end = self.offset_after_index(applied)?;
        Ok(self.terms.epoch_end(epoch, applied, applied_end, self.log_start()))
    }

    /// What a follower that is too far behind must install: the state just before the first entry. `None`
    /// only if the log begins at index 1, and then nobody is too far behind.
    pub fn snapshot(&self) -> Result<Option<Snapshot>, LogError> {
        let before = self.first_index().prev();
        if before == Index::ZERO {
            return Ok(None);
        }
        let stored = snapshots::load(before, &self.dir)?;
        Ok(Some(Snapshot { prefix: self.prefix_manifest(), ..stored }))
    }

    /// What a restarted replica begins with, before it applies the entries that follow.
    pub fn newest_snapshot(&self) -> Result<Option<Snapshot>, LogError> {
        self.snapshots.newest().map(|index| snapshots::load(index, &self.dir)).transpose()
    }

    /// The compacted prefix, if there is one.
    pub fn compacted(&self) -> Option<CompactedInfo> {
        self.compacted.prefix().map(Prefix::info)
    }

    /// The manifest of the compacted prefix, for a member that has to fetch it; empty without one.
    pub fn prefix_manifest(&self) -> Bytes {
        self.compacted.prefix().map_or_else(Bytes::new, |prefix| prefix.manifest.encode())
    }

    /// Bytes of the compacted prefix from `position` on, at most as many as one piece has; `None` if that prefix is not
    /// the present one any more.
    pub fn read_prefix_chunk(&self, position: PrefixPosition) -> Result<Option<Bytes>, LogError> {
        self.compacted.read_chunk(position, &self.dir)
    }

    /// Index of the first entry that is in memory, or else will be.
    fn first_cached_index(&self) -> Index {
        self.tail.first_index().unwrap_or(self.last_index().next())
    }

    /// Header of the first entry from `position` of segment `ordinal` that fits.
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

    /// Whether an index lies in `lowest..=last_index`.
    fn check_index(&self, index: Index, lowest: Index) -> Result<(), LogError> {
        if index < lowest {
            return Err(LogError::Compacted { index, first_index: self.first_index() });
        }
        if index > self.last_index() {
            return Err(LogError::Unavailable { index, last_index: self.last_index() });
        }
        Ok(())
    }

    fn check_offset(&self, offset: Offset) -> Result<(), LogError> {
        if offset < self.log_start() || offset > self.log_end() {
            return Err(self.out_of_range(offset));
        }
        Ok(())
    }

    fn out_of_range(&self, offset: Offset) -> LogError {
        LogError::OutOfRange { offset, log_start: self.log_start(), log_end: self.log_end() }
    }
}
