//! The one path by which a shard calls another node. It adds the call's fence (see `state/fences`), renews a stale one,
//! decides when a response is no longer expected, and paces the attempts of the callers that retry.
//!
//! A forwarded request may wait at its receiver for as long as its client allows, so a timeout cannot tell a lost message
//! from a slow response. The caller therefore sends *probes* behind the request. The receiver responds to a probe only if it
//! is not serving the request, and does so behind its own response. A slow link thus ends no call, and a lost message ends
//! its call with the next probe that arrives.

use std::rc::Rc;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};
use tokio::sync::watch;

use crate::limits;
use crate::shard::context::ShardContext;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::cluster::view::ClusterView;
use crate::state::fences::requester::Requester;
use crate::state::fences::{Fences, LateRequest};
use crate::state::internal_rpc::calls::{Call, CallResponse};
use crate::state::internal_rpc::message::{LogicalTime, NodeMessage, RequestFence};
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::runtime::{LocalFuture, Runtime, timeout_at};

/// Builds a message from its call id and its fence. A message that changes no log ignores the fence.
type BuildMessage = dyn Fn(u64, RequestFence) -> NodeMessage;

/// The receiver of a call. It also determines what ends the call before its deadline.
pub(crate) enum Callee {
    /// Any node, for a call that changes no log.
    Node(NodeId),
    /// The same, but the call ends when the node is no longer reachable.
    WhileReachable(NodeId),
    /// A leader, for a request that is sent again whenever the leader finds its fence stale. The call ends when the leader
    /// changes or the route fails. A client's request follows a detour instead, because the next request of its connection
    /// would overtake it there. The copies keep the fence of the original, so the leader admits only one of them.
    Leader(Leader, Requester),
    /// A leader, for a batch. It is sent once, because a copy would lose its position among the other batches.
    LeaderOnce(Leader, Requester),
}

impl Callee {
    pub(super) fn node(&self) -> NodeId {
        match self {
            Callee::Node(node) | Callee::WhileReachable(node) => *node,
            Callee::Leader(leader, _) | Callee::LeaderOnce(leader, _) => leader.node,
        }
    }

    /// Returns the source of the call's fence, if it has one.
    pub(super) fn requester(&self) -> Option<&Requester> {
        match self {
            Callee::Node(_) | Callee::WhileReachable(_) => None,
            Callee::Leader(_, requester) | Callee::LeaderOnce(_, requester) => Some(requester),
        }
    }
}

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
struct Route {
    to: NodeId,
    next_hop: Option<NodeId>,
    /// The incarnation of `to` when the request was sent, if it was known.
    incarnation: Option<u64>,
}

impl Route {
    fn current(view: &ClusterView, to: NodeId) -> Route {
        Route { to, next_hop: view.next_hop(to), incarnation: view.incarnation_of(to) }
    }

    /// Whether the receiver has restarted, or messages no longer take this route, unless that is because the direct link
    /// works again. A quick restart may never show as a dead node, and cluster level 8 has no probes that would detect it.
    fn has_failed(self, view: &ClusterView) -> bool {
        let has_restarted = self.incarnation.is_some() && self.incarnation != view.incarnation_of(self.to);
        has_restarted || ![self.next_hop, Some(self.to)].contains(&view.next_hop(self.to))
    }
}

/// The node to which a message went first, and when.
#[derive(Clone, Copy)]
pub(crate) struct Departure {
    via: NodeId,
    at_ms: u64,
}

/// Makes the calls of one shard.
#[derive(Clone)]
pub(crate) struct PeerCalls {
    view: Arc<SharedView>,
    membership: Arc<NodeMembership>,
    rpc: Arc<NodeRpc>,
    pub(crate) fences: Arc<Fences>,
    runtime: Rc<dyn Runtime>,
}

impl PeerCalls {
    pub(crate) fn new(ShardContext { node, runtime, .. }: &ShardContext) -> PeerCalls {
        PeerCalls {
            view: Arc::clone(&node.view),
            membership: Arc::clone(&node.membership),
            rpc: Arc::clone(&node.rpc),
            fences: Arc::clone(&node.fences),
            runtime: Rc::clone(runtime),
        }
    }

