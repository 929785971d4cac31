//! Runs requests of the Schema Registry, on the listener's thread or on a worker thread.
//!
//! In both cases the listener's task passes on the request's calls to the node's shard. A request therefore makes no
//! further call once its connection is closed, or while its port is frozen.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::{FairBudget, ForwardedClient, NodeState, Reservation};
use chronik_coordinator::registry::RegistryError;
use chronik_registry::limits::REQUEST_TIMEOUT_MS;
use chronik_registry::{Request as RegistryRequest, Response};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::{INTERNAL_ERROR, timeout_response, topic_of};
use crate::budget::client_key;
use crate::limits;
use crate::node::{BrokerTask, LocalNode};
use crate::request::Request;

/// The worker threads of one listener.
pub(crate) struct Workers {
    by_topic: FairBudget,
    by_client: FairBudget,
}

/// The right to use a worker. The next request in the queue starts when it is dropped.
pub(super) type Turn = [Reservation; 2];

impl Workers {
    pub(crate) fn new() -> Workers {
        Workers {
            by_topic: FairBudget::per_key(limits::WORKERS_PER_TOPIC_MAX),
            by_client: FairBudget::new(limits::WORKERS_MAX, limits::WORKERS_PER_CLIENT_MAX),
        }
    }

    /// Serves a request. A lookup needs no worker, and so returns no turn.
    pub(super) async fn serve(
        &self,
        node: &dyn LocalNode,
        client: &ForwardedClient,
        request: &Request,
        body: &Bytes,
    ) -> (Response, Option<Turn>) {
        let (sender, calls) = mpsc::unbounded_channel();
        let relay = RelayedNode { state: Arc::clone(node.state()), calls: sender };
        let served = async {
            if chronik_registry::is_lookup(&to_registry_request(request, body)) {
                return (relay.handle(client, request, body).await, None);
            }
            let turn = self.wait_for_turn(node, client, request).await;
            run_on_worker(node, relay, (client.clone(), request.clone(), body.clone()), turn).await
        };
        tokio::select! {
            biased;
            served = served => served,
            timed_out = submit_calls(node, calls) => (timed_out, None),
        }
    }

    async fn wait_for_turn(&self, node: &dyn LocalNode, client: &ForwardedClient, request: &Request) -> Turn {
        // The port of an embedded cluster serves several nodes, and requests may be stuck at one of them.
        let client = format!("{} {}", node.state().config.node, client_key(client));
        let topic = format!("{client} {}", topic_of(request).as_deref().unwrap_or(request.path()));
        [self.by_topic.reserve(&topic, 1).await, self.by_client.reserve(&client, 1).await]
    }
}

async fn run_on_worker(
    node: &dyn LocalNode,
    relay: RelayedNode,
    (client, request, body): (ForwardedClient, Request, Bytes),
    turn: Turn,
) -> (Response, Option<Turn>) {
    let (mut sender, served) = oneshot::channel();
    node.spawn_worker(Box::new(|| {
        Box::pin(async move {
            let response = tokio::select! {
                biased;
                () = sender.closed() => return,
                response = relay.handle(&client, &request, &body) => response,
            };
            // The receiver is gone if the request has just timed out.
            let _ = sender.send((response, Some(turn)));
        })
    }));
    let failed = |_| {
        (
            RegistryError::new(INTERNAL_ERROR, "Internal Server Error")
                .with_advice("The node's log has the cause.")
                .into(),
            None,
        )
    };
    served.await.unwrap_or_else(failed)
}

/// Submits the calls of a request to the node's shard. Completes with an error response only if the shard is stuck,
/// because the registry's own timeout runs on that shard.
async fn submit_calls(node: &dyn LocalNode, mut calls: mpsc::UnboundedReceiver<BrokerTask>) -> Response {
    let limit = Duration::from_millis(REQUEST_TIMEOUT_MS) + limits::SHARD_TIMEOUT;
    while let Some(call) = calls.recv().await {
        let (running, ended) = oneshot::channel::<()>();
        node.submit_task(Box::new(|broker| {
            Box::pin(async move {
                // The request may have ended while the shard was paused.
                if !running.is_closed() {
                    call(broker).await;
                }
            })
        }));
        if timeout(limit, ended).await.is_err() {
            let id = node.state().config.node;
            return timeout_response(format!("Node {id} did not respond in time. Retry later."));
        }
    }
    std::future::pending().await
}

/// A node as one request sees it, on any thread.
struct RelayedNode {
    state: Arc<NodeState>,
    /// Holds at most one call, because the request waits for each.
    calls: mpsc::UnboundedSender<BrokerTask>,
}

impl RelayedNode {
    async fn handle(&self, client: &ForwardedClient, request: &Request, body: &[u8]) -> Response {
        chronik_registry::handle(self, client, &to_registry_request(request, body), REQUEST_TIMEOUT_MS).await
    }
}

impl chronik_registry::Node for RelayedNode {
    fn state(&self) -> &Arc<NodeState> {
        &self.state
    }

    fn submit_task(&self, task: BrokerTask) {
        // The receiver is gone if the request has ended.
        let _ = self.calls.send(task);
    }
}

fn to_registry_request<'a>(request: &'a Request, body: &'a [u8]) -> RegistryRequest<'a> {
    RegistryRequest {
        method: request.method(),
        path: request.path(),
        query: request.query(),
        content_type: request.header("content-type"),
        accept: request.header("accept"),
        body,
    }
}
