//! How long things take, in buckets that any thread may add to and read.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use parking_lot::Mutex;

/// Durations, counted by the first bound that they do not exceed.
#[derive(Debug, Default)]
pub struct Histogram {
    /// One for each bound, and one for what is above all.
    buckets: [AtomicU64; Histogram::BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

impl Histogram {
    /// The bounds, in microseconds.
    pub const BOUNDS_US: [u64; 15] = [
        100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
        5_000_000, 30_000_000,
    ];

    /// Counts one.
    pub fn add(&self, duration_us: u64) {
        let bucket = Histogram::BOUNDS_US.partition_point(|bound| *bound < duration_us);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(duration_us, Ordering::Relaxed);
    }

    /// How many are in each bucket; the last is that above all bounds.
    pub fn buckets(&self) -> impl Iterator<Item = u64> {
        self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed))
    }

    /// All durations together, in microseconds.
    pub fn sum_us(&self) -> u64 {
        self.sum_us.load(Ordering::Relaxed)
    }
}

/// The requests of clients, by API.
#[derive(Debug)]
pub struct RequestTimings {
    /// At the number of each key.
    durations: Box<[Histogram]>,
    /// Bounded by the APIs and the errors that this broker has.
    errors: Mutex<BTreeMap<(&'static str, ErrorCode), u64>>,
}

impl Default for RequestTimings {
    fn default() -> Self {
        let last = ApiKey::ALL.iter().map(|api| *api as usize).max().unwrap_or(0);
        RequestTimings {
            durations: (0..=last).map(|_| Histogram::default()).collect(),
            errors: Mutex::default(),
        }
    }
}

impl RequestTimings {
    /// A request has ended, with this as the first error of its response.
    pub(crate) fn add(&self, api: ApiKey, duration_us: u64, error: ErrorCode) {
        self.durations(api).add(duration_us);
        if error.is_error() {
            *self.errors.lock().entry((api.name(), error)).or_default() += 1;
        }
    }

    /// From the arrival of a request until its response is ready.
    pub fn durations(&self, api: ApiKey) -> &Histogram {
        &self.durations[api as usize]
    }

    /// How many responses told of an error, by the name of the API and the first error.
    pub fn errors(&self) -> BTreeMap<(&'static str, ErrorCode), u64> {
        self.errors.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_upper_bounds_are_inclusive() {
        let histogram = Histogram::default();
        [0, 100, 101, 30_000_001].into_iter().for_each(|duration_us| histogram.add(duration_us));
        let buckets: Vec<u64> = histogram.buckets().collect();
        assert_eq!((&buckets[..3], buckets.last()), (&[2, 1, 0][..], Some(&1)));
        assert_eq!(histogram.sum_us(), 30_000_202);
    }
}
