//! The one path by which a request reaches the leader of a log on another node. It adds the request's fence (see
//! `state/fences`), renews a stale one, and paces the attempts of the callers that retry.

use std::rc::Rc;
use std::sync::Arc;

use chronik_wire::types::{NodeId, PartitionKey};
use tokio::sync::watch;

use crate::shard::context::ShardContext;
use crate::state::cluster::shared_view::SharedView;
use crate::state::cluster::view::ClusterView;
use crate::state::fences::Fences;
use crate::state::fences::requester::Requester;
use crate::state::internal_rpc::calls::{Call, CallResponse};
use crate::state::internal_rpc::message::{LogicalTime, NodeMessage, RequestFence};
use crate::state::internal_rpc::node_rpc::{NodeRpc, TooManyCalls};
use crate::state::runtime::{LocalFuture, Runtime, timeout_at};

/// Builds a message from its call id and its fence.
pub(crate) type BuildMessage = dyn Fn(u64, RequestFence) -> NodeMessage;

/// A node, and the logs for whose leader a request is meant.
pub(crate) struct Leader {
    pub(crate) node: NodeId,
    pub(crate) logs: Vec<PartitionKey>,
}

impl Leader {
    pub(crate) fn of(log: PartitionKey, node: NodeId) -> Leader {
        Leader { node, logs: vec![log] }
    }

    /// Whether another node has announced that it leads one of the logs.
    pub(crate) fn is_replaced(&self, view: &ClusterView) -> bool {
        self.logs.iter().any(|log| view.live_leader(*log).is_some_and(|(leader, _)| leader != self.node))
    }
}

/// The way that a request has taken to a node.
#[derive(Clone, Copy)]
pub(crate) struct Route {
    pub(crate) to: NodeId,
    next_hop: Option<NodeId>,
}

impl Route {
    /// Whether messages no longer take this route, unless that is because the direct link works again.
    pub(crate) fn has_failed(self, view: &ClusterView) -> bool {
        ![self.next_hop, Some(self.to)].contains(&view.next_hop(self.to))
    }
}

/// Sends fenced requests from one shard.
#[derive(Clone)]
pub(crate) struct LeaderCalls {
    view: Arc<SharedView>,
    rpc: Arc<NodeRpc>,
    pub(crate) fences: Arc<Fences>,
    runtime: Rc<dyn Runtime>,
}

impl LeaderCalls {
    pub(crate) fn new(ShardContext { node, runtime, .. }: &ShardContext) -> LeaderCalls {
        LeaderCalls {
            view: Arc::clone(&node.view),
            rpc: Arc::clone(&node.rpc),
            fences: Arc::clone(&node.fences),
            runtime: Rc::clone(runtime),
        }
    }

    pub(crate) fn route_to(&self, to: NodeId) -> Route {
        Route { to, next_hop: self.view.with(|view| view.next_hop(to)) }
    }

    /// Sends a request immediately, and again whenever the leader finds its fence stale.
    ///
    /// The future yields `None` if the result is unknown: the deadline has passed, the leader has changed, or the route
    /// that the request took has failed. A client's request follows a detour instead, because the next request of its
    /// connection would overtake it there. The copies keep the fence of the original, so the leader admits only one of them.
    pub(crate) fn call(
        &self,
        leader: Leader,
        requester: &Requester,
        deadline_ms: u64,
        message: Box<BuildMessage>,
    ) -> Result<LocalFuture<Option<CallResponse>>, TooManyCalls> {
        let (this, requester, node) = (self.clone(), requester.clone(), leader.node);
        // The caller may know of a leader that is not announced yet, so only a change of the view counts.
        let (mut route, was_replaced) =
            (self.route_to(node), self.view.with(|view| leader.is_replaced(view)));
        let has_moved = move |view: &ClusterView| !was_replaced && leader.is_replaced(view);
        let mut time = self.fences.time_of(node, &requester);
        let mut call = self.send_fenced(node, &requester, None, time, &message)?;
        // A client's request keeps its position among the requests of its connection.
        let sequence = requester.connection().map(|_| call.id());
        Ok(Box::pin(async move {
            let mut has_copies = false;
            loop {
                let is_lost = |view: &ClusterView| has_moved(view) || route.has_failed(view);
                match this.await_unless(&mut call, deadline_ms, &is_lost).await {
                    // The leader may have admitted an earlier copy, and a renewed fence would let the request run again.
                    Some(CallResponse::StaleFence) if has_copies => return None,
                    Some(CallResponse::StaleFence) if requester.renew_fence().await => {
                        time = this.fences.time_of(node, &requester);
                    }
                    None if sequence.is_some() && this.runtime.now_ms() < deadline_ms => {
                        has_copies = true;
                        route.next_hop =
                            Some(this.view.with(|view| view.next_hop(node).filter(|_| !has_moved(view)))?);
                    }
                    response => return response,
                }
                call = this.send_fenced(node, &requester, sequence, time, &message).ok()?;
            }
        }))
    }

