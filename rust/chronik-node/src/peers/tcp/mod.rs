//! TCP connections between nodes. Each pair of nodes has a main connection per direction, which shard 0 serves,
//! and a lane per direction and shard for the messages of the Raft groups (see `lanes`).
//!
//! The messages of one turn are queued per peer and sent in one vectored write. Messages are dropped if the
//! queue overflows or the connection breaks, but they are never reordered by a reconnect. Raft retransmits
//! what it needs.
//!
//! A node dials the peers in its configuration and in the metadata (see `directory`). A joining node is in
//! neither, so it dials first and advertises its address in the handshake. It is treated as a peer while that
//! connection stays open, and becomes a member when it registers with the controller.

mod addresses;
pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod backup_endpoint;
mod claims;
mod dial;
mod dialer;
pub(crate) mod directory;
mod handshake;
pub(crate) mod inactivity;
mod inbound;
mod inbound_handlers;
pub(crate) mod kafka;
mod lanes;
mod outbound;
mod secret;
mod security;
mod sender;
mod start;
mod stream;
#[cfg(test)]
mod testing;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use chronik_broker::BrokerConfig;
use chronik_broker::PeerMessage;
use chronik_log::{InitialMembers, StoredLevels};
use chronik_transport::peers::SendMode;
use chronik_wire::level::LevelSupport;
use chronik_wire::types::{DirectoryId, NodeId};
use tokio::sync::watch;
use tokio::time::Instant;

use self::outbound::Outbound;
use crate::limits;
use crate::shard::Shard;
use crate::shard::hosted::HostedNode;
use crate::shard::peer_routes::MainConnections;
use crate::telemetry::stats::IoCounters;
pub(crate) use handshake::{ANY_NODE, Admission, Handshake, HandshakeError, hash_identifier};
pub(crate) use security::PeerSecurity;

/// A node's own identity on peer connections, and the addresses of its initial peers.
#[derive(Clone)]
pub(crate) struct PeersConfig {
    /// Identifies the cluster in handshakes. A server hashes the cluster name; an embedded cluster derives it
    /// from its seed and ports.
    pub(crate) cluster_key: u128,
    /// This node's ID.
    pub(crate) node: NodeId,
    /// This node's incarnation.
    pub(crate) incarnation: u64,
    /// The `host:port` that this node advertises to its peers.
    pub(crate) own_address: String,
    /// The configured `host:port` of each other node's peer listener.
    pub(crate) addresses: BTreeMap<NodeId, String>,
    /// The `host:port` of the peer listeners of other nodes that were known at startup, for example from a
    /// join response.
    pub(crate) contacts: BTreeMap<NodeId, String>,
    /// The `host:port` of peer listeners of the running cluster that this node joins. Their node IDs are not
    /// known in advance.
    pub(crate) join_addresses: Vec<String>,
    /// The TLS and shared-secret settings with which nodes authenticate each other.
    pub(crate) security: PeerSecurity,
    /// How long a connected peer may send nothing, or read nothing, before this node reconnects.
    pub(crate) inactivity_timeout: Duration,
    /// Set to true when a peer reports that this node has been removed from the cluster.
    pub(crate) removed: watch::Sender<bool>,
    pub(crate) foreign_peers: Option<Arc<dyn ForeignPeerObserver>>,
}

/// Is notified of nodes that have this cluster's name and dial this node's id, but belong to another cluster.
pub(crate) trait ForeignPeerObserver: std::fmt::Debug + Send + Sync {
    fn on_foreign_peer(&self, peer: NodeId, address: &str);
}

/// The connection state of one peer.
struct KnownPeer {
    outbound: Rc<Outbound>,
    /// The ID of the peer's newest inbound connection. Older connections and their lanes close when it changes. This
    /// preserves message order across a reconnect, and cleans up after a peer that disappeared without
    /// closing its connection.
    newest_inbound: watch::Sender<u64>,
    /// The incarnation in the peer's last inbound handshake, or `None` if the peer has never connected.
    incarnation: Cell<Option<u64>>,
}

