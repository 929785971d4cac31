//! The Python class `Snapshot`, and the functions that write and read snapshot files.

use std::path::PathBuf;
use std::sync::Arc;

use pyo3::prelude::*;

use crate::gil;

/// The state of all nodes of a cluster at one instant, as returned by `Cluster.snapshot`.
#[pyclass(frozen, module = "chronik")]
pub(crate) struct Snapshot(pub(crate) Arc<chronik_node::Snapshot>);

#[pymethods]
impl Snapshot {
    /// Writes the snapshot to the file `path`, which `Cluster.open` can read in this and every later release.
    ///
    /// Raises `SystemRefusedError` if the file cannot be written.
    fn save(&self, py: Python<'_>, path: PathBuf) -> PyResult<()> {
        let snapshot = Arc::clone(&self.0);
        gil::run_on_worker(py, move || snapshot.save(&path))
    }
}

/// The contents of a snapshot file.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct SnapshotFile {
    snapshot: Py<Snapshot>,
    node_count: usize,
}

/// Reads a file that `Snapshot.save` wrote.
#[pyfunction]
pub(crate) fn read_snapshot(py: Python<'_>, path: PathBuf) -> PyResult<SnapshotFile> {
    let snapshot = gil::run_on_worker(py, move || chronik_node::Snapshot::read(&path))?;
    let node_count = snapshot.node_count();
    Ok(SnapshotFile { snapshot: Py::new(py, Snapshot(Arc::new(snapshot)))?, node_count })
}
