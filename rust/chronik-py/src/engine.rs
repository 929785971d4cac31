//! Runs calls from Python against a cluster and tracks the calls that are in flight.
//!
//! A call that a signal interrupts still runs to completion, so the cluster is never left half started, half
//! stopped or half changed. The next call waits for it first; see `calls`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Builder;
use std::time::Duration;

use chronik_node::{Cluster, ClusterError, ClusterOptions};
use pyo3::prelude::*;

use crate::calls::{CallTracker, lifecycle_call_tracker};
use crate::gil;

/// How long a call waits for older abandoned calls, and a stop for all older calls. Most calls take
/// milliseconds, and a hung call must not long delay the call that would unblock it.
const OLDER_CALLS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a start waits for the abandoned starts and stops of other clusters, which may still hold its
/// ports and files.
const ABANDONED_LIFECYCLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running cluster and its calls in flight.
pub(crate) struct Engine {
    cluster: Cluster,
    calls: Arc<CallTracker>,
    is_stopping: AtomicBool,
}

impl Engine {
    /// Starts a cluster. If the call is interrupted, the cluster is stopped as soon as it has started.
    pub(crate) fn start(py: Python<'_>, options: ClusterOptions) -> PyResult<Arc<Engine>> {
        let call = lifecycle_call_tracker().begin();
        let call_id = call.id();
        let started = gil::run_on_worker(py, move || {
            call.wait_for_abandoned(ABANDONED_LIFECYCLE_TIMEOUT);
            // Put `call` after the cluster in the tuple. If the caller is gone, the fields are dropped in
            // order, so the call counts as finished only after the cluster has stopped.
            Cluster::start(options).map(|cluster| (cluster, call))
        });
        lifecycle_call_tracker().abandon(call_id);
        let (cluster, _call) = started?;
        Ok(Arc::new(Engine { cluster, calls: Arc::default(), is_stopping: AtomicBool::new(false) }))
    }

    /// Stops the cluster. Idempotent.
    pub(crate) fn stop(self: &Arc<Self>, py: Python<'_>) -> PyResult<()> {
        self.is_stopping.store(true, Ordering::Relaxed);
        let engine = Arc::clone(self);
        let call = lifecycle_call_tracker().begin();
        let call_id = call.id();
        let stopped = gil::run_on_worker(py, move || {
            let _call = call;
            engine.stop_blocking()
        });
        lifecycle_call_tracker().abandon(call_id);
        stopped
    }

    /// Stops the cluster on a detached thread, unless a stop has already begun.
    pub(crate) fn stop_in_background(self: &Arc<Self>) {
        if self.is_stopping.swap(true, Ordering::Relaxed) {
            return;
        }
        let engine = Arc::clone(self);
        let call = lifecycle_call_tracker().begin();
        lifecycle_call_tracker().abandon(call.id());
        let stop = move || {
            let _call = call;
            // There is no caller to report an error to, and the nodes have logged it.
            let _ = engine.stop_blocking();
        };
        // If the thread cannot be spawned, the cluster stops when its last handle is dropped.
        let _ = Builder::new().name("chronik-end".to_owned()).spawn(stop);
    }

    fn stop_blocking(&self) -> Result<(), ClusterError> {
        let first_result = self.cluster.stop();
        // Calls in flight fail now that the nodes have stopped, but one of them may have bound a port again.
        // Wait for them, then stop the cluster a second time.
        self.calls.begin().wait_for_all_older(OLDER_CALLS_TIMEOUT);
        first_result.and(self.cluster.stop())
    }

    pub(crate) fn begin_timeline(&self) {
        self.cluster.restart_timeline();
    }

    /// Runs a blocking operation on a worker thread, after waiting for older abandoned calls. A signal can
    /// interrupt the wait for the result.
    pub(crate) fn call_on_worker<T: Send + 'static>(
        self: &Arc<Self>,
        py: Python<'_>,
        work: impl FnOnce(&Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        let engine = Arc::clone(self);
        let call = self.calls.begin();
        let call_id = call.id();
        let outcome = gil::run_on_worker(py, move || {
            call.wait_for_abandoned(OLDER_CALLS_TIMEOUT);
            work(&engine.cluster)
        });
        self.calls.abandon(call_id);
        outcome
    }

    /// Runs a short operation that must see the effects of abandoned calls. If no call is in flight, it runs
    /// on the calling thread, which saves a thread spawn.
    pub(crate) fn call_inline_if_idle<T: Send + 'static>(
        self: &Arc<Self>,
        py: Python<'_>,
        work: impl FnOnce(&Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        if self.calls.is_idle() { self.call_inline(py, work) } else { self.call_on_worker(py, work) }
    }

    /// Runs a non-blocking operation on the calling thread, without waiting for other calls.
    pub(crate) fn call_inline<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&Cluster) -> Result<T, ClusterError> + Send,
    ) -> PyResult<T> {
        gil::run_inline(py, || work(&self.cluster))
    }
}
