//! Measures the longest stretch of CPU time in which a shard's thread did not get to its replicas.
//!
//! A stretch ends when the event loop starts a turn or the thread runs out of work, so it includes the other tasks.
//! Reading the CPU time takes a system call. Stretches shorter than [`limits::TURN_RESOLUTION`] are therefore added to
//! the next one.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{limits, platform};

/// The longest stretch of each second in the last [`limits::LONGEST_TURN_WINDOW`].
#[derive(Default)]
pub(crate) struct LongestTurn(Mutex<VecDeque<(Instant, Duration)>>);

impl LongestTurn {
    pub(crate) fn get(&self, now: Instant) -> Duration {
        let seconds = self.0.lock();
        let recent = seconds.iter().filter(|(start, _)| now - *start < limits::LONGEST_TURN_WINDOW);
        recent.map(|(_, longest)| *longest).max().unwrap_or_default()
    }

    fn record(&self, now: Instant, stretch: Duration) {
        let mut seconds = self.0.lock();
        match seconds.back_mut() {
            Some((start, longest)) if (now - *start).as_secs() == 0 => *longest = stretch.max(*longest),
            _ => {
                seconds.retain(|(start, _)| now - *start < limits::LONGEST_TURN_WINDOW);
                seconds.push_back((now, stretch));
            }
        }
    }
}

struct Meter {
    longest: Arc<LongestTurn>,
    wake_shard: Box<dyn Fn()>,
    sampled_at: Instant,
    cpu_time: Duration,
    /// The polls of tasks in the current stretch.
    polls: u32,
}

thread_local! {
    static METER: RefCell<Option<Meter>> = const { RefCell::new(None) };
}

/// Starts measuring the calling thread. On other threads, the functions below do nothing.
pub(crate) fn measure_thread(longest: Arc<LongestTurn>, wake_shard: Box<dyn Fn()>) {
    let (sampled_at, cpu_time) = (Instant::now(), platform::thread_cpu_time());
    METER.set(Some(Meter { longest, wake_shard, sampled_at, cpu_time, polls: 0 }));
}

pub(crate) fn end_stretch() {
    METER.with_borrow_mut(|meter| {
        let Some(meter) = meter else { return };
        meter.polls = 0;
        let now = Instant::now();
        if now - meter.sampled_at >= limits::TURN_RESOLUTION {
            let cpu_time = platform::thread_cpu_time();
            meter.longest.record(now, cpu_time.saturating_sub(meter.cpu_time));
            (meter.sampled_at, meter.cpu_time) = (now, cpu_time);
        }
    });
}

/// Counts the poll of a task, and requests a turn after many. Otherwise a thread that is busy with short tasks would
/// appear blocked while its replicas merely have no work.
pub(crate) fn count_poll() {
    METER.with_borrow_mut(|meter| {
        let Some(meter) = meter else { return };
        meter.polls += 1;
        if meter.polls == limits::POLLS_BEFORE_TURN_MAX {
            (meter.wake_shard)();
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_stretch_is_reported_until_it_leaves_the_window() {
        let (turn, start, millis) = (LongestTurn::default(), Instant::now(), Duration::from_millis);
        for (at_ms, stretch_ms) in [(0, 3), (10, 9), (20, 1), (30_000, 5)] {
            turn.record(start + millis(at_ms), millis(stretch_ms));
        }
        assert_eq!(
            [59_000, 61_000, 91_000].map(|at_ms| turn.get(start + millis(at_ms))),
            [9, 5, 0].map(millis)
        );
    }
}
