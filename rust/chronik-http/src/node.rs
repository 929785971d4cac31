//! The interface through which the I/O layer gives this crate access to the nodes in this process.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{Broker, Histogram, LocalFuture, NodeState};
use tokio::sync::oneshot;

use crate::limits;

/// A task that runs on a node's first shard, with access to its broker.
pub type BrokerTask = Box<dyn FnOnce(Rc<Broker>) -> LocalFuture<()> + Send>;

/// A task that runs on a worker thread of a listener.
pub type WorkerTask = Box<dyn FnOnce() -> LocalFuture<()> + Send>;

/// Returns the nodes that are currently running: one in a server process, any number in an embedded cluster.
pub type LocalNodes = Arc<dyn Fn() -> Vec<Box<dyn LocalNode>> + Send + Sync>;

/// A node that runs in this process.
pub trait LocalNode {
    /// Returns the state that the node's shards share.
    fn state(&self) -> &Arc<NodeState>;
    /// Returns the node's counters by name.
    fn stats(&self) -> BTreeMap<String, u64>;
    /// Returns the histogram of the node's disk sync durations.
    fn disk_sync_histogram(&self) -> &Histogram;
    /// Returns the earliest certificate expiry time, in seconds since the Unix epoch, for each listener and
    /// kind of store.
    fn certificate_expiries(&self) -> BTreeMap<(String, &'static str), u64> {
        BTreeMap::new()
    }

    /// Returns the longest recent turn of each shard, in seconds of CPU time.
    fn longest_turn_seconds(&self) -> Vec<f64> {
        Vec::new()
    }

    /// Returns the number of log lines that the process has dropped because its output was blocked.
    fn dropped_log_lines(&self) -> usize {
        0
    }
    /// Returns the time of the node's broker clock, in milliseconds since the Unix epoch.
    fn wall_ms(&self) -> i64;
    /// Returns the monotonic time of the node's timeline, in microseconds.
    fn now_us(&self) -> u64;
    /// Submits a task to the node's first shard. The shard drops the task if the node is not running on it.
    fn submit_task(&self, task: BrokerTask);
    /// Runs a task that may use much CPU time on a thread of its own. The task must not use timers or sockets.
    fn spawn_worker(&self, task: WorkerTask);
}

/// Runs `task` on the node's first shard and returns its result. Returns `None` if the node has stopped or
/// the task does not finish within [`limits::SHARD_TIMEOUT`].
pub(crate) async fn run_on_shard<T: Send + 'static>(
    node: &dyn LocalNode,
    task: impl AsyncFnOnce(Rc<Broker>) -> T + Send + 'static,
) -> Option<T> {
    let (sender, result) = oneshot::channel();
    node.submit_task(Box::new(|broker| {
        Box::pin(async move {
            if !sender.is_closed() {
                // The caller may have timed out while the task ran.
                let _ = sender.send(task(broker).await);
            }
        })
    }));
    tokio::time::timeout(limits::SHARD_TIMEOUT, result).await.ok()?.ok()
}
