//! A cluster and the calls under way in it. What a signal interrupts goes on without its caller, to its end: so a
//! cluster is never half started, half stopped or half changed, and whoever comes next lets it end first.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Builder;
use std::time::Duration;

use chronik_node::{Cluster, ClusterError, ClusterOptions};
use pyo3::prelude::*;

use crate::calls::{CallTracker, lifecycle_calls};
use crate::gil;

/// How long a call lets older ones end first that nobody waits for any more. Most take milliseconds; one that hangs
/// must not keep the call waiting that would help it.
const ABANDONED_CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a start lets clusters end that nobody waits for any more, and that may have its ports and files.
const ABANDONED_LIFECYCLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running cluster.
pub(crate) struct Engine {
    cluster: Cluster,
    calls: Arc<CallTracker>,
    is_stopping: AtomicBool,
}

impl Engine {
    /// Starts a cluster. One whose start is interrupted ends as soon as it has started.
    pub(crate) fn start(py: Python<'_>, options: ClusterOptions) -> PyResult<Arc<Engine>> {
        let call = lifecycle_calls().begin();
        let call_id = call.id();
        let started = gil::run_on_worker(py, move || {
            call.wait_for_abandoned(ABANDONED_LIFECYCLE_TIMEOUT);
            // Together: where nobody takes the cluster any more the call ends after it.
            Cluster::start(options).map(|cluster| (cluster, call))
        });
        lifecycle_calls().abandon(call_id);
        let (cluster, _call) = started?;
        Ok(Arc::new(Engine { cluster, calls: Arc::default(), is_stopping: AtomicBool::new(false) }))
    }

    /// Stops the cluster; twice is fine.
    pub(crate) fn stop(self: &Arc<Self>, py: Python<'_>) -> PyResult<()> {
        self.is_stopping.store(true, Ordering::Relaxed);
        let engine = Arc::clone(self);
        let call = lifecycle_calls().begin();
        let call_id = call.id();
        let stopped = gil::run_on_worker(py, move || {
            let _call = call;
            engine.stop_blocking()
        });
        lifecycle_calls().abandon(call_id);
        stopped
    }

    /// Stops the cluster on a thread that nobody waits for, unless it is stopped already.
    pub(crate) fn stop_in_background(self: &Arc<Self>) {
        if self.is_stopping.swap(true, Ordering::Relaxed) {
            return;
        }
        let engine = Arc::clone(self);
        let call = lifecycle_calls().begin();
        lifecycle_calls().abandon(call.id());
        let stop = move || {
            let _call = call;
            // Nobody is left to hear of a failure; the nodes have logged it.
            let _ = engine.stop_blocking();
        };
        // Without a thread the cluster ends where its last handle is dropped.
        let _ = Builder::new().name("chronik-end".to_owned()).spawn(stop);
    }

    fn stop_blocking(&self) -> Result<(), ClusterError> {
        let first_result = self.cluster.stop();
        // Calls under way fail now that the nodes are gone, but one of them may have bound a port again meanwhile.
        self.calls.begin().wait_for_all_older(ABANDONED_CALL_TIMEOUT);
        first_result.and(self.cluster.stop())
    }

    pub(crate) fn begin_timeline(&self) {
        self.cluster.restart_timeline();
    }

    /// A call that may wait.
    pub(crate) fn call<T: Send + 'static>(
        self: &Arc<Self>,
        py: Python<'_>,
        work: impl FnOnce(&Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        let engine = Arc::clone(self);
        let call = self.calls.begin();
        let call_id = call.id();
        let outcome = gil::run_on_worker(py, move || {
            call.wait_for_abandoned(ABANDONED_CALL_TIMEOUT);
            work(&engine.cluster)
        });
        self.calls.abandon(call_id);
        outcome
    }

    /// A call that waits for nothing but the end of others: without any it needs no thread.
    pub(crate) fn call_inline_if_idle<T: Send + 'static>(
        self: &Arc<Self>,
        py: Python<'_>,
        work: impl FnOnce(&Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        if self.calls.is_idle() { self.call_inline(py, work) } else { self.call(py, work) }
    }

    /// A call that waits for nothing.
    pub(crate) fn call_inline<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&Cluster) -> Result<T, ClusterError> + Send,
    ) -> PyResult<T> {
        gil::run_inline(py, || work(&self.cluster))
    }
}
