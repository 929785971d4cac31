//! Latency histograms that any thread may update and read.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use parking_lot::Mutex;

/// A histogram of durations. Each is counted in the first bucket whose upper bound it does not exceed.
#[derive(Debug, Default)]
pub struct Histogram {
    /// One bucket per bound, and an overflow bucket.
    buckets: [AtomicU64; Histogram::BOUNDS_US.len() + 1],
    sum_us: AtomicU64,
}

impl Histogram {
    /// The inclusive upper bounds of the buckets, in microseconds.
    pub const BOUNDS_US: [u64; 15] = [
        100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
        5_000_000, 30_000_000,
    ];

    /// Records one duration.
    pub fn add(&self, duration_us: u64) {
        let bucket = Histogram::BOUNDS_US.partition_point(|bound| *bound < duration_us);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(duration_us, Ordering::Relaxed);
    }

    /// Returns the count of each bucket, not cumulative. The last is the overflow bucket.
    pub fn bucket_counts(&self) -> impl Iterator<Item = u64> {
        self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed))
    }

    /// Returns the sum of all durations, in microseconds.
    pub fn sum_us(&self) -> u64 {
        self.sum_us.load(Ordering::Relaxed)
    }
}

/// The latencies and error counts of client requests, by API.
#[derive(Debug)]
pub struct RequestTimings {
    /// Indexed by API key.
    durations: Box<[Histogram]>,
    /// Counts by API name and error code. The size is bounded by the number of APIs and error codes.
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
    /// Records a completed request. `error` is the first error code in its response.
    pub(crate) fn record_request(&self, api: ApiKey, duration_us: u64, error: ErrorCode) {
        self.durations(api).add(duration_us);
        if error.is_error() {
            *self.errors.lock().entry((api.name(), error)).or_default() += 1;
        }
    }

    /// Returns the histogram of the time from the arrival of a request until its response is ready.
    pub fn durations(&self, api: ApiKey) -> &Histogram {
        &self.durations[api as usize]
    }

    /// Returns the number of responses with an error, by API name and first error code.
    pub fn error_counts(&self) -> BTreeMap<(&'static str, ErrorCode), u64> {
        self.errors.lock().clone()
    }
}

/// The latencies of requests to the Schema Registry by HTTP method, and their error counts.
#[derive(Debug, Default)]
pub struct RegistryTimings {
    durations: [Histogram; RegistryTimings::METHODS.len()],
    /// Counts by error code. The size is bounded by the number of error codes.
    errors: Mutex<BTreeMap<u32, u64>>,
}

impl RegistryTimings {
    /// The last entry stands for all other methods, so that clients cannot create series.
    const METHODS: [&str; 5] = ["GET", "POST", "PUT", "DELETE", "other"];

    /// Records a request that has ended.
    pub fn record_request(&self, method: &str, duration_us: u64, error_code: Option<u32>) {
        let index = RegistryTimings::METHODS.iter().position(|known| *known == method);
        self.durations[index.unwrap_or(self.durations.len() - 1)].add(duration_us);
        if let Some(code) = error_code {
            *self.errors.lock().entry(code).or_default() += 1;
        }
    }

    /// Returns each method with the histogram of the time from the arrival of a request until its response.
    pub fn durations(&self) -> impl Iterator<Item = (&'static str, &Histogram)> {
        RegistryTimings::METHODS.into_iter().zip(&self.durations)
    }

    /// Returns the number of responses with an error, by error code.
    pub fn error_counts(&self) -> BTreeMap<u32, u64> {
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
        let buckets: Vec<u64> = histogram.bucket_counts().collect();
        assert_eq!((&buckets[..3], buckets.last()), (&[2, 1, 0][..], Some(&1)));
        assert_eq!(histogram.sum_us(), 30_000_202);
    }
}
