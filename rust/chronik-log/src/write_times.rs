//! Gives an age to segments whose records have no timestamps.
//!
//! Kafka uses the modification time of the file. That time comes from the clock of one node, and changes when the file is
//! copied or compacted. Here, the leader replicates the time at which it first sees such a segment.

use chronik_wire::types::Offset;

use crate::entry::NO_TIMESTAMP;
use crate::limits::WRITE_TIMES_MAX;
use crate::segment::Segment;

/// Marks of the form `(offset, wall-clock time)`: all records below the offset were written by that time. Both ascend.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteTimes(Vec<(Offset, i64)>);

impl WriteTimes {
    pub fn marks(&self) -> &[(Offset, i64)] {
        &self.0
    }

    /// Adds a mark. At the limit, this removes the one whose neighbours are closest in time, so its records count as younger.
    pub fn record(&mut self, below: Offset, now_ms: i64) {
        let (last_below, last_ms) = self.0.last().copied().unwrap_or_default();
        if below > last_below {
            self.0.push((below, now_ms.max(last_ms)));
        }
        if self.0.len() > WRITE_TIMES_MAX
            && let Some(densest) = (1..WRITE_TIMES_MAX).min_by_key(|at| self.0[at + 1].1 - self.0[at - 1].1)
        {
            self.0.remove(densest);
        }
    }

    pub fn forget_below(&mut self, log_start: Offset) {
        self.0.retain(|(below, _)| *below > log_start);
    }

    /// Returns the offset below which all records are known to have been written before `time_ms`.
    pub(crate) fn written_before(&self, time_ms: i64) -> Offset {
        self.0.iter().rfind(|(_, by_ms)| *by_ms < time_ms).map_or(Offset::ZERO, |(below, _)| *below)
    }

    /// Returns the time of the segment's first batch, if it is known.
    pub(crate) fn first_ms(&self, segment: &Segment) -> Option<i64> {
        self.timestamp_or_mark(segment.first_timestamp(), Offset(segment.base_offset.0 + 1))
            .filter(|_| segment.has_batches())
    }

    /// Returns the time of the segment's newest batch, if it is known.
    pub(crate) fn last_ms(&self, segment: &Segment) -> Option<i64> {
        self.timestamp_or_mark(segment.max_timestamp, segment.end_offset)
    }

    fn timestamp_or_mark(&self, timestamp: i64, end: Offset) -> Option<i64> {
        if timestamp != NO_TIMESTAMP {
            return Some(timestamp);
        }
        self.0.iter().find(|(below, _)| *below >= end).map(|(_, by_ms)| *by_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thinned_marks_are_never_early_and_little_late() {
        let mut times = WriteTimes::default();
        (1..=2_000).for_each(|at| times.record(Offset(at), at));
        assert_eq!(times.marks().len(), WRITE_TIMES_MAX);
        for at in 1..=2_000 {
            assert!((at - 70..at).contains(&times.written_before(at).0), "{at}");
        }
    }
}
