//! Work on the directories of partitions, which another thread does for the shard.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::runtime::{LocalFuture, Runtime};

/// Runs `work` away from the shard; `None` if no thread has run it. Dropped, it is called off or waited for: it may
/// write, and a node that has ended must leave its files to the next one.
pub(crate) fn run<T: Send + 'static>(
    runtime: &dyn Runtime,
    work: impl FnOnce() -> T + Send + 'static,
) -> LocalFuture<Option<T>> {
    let state = Arc::new(Mutex::new(BlockingTaskState { should_run: true, result: None }));
    let guard = CancelGuard(Arc::clone(&state));
    let has_run = runtime.run_blocking(Box::new(move || {
        let mut state = state.lock();
        state.result = state.should_run.then(work);
    }));
    Box::pin(async move {
        has_run.await;
        guard.take_result()
    })
}

/// Locked for as long as the work takes.
struct BlockingTaskState<T> {
    should_run: bool,
    result: Option<T>,
}

struct CancelGuard<T>(Arc<Mutex<BlockingTaskState<T>>>);

impl<T> CancelGuard<T> {
    fn take_result(self) -> Option<T> {
        self.0.lock().result.take()
    }
}

impl<T> Drop for CancelGuard<T> {
    fn drop(&mut self) {
        *self.0.lock() = BlockingTaskState { should_run: false, result: None };
    }
}
