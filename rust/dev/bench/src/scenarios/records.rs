//! Measures the record helpers of the Python package: `produce` followed by `records`, and seeding a topic.

use super::Settings;
use super::python::{find_python, parse_numbers, run_script};
use crate::error::BenchError;
use crate::report::{Row, TargetStatus};

const SCRIPT: &str = include_str!("../../peers/records.py");
const ROUND_TRIP: &str = "produce() then records() in Python, p50";
const ROUND_TRIP_MS_MAX: f64 = 1.0;
const SEEDING: &str = "produce_many() of 100,000 records of 100 bytes, compared with confluent-kafka, p50";
const SEEDING_TARGET: &str = "≤ 1";

/// Runs `peers/records.py` against the installed package.
pub fn run(settings: &Settings) -> Result<Vec<Row>, BenchError> {
    let text = find_python().map(|python| run_script(&python, SCRIPT, settings.rounds)).transpose()?;
    let median_ms = |name: &str| {
        let text = text.as_deref().ok_or_else(|| "no .venv/bin/python and no python3".to_owned())?;
        parse_numbers::<1>(text, name).map(|[median]| median)
    };
    let target = format!("≤ {ROUND_TRIP_MS_MAX} ms");
    let round_trip = match median_ms("round-trip") {
        Ok(ms) => Row {
            target,
            status: TargetStatus::from_met(ms <= ROUND_TRIP_MS_MAX),
            ..Row::new(ROUND_TRIP, format!("{ms:.2} ms"))
        },
        Err(reason) => Row::skipped(ROUND_TRIP, &target, &reason),
    };
    let seeding = match (median_ms("produce_many"), median_ms("confluent-kafka")) {
        (Ok(own_ms), Ok(confluent_ms)) => Row {
            baseline: format!("confluent-kafka {confluent_ms:.0} ms"),
            ratio: format!("{:.2}", own_ms / confluent_ms),
            target: SEEDING_TARGET.into(),
            status: TargetStatus::from_met(own_ms <= confluent_ms),
            ..Row::new(SEEDING, format!("{own_ms:.0} ms"))
        },
        (Err(reason), _) | (_, Err(reason)) => Row::skipped(SEEDING, SEEDING_TARGET, &reason),
    };
    Ok(vec![round_trip, seeding])
}
