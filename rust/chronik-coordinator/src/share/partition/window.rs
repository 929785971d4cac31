//! The in-flight records of a share-partition, run-length encoded. A run is a range of consecutive offsets in
//! the same state.
//!
//! The runs cover the window without gaps or overlaps, and equal adjacent runs are merged, so memory use
//! depends on the number of state changes and not on the number of records. This module contains no delivery
//! rules.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::share::delivery::DeliveryState;

/// A member's exclusive claim on records, which lasts until it acknowledges them or the lock expires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AcquisitionLock {
    pub(super) member: Arc<str>,
    /// The expiry time, on the broker clock.
    pub(super) expires_ms: i64,
}

/// The in-memory state of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RecordState {
    /// Any member may acquire the record.
    Available,
    /// A member holds the lock.
    Acquired(AcquisitionLock),
    /// The member has acknowledged the record. It moves to `target` when the write numbered `write` succeeds;
    /// the lock is kept in case the write fails.
    Acknowledging { lock: AcquisitionLock, target: DeliveryState, write: u64, was_rejected: bool },
    /// The record waits for its write to the dead-letter queue. `was_rejected` is not persisted.
    Archiving { was_rejected: bool },
    /// Acknowledged or archived; never delivered again.
    Complete(DeliveryState),
}

/// Whether the coordinator has persisted a run's state. Meaningless while a member holds the records, because
/// acquisitions are not persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Persisted {
    No,
    /// The state is part of the in-flight write with this number.
    Writing(u64),
    Yes,
}

/// The state shared by a range of consecutive records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RecordRun {
    pub(super) state: RecordState,
    pub(super) delivery_count: i16,
    pub(super) persisted: Persisted,
}

impl RecordRun {
    /// Records that have never been delivered, for which nothing needs to be persisted.
    pub(super) const NEW: RecordRun =
        RecordRun { state: RecordState::Available, delivery_count: 0, persisted: Persisted::Yes };

    /// Offsets without a deliverable record. They are archived, which must still be persisted.
    pub(super) const GAP: RecordRun = RecordRun {
        state: RecordState::Complete(DeliveryState::Archived),
        delivery_count: 0,
        persisted: Persisted::No,
    };

    /// Whether the records are complete, or will be when the write numbered `write` has succeeded.
    pub(super) fn is_complete_after_write(&self, write: u64) -> bool {
        match &self.state {
            RecordState::Complete(_) => true,
            RecordState::Acknowledging { target, write: write_number, .. } => {
                target.is_final() && *write_number <= write
            }
            RecordState::Available | RecordState::Acquired(_) | RecordState::Archiving { .. } => false,
        }
    }
}

/// The runs from `start` to the exclusive `end`.
#[derive(Debug, Clone)]
pub(super) struct InFlightWindow {
    start: i64,
    end: i64,
    /// Keyed by first offset. The value is the exclusive end and the state.
    runs: BTreeMap<i64, (i64, RecordRun)>,
    /// The first offset and exclusive end of the ranges in which the incomplete records were first acquired.
    first_deliveries: BTreeMap<i64, i64>,
}

impl InFlightWindow {
    /// Creates an empty window at `start`.
    pub(super) fn new(start: i64) -> InFlightWindow {
        InFlightWindow { start, end: start, runs: BTreeMap::new(), first_deliveries: BTreeMap::new() }
    }

    pub(super) fn start(&self) -> i64 {
        self.start
    }

    pub(super) fn end(&self) -> i64 {
        self.end
    }

    pub(super) fn run_count(&self) -> usize {
        self.runs.len()
    }

    /// Iterates over all runs in offset order.
    pub(super) fn runs(&self) -> impl Iterator<Item = (Range<i64>, &RecordRun)> {
        self.runs.iter().map(|(first, (end, run))| (*first..*end, run))
    }

    /// Iterates over the runs that are not complete.
    pub(super) fn incomplete_runs(&self) -> impl Iterator<Item = (Range<i64>, &RecordRun)> {
        self.runs().filter(|(_, run)| !matches!(run.state, RecordState::Complete(_)))
    }

    /// Counts the records that are not complete.
    pub(super) fn incomplete_record_count(&self) -> i64 {
        self.incomplete_runs().map(|(range, _)| range.end - range.start).sum()
    }

    /// Iterates over the runs that overlap `range`, clipped to it.
    pub(super) fn runs_in(&self, range: Range<i64>) -> impl Iterator<Item = (Range<i64>, &RecordRun)> {
        let before = self.runs.range(..range.start).next_back().filter(|(_, (end, _))| *end > range.start);
        let from = before.map_or(range.start, |(first, _)| *first);
        let overlapping = self.runs.range(from..range.end.max(from));
        overlapping.map(move |(first, (end, run))| ((*first).max(range.start)..(*end).min(range.end), run))
    }

