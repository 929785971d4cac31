//! Forwards log lines to Python through one queue per process, which a single Python thread drains.
//!
//! The nodes add lines without blocking, and `chronik_node` bounds the queue. The draining thread belongs to
//! Python (`chronik/_cluster/logs.py`), so that no Rust thread calls into the interpreter while it shuts
//! down.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chronik_node::LogLine;
use pyo3::prelude::*;

/// The maximum number of lines that one call of `next_log_lines` returns.
const LINES_PER_CALL_MAX: usize = 256;

/// A log line and its origin.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct LogRecord {
    /// Milliseconds since the Unix epoch.
    at_ms: i64,
    cluster: String,
    node: Option<i32>,
    level: String,
    target: String,
    text: String,
}

impl From<LogLine> for LogRecord {
    fn from(line: LogLine) -> LogRecord {
        LogRecord {
            at_ms: line.at_ms,
            cluster: line.cluster.to_string(),
            node: line.node.map(|node| node.0),
            level: line.level.to_string(),
            target: line.target.to_owned(),
            text: line.message,
        }
    }
}

/// Not a `parking_lot` mutex: the child of a `fork` uses it (see `chronik_node::fork`).
static LOG_RECEIVER: Mutex<Option<Receiver<Box<LogLine>>>> = Mutex::new(None);

/// Starts to queue the log lines of all nodes in this process for `next_log_lines`. The queue is bounded.
#[pyfunction]
pub(crate) fn subscribe_logs(py: Python<'_>) {
    py.detach(|| {
        let receiver = chronik_node::subscribe_logs();
        *lock_receiver() = Some(receiver);
    });
}

/// Closes the queue. `next_log_lines` returns `None` once the queue is empty.
#[pyfunction]
pub(crate) fn unsubscribe_logs(py: Python<'_>) {
    py.detach(chronik_node::unsubscribe_logs);
}

/// Returns the number of log lines that were dropped because the queue was full.
#[pyfunction]
pub(crate) fn log_lines_dropped() -> u64 {
    chronik_node::log_lines_dropped()
}

/// Returns queued log lines, oldest first. Returns an empty list on timeout, and `None` if the queue is
/// closed and empty.
///
/// The receiver is taken out of its mutex during the wait, so that a `fork` never finds the mutex locked for
/// that long.
#[pyfunction]
pub(crate) fn next_log_lines(py: Python<'_>, timeout_ms: u64) -> Option<Vec<LogRecord>> {
    py.detach(|| {
        let receiver = lock_receiver().take()?;
        let lines = match receiver.recv_timeout(Duration::from_millis(timeout_ms)) {
            Ok(first) => {
                let rest = receiver.try_iter().take(LINES_PER_CALL_MAX - 1);
                std::iter::once(first).chain(rest).map(|line| LogRecord::from(*line)).collect()
            }
            Err(RecvTimeoutError::Timeout) => Vec::new(),
            Err(RecvTimeoutError::Disconnected) => return None,
        };
        lock_receiver().get_or_insert(receiver);
        Some(lines)
    })
}

/// A lock on the receiving end of the log queue.
pub(crate) type LogReceiverGuard = MutexGuard<'static, Option<Receiver<Box<LogLine>>>>;

/// Locks the receiver. The forking thread holds this lock across a `fork`.
#[cfg(unix)]
pub(crate) fn lock_receiver_for_fork() -> LogReceiverGuard {
    lock_receiver()
}

fn lock_receiver() -> LogReceiverGuard {
    LOG_RECEIVER.lock().unwrap_or_else(PoisonError::into_inner)
}
