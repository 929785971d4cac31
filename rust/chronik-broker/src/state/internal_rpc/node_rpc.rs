//! A node's RPC endpoint, shared by all its shards. It holds the outgoing messages and the pending calls, and
//! allocates command ids.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_metadata::CommandId;
use chronik_replica::ReachedLimits;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::calls::{Call, PendingCalls};
use super::message::{NodeMessage, PeerMessage};
use crate::limits;
use crate::state::config::BrokerConfig;

/// Queues messages for other nodes until the I/O layer takes them, and matches responses to calls.
pub struct NodeRpc {
    node: NodeId,
    incarnation: u64,
    outbox: Mutex<Vec<(NodeId, NodeMessage)>>,
    /// The relay of each peer whose link is cut (see `shard::cluster::detours`).
    detours: Mutex<BTreeMap<NodeId, NodeId>>,
    wake: Arc<dyn Fn() + Send + Sync>,
    pub(crate) calls: Arc<PendingCalls>,
    /// Makes the calls of all shards leave in the order of their ids, which are the sequence numbers of their fences.
    call_order: Mutex<()>,
    next_command: AtomicU64,
    reached_limits: Arc<ReachedLimits>,
}

impl NodeRpc {
    /// Creates the endpoint. `wake` notifies the I/O layer that the outbox is not empty.
    pub(crate) fn new(config: &BrokerConfig, wake: Arc<dyn Fn() + Send + Sync>) -> NodeRpc {
        NodeRpc {
            node: config.node,
            incarnation: config.incarnation,
            outbox: Mutex::default(),
            detours: Mutex::default(),
            wake,
            calls: Arc::new(PendingCalls::new(config.incarnation, Arc::clone(&config.reached_limits))),
            call_order: Mutex::default(),
            reached_limits: Arc::clone(&config.reached_limits),
            next_command: AtomicU64::new(1),
        }
    }

    /// Queues a message for another node.
    ///
    /// The message is dropped if the outbox is full, which is safe because every sender retries or recovers.
    pub(crate) fn send(&self, to: NodeId, message: NodeMessage) {
        self.send_on_current_route(to, message);
    }

    /// Like [`NodeRpc::send`], but returns the node to which the message goes first.
    pub(crate) fn send_on_current_route(&self, to: NodeId, message: NodeMessage) -> NodeId {
        let via = self.detours.lock().get(&to).copied().filter(|_| message.may_be_relayed()).unwrap_or(to);
        self.send_through(via, to, message);
        via
    }

    /// Sends the message that `message` builds from a new call id. Returns `None` if too many calls are in flight.
    pub(crate) fn start_call(&self, node: NodeId, message: impl FnOnce(u64) -> NodeMessage) -> Option<Call> {
        let _in_order = self.call_order.lock();
        let mut call = self.calls.register(node)?;
        call.via = self.send_on_current_route(node, message(call.id()));
        Some(call)
    }

    /// Queues a message that node `via` passes on to node `to`, unless they are the same node.
    pub(crate) fn send_through(&self, via: NodeId, to: NodeId, message: NodeMessage) {
        if via == to {
            return self.enqueue(to, message);
        }
        // The chunks carry the memory charge of a forwarded response.
        let chunks = PeerMessage::Node(message).encode();
        let message = chronik_replica::guarded_bytes(chunks.concat().into(), chunks);
        self.enqueue(via, NodeMessage::Relayed { from: self.node, to, message });
    }

    pub(crate) fn set_detours(&self, detours: BTreeMap<NodeId, NodeId>) {
        *self.detours.lock() = detours;
    }

    fn enqueue(&self, to: NodeId, message: NodeMessage) {
        let mut outbox = self.outbox.lock();
        if outbox.len() < limits::NODE_OUTBOX_MAX {
            outbox.push((to, message));
        } else {
            self.reached_limits.record(
                "peer_calls",
                format_args!("dropping a message to node {to}: {} are queued", outbox.len()),
            );
        }
        drop(outbox);
        (self.wake)();
    }

    /// Removes and returns all messages that are queued for other nodes.
    pub fn take_outgoing_messages(&self) -> Vec<(NodeId, NodeMessage)> {
        std::mem::take(&mut self.outbox.lock())
    }

    /// Returns a new command id that is unique across nodes and restarts.
    pub(crate) fn next_command_id(&self) -> CommandId {
        CommandId {
            node: self.node,
            incarnation: self.incarnation,
            sequence: self.next_command.fetch_add(1, Ordering::Relaxed),
        }
    }
}
