//! A shard is one thread with its own async runtime. It runs the partitions assigned to it, for every node in
//! the process.
//!
//! The shard owns its part of each node and routes the messages between nodes. Its event loop (`turn.rs`)
//! drives the nodes, and other threads communicate with it through its [`ShardPort`].

mod backlog;
mod broker_runtime;
mod delayed;
mod disk_thread;
mod fair_yield;
mod heap;
pub(crate) mod hosted;
pub(crate) mod links;
mod log_thread;
pub(crate) mod peer_routes;
pub(crate) mod port;
pub(crate) mod shutdown;
pub(crate) mod sync_delay;
mod sync_pool;
pub(crate) mod task_scope;
mod thread;
mod turn;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_broker::Profile;
use chronik_broker::{Hosts, PeerMessage};
use chronik_transport::peers::SendMode;
use chronik_wire::types::NodeId;
use tokio::sync::oneshot;

use self::hosted::HostedNode;
use self::port::{Event, Port};
pub(crate) use self::thread::ShardThread;
use crate::shard::delayed::{DelayQueue, DelayedMessage};
use crate::shard::links::{LinkDecision, Links};
use crate::shard::peer_routes::LaneOutcome;
use crate::system::clock::Clock;

pub(crate) type ShardPort = Port<Shard>;
pub(crate) type ShardEvent = Event<Shard>;

/// How messages travel between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerTransport {
    /// All nodes run in this process, and messages go directly into the receiver's queues.
    InProcess,
    /// Messages are sent over the node's TCP peer connections.
    Tcp,
}

/// The startup configuration that all shards of a process share.
#[derive(Clone)]
pub(crate) struct ShardConfig {
    pub(crate) clock: Clock,
    /// The Raft and heartbeat timers.
    pub(crate) profile: Profile,
    pub(crate) transport: PeerTransport,
    /// The seed for injected message loss.
    pub(crate) seed: u64,
    /// The ports of all shards of the process, by index.
    pub(crate) ports: Arc<[Arc<ShardPort>]>,
}

/// A pending call of [`Shard::wait_for`], whose condition is checked after every turn.
struct Waiter {
    is_satisfied: Box<dyn Fn(&Shard) -> bool>,
    done: oneshot::Sender<()>,
}

/// The state of one shard. Only the shard's own thread accesses it.
pub(crate) struct Shard {
    index: usize,
    config: ShardConfig,
    port: Arc<ShardPort>,
    hosted_nodes: RefCell<Vec<Rc<HostedNode>>>,
    links: RefCell<Links>,
    delayed: RefCell<DelayQueue>,
    waiters: RefCell<Vec<Waiter>>,
    next_connection_shard: Cell<usize>,
    /// The index of the node that runs first in the next turn.
    next_node: Cell<usize>,
}

impl Shard {
    fn new(index: usize, config: ShardConfig) -> Rc<Shard> {
        let links = Links::new(config.seed.wrapping_add(index as u64));
        Rc::new(Shard {
            index,
            port: Arc::clone(&config.ports[index]),
            config,
            hosted_nodes: RefCell::new(Vec::new()),
            links: RefCell::new(links),
            delayed: RefCell::new(DelayQueue::default()),
            waiters: RefCell::new(Vec::new()),
            next_connection_shard: Cell::new(0),
            next_node: Cell::new(0),
        })
    }

    pub(crate) fn index(&self) -> usize {
        self.index
    }

    /// Returns the port through which other threads reach this shard.
    pub(crate) fn port(&self) -> &Arc<ShardPort> {
        &self.port
    }

    /// Returns the port of the shard with this index, which wraps around.
    pub(crate) fn port_of_shard(&self, index: usize) -> &Arc<ShardPort> {
        &self.config.ports[index % self.config.ports.len()]
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.config.clock
    }

    /// Returns the link faults that apply to messages sent from this shard.
    pub(crate) fn links(&self) -> &RefCell<Links> {
        &self.links
    }

