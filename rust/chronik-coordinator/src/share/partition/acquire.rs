//! Who gets what: records that nobody has, up to what a fetch wants and the rules allow.
//!
//! Whole batches of the log stay together, since a batch travels as it is stored, unless the member wants to be strict.
//! Records that were delivered often already are handed out in ever smaller portions, so that one that no consumer can
//! digest does not use up the deliveries of its neighbours.

use std::ops::Range;
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::DeliveryRules;
use super::window::{AcquisitionLock, InFlightWindow, Persisted, RecordRun, RecordState};
use crate::share::limits;

/// How strictly a fetch is held to the number of records it wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcquireMode {
    /// The last batch of the log is taken whole.
    BatchOptimized,
    /// Not one record more.
    RecordLimit,
}

/// What a member wants to have.
#[derive(Debug, Clone)]
pub struct AcquireRequest {
    /// Who.
    pub member: Arc<str>,
    /// How many records.
    pub records_max: i64,
    /// From how many records on a range of acquired records ends with a batch of the log.
    pub batch_size: i64,
    /// How strictly.
    pub mode: AcquireMode,
}

/// A batch of the log that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogBatchRange {
    /// Its first offset.
    pub first: Offset,
    /// Its last offset.
    pub last: Offset,
    /// Whether there is anything in it for a consumer: not if it is a marker, or of an aborted transaction.
    pub deliverable: bool,
}

/// Records that a member has from now on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AcquiredRange {
    /// The first of them.
    pub first: Offset,
    /// The last of them.
    pub last: Offset,
    /// How often each has been delivered, this time included.
    pub delivery_count: i16,
}

/// Where a fetch would have to read, if there is anything to be had.
pub(super) fn next_fetch_offset(window: &InFlightWindow, rules: &DeliveryRules) -> Option<Offset> {
    let available = window.runs().find(|(_, run)| run.state == RecordState::Available);
    let new = (in_flight_capacity(window, rules) > 0).then_some(window.end());
    available.map(|(range, _)| range.start).or(new).map(Offset)
}

/// How many more records may be under way.
fn in_flight_capacity(window: &InFlightWindow, rules: &DeliveryRules) -> i64 {
    if window.run_count() >= limits::RUNS_BEFORE_NEW_RECORDS_MAX {
        return 0;
    }
    rules.in_flight_records_max.saturating_sub(window.incomplete_records())
}

/// The member was never given what it acquired.
pub(super) fn undo_acquire(window: &mut InFlightWindow, member: &str, ranges: &[AcquiredRange]) {
    for range in ranges {
        window.update(range.first.0..range.last.0.saturating_add(1), |run| match &run.state {
            RecordState::Acquired(lock) if *lock.member == *member => {
                let delivery_count = run.delivery_count.saturating_sub(1);
                let persisted = if delivery_count == 0 { Persisted::Yes } else { Persisted::No };
                Some(RecordRun { state: RecordState::Available, delivery_count, persisted })
            }
            _ => None,
        });
    }
}

/// A fetch that acquires records.
pub(super) struct Acquisition<'a> {
    window: &'a mut InFlightWindow,
    rules: &'a DeliveryRules,
    request: &'a AcquireRequest,
    lock: AcquisitionLock,
    /// How many more records it wants.
    remaining: i64,
    /// What it has got so far.
    ranges: Vec<AcquiredRange>,
}

impl<'a> Acquisition<'a> {
    /// Has nothing yet.
    pub(super) fn new(
        window: &'a mut InFlightWindow,
        rules: &'a DeliveryRules,
        request: &'a AcquireRequest,
        now_ms: i64,
    ) -> Acquisition<'a> {
        let expires_ms = now_ms.saturating_add(rules.lock_duration_ms);
        let lock = AcquisitionLock { member: request.member.clone(), expires_ms };
        Acquisition { window, rules, request, lock, remaining: request.records_max, ranges: Vec::new() }
    }

    /// Takes what may be had of batches that were read from offset `from` on.
    pub(super) fn acquire_batches(mut self, from: Offset, batches: &[LogBatchRange]) -> Vec<AcquiredRange> {
        let mut offset = from.0.max(self.window.start());
        for batch in batches {
            let next = batch.last.0.saturating_add(1);
            let records = batch.first.0.max(offset)..next;
            // Beyond the end there may only be what follows it without a gap.
            if offset > self.window.end() || self.remaining <= 0 {
                break;
            }
            if records.is_empty() {
                continue;
            }
            self.archive(offset..records.start);
            if !batch.deliverable {
                self.archive(records);
            } else if !self.acquire_batch(records) {
                break;
            }
            offset = next;
        }
        self.window.drop_complete_prefix();
        self.ranges
    }

    /// There is nothing at these offsets that anybody could be given.
    fn archive(&mut self, offsets: Range<i64>) {
        self.window
            .update(offsets.clone(), |run| (run.state == RecordState::Available).then_some(RecordRun::GAP));
        if offsets.start <= self.window.end() {
            self.window.extend(offsets.end, RecordRun::GAP);
        }
    }

    /// Takes what may be had of a batch. Says whether to go on behind it.
    fn acquire_batch(&mut self, records: Range<i64>) -> bool {
        let in_window = records.start..records.end.min(self.window.end());
        let available: Vec<(Range<i64>, i16)> = self
            .window
            .runs_in(in_window)
            .filter(|(_, run)| run.state == RecordState::Available)
            .map(|(range, run)| (range, run.delivery_count))
            .collect();
        for (range, delivery_count) in available {
            let throttled = self.rules.throttled_length(delivery_count, range.end - range.start);
            if throttled.is_some() && !self.ranges.is_empty() {
                return false;
            }
            let length = self.limit_length(throttled.unwrap_or(range.end - range.start));
            self.lock_records(range.start..range.start.saturating_add(length).min(range.end));
            if throttled.is_some() || self.remaining <= 0 && self.request.mode == AcquireMode::RecordLimit {
                return false;
            }
        }
        let first_new = records.start.max(self.window.end());
        let capacity = in_flight_capacity(self.window, self.rules);
        if first_new < records.end {
            if capacity <= 0 {
                return false;
            }
            let length = match self.request.mode {
                AcquireMode::BatchOptimized => records.end - first_new,
                AcquireMode::RecordLimit => self.limit_length(records.end - first_new).min(capacity),
            };
            self.window.extend(first_new + length, RecordRun::NEW);
            self.lock_records(first_new..first_new + length);
        }
        self.remaining > 0 && self.window.end() >= records.end
    }

    /// How many of `available` records it takes.
    fn limit_length(&self, available: i64) -> i64 {
        match self.request.mode {
            AcquireMode::BatchOptimized => available,
            AcquireMode::RecordLimit => available.min(self.remaining),
        }
    }

    fn lock_records(&mut self, offsets: Range<i64>) {
        let mut delivery_count = 0;
        self.window.update(offsets.clone(), |run| {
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
    /// How many of `length` neighbours are delivered together, and nothing with them, because they have been delivered
    /// so often; `None` while there is no cause for that. From half of the deliveries on every one halves the portion,
    /// and the last attempt is a record's own.
    fn throttled_length(&self, delivery_count: i16, length: i64) -> Option<i64> {
        let throttle_from = (self.delivery_count_max + 1) / 2;
        let throttle_from = throttle_from.max(2);
        if self.delivery_count_max > 2 && delivery_count >= self.delivery_count_max - 1 {
            return Some(1);
        }
        let halvings = u32::try_from(delivery_count.checked_sub(throttle_from)?).ok()? + 1;
        Some(length.checked_shr(halvings).unwrap_or(0).max(1))
    }
}
