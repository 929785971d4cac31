//! Leaving the interpreter for a call: every call that takes its time goes through here.
//!
//! The work has a thread of its own. The caller's waits for it without the interpreter, and looks for signals
//! meanwhile: Python runs their handlers on its main thread only, and Ctrl-C must not wait for a cluster. Holding the
//! interpreter instead would deadlock with the thread that hands log lines to Python. A panic turns into an error.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::Builder;
use std::time::Duration;

use chronik_node::NodeError;
use pyo3::prelude::*;

use crate::error::{self, BindingError};

/// How soon a waiting call hears a signal. People notice a tenth of a second.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The process that started something whose threads a fork does not copy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnerProcess {
    process_id: u32,
}

impl OwnerProcess {
    /// The process that runs now.
    pub(crate) fn current() -> OwnerProcess {
        OwnerProcess { process_id: std::process::id() }
    }

    /// True in the process that made it, false in a child made by `fork`.
    pub(crate) fn is_current(self) -> bool {
        self.process_id == std::process::id()
    }

    /// An error in a child made by `fork`.
    pub(crate) fn check(self) -> Result<(), BindingError> {
        if self.is_current() {
            return Ok(());
        }
        Err(BindingError::Forked { owner: self.process_id, child: std::process::id() })
    }
}

/// Runs `work` without the interpreter. A panic inside becomes `BindingError::Panicked`.
///
/// When a signal handler raises, as that of Ctrl-C does, its exception is returned at once. The work goes on to its end
/// nevertheless, and what it returns is dropped there.
pub(crate) fn run_on_worker<T: Send + 'static, E: Into<BindingError>>(
    py: Python<'_>,
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> PyResult<T> {
    let (sender, outcome) = sync_channel(1);
    // Nobody takes the outcome of an interrupted call.
    let run = move || drop(sender.send(catch_panic(work)));
    let worker = Builder::new().name("chronik-call".to_owned()).spawn(run);
    let worker = worker.map_err(|source| {
        error::to_py_err(py, BindingError::Cluster(NodeError::System { what: "a thread", source }.into()))
    })?;
    let outcome = py.detach(move || {
        let outcome = wait_for_result(&outcome)?;
        // Whoever counts threads after a call finds none of ours.
        let _ = worker.join();
        Ok::<_, PyErr>(outcome)
    })?;
    outcome.map_err(|failure| error::to_py_err(py, failure))
}

/// Runs `work`, which waits for nothing, on this thread and without the interpreter.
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

/// `Err` is what a signal handler raised meanwhile.
fn wait_for_result<T>(receiver: &Receiver<Result<T, BindingError>>) -> PyResult<Result<T, BindingError>> {
    loop {
        match receiver.recv_timeout(SIGNAL_POLL_INTERVAL) {
            Ok(result) => return Ok(result),
            // An interpreter that is about to end has no handlers any more.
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
