//! The two clocks of a cluster or server: a monotonic clock, and a broker clock that a test can advance.
//!
//! Deadlines, ticks and heartbeats use the monotonic clock. The broker clock is real time plus an offset. It
//! provides record timestamps and drives retention and the timeouts of groups and transactions. The
//! consistency of reads never depends on it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::watch;
use tokio::time::Instant;

/// A duration that is longer than any process runs, but does not overflow an `Instant`.
const FAR_FUTURE: Duration = Duration::from_secs(30 * 365 * 86_400);

/// The clocks of one cluster or server. Cheap to clone; clones share the offset.
#[derive(Debug, Clone)]
pub(crate) struct Clock {
    start: Instant,
    offset_ms: watch::Sender<i64>,
}

impl Clock {
    /// Creates a clock whose monotonic time starts at zero now.
    pub(crate) fn new() -> Clock {
        Clock { start: Instant::now(), offset_ms: watch::Sender::new(0) }
    }

    /// Returns the monotonic time in milliseconds since this clock was created.
    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the monotonic time in microseconds since this clock was created.
    pub(crate) fn now_us(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the instant at which `now_ms` reaches `at_ms`.
    pub(crate) fn instant_at(&self, at_ms: u64) -> Instant {
        self.start + Duration::from_millis(at_ms).min(FAR_FUTURE)
    }

    /// Returns the broker time in milliseconds since the Unix epoch.
    pub(crate) fn wall_ms(&self) -> i64 {
        let real = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let real_ms = i64::try_from(real.as_millis()).unwrap_or(i64::MAX);
        real_ms.saturating_add(*self.offset_ms.borrow())
    }

    /// Returns the monotonic time plus the offset, in milliseconds. This measures broker time without being
    /// affected by adjustments of the system clock.
    pub(crate) fn monotonic_broker_ms(&self) -> i64 {
        i64::try_from(self.now_ms()).unwrap_or(i64::MAX).saturating_add(*self.offset_ms.borrow())
    }

    /// Advances the broker time by `by_ms`, and ignores negative values. The monotonic time is not affected.
    pub(crate) fn advance(&self, by_ms: i64) {
        self.offset_ms.send_modify(|offset_ms| *offset_ms = offset_ms.saturating_add(by_ms.max(0)));
    }

    /// Returns a receiver that is notified when the broker time is advanced.
    pub(crate) fn subscribe_to_advances(&self) -> watch::Receiver<i64> {
        self.offset_ms.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advance_moves_broker_time_but_not_monotonic_time() {
        let clock = Clock::new();
        let (mono, wall) = (clock.now_ms(), clock.wall_ms());
        clock.clone().advance(3_600_000);
        assert!(clock.wall_ms() >= wall + 3_600_000);
        assert!(clock.now_ms() < mono + 60_000);
    }
}
