//! Applies a compaction plan to a single batch: decides which of its records are retained.

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::batch::{
    BatchHeader, BatchView, KeyFingerprint, RecordParts, Retained, retain_records, visit_records,
};
use chronik_wire::types::Offset;

use super::AbortedRecords;
use super::keys::NewestOffsets;
use super::yielding::YieldCounter;

/// The offset ranges of aborted transactions, ordered by producer id and offset.
#[derive(Debug, Default)]
pub(super) struct AbortedRanges(Vec<AbortedRecords>);

impl AbortedRanges {
    pub(super) fn new(mut ranges: Vec<AbortedRecords>) -> AbortedRanges {
        ranges.sort_unstable_by_key(|range| (range.producer_id, range.first));
        AbortedRanges(ranges)
    }

    /// Whether the batch is a data batch of an aborted transaction. A producer has one transaction at a time,
    /// so its ranges do not overlap.
    fn contains(&self, header: &BatchHeader) -> bool {
        if !header.attributes.is_transactional() || header.attributes.is_control() {
            return false;
        }
        let batch = (header.producer_id, header.base_offset);
        let after = self.0.partition_point(|range| (range.producer_id, range.first) <= batch);
        self.0[..after].last().is_some_and(|range| batch <= (range.producer_id, range.last))
    }
}

/// The retained part of a batch, and the offset of its first tombstone or transaction marker, which a later
/// plan may remove.
pub(super) struct FilteredBatch {
    pub(super) batch: Bytes,
    pub(super) first_removable: Option<Offset>,
    /// Whether the batch is kept whole because it cannot be rewritten. It may then hold superseded records.
    pub(super) is_unfiltered: bool,
}

/// The filter of one compaction pass: the newest offset of each key in the dirty range, and the bounds of the
/// plan.
pub(super) struct BatchFilter<'a> {
    /// Whether the dirty range has the key at a larger offset. It is called in the order of the offsets.
    pub(super) is_superseded: &'a mut dyn FnMut(KeyFingerprint, Offset) -> bool,
    pub(super) aborted: &'a AbortedRanges,
    pub(super) tombstones_below: Offset,
    pub(super) log_start: Offset,
    /// Whether an earlier batch is unfiltered. Tombstones are then kept, because that batch may hold their keys.
    pub(super) follows_unfiltered: bool,
}

impl BatchFilter<'_> {
    /// Returns the retained part of `batch`, or `None` if the whole batch is removed.
    /// A batch whose records cannot be decoded is kept unchanged, so that
    /// the consumer that reads it sees the error.
    pub(super) fn filter_batch(&mut self, batch: &BatchView) -> Option<FilteredBatch> {
        let header = batch.header();
        if header.next_offset() <= self.log_start || self.aborted.contains(header) {
            None
        } else if header.attributes.is_control() {
            let keep = header.base_offset >= self.tombstones_below;
            keep.then(|| FilteredBatch {
                batch: batch.bytes().clone(),
                first_removable: Some(header.base_offset),
                is_unfiltered: false,
            })
        } else {
            self.filter_records(batch)
        }
    }

    fn filter_records(&mut self, batch: &BatchView) -> Option<FilteredBatch> {
        let (mut first_removable, mut yield_counter) = (None, YieldCounter::default());
        let retained = retain_records(batch, |record| {
            yield_counter.count_record();
            let keep = self.should_keep(&record);
            if keep && record.is_tombstone {
                first_removable = first_removable.or(Some(record.offset));
            }
            keep
        });
        let is_unfiltered = retained.is_err();
        let batch = match retained {
            Ok(Retained::Nothing) => return None,
            Ok(Retained::Some(bytes)) => bytes,
            Ok(Retained::All) | Err(_) => batch.bytes().clone(),
        };
        Some(FilteredBatch { batch, first_removable, is_unfiltered })
    }

    fn should_keep(&mut self, record: &RecordParts) -> bool {
        let Some(key) = record.key else { return false };
        let expired = record.is_tombstone
            && !self.follows_unfiltered
            && (record.offset < self.tombstones_below || is_injected(Mutant::TombstoneDroppedEarly));
        let newer_than =
            if is_injected(Mutant::NewestValueDropped) { record.offset.0 - 1 } else { record.offset.0 };
        !expired && !(self.is_superseded)(key, Offset(newer_than))
    }
}

/// Adds the keys of `batch` to `newest`. Control batches and batches of aborted transactions are ignored. Returns false if
/// the map is too small for them.
pub(super) fn collect_keys(newest: &mut NewestOffsets, aborted: &AbortedRanges, batch: &BatchView) -> bool {
    let header = batch.header();
    if header.attributes.is_control() || aborted.contains(header) {
        return true;
    }
    let mut fits = true;
    visit_keys(batch, |key, offset| fits &= newest.insert(key, offset));
    fits
}

/// Calls `visit` for each record with a key.
pub(super) fn visit_keys(batch: &BatchView, mut visit: impl FnMut(KeyFingerprint, Offset)) {
    let mut yield_counter = YieldCounter::default();
    // Decoding errors are ignored: the filter keeps such a batch unchanged, including the records whose keys
    // were collected before the error.
    let _ = visit_records(batch, |record| {
        yield_counter.count_record();
        if let Some(key) = record.key {
            visit(key, record.offset);
        }
    });
}