    /// Whether the cluster level has probes and `ForwardedOrder`.
    pub(crate) fn has_ordered_forwarding(&self) -> bool {
        self.membership.active_level() >= Level::V9
    }

    /// Sends a message immediately. The future yields `None` if the result is unknown.
    pub(crate) fn call(
        &self,
        callee: Callee,
        deadline_ms: u64,
        message: impl Fn(u64, RequestFence) -> NodeMessage + 'static,
    ) -> LocalFuture<Option<CallResponse>> {
        self.start(callee, deadline_ms, Box::new(message))
    }

    fn start(
        &self,
        callee: Callee,
        deadline_ms: u64,
        message: Box<BuildMessage>,
    ) -> LocalFuture<Option<CallResponse>> {
        let (this, to) = (self.clone(), callee.node());
        let route = self.view.with(|view| Route::current(view, to));
        let requester = callee.requester().unwrap_or(&Requester::ThisNode);
        let time = self.fences.time_of(to, requester);
        let Some(mut call) = self.send(to, requester, None, time, &message) else {
            return Box::pin(std::future::ready(Some(CallResponse::Unsent)));
        };
        match callee {
            Callee::Node(_) => Box::pin(async move { this.await_response(&mut call, deadline_ms).await }),
            Callee::WhileReachable(_) => Box::pin(async move {
                this.await_unless(&mut call, deadline_ms, &|view| !view.is_reachable(to)).await
            }),
            Callee::Leader(leader, requester) => {
                // The caller may know of a leader that is not announced yet, so only a change of the view counts.
                let was_replaced = self.view.with(|view| leader.is_replaced(view));
                let has_moved = move |view: &ClusterView| !was_replaced && leader.is_replaced(view);
                Box::pin(async move {
                    this.await_with_renewals(
                        (call, route, time),
                        &requester,
                        deadline_ms,
                        &has_moved,
                        &message,
                    )
                    .await
                })
            }
            Callee::LeaderOnce(leader, _) => {
                Box::pin(async move { this.await_once(call, route, &leader, deadline_ms).await })
            }
        }
    }

    /// Awaits a call to a [`Callee::Leader`].
    async fn await_with_renewals(
        &self,
        (mut call, mut route, mut time): (Call, Route, LogicalTime),
        requester: &Requester,
        deadline_ms: u64,
        has_moved: &dyn Fn(&ClusterView) -> bool,
        message: &BuildMessage,
    ) -> Option<CallResponse> {
        // A client's request keeps its position among the requests of its connection.
        let sequence = requester.connection().map(|_| call.id());
        let (node, mut has_copies) = (route.to, false);
        loop {
            let is_lost = |view: &ClusterView| has_moved(view) || route.has_failed(view);
            match self.await_unless(&mut call, deadline_ms, &is_lost).await {
                // The leader may have admitted an earlier copy, and a renewed fence would let the request run again.
                Some(CallResponse::StaleFence) if has_copies => return None,
                Some(CallResponse::StaleFence) if requester.renew_fence().await => {
                    time = self.fences.time_of(node, requester);
                }
                Some(CallResponse::Superseded) => {
                    requester.on_rejected(LateRequest::Superseded);
                    return None;
                }
                Some(CallResponse::Unproven) => {
                    requester.on_rejected(LateRequest::Unproven);
                    return None;
                }
                None if sequence.is_some() && self.runtime.now_ms() < deadline_ms => {
                    has_copies = true;
                    route = self.view.with(|view| {
                        Some(Route::current(view, node))
                            .filter(|route| route.next_hop.is_some() && !has_moved(view))
                    })?;
                }
                response => return response,
            }
            call = self.send(node, requester, sequence, time, message)?;
        }
    }

