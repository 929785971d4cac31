//! A latency histogram, and the median of other values.

use std::time::Duration;

use hdrhistogram::Histogram;

/// The histogram's upper bound in nanoseconds: ten minutes. Longer latencies are recorded as this value.
const LATENCY_NS_MAX: u64 = 600_000_000_000;
/// The histogram's precision. Three digits resolve 0.1 %.
const SIGNIFICANT_DIGITS: u8 = 3;

/// A histogram of latencies.
#[derive(Debug, Clone)]
pub struct Latencies {
    histogram: Histogram<u64>,
}

impl Default for Latencies {
    fn default() -> Self {
        let histogram = Histogram::new_with_bounds(1, LATENCY_NS_MAX, SIGNIFICANT_DIGITS)
            .expect("the constant bounds are valid");
        Latencies { histogram }
    }
}

impl Latencies {
    /// Creates an empty histogram.
    pub fn new() -> Latencies {
        Latencies::default()
    }

    /// Records one sample.
    pub fn record(&mut self, latency: Duration) {
        let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        self.histogram.saturating_record(nanos.max(1));
    }

    /// Adds all samples of `other`.
    pub fn merge(&mut self, other: &Latencies) {
        // Cannot fail: all histograms here have the same bounds.
        let _ = self.histogram.add(&other.histogram);
    }

    /// Returns the latency at `quantile` (0 to 1), in seconds.
    fn quantile_s(&self, quantile: f64) -> f64 {
        self.histogram.value_at_quantile(quantile) as f64 / 1e9
    }

    /// Returns the median, in seconds.
    pub fn p50_s(&self) -> f64 {
        self.quantile_s(0.5)
    }

    /// Returns the 99th percentile, in seconds.
    pub fn p99_s(&self) -> f64 {
        self.quantile_s(0.99)
    }
}

/// Returns the median of at least one value. For an even number of values, it is the mean of the two middle ones.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    (values[(values.len() - 1) / 2] + values[values.len() / 2]) / 2.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_in_seconds() {
        let mut latencies = Latencies::new();
        for micros in 1..=1_000 {
            latencies.record(Duration::from_micros(micros));
        }
        let mut merged = Latencies::new();
        merged.merge(&latencies);
        assert!((merged.p50_s() - 500e-6).abs() < 1e-6, "{}", merged.p50_s());
        assert!((merged.p99_s() - 990e-6).abs() < 2e-6, "{}", merged.p99_s());
    }

    #[test]
    fn median_is_the_middle_of_the_sorted_values() {
        assert_eq!(median(vec![3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(vec![4.0, 1.0]), 2.5);
        assert_eq!(median(vec![5.0]), 5.0);
    }
}