/// All peer connections of a node.
pub(crate) struct Peers {
    config: PeersConfig,
    node_config: Arc<BrokerConfig>,
    counters: Arc<IoCounters>,
    /// Shard 0, on which this runs.
    shard: Weak<Shard>,
    known: RefCell<BTreeMap<NodeId, KnownPeer>>,
    /// Nodes that have connected but are not registered in the metadata yet.
    joining: RefCell<BTreeSet<NodeId>>,
    /// Removed nodes, each with the incarnation that last connected, so that this incarnation can be notified
    /// of its removal. A node that never connected is not recorded: it may be dead, and a new node may reuse
    /// its ID.
    removed: RefCell<BTreeMap<NodeId, u64>>,
    /// The hash of the cluster ID in the metadata, or 0 while it is unknown.
    cluster_id: Cell<u128>,
    /// The nodes and disks with which the cluster was bootstrapped.
    initial_members: RefCell<InitialMembers>,
    /// The cluster level stored on this node's disk.
    levels: watch::Receiver<StoredLevels>,
    inbound_open: Cell<usize>,
    next_inbound_id: Cell<u64>,
    started_at: Instant,
}

impl Peers {
    /// Closes both connections to `peer` and stops dialing it. Returns its state if it was known.
    fn forget_peer(&self, peer: NodeId) -> Option<KnownPeer> {
        self.joining.borrow_mut().remove(&peer);
        let known = self.known.borrow_mut().remove(&peer)?;
        known.outbound.stop_dialer();
        Some(known)
    }

    /// Forgets a peer that has been removed from the cluster. If the same incarnation connects again, the
    /// handshake notifies it of its removal.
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

    /// Closes the inbound connection of a peer that is known to be dead, and discards its unread messages.
    /// Late messages from a dead leader would delay the election of a new one.
    pub(crate) fn close_inbound(&self, peer: NodeId) {
        if let Some(known) = self.known.borrow().get(&peer) {
            known.newest_inbound.send_replace(self.allocate_inbound_id());
            known.outbound.process.borrow_mut().on_disconnect();
        }
    }

    fn allocate_inbound_id(&self) -> u64 {
        self.next_inbound_id.replace(self.next_inbound_id.get() + 1)
    }

    fn outbound(&self, peer: NodeId) -> Option<Rc<Outbound>> {
        self.known.borrow().get(&peer).map(|known| Rc::clone(&known.outbound))
    }

    fn now_ms(&self) -> u64 {
        self.started_at.elapsed().as_millis() as u64
    }

    /// Returns the connections of a node on shard 0, if it has a peer listener.
    pub(crate) fn of(hosted: &HostedNode) -> Option<Rc<Peers>> {
        let connections: Rc<dyn Any> = hosted.peers.borrow().clone()?;
        connections.downcast().ok()
    }

    /// Sets the nodes and disks with which the cluster was bootstrapped.
    pub(crate) fn set_initial_members(&self, members: InitialMembers) {
        *self.initial_members.borrow_mut() = members;
    }

    /// Returns the first of the disks with which the cluster was bootstrapped, if they are known.
    fn origin(&self) -> Option<DirectoryId> {
        self.initial_members.borrow().values().next().copied()
    }

    /// Returns this node's handshake, addressed to `to`.
    fn handshake_for(&self, to: NodeId) -> Handshake {
        Handshake {
            cluster_key: self.config.cluster_key,
            cluster_id: self.cluster_id.get(),
            from: self.config.node,
            to,
            incarnation: self.config.incarnation,
            address: self.config.own_address.clone(),
            admission: Admission::Accepted,
            support: LevelSupport::CURRENT,
            levels: *self.levels.borrow(),
            origin: self.origin(),
            lane: None,
        }
    }

    /// Completes when this node begins to require a cluster level that a connected peer does not support.
    async fn wait_until_peer_outdated(&self, theirs: &Handshake) {
        if self.levels.clone().wait_for(|levels| levels.required > theirs.support.max).await.is_err() {
            // The node is stopping, and its connections end with it.
            std::future::pending::<()>().await;
        }
    }
}

impl MainConnections for Peers {
    fn send(&self, to: NodeId, message: PeerMessage, send_mode: SendMode) {
        let queued =
            self.known.borrow().get(&to).is_some_and(|known| known.outbound.sender.push(message, send_mode));
        if !queued {
            self.counters.peer_messages_dropped.add(1);
        }
    }
}
