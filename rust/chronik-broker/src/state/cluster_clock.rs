//! The time on which a majority of the metadata quorum agrees. `shard::expiry` collects the clocks.

use parking_lot::Mutex;

use super::runtime::Runtime;
use crate::limits::CLOCK_DEVIATION_MS_MAX;

/// Returns the latest time that `majority` of the `clocks` have reached, if they also agree with each other. A clock that
/// is far behind must not count either, because the retention of tombstones can start at this time.
pub(crate) fn agreed_time(clocks: &mut [i64], majority: usize) -> Option<i64> {
    clocks.sort_unstable();
    clocks
        .windows(majority)
        .rfind(|group| group[majority - 1].abs_diff(group[0]) <= CLOCK_DEVIATION_MS_MAX)
        .map(|group| group[0])
}

/// The result of a node's last comparison of the clocks.
#[derive(Debug, Default)]
pub struct ClusterClock(Mutex<Comparison>);

#[derive(Debug, Default, Clone, Copy)]
struct Comparison {
    confirmed_ms: Option<i64>,
    /// The confirmed time minus the coordinator clock, which jumps of the wall clock do not affect.
    offset_ms: Option<i64>,
    deviation_ms: i64,
}

impl ClusterClock {
    /// Returns by how much this node's clock was ahead of the majority's or, without one, of the farthest clock.
    pub fn deviation_ms(&self) -> i64 {
        self.0.lock().deviation_ms
    }

    /// Whether the deviation is so large that the clock does not count.
    pub fn deviates(&self) -> bool {
        self.deviation_ms().unsigned_abs() > CLOCK_DEVIATION_MS_MAX
    }

    /// Returns the last time that was confirmed. The node's metadata was current at that time.
    pub(crate) fn confirmed_ms(&self) -> Option<i64> {
        self.0.lock().confirmed_ms
    }

    /// Returns the time for a timestamp: the wall clock, unless that deviates. Data would otherwise expire early because
    /// it was written by a node whose clock was behind.
    pub(crate) fn now_ms(&self, runtime: &dyn Runtime) -> i64 {
        let own_ms = runtime.wall_ms();
        let agreed_ms =
            self.0.lock().offset_ms.map(|offset_ms| runtime.coordinator_clock_ms().saturating_add(offset_ms));
        agreed_ms.filter(|agreed_ms| agreed_ms.abs_diff(own_ms) > CLOCK_DEVIATION_MS_MAX).unwrap_or(own_ms)
    }

    /// Records a confirmed time. A single node has no `offset_ms`, because its own clock is the only one.
    pub(crate) fn confirm(&self, confirmed_ms: i64, offset_ms: Option<i64>) {
        let mut comparison = self.0.lock();
        (comparison.confirmed_ms, comparison.offset_ms) = (Some(confirmed_ms), offset_ms);
    }

    pub(crate) fn set_deviation(&self, deviation_ms: i64) {
        self.0.lock().deviation_ms = deviation_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_of_close_clocks_confirms_a_time() {
        const DAY: i64 = 86_400_000;
        assert_eq!(agreed_time(&mut [DAY, 7, 5], 2), Some(5));
        assert_eq!(agreed_time(&mut [-DAY, 7, 5], 2), Some(5));
        assert_eq!(agreed_time(&mut [-DAY, 5], 2), None);
        assert_eq!(agreed_time(&mut [5], 2), None);
    }
}
