//! Requests that another node is to serve, and those that other nodes have this one serve.
//!
//! What travels is the Kafka request itself, so the node asked treats it like a client's; only that it never passes it
//! on once more, since two nodes that take each other for the leader would do so for ever.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::api::Request;
use chronik_wire::codec::Writer;
use chronik_wire::header::{RequestHeader, decode_response};
use chronik_wire::types::NodeId;
use tokio::sync::oneshot;

use super::node_rpc::NodeRpc;
use crate::cluster::shared_view::SharedView;
use crate::internal_rpc::calls::CallResponse;
use crate::internal_rpc::message::{ForwardedClient, NodeMessage};
use crate::limits;
use crate::runtime::{LocalFuture, Runtime, timeout_at};

/// How much longer than the request's own time-out its answer is waited for.
const GRACE_MS: u64 = 500;

/// Has this node's own handlers serve a request frame; `None` where there is no answer.
pub(crate) type LocalRequestHandler =
    Box<dyn Fn(Option<ForwardedClient>, Bytes) -> LocalFuture<Option<Bytes>>>;

/// For whom a request is sent; by default for this node itself.
#[derive(Default)]
pub(crate) struct RequestOrigin {
    /// The client's name for itself.
    pub(crate) client_id: Option<String>,
    /// The client, if it may not do everything.
    pub(crate) client: Option<ForwardedClient>,
}

/// A request under way to another node.
pub(crate) struct PeerRequest<Q> {
    call_id: u64,
    version: i16,
    response: oneshot::Receiver<CallResponse>,
    request: PhantomData<Q>,
}

/// The way of whole requests between nodes.
pub(crate) struct PeerRequests {
    node_id: NodeId,
    view: Arc<SharedView>,
    rpc: Arc<NodeRpc>,
    runtime: Rc<dyn Runtime>,
    local_handler: LocalRequestHandler,
    seen: RefCell<SeenRequests>,
}

impl PeerRequests {
    pub(crate) fn new(
        node_id: NodeId,
        view: Arc<SharedView>,
        rpc: Arc<NodeRpc>,
        runtime: Rc<dyn Runtime>,
        local_handler: LocalRequestHandler,
    ) -> PeerRequests {
        PeerRequests { node_id, view, rpc, runtime, local_handler, seen: RefCell::default() }
    }

    /// Sends a request to another node, in order with those sent before. `None` when nothing was sent.
    pub(crate) fn send<Q: Request>(&self, to: NodeId, version: i16, request: &Q) -> Option<PeerRequest<Q>> {
        self.send_on_behalf_of(RequestOrigin::default(), to, version, request)
    }

    /// The same for a client.
    pub(crate) fn send_on_behalf_of<Q: Request>(
        &self,
        RequestOrigin { client_id, client }: RequestOrigin,
        to: NodeId,
        version: i16,
        request: &Q,
    ) -> Option<PeerRequest<Q>> {
        let frame = encode_request_frame(version, client_id, request)?;
        let (call_id, response) = self.rpc.calls.register()?;
        self.rpc.send(to, NodeMessage::ForwardRequest { call_id, client, frame });
        Some(PeerRequest { call_id, version, response, request: PhantomData })
    }

    /// The response of the other node. `None` when it refused or did not answer soon after `deadline_ms`.
    pub(crate) async fn await_response<Q: Request>(
        &self,
        sent: PeerRequest<Q>,
        deadline_ms: u64,
    ) -> Option<Q::Response> {
        let version = sent.version;
        decode_call_response::<Q>(self.await_call_response(sent, deadline_ms).await?, version)
    }

    /// What came of a request, be it a response or a refusal. `None` if there was nothing soon after `deadline_ms`.
    pub(crate) async fn await_call_response<Q>(
        &self,
        sent: PeerRequest<Q>,
        deadline_ms: u64,
    ) -> Option<CallResponse> {
        self.await_call(sent.call_id, sent.response, deadline_ms).await
    }

    /// Apart from the type of the request, so that there is one copy.
    async fn await_call(
        &self,
        call_id: u64,
        response: oneshot::Receiver<CallResponse>,
        deadline_ms: u64,
    ) -> Option<CallResponse> {
        let response = timeout_at(&*self.runtime, deadline_ms + GRACE_MS, response).await;
        self.rpc.calls.remove(call_id);
        response?.ok()
    }

    /// The response of a node that is waited for as long as the cluster's view says that it is the one to ask.
    pub(crate) async fn await_response_while<Q: Request>(
        &self,
        sent: PeerRequest<Q>,
        is_still_target: impl Fn() -> bool,
    ) -> Option<Q::Response> {
        let version = sent.version;
        let mut view_changes = self.view.subscribe();
        let mut response = sent.response;
        let response = loop {
            view_changes.borrow_and_update();
            if !is_still_target() {
                break None;
            }
            tokio::select! {
                biased;
                response = &mut response => break response.ok(),
                _ = view_changes.changed() => {}
            }
        };
        self.rpc.calls.remove(sent.call_id);
        decode_call_response::<Q>(response?, version)
    }

    /// Has a node, which may be this one, serve a request. `None` when it refused or did not answer in time.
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

    /// The same for a request that is encoded already, and for a client if it may not do everything.
    pub(crate) async fn call_node_with_frame(
        &self,
        node: NodeId,
        client: Option<ForwardedClient>,
        frame: Bytes,
        deadline_ms: u64,
    ) -> Option<Bytes> {
        if node == self.node_id {
            return timeout_at(&*self.runtime, deadline_ms, (self.local_handler)(client, frame)).await?;
        }
        let (call_id, response) = self.rpc.calls.register()?;
        self.rpc.send(node, NodeMessage::ForwardRequest { call_id, client, frame });
        let CallResponse::Bytes(frame) = self.await_call(call_id, response, deadline_ms).await? else {
            return None;
        };
        Some(frame)
    }

    /// Serves a request that another node has sent, for itself or for one of its clients. One that comes twice is
    /// served once: the batch in it may carry no sequence number that would show that it is known.
    pub(crate) fn on_request(
        &self,
        from: NodeId,
        call_id: u64,
        client: Option<ForwardedClient>,
        frame: Bytes,
    ) {
        if !self.seen.borrow_mut().insert(from, call_id) {
            return;
        }
        let (rpc, served) = (Arc::clone(&self.rpc), (self.local_handler)(client, frame));
        self.runtime.spawn(Box::pin(async move {
            let frame = served.await;
            rpc.send(from, NodeMessage::ForwardReply { call_id, frame });
        }));
    }
}

/// The newest requests of other nodes, by sender and call.
#[derive(Default)]
struct SeenRequests {
    known: BTreeSet<(NodeId, u64)>,
    order: VecDeque<(NodeId, u64)>,
}

impl SeenRequests {
    /// True the first time.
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

/// The frame in which a request travels between nodes.
fn encode_request_frame<Q: Request>(version: i16, client_id: Option<String>, request: &Q) -> Option<Bytes> {
    let header = RequestHeader { api: Q::KEY, version, correlation_id: 0, client_id };
    let mut writer = Writer::new();
    header.write(&mut writer).ok()?;
    request.encode(&mut writer, version).ok()?;
    Some(Bytes::from(writer.finish().concat()))
}

/// The response in an answer, if it is one.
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
