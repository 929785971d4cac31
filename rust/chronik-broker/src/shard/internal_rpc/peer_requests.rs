//! Forwards Kafka requests to other nodes, and serves the requests that other nodes forward to this one.
//!
//! The Kafka request frame itself is sent, so the receiver handles it like a client's request. The receiver
//! never forwards it again, because two nodes that each consider the other the leader would otherwise forward
//! it endlessly.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use chronik_replica::MemoryUse;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::codec::Writer;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{RequestHeader, decode_response};
use chronik_wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use chronik_wire::types::{NodeId, PartitionKey};
use tokio::sync::Mutex;

use super::peer_calls::{Callee, PeerCalls};
use super::served_calls::ServedCalls;
use crate::shard::context::ShardContext;
use crate::state::config::BrokerConfig;
use crate::state::connection::Connection;
use crate::state::fences::requester::Requester;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::{
    ForwardedClient, ForwardedOrder, NodeMessage, PeerMessage, RequestFence,
};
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
}

/// Sends Kafka requests to other nodes, and serves those received from them.
pub(crate) struct PeerRequests {
    config: Arc<BrokerConfig>,
    pub(crate) calls: PeerCalls,
    runtime: Rc<dyn Runtime>,
    local_handler: LocalRequestHandler,
    served: RefCell<ServedCalls>,
    /// The size of the forwarded Produce requests that are being served.
    produce_bytes: Cell<usize>,
    /// The write order of each connection of another node that has a request in progress here.
    write_orders: RefCell<BTreeMap<RemoteConnection, Weak<Mutex<()>>>>,
}

impl PeerRequests {
    pub(crate) fn new(context: &ShardContext, local_handler: LocalRequestHandler) -> PeerRequests {
        PeerRequests {
            config: Arc::clone(&context.node.config),
            calls: PeerCalls::new(context),
            runtime: Rc::clone(&context.runtime),
            local_handler,
            served: RefCell::default(),
            produce_bytes: Cell::new(0),
            write_orders: RefCell::default(),
        }
    }

    /// Sends a request immediately, to another node or to this one. The future yields `None` if the node rejects the
    /// request, or has not responded [`GRACE_MS`] after `deadline_ms`.
    pub(crate) fn call<Q: Request>(
        &self,
        callee: Callee,
        origin: RequestOrigin,
        (version, request): (i16, &Q),
        deadline_ms: u64,
    ) -> impl Future<Output = Option<Q::Response>> + use<Q> {
        let requester = callee.requester().filter(|_| self.calls.has_ordered_forwarding());
        let order = requester.and_then(|requester| requester.forwarded_order(callee.node()));
        let response = encode_request_frame(version, origin.client_id, request)
            .map(|frame| self.call_with_frame(callee, origin.client, order, frame, deadline_ms));
        async move { decode_call_response::<Q>(response?.await?, version) }
    }

    /// Like [`PeerRequests::call`], for a request of this node that changes no log.
    pub(crate) fn call_node<Q: Request>(
        &self,
        node: NodeId,
        version: i16,
        request: &Q,
        deadline_ms: u64,
    ) -> impl Future<Output = Option<Q::Response>> + use<Q> {
        self.call(Callee::Node(node), RequestOrigin::default(), (version, request), deadline_ms)
    }

    /// Like [`PeerRequests::call`], without the encoding and decoding.
    pub(crate) fn call_with_frame(
        &self,
        callee: Callee,
        client: Option<ForwardedClient>,
        order: Option<ForwardedOrder>,
        frame: Bytes,
        deadline_ms: u64,
    ) -> LocalFuture<Option<CallResponse>> {
        if callee.node() == self.config.node {
            let served = (self.local_handler)(Connection::for_forwarded_request(client), frame);
            let runtime = Rc::clone(&self.runtime);
            return Box::pin(async move {
                timeout_at(&*runtime, deadline_ms, served).await?.map(CallResponse::Bytes)
            });
        }
        let is_fenced = callee.requester().is_some();
        self.calls.call(callee, deadline_ms + GRACE_MS, move |call_id, fence| NodeMessage::ForwardRequest {
            call_id,
            fence: is_fenced.then_some(fence),
            order,
            client: client.clone(),
            frame: frame.clone(),
        })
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

    /// Records the arrival of a call from another node. Returns false for a duplicate, which must get no reply: its fence
    /// would reject it, and the sender could take that for the result of the original.
    pub(crate) fn is_first_delivery(&self, from: NodeId, call_id: u64) -> bool {
        self.served.borrow_mut().insert(from, call_id)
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

    pub(crate) fn on_probe(&self, from: NodeId, call_id: u64) {
        let served = self.served.borrow();
        if !served.is_running((from, call_id)) {
            self.calls.report_ended(from, call_id, served.reply_to((from, call_id)));
        }
    }

    /// Other nodes cannot be made to wait, so their batches fail beyond the share of memory for requests. That is twice what
    /// one node holds for the complete requests of its own clients.
    fn admit_produce_bytes(&self, bytes: usize) -> bool {
        let fits = bytes == 0 || self.produce_bytes.get() < self.config.memory.share(MemoryUse::Requests);
        if fits {
            self.produce_bytes.update(|held| held + bytes);
        } else {
            let message = "rejecting a forwarded batch for lack of memory; write to the leaders, or \
                           raise --memory-limit";
            self.config.reached_limits.record("request_memory", message);
        }
        fits
    }

    /// Serves a request that another node has forwarded. The writes of one client connection keep their order.
    pub(crate) fn on_forwarded_request(
        self: &Rc<Self>,
        from: NodeId,
        call_id: u64,
        fence: Option<RequestFence>,
        order: Option<ForwardedOrder>,
        client: Option<ForwardedClient>,
        frame: Bytes,
    ) {
        if !self.is_first_delivery(from, call_id) {
            return;
        }
        let produce_bytes =
            if frame.starts_with(&(ApiKey::Produce as i16).to_be_bytes()) { frame.len() } else { 0 };
        if !self.admit_produce_bytes(produce_bytes) {
            let reply = NodeMessage::ForwardReply { call_id, frame: None };
            self.calls.reply(from, call_id, &Requester::ThisNode, reply);
            return;
        }
        self.served.borrow_mut().on_started((from, call_id));
        let mut connection = Connection::for_forwarded_request(client);
        if let Some(ForwardedOrder::Batch { id, previous }) = order {
            connection.forwarded_order = Some(self.served.borrow_mut().link_batch(id, previous));
        }
        let requester = self.calls.fences.on_call(from, call_id, fence, order);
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
            this.produce_bytes.update(|bytes| bytes - produce_bytes);
            let reply =
                this.calls.reply(from, call_id, &requester, NodeMessage::ForwardReply { call_id, frame });
            this.served.borrow_mut().on_replied((from, call_id), reply);
            let mut orders = this.write_orders.borrow_mut();
            if let Some(remote) = remote
                && orders.get(&remote).is_some_and(|order| order.strong_count() == 0)
            {
                orders.remove(&remote);
            }
        }));
    }
}

/// Encodes a request with its header, without a length prefix.
pub(crate) fn encode_request_frame<Q: Request>(
    version: i16,
    client_id: Option<String>,
    request: &Q,
) -> Option<Bytes> {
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
