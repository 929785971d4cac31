//! `PendingResponse`, the handle of a Kafka request that a test has sent to a node in process, without a
//! socket.

use std::time::Duration;

use bytes::Bytes;
use pyo3::prelude::*;

use crate::error::BindingError;
use crate::gil::OwnerProcess;

/// A request in flight. Dropping it cancels the request.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct PendingResponse {
    owner: OwnerProcess,
    /// `None` only during drop.
    pending: Option<chronik_node::PendingResponse>,
}

impl PendingResponse {
    pub(crate) fn new(owner: OwnerProcess, pending: chronik_node::PendingResponse) -> PendingResponse {
        PendingResponse { owner, pending: Some(pending) }
    }
}

impl Drop for PendingResponse {
    fn drop(&mut self) {
        // In the child of a fork, leak the request. Dropping it would cancel it and wake its shard, but the
        // shard does not exist in the child and its descriptors are closed.
        if !self.owner.is_current() {
            std::mem::forget(self.pending.take());
        }
    }
}

/// Waits up to `limit_ms` for the first response to these requests, and returns it without its length prefix.
/// Returns `None` on timeout.
///
/// Signal handlers do not run during the wait, so the caller waits in short slices.
#[pyfunction]
pub(crate) fn first_response(
    py: Python<'_>,
    requests: Vec<Py<PendingResponse>>,
    limit_ms: u64,
) -> Result<Option<Bytes>, BindingError> {
    let pending: Vec<_> = requests.iter().filter_map(|request| request.get().pending.as_ref()).collect();
    let limit = Duration::from_millis(limit_ms);
    Ok(py.detach(|| chronik_node::PendingResponse::wait_for_first(&pending, limit)).transpose()?)
}