    /// Records ranges that were acquired for the first time, and forgets those that are complete.
    pub(super) fn record_first_deliveries(&mut self, ranges: impl Iterator<Item = Range<i64>>) {
        let mut deliveries = std::mem::take(&mut self.first_deliveries);
        deliveries.extend(ranges.map(|range| (range.start, range.end)));
        deliveries.retain(|first, end| {
            self.runs_in(*first..*end).any(|(_, run)| !matches!(run.state, RecordState::Complete(_)))
        });
        self.first_deliveries = deliveries;
    }

    /// Returns the range in which `offset` was first acquired.
    pub(super) fn first_delivery_of(&self, offset: i64) -> Option<Range<i64>> {
        let (first, end) = self.first_deliveries.range(..=offset).next_back()?;
        (offset < *end).then_some(*first..*end)
    }

    /// Replaces each run within `range` with the result of `update`, or keeps it if that is `None`. Runs are
    /// split at the bounds of `range` and merged again afterwards.
    pub(super) fn update_runs(
        &mut self,
        range: Range<i64>,
        mut update: impl FnMut(&RecordRun) -> Option<RecordRun>,
    ) {
        let range = range.start.max(self.start)..range.end.min(self.end);
        if range.is_empty() {
            return;
        }
        self.split_at(range.start);
        self.split_at(range.end);
        for (_, (_, run)) in self.runs.range_mut(range.clone()) {
            if let Some(updated) = update(run) {
                *run = updated;
            }
        }
        self.merge_around(range);
    }

    /// Extends the window to `end` with `run`. Does nothing if the window already reaches `end`.
    pub(super) fn extend_to(&mut self, end: i64, run: RecordRun) {
        if end > self.end {
            let first = std::mem::replace(&mut self.end, end);
            self.runs.insert(first, (end, run));
            self.merge_around(first..end);
        }
    }

    /// Drops everything below `start`. A window that lies entirely below it becomes an empty window at
    /// `start`.
    pub(super) fn advance_start(&mut self, start: i64) {
        if start <= self.start {
            return;
        }
        self.split_at(start);
        self.runs = self.runs.split_off(&start);
        self.start = start;
        self.end = self.end.max(start);
    }

    /// Advances the start to the first record that is not complete.
    pub(super) fn drop_complete_prefix(&mut self) {
        let start = self.incomplete_runs().next().map_or(self.end, |(range, _)| range.start);
        self.advance_start(start);
    }

    fn split_at(&mut self, at: i64) {
        let Some((_, (end, run))) = self.runs.range_mut(..at).next_back() else { return };
        if *end > at {
            let rest = (std::mem::replace(end, at), run.clone());
            self.runs.insert(at, rest);
        }
    }

    fn merge_around(&mut self, range: Range<i64>) {
        let before = self.runs.range(..range.start).next_back().map(|(first, _)| *first);
        let mut keys = self.runs.range(before.unwrap_or(range.start)..=range.end).map(|(first, _)| *first);
        let Some(mut kept) = keys.next() else { return };
        let later: Vec<i64> = keys.collect();
        for first in later {
            let same = match (self.runs.get(&kept), self.runs.get(&first)) {
                (Some((_, left)), Some((_, right))) => left == right,
                _ => false,
            };
            if !same {
                kept = first;
            } else if let Some((end, _)) = self.runs.remove(&first)
                && let Some(run) = self.runs.get_mut(&kept)
            {
                run.0 = end;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acknowledged_run() -> RecordRun {
        RecordRun {
            state: RecordState::Complete(DeliveryState::Acknowledged),
            delivery_count: 1,
            persisted: Persisted::Yes,
        }
    }

    fn ranges_with_completion(window: &InFlightWindow) -> Vec<(Range<i64>, bool)> {
        window.runs().map(|(range, run)| (range, run.is_complete_after_write(0))).collect()
    }

    #[test]
    fn updates_split_runs_and_equal_adjacent_runs_merge() {
        let mut window = InFlightWindow::new(5);
        window.extend_to(15, RecordRun::NEW);
        window.extend_to(20, RecordRun::NEW);
        assert_eq!(ranges_with_completion(&window), [(5..20, false)]);
        window.update_runs(8..12, |_| Some(acknowledged_run()));
        window.update_runs(12..14, |_| Some(acknowledged_run()));
        window.update_runs(0..100, |_| None);
        assert_eq!(ranges_with_completion(&window), [(5..8, false), (8..14, true), (14..20, false)]);
        let cut: Vec<_> = window.runs_in(7..9).map(|(range, _)| range).collect();
        assert_eq!(cut, [7..8, 8..9]);
        window.advance_start(10);
        assert_eq!(ranges_with_completion(&window), [(10..14, true), (14..20, false)]);
        window.update_runs(10..14, |_| Some(RecordRun::NEW));
        assert_eq!((ranges_with_completion(&window), window.run_count()), (vec![(10..20, false)], 1));
        window.advance_start(30);
        assert_eq!((window.start(), window.end(), window.run_count()), (30, 30, 0));
    }
}
