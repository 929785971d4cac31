//! The nodes of this process, as the I/O layer lends them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{Broker, Histogram, LocalFuture, NodeState};
use tokio::sync::oneshot;

use crate::limits;

/// Work for a node's first shard.
pub type BrokerTask = Box<dyn FnOnce(Rc<Broker>) -> LocalFuture<()> + Send>;

/// Gives the nodes that run at this moment: one in a server, any number in the cluster of a test.
pub type LocalNodes = Arc<dyn Fn() -> Vec<Box<dyn LocalNode>> + Send + Sync>;

/// A node that runs in this process.
pub trait LocalNode {
    /// What its shards share.
    fn state(&self) -> &Arc<NodeState>;
    /// Its counters by name.
    fn stats(&self) -> BTreeMap<String, u64>;
    /// How long its disk takes to sync.
    fn sync_timings(&self) -> &Histogram;
    /// By listener and kind of store: when the first certificate expires, in seconds since the Unix epoch.
    fn certificate_expiries(&self) -> BTreeMap<(String, &'static str), u64> {
        BTreeMap::new()
    }
    /// Its broker clock, in milliseconds since the Unix epoch.
    fn wall_ms(&self) -> i64;
    /// Hands work to its first shard, which drops it if the node does not run there.
    fn run(&self, task: BrokerTask);
}

/// What work on the node's first shard comes to; `None` if the node is gone or has no time.
pub(crate) async fn run_on_shard<T: Send + 'static>(
    node: &dyn LocalNode,
    task: impl AsyncFnOnce(Rc<Broker>) -> T + Send + 'static,
) -> Option<T> {
    let (sender, result) = oneshot::channel();
    node.run(Box::new(|broker| {
        Box::pin(async move {
            if !sender.is_closed() {
                // Whoever asked may have given up meanwhile.
                let _ = sender.send(task(broker).await);
            }
        })
    }));
    tokio::time::timeout(limits::SHARD_TIMEOUT, result).await.ok()?.ok()
}
