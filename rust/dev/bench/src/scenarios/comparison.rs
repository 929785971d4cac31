//! Builds the row of a measurement whose rounds alternate with those of a baseline.

use std::fmt;

use super::{format_ratio, median, summarize_ratios};
use crate::error::BenchError;
use crate::report::{Row, TargetStatus};

/// The bound for the median ratio of a measurement to its baseline.
#[derive(Debug, Clone, Copy)]
pub(super) enum Target {
    AtLeast(f64),
    AtMost(f64),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::AtLeast(bound) => write!(f, "≥ {bound}"),
            Target::AtMost(bound) => write!(f, "≤ {bound}"),
        }
    }
}

pub(super) struct Comparison<'a> {
    pub(super) title: &'a str,
    pub(super) unit: &'a str,
    /// The name of the baseline.
    pub(super) baseline: &'a str,
    pub(super) target: Target,
}

impl Comparison<'_> {
    /// Builds the row from each round's measured value and baseline value.
    pub(super) fn row(&self, rounds: &[(f64, f64)]) -> Result<Row, BenchError> {
        let ratio = summarize_ratios(rounds.iter().copied())?;
        let with_unit = |value: f64| format!("{value:.*} {}", if value < 10.0 { 2 } else { 1 }, self.unit);
        Ok(Row {
            baseline: format!("{} {}", self.baseline, with_unit(median(rounds.iter().map(|round| round.1))?)),
            ratio: format_ratio(ratio),
            target: self.target.to_string(),
            status: match self.target {
                Target::AtLeast(bound) => TargetStatus::from_met(ratio.median >= bound),
                Target::AtMost(bound) => TargetStatus::from_met(ratio.median <= bound),
            },
            ..Row::new(self.title, with_unit(median(rounds.iter().map(|round| round.0))?))
        })
    }
}
