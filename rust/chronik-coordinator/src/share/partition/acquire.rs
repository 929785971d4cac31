//! Acquires available records for a fetch, within the limits of the request and of the group.
//!
//! A log batch is sent as it is stored, so it is acquired as a whole unless the member uses
//! [`AcquireMode::RecordLimit`]. Records with a high delivery count are redelivered in smaller and smaller
//! groups, so that a poison record does not use up the delivery attempts of the records next to it.

use std::ops::Range;
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::DeliveryRules;
use super::window::{AcquisitionLock, InFlightWindow, Persisted, RecordRun, RecordState};
use crate::share::limits;

/// How strictly the record limit of a fetch is enforced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcquireMode {
    /// The last log batch is acquired as a whole, even if that exceeds the limit.
    BatchOptimized,
    /// The limit is never exceeded.
    RecordLimit,
}

/// The parameters of a member's fetch.
#[derive(Debug, Clone)]
pub struct AcquireRequest {
    /// The member ID.
    pub member: Arc<str>,
    /// The maximum number of records to acquire; see `mode`.
    pub records_max: i64,
    /// The preferred number of records in an [`AcquiredRange`]. A range that has reached this size ends at
    /// the next log batch boundary.
    pub batch_size: i64,
    /// How strictly `records_max` is enforced.
    pub mode: AcquireMode,
}

/// The offsets of one batch that was read from the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogBatchRange {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// Whether the batch may be delivered. False for transaction markers and for batches of aborted
    /// transactions.
    pub deliverable: bool,
}

/// A range of records that a member has acquired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcquiredRange {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// The delivery count of each record, including this delivery.
    pub delivery_count: i16,
}

/// Returns the offset at which the next fetch should read, or `None` if nothing can be acquired.
pub(super) fn next_fetch_offset(window: &InFlightWindow, rules: &DeliveryRules) -> Option<Offset> {
    let available = window.runs().find(|(_, run)| run.state == RecordState::Available);
    let new = (in_flight_capacity(window, rules) > 0).then_some(window.end());
    available.map(|(range, _)| range.start).or(new).map(Offset)
}

/// Returns how many new records may be put in flight. The result is zero or negative if there is no capacity.
fn in_flight_capacity(window: &InFlightWindow, rules: &DeliveryRules) -> i64 {
    if window.run_count() >= limits::RUNS_BEFORE_NEW_RECORDS_MAX {
        return 0;
    }
    rules.in_flight_records_max.saturating_sub(window.incomplete_record_count())
}

/// Reverts an acquisition whose records never reached the member, including the increment of the delivery
/// count.
pub(super) fn undo_acquire(window: &mut InFlightWindow, member: &str, ranges: &[AcquiredRange]) {
    for range in ranges {
        window.update_runs(range.first.0..range.last.0.saturating_add(1), |run| match &run.state {
            RecordState::Acquired(lock) if *lock.member == *member => {
                let delivery_count = run.delivery_count.saturating_sub(1);
                let persisted = if delivery_count == 0 { Persisted::Yes } else { Persisted::No };
                Some(RecordRun { state: RecordState::Available, delivery_count, persisted })
            }
            _ => None,
        });
    }
}

/// The progress of one fetch that is acquiring records.
pub(super) struct Acquisition<'a> {
    window: &'a mut InFlightWindow,
    rules: &'a DeliveryRules,
    request: &'a AcquireRequest,
    lock: AcquisitionLock,
    /// The number of records still to acquire; negative if a whole batch exceeded the limit.
    remaining: i64,
    /// The ranges acquired so far.
    ranges: Vec<AcquiredRange>,
    throttle: Option<Throttle>,
}

/// The limits of a fetch that has begun with a record with a high delivery count.
struct Throttle {
    delivery_count: i16,
    /// The exclusive end of the range in which that record was first acquired.
    end: i64,
    remaining: i64,
}

