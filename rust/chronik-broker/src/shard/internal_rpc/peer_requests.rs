//! Forwards Kafka requests to other nodes, and serves the requests that other nodes forward to this one.
//!
//! The Kafka request frame itself is sent, so the receiver handles it like a client's request. The receiver
//! never forwards it again, because two nodes that each consider the other the leader would otherwise forward
//! it endlessly.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use chronik_sorted::{SortedMap, SortedSet};
use chronik_wire::api::Request;
use chronik_wire::codec::Writer;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{RequestHeader, decode_response};
use chronik_wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use chronik_wire::types::{NodeId, PartitionKey};
use tokio::sync::Mutex;

use super::leader_calls::{BuildMessage, Leader, LeaderCalls, Route};
use crate::limits;
use crate::shard::context::ShardContext;
use crate::state::cluster::view::ClusterView;
use crate::state::connection::Connection;
use crate::state::fences::requester::Requester;
use crate::state::internal_rpc::calls::{Call, CallResponse};
use crate::state::internal_rpc::message::{ForwardedClient, NodeMessage, PeerMessage, RequestFence};
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::runtime::{LocalFuture, Runtime, timeout_at};

/// How long to wait for a response after the request's own deadline has passed.
const GRACE_MS: u64 = 500;

/// Serves a request frame with this node's own handlers. The future yields `None` if there is no response.
pub(crate) type LocalRequestHandler = Box<dyn Fn(Connection, Bytes) -> LocalFuture<Option<Bytes>>>;

/// A node, and the id of one of its client connections.
type RemoteConnection = (NodeId, u64);

/// The client on whose behalf a request is sent. The default value stands for this node itself.
#[derive(Default)]
pub(crate) struct RequestOrigin {
    /// The `client.id` to put in the request header.
    pub(crate) client_id: Option<String>,
    /// The client whose ACLs apply, or `None` if it has all permissions.
    pub(crate) client: Option<ForwardedClient>,
    /// The source of the fence, if the request gets one.
    pub(crate) requester: Requester,
}

/// A request in flight to another node.
pub(crate) struct PeerRequest<Q> {
    call: Call,
    version: i16,
    request: PhantomData<Q>,
}

/// Sends Kafka requests to other nodes, and serves those received from them.
pub(crate) struct PeerRequests {
    node_id: NodeId,
    pub(crate) leaders: LeaderCalls,
    rpc: Arc<NodeRpc>,
    runtime: Rc<dyn Runtime>,
    local_handler: LocalRequestHandler,
    seen: RefCell<SeenRequests>,
    /// The write order of each connection of another node that has a request in progress here.
    write_orders: RefCell<SortedMap<RemoteConnection, Weak<Mutex<()>>>>,
}

impl PeerRequests {
    pub(crate) fn new(context: &ShardContext, local_handler: LocalRequestHandler) -> PeerRequests {
        PeerRequests {
            node_id: context.node.config.node,
            leaders: LeaderCalls::new(context),
            rpc: Arc::clone(&context.node.rpc),
            runtime: Rc::clone(&context.runtime),
            local_handler,
            seen: RefCell::default(),
            write_orders: RefCell::default(),
        }
    }

    /// Sends a request that changes no log, on behalf of this node. Returns `None` if the request cannot be encoded or
    /// too many calls are in flight.
    pub(crate) fn send<Q: Request>(&self, to: NodeId, version: i16, request: &Q) -> Option<PeerRequest<Q>> {
        self.send_on_behalf_of(RequestOrigin::default(), to, version, request)
    }

    /// Sends a request like [`PeerRequests::send`], but on behalf of a client.
    pub(crate) fn send_on_behalf_of<Q: Request>(
        &self,
        RequestOrigin { client_id, client, .. }: RequestOrigin,
        to: NodeId,
        version: i16,
        request: &Q,
    ) -> Option<PeerRequest<Q>> {
        let frame = encode_request_frame(version, client_id, request)?;
        let message = |call_id| NodeMessage::ForwardRequest { call_id, fence: None, client, frame };
        Some(PeerRequest { call: self.rpc.start_call(to, message).ok()?, version, request: PhantomData })
    }

    /// Sends a request with a fence that is not renewed, because a repeated request would lose its position.
    pub(crate) fn send_in_order<Q: Request>(
        &self,
        requester: &Requester,
        to: NodeId,
        version: i16,
        request: &Q,
    ) -> Option<PeerRequest<Q>> {
        let message = forward_request(None, encode_request_frame(version, None, request)?);
        let call = self.leaders.send(to, requester, &message).ok()?;
        Some(PeerRequest { call, version, request: PhantomData })
    }

