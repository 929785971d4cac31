//! A latency histogram, and the summary of a value over several rounds.

use std::fmt;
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

    /// Returns the number of samples.
    pub fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// Returns the latency at `quantile` (0 to 1), in microseconds.
    pub fn quantile_us(&self, quantile: f64) -> f64 {
        self.histogram.value_at_quantile(quantile) as f64 / 1_000.0
    }

    /// Returns the median, in microseconds.
    pub fn p50_us(&self) -> f64 {
        self.quantile_us(0.5)
    }

    /// Returns the 99th percentile, in microseconds.
    pub fn p99_us(&self) -> f64 {
        self.quantile_us(0.99)
    }
}

impl fmt::Display for Latencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "p50 {:.1} p99 {:.1} p99.9 {:.1} max {:.1} µs ({} samples)",
            self.p50_us(),
            self.p99_us(),
            self.quantile_us(0.999),
            self.histogram.max() as f64 / 1_000.0,
            self.count()
        )
    }
}

/// The median, minimum and maximum of a value over several rounds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Spread {
    /// For an even number of values, the mean of the two middle ones.
    pub median: f64,
    /// The minimum.
    pub low: f64,
    /// The maximum.
    pub high: f64,
}

impl Spread {
    /// Summarizes `values`. Returns `None` if there are none.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Option<Spread> {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        let (low, high) = (*values.first()?, *values.last()?);
        let middle = values.len() / 2;
        let median = match (values.get(middle.wrapping_sub(1)), values.get(middle)) {
            (Some(below), Some(above)) if values.len().is_multiple_of(2) => (below + above) / 2.0,
            (_, Some(middle)) => *middle,
            _ => low,
        };
        Some(Spread { median, low, high })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_in_microseconds() {
        let mut latencies = Latencies::new();
        for micros in 1..=1_000 {
            latencies.record(Duration::from_micros(micros));
        }
        assert!((latencies.p50_us() - 500.0).abs() < 1.0, "{latencies}");
        assert!((latencies.p99_us() - 990.0).abs() < 2.0, "{latencies}");
        let mut twice = latencies.clone();
        twice.merge(&latencies);
        assert_eq!(twice.count(), 2_000);
    }

    #[test]
    fn spread_has_median_minimum_and_maximum() {
        let spread = |values: &[f64]| Spread::of(values.iter().copied());
        assert_eq!(spread(&[3.0, 1.0, 2.0]), Some(Spread { median: 2.0, low: 1.0, high: 3.0 }));
        assert_eq!(spread(&[4.0, 1.0]), Some(Spread { median: 2.5, low: 1.0, high: 4.0 }));
        assert_eq!(spread(&[5.0]), Some(Spread { median: 5.0, low: 5.0, high: 5.0 }));
        assert_eq!(spread(&[]), None);
    }
}
