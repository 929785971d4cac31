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
    let progress = Arc::new(Mutex::new(Progress { should_run: true, done: None }));
    let owner = Owner(Arc::clone(&progress));
    let has_run = runtime.run_blocking(Box::new(move || {
        let mut progress = progress.lock();
        progress.done = progress.should_run.then(work);
    }));
    Box::pin(async move {
        has_run.await;
        owner.finish()
    })
}

/// Locked for as long as the work takes.
struct Progress<T> {
    should_run: bool,
    done: Option<T>,
}

struct Owner<T>(Arc<Mutex<Progress<T>>>);

impl<T> Owner<T> {
    fn finish(self) -> Option<T> {
        self.0.lock().done.take()
    }
}

impl<T> Drop for Owner<T> {
    fn drop(&mut self) {
        *self.0.lock() = Progress { should_run: false, done: None };
    }
}