    /// Sends a request with a fence to a leader, which may be this node; see [`LeaderCalls::call`]. The future yields
    /// `None` if there is no response.
    pub(crate) fn call_leader<Q: Request>(
        &self,
        leader: Leader,
        mut origin: RequestOrigin,
        (version, request): (i16, &Q),
        deadline_ms: u64,
    ) -> impl Future<Output = Option<Q::Response>> + use<Q> {
        let response = encode_request_frame(version, origin.client_id.take(), request)
            .and_then(|frame| self.call_leader_with_frame(leader, origin, frame, deadline_ms));
        async move { decode_call_response::<Q>(response?.await?, version) }
    }

    fn call_leader_with_frame(
        &self,
        leader: Leader,
        RequestOrigin { client, requester, .. }: RequestOrigin,
        frame: Bytes,
        deadline_ms: u64,
    ) -> Option<LocalFuture<Option<CallResponse>>> {
        if leader.node != self.node_id {
            return self
                .leaders
                .call(leader, &requester, deadline_ms + GRACE_MS, forward_request(client, frame))
                .ok();
        }
        let served = (self.local_handler)(Connection::for_forwarded_request(client), frame);
        let runtime = Rc::clone(&self.runtime);
        Some(Box::pin(
            async move { timeout_at(&*runtime, deadline_ms, served).await?.map(CallResponse::Bytes) },
        ))
    }

    /// Waits for the response and decodes it. Returns `None` if the other node rejected the request, or has
    /// not responded `GRACE_MS` after `deadline_ms`.
    pub(crate) async fn await_response<Q: Request>(
        &self,
        mut sent: PeerRequest<Q>,
        deadline_ms: u64,
    ) -> Option<Q::Response> {
        decode_call_response::<Q>(
            sent.call.response(&*self.runtime, deadline_ms + GRACE_MS).await?,
            sent.version,
        )
    }

    /// Like [`PeerRequests::await_response_unless`], but waits only for [`limits::INTERNAL_CALL_TIMEOUT_MS`] after the
    /// request's route has failed. A link that has become slow looks the same at first, and still delivers the response.
    pub(crate) async fn await_response_on<Q>(
        &self,
        route: Route,
        mut sent: PeerRequest<Q>,
        deadline_ms: u64,
        is_lost: &dyn Fn(&ClusterView) -> bool,
    ) -> Option<CallResponse> {
        let is_in_doubt = |view: &ClusterView| route.has_failed(view) || is_lost(view);
        if let Some(response) = self.await_response_unless(&mut sent, deadline_ms, &is_in_doubt).await {
            return Some(response);
        }
        let deadline_ms = deadline_ms.min(self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS);
        self.await_response_unless(&mut sent, deadline_ms, is_lost).await
    }

    /// Like [`PeerRequests::await_response`], but does not decode the response, and also gives up as soon as `is_lost` is
    /// true of the cluster view.
    pub(crate) async fn await_response_unless<Q>(
        &self,
        sent: &mut PeerRequest<Q>,
        deadline_ms: u64,
        is_lost: &dyn Fn(&ClusterView) -> bool,
    ) -> Option<CallResponse> {
        self.leaders.await_unless(&mut sent.call, deadline_ms + GRACE_MS, is_lost).await
    }

    /// Sends a request that changes no log to `node`, which may be this node, and returns the response. Returns `None` if
    /// the node rejected the request or did not respond in time.
    pub(crate) async fn call_node<Q: Request>(
        &self,
        node: NodeId,
        version: i16,
        request: &Q,
        deadline_ms: u64,
    ) -> Option<Q::Response> {
        let response = self
            .call_node_with_frame(node, None, encode_request_frame(version, None, request)?, deadline_ms)
            .await?;
        decode_call_response::<Q>(CallResponse::Bytes(response), version)
    }

    /// Whether the replica on `node` is running and up to date, and its leader has a majority. The ISR does not show
    /// that, because a stopped replica stays in it for `replica.lag.time.max.ms`. DescribeProducers passes the read
    /// gate of any replica.
    pub(crate) async fn passes_read_gate(
        &self,
        node: NodeId,
        topic: &str,
        key: PartitionKey,
        timeout_ms: u64,
    ) -> bool {
        let topics = vec![TopicRequest { name: topic.to_owned(), partition_indexes: vec![key.partition.0] }];
        let deadline_ms = self.runtime.now_ms() + timeout_ms;
        let response = self.call_node(node, 0, &DescribeProducersRequest { topics }, deadline_ms).await;
        response.and_then(|response| Some(response.topics.first()?.partitions.first()?.error_code))
            == Some(ErrorCode::NONE)
    }

    /// Works like [`PeerRequests::call_node`] for a request that is already encoded. The ACLs of `client`
    /// apply if it is given.
    pub(crate) async fn call_node_with_frame(
        &self,
        node: NodeId,
        client: Option<ForwardedClient>,
        frame: Bytes,
        deadline_ms: u64,
    ) -> Option<Bytes> {
        if node == self.node_id {
            let connection = Connection::for_forwarded_request(client);
            return timeout_at(&*self.runtime, deadline_ms, (self.local_handler)(connection, frame)).await?;
        }
        let message = |call_id| NodeMessage::ForwardRequest { call_id, fence: None, client, frame };
        match self.rpc.call(&*self.runtime, node, deadline_ms + GRACE_MS, message).await {
            Ok(Some(CallResponse::Bytes(frame))) => Some(frame),
            _ => None,
        }
    }

