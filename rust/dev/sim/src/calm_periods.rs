//! The periods in which a cluster has no fault, so that its requests must end soon.

/// The start and end of each period, in simulated microseconds. The current period ends at `u64::MAX`.
#[derive(Default)]
pub(crate) struct CalmPeriods(Vec<(u64, u64)>);

impl CalmPeriods {
    pub(crate) fn is_calm(&self) -> bool {
        self.0.last().is_some_and(|(_, until_us)| *until_us == u64::MAX)
    }

    pub(crate) fn begin(&mut self, now_us: u64) {
        if !self.is_calm() {
            self.0.push((now_us, u64::MAX));
        }
    }

    pub(crate) fn end(&mut self, now_us: u64) {
        if let Some((_, until_us)) = self.0.last_mut() {
            *until_us = now_us.min(*until_us);
        }
    }

    /// Returns the start of the period that overlaps most with the time from `from_us` to `now_us`, and that overlap.
    pub(crate) fn longest_since(&self, from_us: u64, now_us: u64) -> Option<(u64, u64)> {
        let recent = self.0.iter().rev().take_while(|(_, until_us)| *until_us > from_us);
        let overlaps =
            recent.map(|&(since_us, until_us)| (since_us, until_us.min(now_us) - since_us.max(from_us)));
        overlaps.max_by_key(|(_, for_us)| *for_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_clipped_to_the_request_and_not_added_up() {
        let mut periods = CalmPeriods::default();
        periods.begin(0);
        periods.end(10);
        periods.end(15);
        assert_eq!(periods.longest_since(12, 18), None);
        periods.begin(20);
        periods.begin(22);
        assert_eq!(periods.longest_since(4, 25), Some((0, 6)));
        assert_eq!(periods.longest_since(4, 30), Some((20, 10)));
    }
}
