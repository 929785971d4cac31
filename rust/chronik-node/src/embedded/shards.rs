//! Blocking calls from the cluster handle to the shard threads. Each call sends a closure to a shard and
//! waits for its result with a timeout. The `what` parameters describe the awaited work in the timeout error.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use chronik_broker::{Broker, LocalFuture};

use super::error::{ClusterError, timeout_error};
use crate::launch;
use crate::limits;
use crate::shard::port::ShardReply;
use crate::shard::{Shard, ShardPort};

/// The shards of one cluster.
pub(super) struct Shards {
    ports: Arc<[Arc<ShardPort>]>,
}

impl Shards {
    pub(super) fn new(count: usize) -> Shards {
        Shards { ports: (0..count).map(|_| ShardPort::new()).collect() }
    }

    /// Returns the ports through which events are sent to each shard.
    pub(super) fn ports(&self) -> &Arc<[Arc<ShardPort>]> {
        &self.ports
    }

    /// Runs `work` on shard `index` and waits for its result.
    pub(super) fn call<R: Send + 'static>(
        &self,
        index: usize,
        what: &str,
        work: impl FnOnce(Rc<Shard>) -> LocalFuture<R> + Send + 'static,
    ) -> Result<R, ClusterError> {
        receive_result(what, limits::CONTROL_TIMEOUT, &self.ports[index].call(work))
    }

    /// Runs `work` on shard 0 and waits for its result. `work` may take up to `limit` in addition to the
    /// usual timeout.
    pub(super) fn call_with_timeout<R: Send + 'static>(
        &self,
        limit: Duration,
        what: &str,
        work: impl FnOnce(Rc<Shard>) -> LocalFuture<R> + Send + 'static,
    ) -> Result<R, ClusterError> {
        receive_result(what, limit + limits::CONTROL_TIMEOUT, &self.ports[0].call(work))
    }

    /// Runs `work` on all shards concurrently and waits for all results.
    pub(super) fn call_all<R: Send + 'static>(
        &self,
        what: &str,
        work: impl Fn(Rc<Shard>) -> LocalFuture<R> + Clone + Send + 'static,
    ) -> Result<Vec<R>, ClusterError> {
        let replies: Vec<_> = self.ports.iter().map(|port| port.call(work.clone())).collect();
        replies.iter().map(|reply| receive_result(what, limits::CONTROL_TIMEOUT, reply)).collect()
    }

    /// Runs a synchronous function on all shards and waits until all have finished.
    pub(super) fn run_on_all(
        &self,
        work: impl Fn(&Rc<Shard>) + Clone + Send + 'static,
    ) -> Result<(), ClusterError> {
        self.call_all("all shards to apply a change", move |shard| {
            work(&shard);
            launch::ready_future(())
        })?;
        Ok(())
    }

    /// Waits until `check` returns a value on shard 0, which maintains the nodes' views of each other.
    /// Returns `None` after `limit`.
    pub(super) fn wait_for<R: Send + 'static>(
        &self,
        limit: Duration,
        check: impl Fn(&Shard) -> Option<R> + Send + 'static,
    ) -> Result<Option<R>, ClusterError> {
        self.call_with_timeout(limit, "the state of the nodes", move |shard| {
            Box::pin(async move { shard.wait_for(limit, check).await })
        })
    }

    /// Waits until `condition` holds for the broker of any live node.
    pub(super) fn await_any_broker(
        &self,
        what: &str,
        limit: Duration,
        condition: impl Fn(&Broker) -> bool + Send + 'static,
    ) -> Result<(), ClusterError> {
        let found = self.wait_for(limit, move |shard| {
            let nodes = shard.hosted_nodes();
            nodes.iter().any(|hosted| !hosted.scope.is_frozen() && condition(&hosted.broker)).then_some(())
        })?;
        found.ok_or_else(|| timeout_error(what, limit, "check that a majority of the nodes is running"))
    }
}

fn receive_result<R: 'static>(what: &str, limit: Duration, reply: &ShardReply<R>) -> Result<R, ClusterError> {
    reply.recv_timeout(limit).map_err(|error| match error {
        RecvTimeoutError::Disconnected => ClusterError::Stopped,
        RecvTimeoutError::Timeout => timeout_error(what, limit, "check the load on this machine"),
    })
}
