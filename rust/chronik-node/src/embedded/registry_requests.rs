//! Executes Schema Registry requests on behalf of the cluster handle. They bypass the HTTP ports, so
//! authentication, ACLs and interceptions do not apply.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_broker::{Broker, LocalFuture, NodeState};
use chronik_registry::limits::REQUEST_TIMEOUT_MS;
use chronik_registry::{Node, Request};
use chronik_wire::types::PartitionKey;

use super::Cluster;
use super::error::{ClusterError, timeout_error};
use super::nodes::known_leader;
use crate::limits;
use crate::shard::{ShardEvent, ShardPort};

impl Cluster {
    /// Executes a request of the REST API at the controller, or else at the first live node. `target` is the
    /// percent-encoded path and query. Returns the status and the body of the response.
    ///
    /// # Errors
    /// No node is live, or the node was frozen during the request.
    pub fn registry_request(
        &self,
        method: &str,
        target: &str,
        body: &[u8],
    ) -> Result<(u16, Bytes), ClusterError> {
        let states = self.nodes.live_states();
        let controller = known_leader(&states, PartitionKey::META);
        let state = states.iter().find(|state| Some(state.config.node) == controller).or(states.first());
        let node = LiveNode { state: state.ok_or(ClusterError::NoLiveNode)?, port: &self.shards.ports()[0] };
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request =
            Request { method, path, query, content_type: Some("application/json"), accept: None, body };
        let limit = Duration::from_millis(REQUEST_TIMEOUT_MS) + limits::CONTROL_TIMEOUT;
        let response =
            block_on(chronik_registry::handle_in_process(&node, &request, REQUEST_TIMEOUT_MS), limit)
                .ok_or_else(|| timeout_error("the Schema Registry", limit, "check that no node is frozen"))?;
        Ok((response.status, response.body))
    }
}

struct LiveNode<'a> {
    state: &'a Arc<NodeState>,
    port: &'a ShardPort,
}

impl Node for LiveNode<'_> {
    fn state(&self) -> &Arc<NodeState> {
        self.state
    }

    fn submit_task(&self, task: Box<dyn FnOnce(Rc<Broker>) -> LocalFuture<()> + Send>) {
        let node = self.state.config.node;
        self.port.send(ShardEvent::Run(Box::new(move |shard| {
            if let Some(hosted) = shard.hosted_node(node) {
                hosted.scope.spawn(task(Rc::clone(&hosted.broker)));
            }
        })));
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a future on the calling thread, so that parsing a schema does not delay a shard. Returns `None` once it has
/// waited for `limit` in total.
fn block_on<T>(future: impl Future<Output = T>, limit: Duration) -> Option<T> {
    let mut remaining = limit;
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        let parked_at = Instant::now();
        thread::park_timeout(remaining);
        remaining = remaining.checked_sub(parked_at.elapsed())?;
    }
}