impl<'a> Acquisition<'a> {
    pub(super) fn new(
        window: &'a mut InFlightWindow,
        rules: &'a DeliveryRules,
        request: &'a AcquireRequest,
        now_ms: i64,
    ) -> Acquisition<'a> {
        let expires_ms = now_ms.saturating_add(rules.lock_duration_ms);
        let lock = AcquisitionLock { member: request.member.clone(), expires_ms };
        Acquisition {
            window,
            rules,
            request,
            lock,
            remaining: request.records_max,
            ranges: Vec::new(),
            throttle: None,
        }
    }

    /// Acquires records from `batches`, which were read starting at offset `from`. Gaps and undeliverable
    /// batches are archived.
    pub(super) fn acquire_batches(mut self, from: Offset, batches: &[LogBatchRange]) -> Vec<AcquiredRange> {
        let mut offset = from.0.max(self.window.start());
        for batch in batches {
            let next = batch.last.0.saturating_add(1);
            let records = batch.first.0.max(offset)..next;
            // The window of tracked offsets must stay contiguous, so stop if the read began beyond its end.
            if offset > self.window.end() || self.remaining <= 0 {
                break;
            }
            if records.is_empty() {
                continue;
            }
            self.archive_undeliverable(offset..records.start);
            if !batch.deliverable {
                self.archive_undeliverable(records);
            } else if !self.acquire_batch(records) {
                break;
            }
            offset = next;
        }
        self.window.drop_complete_prefix();
        let new_ranges = self.ranges.iter().filter(|range| range.delivery_count == 1);
        self.window.record_first_deliveries(new_ranges.map(|range| range.first.0..range.last.0 + 1));
        self.ranges
    }

    /// Archives offsets that have no deliverable record. Offsets that a member holds are left unchanged.
    fn archive_undeliverable(&mut self, offsets: Range<i64>) {
        self.window.update_runs(offsets.clone(), |run| {
            (run.state == RecordState::Available).then_some(RecordRun::GAP)
        });
        if offsets.start <= self.window.end() {
            self.window.extend_to(offsets.end, RecordRun::GAP);
        }
    }

    /// Acquires the available records of one batch. Returns whether to continue with the next batch.
    fn acquire_batch(&mut self, records: Range<i64>) -> bool {
        let in_window = records.start..records.end.min(self.window.end());
        let available: Vec<(Range<i64>, i16)> = self
            .window
            .runs_in(in_window)
            .filter(|(_, run)| run.state == RecordState::Available)
            .map(|(range, run)| (range, run.delivery_count))
            .collect();
        for (range, delivery_count) in available {
            let length = self.apply_throttle(&range, delivery_count);
            if length <= 0 {
                return false;
            }
            let end = range.start + self.acquirable_record_count(length);
            self.lock_records(range.start..end);
            if end < range.end || self.remaining <= 0 && self.request.mode == AcquireMode::RecordLimit {
                return false;
            }
        }
        let first_new = records.start.max(self.window.end());
        let capacity = in_flight_capacity(self.window, self.rules);
        if first_new < records.end {
            if capacity <= 0 || self.throttle.is_some() {
                return false;
            }
            let length = match self.request.mode {
                AcquireMode::BatchOptimized => records.end - first_new,
                AcquireMode::RecordLimit => {
                    self.acquirable_record_count(records.end - first_new).min(capacity)
                }
            };
            self.window.extend_to(first_new + length, RecordRun::NEW);
            self.lock_records(first_new..first_new + length);
        }
        self.remaining > 0 && self.window.end() >= records.end
    }

    /// Returns how many of these available records the fetch may take. Throttled records get a fetch of their own.
    fn apply_throttle(&mut self, records: &Range<i64>, delivery_count: i16) -> i64 {
        if self.throttle.is_none() {
            let Range { start, end } =
                self.window.first_delivery_of(records.start).unwrap_or(records.clone());
            match self.rules.throttled_record_count(delivery_count, end - start) {
                None => return records.end - records.start,
                Some(_) if !self.ranges.is_empty() => return 0,
                Some(remaining) => self.throttle = Some(Throttle { delivery_count, end, remaining }),
            }
        }
        let Some(throttle) =
            self.throttle.as_mut().filter(|throttle| throttle.delivery_count == delivery_count)
        else {
            return 0;
        };
        let length = throttle.remaining.min(records.end.min(throttle.end) - records.start);
        throttle.remaining -= length;
        length
    }

    /// Returns how many of `available` records the acquire mode allows this fetch to take.
    fn acquirable_record_count(&self, available: i64) -> i64 {
        match self.request.mode {
            AcquireMode::BatchOptimized => available,
            AcquireMode::RecordLimit => available.min(self.remaining),
        }
    }

    fn lock_records(&mut self, offsets: Range<i64>) {
        let mut delivery_count = 0;
        self.window.update_runs(offsets.clone(), |run| {
            delivery_count = run.delivery_count.saturating_add(1);
            Some(RecordRun {
                state: RecordState::Acquired(self.lock.clone()),
                delivery_count,
                persisted: Persisted::Yes,
            })
        });
        self.remaining -= offsets.end - offsets.start;
        let (first, last) = (Offset(offsets.start), Offset(offsets.end - 1));
        match self.ranges.last_mut() {
            Some(before)
                if before.last.0 + 1 == first.0
                    && before.delivery_count == delivery_count
                    && before.last.0 - before.first.0 + 1 < self.request.batch_size =>
            {
                before.last = last;
            }
            _ => self.ranges.push(AcquiredRange { first, last, delivery_count }),
        }
    }
}

impl DeliveryRules {
    /// Returns how many records with this delivery count, of `length` that were first acquired together, may be
    /// delivered in a fetch of their own, or `None` if they are not throttled.
    ///
    /// Throttling starts at half of the delivery limit, but not below a count of 2, and each further delivery
    /// halves the number again. If the limit is above 2, the last attempt delivers a single record.
    fn throttled_record_count(&self, delivery_count: i16, length: i64) -> Option<i64> {
        let throttle_from = (self.delivery_count_max + 1) / 2;
        let throttle_from = throttle_from.max(2);
        if self.delivery_count_max > 2 && delivery_count >= self.delivery_count_max - 1 {
            return Some(1);
        }
        let halvings = u32::try_from(delivery_count.checked_sub(throttle_from)?).ok()? + 1;
        Some(length.checked_shr(halvings).unwrap_or(0).max(1))
    }
}
