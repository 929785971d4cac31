//! Runs Rust code for Python without holding the global interpreter lock (GIL).
//!
//! Blocking work runs on a worker thread. The calling thread releases the GIL, waits for the result and polls
//! for signals, because Python runs signal handlers only on its main thread and Ctrl-C must not have to wait
//! for the cluster. Holding the GIL instead would deadlock with the thread that forwards log lines to Python.
//! A panic is converted to an error.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::Builder;
use std::time::Duration;

use chronik_node::NodeError;
use pyo3::prelude::*;

use crate::error::{self, BindingError};

/// How often a waiting call checks for signals. This is well below the 100 ms delay that users notice.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The process that created an object with background threads. The object is unusable in the child of a
/// `fork`, which does not inherit the threads.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnerProcess {
    process_id: u32,
}

impl OwnerProcess {
    /// Returns the current process.
    pub(crate) fn current() -> OwnerProcess {
        OwnerProcess { process_id: std::process::id() }
    }

    /// Whether the owner is the current process. False in the child of a `fork`.
    pub(crate) fn is_current(self) -> bool {
        self.process_id == std::process::id()
    }

    /// Returns an error if called in the child of a `fork`.
    pub(crate) fn check_not_forked(self) -> Result<(), BindingError> {
        if self.is_current() {
            return Ok(());
        }
        Err(BindingError::Forked { owner: self.process_id, child: std::process::id() })
    }
}

/// Runs `work` on a worker thread and waits for it with the GIL released. A panic becomes
/// `BindingError::Panicked`.
///
/// If a signal handler raises an exception, as the one for Ctrl-C does, that exception is returned
/// immediately. The work still runs to completion, and the worker thread drops its result.
pub(crate) fn run_on_worker<T: Send + 'static, E: Into<BindingError>>(
    py: Python<'_>,
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> PyResult<T> {
    let (sender, outcome) = sync_channel(1);
    // The send fails if the call was interrupted and the receiver is gone.
    let run = move || drop(sender.send(catch_panic(work)));
    let worker = Builder::new().name("chronik-call".to_owned()).spawn(run);
    let worker = worker.map_err(|source| {
        error::to_py_err(py, BindingError::Cluster(NodeError::System { what: "a thread", source }.into()))
    })?;
    let outcome = py.detach(move || {
        let outcome = wait_for_result(&outcome)?;
        // Join the worker, so that a caller that counts threads after the call does not see it.
        let _ = worker.join();
        Ok::<_, PyErr>(outcome)
    })?;
    outcome.map_err(|failure| error::to_py_err(py, failure))
}

/// Runs `work` on the calling thread with the GIL released. Python's signal handlers do not run until it
/// returns.
pub(crate) fn run_inline<T: Send, E: Into<BindingError>>(
    py: Python<'_>,
    work: impl FnOnce() -> Result<T, E> + Send,
) -> PyResult<T> {
    py.detach(|| catch_panic(work)).map_err(|failure| error::to_py_err(py, failure))
}

fn catch_panic<T, E: Into<BindingError>>(work: impl FnOnce() -> Result<T, E>) -> Result<T, BindingError> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => result.map_err(Into::into),
        Err(payload) => Err(BindingError::Panicked(panic_message(payload.as_ref()))),
    }
}

/// Waits for the worker's result and polls for signals. The outer `Err` is an exception raised by a signal
/// handler.
fn wait_for_result<T>(receiver: &Receiver<Result<T, BindingError>>) -> PyResult<Result<T, BindingError>> {
    loop {
        match receiver.recv_timeout(SIGNAL_POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            // Attaching fails while the interpreter shuts down. There are no signal handlers to run then.
            Err(RecvTimeoutError::Timeout) => {
                Python::try_attach(|py| py.check_signals()).unwrap_or(Ok(()))?;
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Ok(Err(BindingError::Panicked("a call ended without a result".to_owned())));
            }
        }
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> String {
    if let Some(text) = payload.downcast_ref::<&str>() {
        return (*text).to_owned();
    }
    payload.downcast_ref::<String>().cloned().unwrap_or_else(|| "panic without a message".to_owned())
}