    /// Sends a request once, with a new fence.
    pub(super) fn send(
        &self,
        to: NodeId,
        requester: &Requester,
        message: &BuildMessage,
    ) -> Result<Call, TooManyCalls> {
        self.send_fenced(to, requester, None, self.fences.time_of(to, requester), message)
    }

    /// Sends a request whose fence has `time`. Its sequence number is its call id, unless `sequence` is given.
    fn send_fenced(
        &self,
        to: NodeId,
        requester: &Requester,
        sequence: Option<u64>,
        time: LogicalTime,
        message: &BuildMessage,
    ) -> Result<Call, TooManyCalls> {
        let connection = requester.connection();
        self.rpc.start_call(to, |call_id| {
            let fence = RequestFence { connection, sequence: sequence.unwrap_or(call_id), time };
            message(call_id, fence)
        })
    }

    /// Waits for a response until the deadline, or until `is_lost` is true of the cluster view.
    pub(super) async fn await_unless(
        &self,
        call: &mut Call,
        deadline_ms: u64,
        is_lost: &dyn Fn(&ClusterView) -> bool,
    ) -> Option<CallResponse> {
        let mut view_changes = self.view.subscribe();
        let lost =
            async { while !self.view.with(|view| is_lost(view)) && view_changes.changed().await.is_ok() {} };
        tokio::select! {
            biased;
            response = call.response(&*self.runtime, deadline_ms) => response,
            () = lost => None,
        }
    }

    /// Sends the reply to a peer's call, or this node's logical time if the call's fence was stale.
    pub(crate) fn reply(&self, to: NodeId, call_id: u64, requester: &Requester, reply: NodeMessage) {
        let stale = || NodeMessage::StaleFence { call_id, time: self.fences.now() };
        self.rpc.send(to, if requester.was_stale() { stale() } else { reply });
    }

    /// Returns the schedule of a caller that retries until `deadline_ms`.
    pub(crate) fn attempts(&self, backoff_ms: u64, deadline_ms: u64) -> Attempts<'_> {
        let mut view_changes = self.view.subscribe();
        view_changes.mark_changed();
        Attempts { runtime: &*self.runtime, view_changes, backoff_ms, deadline_ms }
    }
}

/// Decides when a request is tried again.
pub(crate) struct Attempts<'a> {
    runtime: &'a dyn Runtime,
    view_changes: watch::Receiver<u64>,
    backoff_ms: u64,
    deadline_ms: u64,
}

impl Attempts<'_> {
    /// Waits until an attempt is due, and returns false at the deadline. The first attempt is due immediately. Another is
    /// due after the backoff, or as soon as a leader or a route has changed since the last one began.
    pub(crate) async fn next(&mut self) -> bool {
        let until_ms = self.deadline_ms.min(self.runtime.now_ms() + self.backoff_ms);
        timeout_at(self.runtime, until_ms, self.view_changes.changed()).await;
        self.runtime.now_ms() < self.deadline_ms
    }
}