    /// Changes the link faults. A message in flight then takes at most the new delay of its link.
    pub(crate) fn update_links(&self, update: impl FnOnce(&mut Links)) {
        let (mut links, now_ms) = (self.links.borrow_mut(), self.config.clock.now_ms());
        update(&mut links);
        self.delayed.borrow_mut().limit_arrivals(|from, to| now_ms.saturating_add(links.delay_ms(from, to)));
    }

    /// Returns the given node if it is running on this shard.
    pub(crate) fn hosted_node(&self, node: NodeId) -> Option<Rc<HostedNode>> {
        self.hosted_nodes.borrow().iter().find(|hosted| hosted.node == node).cloned()
    }

    /// Returns all nodes running on this shard, sorted by ID.
    pub(crate) fn hosted_nodes(&self) -> Vec<Rc<HostedNode>> {
        self.hosted_nodes.borrow().clone()
    }

    /// Adds a node to this shard and schedules a turn.
    pub(crate) fn add_node(&self, hosted: Rc<HostedNode>) {
        let mut hosted_nodes = self.hosted_nodes.borrow_mut();
        hosted_nodes.push(hosted);
        hosted_nodes.sort_by_key(|hosted| hosted.node);
        self.port.wake();
    }

    /// Stops a node on this shard immediately, and waits until all of its tasks have been dropped. Returns
    /// false if the node was not running.
    pub(crate) async fn stop_node(&self, node: NodeId) -> bool {
        let Some(hosted) = self.hosted_node(node) else { return false };
        self.hosted_nodes.borrow_mut().retain(|other| other.node != node);
        self.links.borrow_mut().limited.discard_messages_of(node);
        hosted.scope.abort_all_and_wait().await;
        true
    }

    /// Removes all nodes atomically and discards delayed messages. The caller must end the nodes' tasks.
    pub(crate) fn take_all_nodes(&self) -> Vec<Rc<HostedNode>> {
        // Discard the delayed messages: after a snapshot is restored, they would describe a state that their
        // restored sender never had.
        *self.delayed.borrow_mut() = DelayQueue::default();
        let nodes = self.hosted_nodes.take();
        nodes.iter().for_each(|hosted| self.links.borrow_mut().limited.discard_messages_of(hosted.node));
        nodes
    }

    /// Returns the port of the shard that serves the next client connection, chosen round robin.
    pub(crate) fn next_connection_shard_port(&self) -> Arc<ShardPort> {
        let next = self.next_connection_shard.replace(self.next_connection_shard.get().wrapping_add(1));
        Arc::clone(self.port_of_shard(next))
    }

