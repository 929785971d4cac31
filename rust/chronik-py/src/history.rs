//! The checker of histories for Python: JSON lines in, a verdict in plain types out.

use std::collections::BTreeMap;

use chronik_history::{History, Verdict, check, timeline};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use crate::crossing;
use crate::error::Failure;

/// The number of events, how often each broken rule was broken, and the verdict in words.
type PlainVerdict = (u64, BTreeMap<String, u64>, String);

/// Judges a history of JSON lines. Other Python threads run meanwhile.
#[pyfunction]
pub(crate) fn check_history(py: Python<'_>, lines: PyBackedBytes) -> PyResult<PlainVerdict> {
    crossing::leave(py, move || Ok::<_, Failure>(plain(&check(&History::read(&*lines)?))))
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
        let placed: Vec<_> = read.iter().zip(histories.iter().map(|(_, began_ns)| *began_ns)).collect();
        Ok::<_, Failure>(timeline::page(&events, &placed))
    })
}

fn plain(verdict: &Verdict) -> PlainVerdict {
    let counts = verdict.counts.iter().map(|(rule, count)| (rule.name().to_owned(), *count)).collect();
    (verdict.statistics.events, counts, verdict.to_string())
}
