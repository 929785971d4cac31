//! Exposes the consistency checker and the timeline renderer of `chronik-history` to Python.

use std::collections::BTreeMap;

use chronik_history::{CheckReport, History, check, timeline};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use crate::error::BindingError;
use crate::gil;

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

/// Checks the consistency of a client history in JSON lines format. Releases the GIL while it runs.
#[pyfunction]
pub(crate) fn check_history(py: Python<'_>, lines: PyBackedBytes) -> PyResult<CheckResult> {
    gil::run_on_worker(py, move || Ok::<_, BindingError>(CheckResult::from(check(&History::read(&*lines)?))))
}

/// Renders a timeline as an HTML page from the cluster's events and from client histories.
///
/// Each history is paired with the start time of the timeline on that history's own clock, in nanoseconds.
#[pyfunction]
pub(crate) fn timeline_page(
    py: Python<'_>,
    events: String,
    histories: Vec<(PyBackedBytes, i64)>,
) -> PyResult<String> {
    gil::run_on_worker(py, move || {
        let parsed =
            histories.iter().map(|(lines, _)| History::read(&**lines)).collect::<Result<Vec<_>, _>>()?;
        let with_start_times: Vec<_> =
            parsed.iter().zip(histories.iter().map(|(_, began_ns)| *began_ns)).collect();
        Ok::<_, BindingError>(timeline::render_page(&events, &with_start_times))
    })
}
