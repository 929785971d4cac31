//! The handling of `fork`, which only Unix has.

#[cfg(unix)]
mod unix;

use pyo3::prelude::*;

/// Installs the `fork` handlers. Must be called before the first cluster starts.
#[pyfunction]
pub(crate) fn install_fork_handlers() {
    #[cfg(unix)]
    unix::install_fork_handlers();
}

/// Closes the descriptors of the parent's clusters, and forgets their calls and log queue. Called in the
/// child of a `fork`.
#[pyfunction]
pub(crate) fn reset_after_fork() {
    #[cfg(unix)]
    unix::reset_after_fork();
}