    /// Calls `probe` now and after every turn until it returns a value. Returns `None` if that takes longer
    /// than `limit`.
    pub(crate) async fn wait_for<R: 'static>(
        &self,
        limit: Duration,
        probe: impl Fn(&Shard) -> Option<R> + 'static,
    ) -> Option<R> {
        if let Some(found) = probe(self) {
            return Some(found);
        }
        let slot = Rc::new(RefCell::new(None));
        let found = Rc::clone(&slot);
        let is_satisfied = move |shard: &Shard| {
            *found.borrow_mut() = probe(shard);
            found.borrow().is_some()
        };
        let (done, receiver) = oneshot::channel();
        self.waiters.borrow_mut().push(Waiter { is_satisfied: Box::new(is_satisfied), done });
        self.port.wake();
        // The slot holds the result whether or not the wait timed out.
        let _ = tokio::time::timeout(limit, receiver).await;
        slot.take()
    }

    /// Sends a message from `from` to `to`, applying the faults of that link.
    fn send(&self, from: &HostedNode, to: NodeId, message: PeerMessage, now_ms: u64) {
        from.counters.io.peer_messages_sent.add(1);
        if !self.links.borrow().limited.applies_to(from.node, to, &message) {
            self.send_past_limit(from, to, message, now_ms);
        } else if !self.links.borrow_mut().limited.push(from.node, to, message, self.config.clock.now_us()) {
            from.counters.io.peer_messages_dropped.add(1);
        }
    }

    /// Sends a message that has passed any bandwidth limit of its link, applying the other faults.
    fn send_past_limit(&self, from: &HostedNode, to: NodeId, message: PeerMessage, now_ms: u64) {
        let decision = self.links.borrow_mut().decide_delivery(from.node, to);
        let delay_ms = match decision {
            LinkDecision::Drop => {
                from.counters.io.peer_messages_dropped.add(1);
                return;
            }
            LinkDecision::Delay(delay_ms) => delay_ms,
            LinkDecision::Pass if self.delayed.borrow().has_in_flight(from.node, to) => 0,
            LinkDecision::Pass => {
                let send_mode = self.send_mode_for(from, to, &message);
                return self.transmit(from.node, to, message, send_mode);
            }
        };
        let delayed_message = DelayedMessage { from: from.node, to, message };
        if !self.delayed.borrow_mut().push(now_ms, delay_ms, delayed_message) {
            from.counters.io.peer_messages_dropped.add(1);
        }
    }

    /// Decides whether a message may linger to share a TCP write. That applies to empty appends, which only
    /// carry the commit index, and to appends for a follower that the leader does not need in order to
    /// acknowledge them.
    fn send_mode_for(&self, from: &HostedNode, to: NodeId, message: &PeerMessage) -> SendMode {
        let (PeerTransport::Tcp, PeerMessage::Replica(key, message)) = (self.config.transport, message)
        else {
            return SendMode::Immediate;
        };
        let is_unneeded =
            || from.host.borrow().replica(*key).is_some_and(|replica| replica.can_acknowledge_without(to));
        if message.is_empty_append() || (message.is_append() && is_unneeded()) {
            SendMode::Linger
        } else {
            SendMode::Immediate
        }
    }

    /// Passes a message to the transport, after link faults and delays have been applied.
    fn transmit(&self, from: NodeId, to: NodeId, message: PeerMessage, send_mode: SendMode) {
        if self.config.transport == PeerTransport::InProcess {
            return self.deliver(from, to, message);
        }
        let hosted_nodes = self.hosted_nodes.borrow();
        let Some(hosted) = hosted_nodes.iter().find(|hosted| hosted.node == from) else { return };
        match hosted.lanes.offer(to, message, send_mode) {
            LaneOutcome::Queued => {}
            LaneOutcome::Dropped => hosted.counters.io.peer_messages_dropped.add(1),
            LaneOutcome::UseMain(message) if self.index == 0 => {
                hosted.send_on_main_connection(to, message, send_mode)
            }
            LaneOutcome::UseMain(message) => {
                self.forward_to_shard(0, from, ShardEvent::Transmit(from, to, message, send_mode));
            }
        }
    }

    /// Sends an event to another shard. If the event is dropped, the drop is counted for the local node
    /// `node`.
    fn forward_to_shard(&self, shard: usize, node: NodeId, event: ShardEvent) {
        if !self.config.ports[shard].send(event)
            && let Some(hosted) = self.hosted_nodes.borrow().iter().find(|hosted| hosted.node == node)
        {
            hosted.counters.io.peer_messages_dropped.add(1);
        }
    }

    /// Delivers a message to a node in this process, on the shard that owns the message's partition.
    /// Node-level messages go to shard 0.
    pub(crate) fn deliver(&self, from: NodeId, to: NodeId, message: PeerMessage) {
        let shard = match &message {
            PeerMessage::Replica(key, _) => Hosts::shard_of(*key, self.config.ports.len()),
            PeerMessage::Node(_) => 0,
        };
        if shard != self.index {
            return self.forward_to_shard(shard, to, ShardEvent::Deliver(from, to, message));
        }
        let hosted_nodes = self.hosted_nodes.borrow();
        // A message for a node that is down is dropped, as on a network.
        if let Some(hosted) = hosted_nodes.iter().find(|hosted| hosted.node == to) {
            hosted.receive(from, message);
        }
        if !self.waiters.borrow().is_empty() {
            self.port.wake();
        }
    }
}
