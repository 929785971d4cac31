//! Runs `chronik-server` from Python. The wheel's console script calls the same main function as the binary.

use std::ffi::OsString;
use std::iter::once;

use pyo3::prelude::*;

use crate::error::BindingError;
use crate::gil;

/// Runs `chronik-server` until it exits and returns its exit code. `args` does not include the program name.
#[pyfunction]
pub(crate) fn run_server(py: Python<'_>, args: Vec<String>) -> PyResult<i32> {
    let argv = once("chronik-server".to_owned()).chain(args).map(OsString::from);
    gil::run_inline(py, move || Ok::<_, BindingError>(chronik_server::run(argv)))
}
