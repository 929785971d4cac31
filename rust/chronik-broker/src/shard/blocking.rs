//! Runs blocking file system work on another thread, so that it does not stall the shard.

use std::mem::DropGuard;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::state::runtime::{LocalFuture, Runtime};

/// Runs `work` on another thread. The future yields `None` if no thread ran it.
///
/// Dropping the future cancels the work if it has not started, and otherwise blocks until it has finished.
/// The work may write to the disk, and a stopped node must not touch files that its next incarnation has
/// opened.
pub(crate) fn run<T: Send + 'static>(
    runtime: &dyn Runtime,
    work: impl FnOnce() -> T + Send + 'static,
) -> LocalFuture<Option<T>> {
    let state = Arc::new(Mutex::new(BlockingTaskState { should_run: true, result: None }));
    let guard = DropGuard::new(Arc::clone(&state), |state| {
        *state.lock() = BlockingTaskState { should_run: false, result: None }
    });
    let has_run = runtime.run_blocking(Box::new(move || {
        let mut state = state.lock();
        state.result = state.should_run.then(work);
    }));
    Box::pin(async move {
        has_run.await;
        guard.lock().result.take()
    })
}

/// The state shared with the worker thread, which holds the lock while the work runs.
struct BlockingTaskState<T> {
    should_run: bool,
    result: Option<T>,
}
