//! Peer connections between processes: one per direction of a pair of nodes, for all groups.
//!
//! Messages of one turn wait in the peer's queue and leave in one vectored write. A queue that overflows, and a
//! connection that breaks, lose messages; order is never lost, and Raft repeats what matters.
//!
//! Whom a node calls follows from its configuration and from the metadata (`directory`). A node that nobody knows yet
//! calls first and says where it is called; it is attended to for as long as it is connected, and belongs to the
//! cluster once it has registered.

mod addresses;
pub(crate) mod admin;
mod dial;
mod dialer;
pub(crate) mod directory;
mod handshake;
mod inactivity;
mod inbound;
mod inbound_handlers;
mod outbound;
mod queue;
mod secret;
mod security;
mod stream;
#[cfg(test)]
mod testing;

pub(crate) use handshake::{ANY_NODE, Handshake, HandshakeError, hash_identifier};
pub(crate) use security::PeerSecurity;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use chronik_broker::PeerMessage;
use chronik_log::{InitialMembers, StoredLevels};
use chronik_wire::level::LevelSupport;
use chronik_wire::types::NodeId;
use tokio::sync::watch;

use self::addresses::AddressSource;
use self::outbound::Outbound;
use super::SendMode;
use crate::limits;
use crate::network::ports::ListeningPort;
use crate::shard::Shard;
use crate::shard::task_scope::TaskScope;
use crate::telemetry::stats::IoCounters;

/// Where the peers of a node are, and who the node is to them.
#[derive(Clone)]
pub(crate) struct PeersConfig {
    /// Names the cluster.
    pub(crate) cluster_key: u128,
    /// This node.
    pub(crate) node: NodeId,
    /// Its incarnation.
    pub(crate) incarnation: u64,
    /// `host:port` where the others call this node.
    pub(crate) own_address: String,
    /// `host:port` of the peer listeners of other nodes, as configured.
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// `host:port` of the peer listeners of nodes that this one has heard of.
    pub(crate) contacts: BTreeMap<NodeId, String>,
    /// `host:port` of peer listeners of a running cluster that this node joins, whoever lives there.
    pub(crate) join_addresses: Vec<String>,
    /// How nodes prove that they belong to this cluster.
    pub(crate) security: PeerSecurity,
    /// How long a connected peer may say nothing, or take nothing, before it is called anew.
    pub(crate) inactivity_timeout: Duration,
    /// Set when the cluster says that it has removed this node.
    pub(crate) removed: watch::Sender<bool>,
}

/// A node that this one has to do with.
struct KnownPeer {
    outbound: Rc<Outbound>,
    /// Number of its newest inbound connection: an older one ends, so that order is kept over a reconnect, and a peer
    /// that vanished without a word leaves nothing behind.
    newest_inbound: watch::Sender<u64>,
    /// The incarnation that it gave when it last called; none has before the first call.
    incarnation: Cell<Option<u64>>,
}

/// A node's peer connections.
pub(crate) struct Peers {
    config: PeersConfig,
    counters: Arc<IoCounters>,
    known: RefCell<BTreeMap<NodeId, KnownPeer>>,
    /// Nodes that have called and are not registered yet.
    joining: RefCell<BTreeSet<NodeId>>,
    /// Nodes that were removed, with the incarnation that had called. One that never has may be dead, and
    /// its id somebody else's soon: nobody is told anything then.
    removed: RefCell<BTreeMap<NodeId, u64>>,
    /// What the metadata says: the cluster's id, and the disks it was bootstrapped with.
    cluster_id: Cell<u128>,
    initial_members: RefCell<InitialMembers>,
    /// The cluster level as this node's disk stores it.
    levels: watch::Receiver<StoredLevels>,
    inbound_open: Cell<usize>,
    next_inbound_id: Cell<u64>,
}