    /// Records the arrival of a call from another node. Returns false for a duplicate, which must get no reply: its fence
    /// would reject it, and the sender could take that for the result of the original.
    pub(crate) fn is_first_delivery(&self, from: NodeId, call_id: u64) -> bool {
        self.seen.borrow_mut().insert(from, call_id)
    }

    /// Records a message that this node is to relay. Returns true for a duplicate of a call, which must be dropped here. The
    /// receiver may have restarted since the original, and would then reject the duplicate as if nothing had been stored.
    pub(crate) fn is_repeated_call(&self, from: NodeId, relayed: &Bytes) -> bool {
        use NodeMessage::{ForwardRequest, RegistryWrite};
        match PeerMessage::decode(relayed.clone()) {
            Ok(PeerMessage::Node(ForwardRequest { call_id, .. } | RegistryWrite { call_id, .. })) => {
                !self.is_first_delivery(from, call_id)
            }
            _ => false,
        }
    }

    /// Serves a request that another node has forwarded. The writes of one client connection keep their order.
    pub(crate) fn on_forwarded_request(
        self: &Rc<Self>,
        from: NodeId,
        call_id: u64,
        fence: Option<RequestFence>,
        client: Option<ForwardedClient>,
        frame: Bytes,
    ) {
        if !self.is_first_delivery(from, call_id) {
            return;
        }
        let requester = self.leaders.fences.on_call(from, call_id, fence);
        let mut connection = Connection::for_forwarded_request(client);
        connection.requester = requester.clone();
        let remote = fence.and_then(|fence| Some((from, fence.connection?)));
        if let Some(remote) = remote {
            let mut orders = self.write_orders.borrow_mut();
            connection.write_order = orders.get(&remote).and_then(Weak::upgrade).unwrap_or_default();
            orders.insert(remote, Arc::downgrade(&connection.write_order));
        }
        let (this, served) = (Rc::clone(self), (self.local_handler)(connection, frame));
        self.runtime.spawn(Box::pin(async move {
            let frame = served.await;
            this.leaders.reply(from, call_id, &requester, NodeMessage::ForwardReply { call_id, frame });
            let mut orders = this.write_orders.borrow_mut();
            if let Some(remote) = remote
                && orders.get(&remote).is_some_and(|order| order.strong_count() == 0)
            {
                orders.remove(&remote);
            }
        }));
    }
}

fn forward_request(client: Option<ForwardedClient>, frame: Bytes) -> Box<BuildMessage> {
    Box::new(move |call_id, fence| NodeMessage::ForwardRequest {
        call_id,
        fence: Some(fence),
        client: client.clone(),
        frame: frame.clone(),
    })
}

/// The most recent forwarded requests, identified by sender and call id.
#[derive(Default)]
struct SeenRequests {
    known: SortedSet<(NodeId, u64)>,
    order: VecDeque<(NodeId, u64)>,
}

impl SeenRequests {
    /// Records a request. Returns false if it is a duplicate.
    fn insert(&mut self, from: NodeId, call_id: u64) -> bool {
        if !self.known.insert((from, call_id)) {
            return false;
        }
        self.order.push_back((from, call_id));
        if self.order.len() > limits::FORWARDS_REMEMBERED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        true
    }
}

/// Encodes a request with its header, without a length prefix.
fn encode_request_frame<Q: Request>(version: i16, client_id: Option<String>, request: &Q) -> Option<Bytes> {
    let header = RequestHeader { api: Q::KEY, version, correlation_id: 0, client_id };
    let mut writer = Writer::new();
    header.write(&mut writer).ok()?;
    request.encode(&mut writer, version).ok()?;
    Some(Bytes::from(writer.finish().concat()))
}

/// Decodes the Kafka response in `response`. Returns `None` for a rejection or a malformed frame.
pub(crate) fn decode_call_response<Q: Request>(response: CallResponse, version: i16) -> Option<Q::Response> {
    let CallResponse::Bytes(frame) = response else { return None };
    decode_response::<Q>(frame, version).ok().map(|(_, response)| response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seen_requests_detect_duplicates_in_bounded_memory() {
        let mut seen = SeenRequests::default();
        assert!(seen.insert(NodeId(1), 7) && seen.insert(NodeId(2), 7));
        assert!(!seen.insert(NodeId(1), 7), "the same call id from the same node is a duplicate");
        for call_id in 0..2 * limits::FORWARDS_REMEMBERED_MAX as u64 {
            seen.insert(NodeId(3), call_id);
        }
        assert_eq!(seen.known.len(), limits::FORWARDS_REMEMBERED_MAX);
    }
}