    /// Awaits a call to a [`Callee::LeaderOnce`]. After its route has failed, it waits for another
    /// [`limits::INTERNAL_CALL_TIMEOUT_MS`], because a link that has become slow looks the same at first.
    async fn await_once(
        &self,
        mut call: Call,
        route: Route,
        leader: &Leader,
        deadline_ms: u64,
    ) -> Option<CallResponse> {
        // A former leader that is alive still reports the result.
        let is_lost = |view: &ClusterView| !view.is_alive(leader.node) && leader.is_replaced(view);
        let is_in_doubt = |view: &ClusterView| route.has_failed(view) || is_lost(view);
        if let Some(response) = self.await_unless(&mut call, deadline_ms, &is_in_doubt).await {
            return Some(response);
        }
        let deadline_ms = deadline_ms.min(self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
        self.await_unless(&mut call, deadline_ms, &is_lost).await
    }

    /// Sends a message whose fence has `time`. Its sequence number is its call id, unless `sequence` is given.
    fn send(
        &self,
        to: NodeId,
        requester: &Requester,
        sequence: Option<u64>,
        time: LogicalTime,
        message: &BuildMessage,
    ) -> Option<Call> {
        let (connection, mut is_forwarded) = (requester.connection(), false);
        let mut call = self.rpc.start_call(to, |call_id| {
            let fence = RequestFence { connection, sequence: sequence.unwrap_or(call_id), time };
            let message = message(call_id, fence);
            is_forwarded = matches!(message, NodeMessage::ForwardRequest { .. });
            message
        })?;
        if is_forwarded && self.has_ordered_forwarding() && !is_injected(Mutant::LostCallUnnoticed) {
            call.sent_ms = self.runtime.now_ms();
            call.probe_ms = call.sent_ms + limits::CALL_PROBE_MS;
        }
        Some(call)
    }

    /// Waits for a response until the deadline, or until a probe shows that a message was lost.
    async fn await_response(&self, call: &mut Call, deadline_ms: u64) -> Option<CallResponse> {
        loop {
            let response = call.response(&*self.runtime, deadline_ms.min(call.probe_ms)).await;
            if call.has_ended() || call.probe_ms >= deadline_ms {
                return response;
            }
            let request = Departure { via: call.via, at_ms: call.sent_ms };
            self.send_behind(Some(request), call.to, NodeMessage::CallProbe { call_id: call.id() });
            call.probe_ms = self.runtime.now_ms() + limits::CALL_PROBE_MS;
        }
    }

    /// Like [`PeerCalls::await_response`], but also gives up when `is_lost` is true of the cluster view.
    async fn await_unless(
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
            response = self.await_response(call, deadline_ms) => response,
            () = lost => None,
        }
    }

    /// Sends the reply to a peer's call, or this node's logical time if the call's fence was too old.
    pub(crate) fn reply(
        &self,
        to: NodeId,
        call_id: u64,
        requester: &Requester,
        reply: NodeMessage,
    ) -> Departure {
        let reply = match requester.rejection() {
            Some(LateRequest::Stale) => NodeMessage::StaleFence { call_id, time: self.fences.now() },
            Some(LateRequest::Superseded) => NodeMessage::Superseded { call_id, time: self.fences.now() },
            Some(LateRequest::Unproven) => NodeMessage::Unproven { call_id, time: self.fences.now() },
            Some(LateRequest::Overtaken) | None => reply,
        };
        Departure { via: self.rpc.send_on_current_route(to, reply), at_ms: self.runtime.now_ms() }
    }

    /// Responds to the probe of a call that is not being served.
    pub(super) fn report_ended(&self, to: NodeId, call_id: u64, reply: Option<Departure>) {
        self.send_behind(reply, to, NodeMessage::CallEnded { call_id });
    }

    /// Sends a message on the route of an earlier one, so that it cannot overtake it. A relay that has lost the earlier
    /// message may lose this one too, and only its own failure is visible here, not that of its other link. It therefore
    /// gets [`limits::INTERNAL_CALL_TIMEOUT_MS`], after which the message takes the current route.
    fn send_behind(&self, earlier: Option<Departure>, to: NodeId, message: NodeMessage) {
        let may_arrive = |Departure { via, at_ms }: &Departure| {
            let is_recent = self.runtime.now_ms() < at_ms + limits::INTERNAL_CALL_TIMEOUT_MS;
            *via == to || (is_recent && self.view.with(|view| view.is_alive(*via)))
        };
        match earlier.filter(may_arrive) {
            Some(earlier) => self.rpc.send_through(earlier.via, to, message),
            None => self.rpc.send(to, message),
        }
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
