//! Applies a compaction plan to a single batch: decides which of its records are retained.

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::batch::{
    BatchHeader, BatchView, RecordParts, Retained, retain_records, visit_records, without_records,
};
use chronik_wire::types::Offset;

use super::AbortedRecords;
use super::keys::NewestOffsets;
use super::yielding::YieldCounter;

/// The offset ranges of aborted transactions, by producer id.
#[derive(Debug, Default)]
pub(crate) struct AbortedRanges {
    by_producer: BTreeMap<i64, Vec<(Offset, Offset)>>,
}

impl AbortedRanges {
    pub(crate) fn new(aborted_records: impl IntoIterator<Item = AbortedRecords>) -> AbortedRanges {
        let mut by_producer: BTreeMap<i64, Vec<(Offset, Offset)>> = BTreeMap::new();
        for AbortedRecords { producer_id, first, last } in aborted_records {
            by_producer.entry(producer_id).or_default().push((first, last));
        }
        by_producer.values_mut().for_each(|ranges| ranges.sort_unstable());
        AbortedRanges { by_producer }
    }

    /// Whether the batch is a data batch of an aborted transaction. A producer has one transaction at a time,
    /// so its ranges do not overlap.
    fn contains(&self, header: &BatchHeader) -> bool {
        let Some(ranges) = self.by_producer.get(&header.producer_id) else { return false };
        if !header.attributes.is_transactional() || header.attributes.is_control() {
            return false;
        }
        let after = ranges.partition_point(|(first, _)| *first <= header.base_offset);
        let last = after.checked_sub(1).and_then(|at| ranges.get(at));
        last.is_some_and(|(_, last)| header.base_offset <= *last)
    }
}

/// The retained part of a batch, and the offset of its first tombstone or transaction marker, which a later
/// plan may remove.
pub(super) struct FilteredBatch {
    pub(super) batch: Bytes,
    pub(super) first_removable: Option<Offset>,
}

/// The filter of one compaction pass: the newest offset of each key in the dirty range, and the bounds of the
/// plan.
pub(super) struct BatchFilter<'a> {
    pub(super) newest: &'a NewestOffsets,
    pub(super) aborted: &'a AbortedRanges,
    /// The end of this pass (exclusive).
    pub(super) up_to: Offset,
    pub(super) tombstones_below: Offset,
    pub(super) log_start: Offset,
}

impl BatchFilter<'_> {
    /// Returns the retained part of `batch`, or `None` if the whole batch is removed. The last batch of the
    /// pass is emptied instead of removed. A batch whose records cannot be decoded is kept unchanged, so that
    /// the consumer that reads it sees the error.
    pub(super) fn filter_batch(&self, batch: &BatchView) -> Option<FilteredBatch> {
        let header = batch.header();
        let is_last = header.next_offset() == self.up_to;
        let filtered = if header.next_offset() <= self.log_start || self.aborted.contains(header) {
            None
        } else if header.attributes.is_control() {
            let keep = header.base_offset >= self.tombstones_below;
            keep.then(|| FilteredBatch {
                batch: batch.bytes().clone(),
                first_removable: Some(header.base_offset),
            })
        } else {
            self.filter_records(batch)
        };
        let empty =
            || without_records(batch).ok().map(|batch| FilteredBatch { batch, first_removable: None });
        filtered.or_else(|| if is_last { empty() } else { None })
    }

    fn filter_records(&self, batch: &BatchView) -> Option<FilteredBatch> {
        let (mut first_removable, mut yield_counter) = (None, YieldCounter::default());
        let retained = retain_records(batch, |record| {
            yield_counter.count_record();
            let keep = self.should_keep(&record);
            if keep && record.is_tombstone {
                first_removable = first_removable.or(Some(record.offset));
            }
            keep
        });
        match retained {
            Ok(Retained::Nothing) => None,
            Ok(Retained::Some(bytes)) => Some(FilteredBatch { batch: bytes, first_removable }),
            Ok(Retained::All) => Some(FilteredBatch { batch: batch.bytes().clone(), first_removable }),
            Err(_) => Some(FilteredBatch { batch: batch.bytes().clone(), first_removable: None }),
        }
    }

    fn should_keep(&self, record: &RecordParts<'_>) -> bool {
        let Some(key) = record.key else { return false };
        let expired = record.is_tombstone
            && (record.offset < self.tombstones_below || is_injected(Mutant::TombstoneDroppedEarly));
        let newer_than =
            if is_injected(Mutant::NewestValueDropped) { record.offset.0 - 1 } else { record.offset.0 };
        !expired && !self.newest.is_superseded(key, Offset(newer_than))
    }
}

/// Adds the keys of `batch` to `newest`. Control batches and batches of aborted transactions are ignored.
pub(super) fn collect_keys(newest: &mut NewestOffsets, aborted: &AbortedRanges, batch: &BatchView) {
    let header = batch.header();
    if header.attributes.is_control() || aborted.contains(header) {
        return;
    }
    let mut yield_counter = YieldCounter::default();
    // Decoding errors are ignored: the filter keeps such a batch unchanged, including the records whose keys
    // were collected before the error.
    let _ = visit_records(batch, |record| {
        yield_counter.count_record();
        if let Some(key) = record.key {
            newest.insert(key, record.offset);
        }
    });
}
