//! The checker of histories for Python: JSON lines in, a `CheckResult` out.

use std::collections::BTreeMap;

use chronik_history::{CheckReport, History, check, timeline};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use crate::crossing;
use crate::error::Failure;

/// The result of a consistency check.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct CheckResult {
    /// The number of events that were checked.
    events: u64,
    /// The number of violations by rule.
    anomalies: BTreeMap<String, u64>,
    report: String,
}

impl From<CheckReport> for CheckResult {
    fn from(result: CheckReport) -> CheckResult {
        let anomalies = result.counts.iter().map(|(rule, count)| (rule.name().to_owned(), *count)).collect();
        CheckResult { events: result.statistics.events, anomalies, report: result.to_string() }
    }
}

/// Judges a history of JSON lines. Other Python threads run meanwhile.
#[pyfunction]
pub(crate) fn check_history(py: Python<'_>, lines: PyBackedBytes) -> PyResult<CheckResult> {
    crossing::leave(py, move || Ok::<_, Failure>(CheckResult::from(check(&History::read(&*lines)?))))
}

/// The page of a timeline, from its events and from histories, each with the time of its clock at which the timeline
/// began.
#[pyfunction]
pub(crate) fn timeline_page(
    py: Python<'_>,
    events: String,
    histories: Vec<(PyBackedBytes, i64)>,
) -> PyResult<String> {
    crossing::leave(py, move || {
        let read =
            histories.iter().map(|(lines, _)| History::read(&**lines)).collect::<Result<Vec<_>, _>>()?;
        let with_start_times: Vec<_> =
            read.iter().zip(histories.iter().map(|(_, began_ns)| *began_ns)).collect();
        Ok::<_, Failure>(timeline::render_page(&events, &with_start_times))
    })
}
