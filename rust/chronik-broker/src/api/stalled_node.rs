//! Forwards the requests with which clients discover the cluster from a node with a stalled disk to the controller.
//!
//! Such a node cannot apply new metadata. An error would not help its clients: librdkafka repeats FindCoordinator on
//! the same connection, and its new consumers do not recover from a Metadata response without partitions.

use chronik_metadata::Endpoint;
use chronik_wire::api::Request;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::api::request::Context;
use crate::limits;
use crate::shard::internal_rpc::peer_calls::Callee;

impl Context {
    /// Returns the controller's response if this node's disk has stalled. Returns `None` if this node must respond
    /// itself. The caller must pass each address in the response to [`Context::use_client_listener`].
    pub(crate) async fn forward_if_stalled<Q: Request>(&self, request: &Q) -> Option<Q::Response> {
        let (node, peers) = (&self.broker.node, &self.broker.peers);
        if !self.can_move() || node.disk.disabling_stall().is_none() {
            return None;
        }
        let (controller, _) = node.view.with(|view| view.live_leader(PartitionKey::META))?;
        if controller == node.config.node {
            return None;
        }
        let deadline_ms = self.arrived_ms + limits::INTERNAL_CALL_TIMEOUT_MS;
        peers
            .call(Callee::Node(controller), self.forwarding_origin(), (self.version, request), deadline_ms)
            .await
    }

    /// Replaces a node's default address with that on the listener which this client uses.
    pub(crate) fn use_client_listener(&self, node: i32, host: &mut String, port: &mut i32) {
        if let Some(Endpoint { host: own_host, port: own_port }) = self.advertised_endpoint(NodeId(node)) {
            (*host, *port) = (own_host, own_port.into());
        }
    }
}
