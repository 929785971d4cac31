//! Runs the validation and compression of large batches on other threads, so that a shard keeps serving its replicas.

use std::sync::Arc;

use chronik_replica::{MemoryBudget, MemoryUse};
use tokio::sync::oneshot;

use super::fair_budget::FairBudget;
use super::runtime::Runtime;
use crate::limits::BATCH_WORKERS_PER_SHARD;

/// Limits the threads and the memory of that work for a whole node.
pub(crate) struct BatchWorkers {
    threads: FairBudget,
    /// A batch that needs more than all of it runs alone.
    bytes: FairBudget,
    memory: Arc<MemoryBudget>,
}

impl BatchWorkers {
    pub(crate) fn new(shards: usize, memory: &Arc<MemoryBudget>) -> BatchWorkers {
        let (threads, bytes) = (shards * BATCH_WORKERS_PER_SHARD, memory.share(MemoryUse::Requests) / 2);
        BatchWorkers {
            threads: FairBudget::new(threads, threads / 2),
            bytes: FairBudget::new(bytes, bytes),
            memory: Arc::clone(memory),
        }
    }

    /// Waits for `bytes` of memory, which count until the result is dropped.
    pub(crate) async fn reserve(&self, topic: &str, bytes: usize) -> impl Send + use<> {
        (self.bytes.reserve(topic, bytes).await, self.memory.charge(MemoryUse::Requests, bytes))
    }

    /// Waits for a thread and for `bytes` of memory, and runs `work`. Returns `None` if it panics.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        runtime: &dyn Runtime,
        topic: &str,
        bytes: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let reserved = (self.threads.reserve(topic, 1).await, self.reserve(topic, bytes).await);
        let (sender, mut receiver) = oneshot::channel();
        let task = move || {
            // These last until the work ends, even if the request has stopped waiting.
            let _reserved = reserved;
            let _ = sender.send(work());
        };
        runtime.run_blocking(Box::new(task)).await;
        receiver.try_recv().ok()
    }
}
