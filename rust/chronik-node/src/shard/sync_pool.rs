//! The threads that help a disk thread to sync the logs of a large job. Concurrent syncs share the file system's
//! journal commits and the device's cache flushes.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::{io, iter, vec};

use parking_lot::Mutex;

use crate::limits;

/// The items of one call of [`SyncPool::run`] that no thread has taken yet.
type Remaining<T> = Arc<Mutex<vec::IntoIter<T>>>;

/// Applies a blocking function to items on several threads. A thread starts when it is first needed, and runs until
/// the pool is dropped.
pub(super) struct SyncPool<T, R> {
    sync: fn(T) -> R,
    helpers: Vec<Helper<T, R>>,
}

struct Helper<T, R> {
    work: SyncSender<Remaining<T>>,
    results: Receiver<Vec<R>>,
    thread: JoinHandle<()>,
}

impl<T: Send + 'static, R: Send + 'static> SyncPool<T, R> {
    /// Creates a pool without threads. `sync` must not panic, or results would be missing.
    pub(super) fn new(sync: fn(T) -> R) -> Self {
        SyncPool { sync, helpers: Vec::new() }
    }

    /// Processes all items on up to `threads` threads, including the current one. The results are in no
    /// particular order.
    pub(super) fn run(&mut self, items: Vec<T>, threads: usize) -> Vec<R> {
        if threads <= 1 {
            return items.into_iter().map(self.sync).collect();
        }
        // If a thread cannot be started, the others do its share of the work.
        let missing = self.helpers.len()..threads - 1;
        self.helpers.extend(missing.map_while(|_| Helper::start(self.sync).ok()));
        let remaining = Arc::new(Mutex::new(items.into_iter()));
        let helpers = self.helpers.iter().take(threads - 1);
        let busy: Vec<_> =
            helpers.filter(|helper| helper.work.send(Arc::clone(&remaining)).is_ok()).collect();
        let mut results = drain(&remaining, self.sync);
        results.extend(busy.iter().filter_map(|helper| helper.results.recv().ok()).flatten());
        results
    }
}

impl<T: Send + 'static, R: Send + 'static> Helper<T, R> {
    fn start(sync: fn(T) -> R) -> io::Result<Self> {
        let (work, queue) = sync_channel(1);
        let (result_sender, results) = sync_channel(1);
        let builder = thread::Builder::new().name("chronik-sync".to_owned());
        let thread = builder.stack_size(limits::SYNC_THREAD_STACK_BYTES).spawn(move || {
            for remaining in queue {
                // The pool is waiting for these results.
                let _ = result_sender.send(drain(&remaining, sync));
            }
        })?;
        Ok(Helper { work, results, thread })
    }
}

fn drain<T, R>(remaining: &Remaining<T>, sync: fn(T) -> R) -> Vec<R> {
    iter::from_fn(|| remaining.lock().next()).map(sync).collect()
}

impl<T, R> Drop for SyncPool<T, R> {
    fn drop(&mut self) {
        for Helper { work, thread, .. } in self.helpers.drain(..) {
            drop(work);
            // The panic hook has already reported any panic.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn items_run_concurrently_and_later_jobs_reuse_the_threads() {
        let mut pool = SyncPool::new(|barrier: Arc<Barrier>| {
            barrier.wait();
            thread::current().id()
        });
        let mut seen = HashSet::new();
        for threads in [1, 2, 4, 3, 4] {
            let barrier = Arc::new(Barrier::new(threads));
            let results = pool.run(vec![barrier; 3 * threads], threads);
            assert_eq!(results.len(), 3 * threads);
            seen.extend(results);
        }
        assert_eq!(seen.len(), 4);
    }
}