impl Peers {
    /// Opens the node's connections: calls every peer, and answers at all `listeners`.
    pub(crate) fn start(
        config: PeersConfig,
        listeners: Vec<ListeningPort>,
        levels: watch::Receiver<StoredLevels>,
        scope: &Rc<TaskScope>,
        counters: Arc<IoCounters>,
        shard: Weak<Shard>,
    ) -> Rc<Peers> {
        let peers = Rc::new(Peers {
            known: RefCell::default(),
            joining: RefCell::default(),
            removed: RefCell::default(),
            cluster_id: Cell::new(0),
            initial_members: RefCell::default(),
            inbound_open: Cell::new(0),
            next_inbound_id: Cell::new(1),
            levels,
            config,
            counters,
        });
        for (peer, address) in &peers.config.contacts {
            peers.add_peer(*peer, AddressSource::OtherNodes, address, scope);
        }
        for peer in peers.config.addresses.keys() {
            peers.add_peer(*peer, AddressSource::OtherNodes, "", scope);
        }
        for listener in listeners {
            scope.spawn(inbound::accept(Rc::clone(&peers), listener, Rc::clone(scope), Weak::clone(&shard)));
        }
        peers
    }

    /// From now on this peer is called, there too, and answered when it calls. No address if only the configuration has
    /// one.
    fn add_peer(self: &Rc<Self>, peer: NodeId, source: AddressSource, address: &str, scope: &Rc<TaskScope>) {
        // A peer that has this node's own address means it on another machine.
        let address = if address == self.config.own_address { "" } else { address };
        let mut all = self.known.borrow_mut();
        if let Some(known) = all.get(&peer) {
            known.outbound.record_address(source, address);
            return;
        }
        let outbound = Outbound::new(peer, self.config.addresses.get(&peer).cloned());
        outbound.record_address(source, address);
        scope.spawn(dialer::run(Rc::clone(&outbound), Rc::clone(self)));
        all.insert(
            peer,
            KnownPeer { outbound, newest_inbound: watch::Sender::new(0), incarnation: Cell::default() },
        );
    }

    /// This peer is neither called nor heard any more.
    fn forget_peer(&self, peer: NodeId) -> Option<KnownPeer> {
        self.joining.borrow_mut().remove(&peer);
        let known = self.known.borrow_mut().remove(&peer)?;
        known.outbound.end();
        Some(known)
    }

    /// The peer has left the cluster: parts from it, and says so should this incarnation call again.
    fn on_peer_removed(&self, peer: NodeId) {
        let Some(known) = self.forget_peer(peer) else { return };
        tracing::info!(peer = peer.0, "peer is no longer a member of the cluster");
        let Some(incarnation) = known.incarnation.get() else { return };
        let mut removed = self.removed.borrow_mut();
        removed.insert(peer, incarnation);
        if removed.len() > limits::PEERS_REMOVED_MAX {
            removed.pop_first();
        }
    }

    /// The peer is known to be dead: what its connection still holds is not heard any more. A leader that speaks after
    /// its death would keep the others from electing a new one.
    pub(crate) fn close_inbound(&self, peer: NodeId) {
        if let Some(known) = self.known.borrow().get(&peer) {
            known.newest_inbound.send_replace(self.allocate_inbound_id());
        }
    }

    fn allocate_inbound_id(&self) -> u64 {
        self.next_inbound_id.replace(self.next_inbound_id.get() + 1)
    }

    /// Queues a message for a peer.
    pub(crate) fn send(&self, to: NodeId, message: PeerMessage, send_mode: SendMode) {
        let queued =
            self.known.borrow().get(&to).is_some_and(|known| known.outbound.push(message, send_mode));
        if !queued {
            self.counters.peer_messages_dropped.add(1);
        }
    }

    /// What this node says of itself to `to`.
    fn handshake_for(&self, to: NodeId) -> Handshake {
        Handshake {
            cluster_key: self.config.cluster_key,
            cluster_id: self.cluster_id.get(),
            from: self.config.node,
            to,
            incarnation: self.config.incarnation,
            address: self.config.own_address.clone(),
            removed: false,
            support: LevelSupport::CURRENT,
            levels: *self.levels.borrow(),
        }
    }

    /// Completes when this node begins to require a level that a connected peer does not support.
    async fn wait_until_peer_outdated(&self, theirs: &Handshake) {
        if self.levels.clone().wait_for(|levels| levels.required > theirs.support.max).await.is_err() {
            // The node is stopping, and its connections end with it.
            std::future::pending::<()>().await;
        }
    }
}
