//! Routes node messages through a third node while the link between two nodes is cut.
//!
//! Two nodes that cannot reach each other may both work: each leads its partitions with the help of the others. Their
//! clients must still learn of both, and a coordinator on one must reach the partitions of the other.
//!
//! 1. Node A has received nothing from node B for half the peer timeout. It sends B a `DetourProbe` through a live peer
//!    C, and tries another peer at each heartbeat interval.
//! 2. B responds through C. Both now have a *detour*, which lasts for a peer timeout after each probe.
//! 3. Each lists the other in Metadata, and sends leadership announcements and internal requests through C (see
//!    `NodeMessage::may_be_relayed`).
//!
//! Raft messages never take a detour, so each node still counts as down for the replicas of the other. For the same
//! reason a controller that needs a detour transfers its leadership to a voter that needs none, preferably C: the node
//! that it cannot reach would receive no metadata.

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};

use super::Cluster;
use crate::limits;
use crate::state::internal_rpc::message::{NodeMessage, PeerMessage};

impl Cluster {
    /// Ends the detours that have expired, and probes the silent peers. Runs every heartbeat interval.
    pub(super) fn maintain_detours(&self, now_ms: u64) {
        let timeout_ms = self.config.peer_timeout_ms;
        if self.view.with(|view| view.expire_detours(now_ms, timeout_ms)) {
            self.publish_detours();
        }
        let attempt = self.detour_attempts.replace(self.detour_attempts.get().wrapping_add(1));
        for peer in self.peers().filter(|_| !is_injected(Mutant::CutLinkHidesPeer)) {
            if let Some(via) =
                self.view.with(|view| view.relay_to_probe(peer, attempt, now_ms, timeout_ms / 2))
            {
                self.send_detour_probe(peer, via, false);
            }
        }
        self.move_controller_off_cut_link(now_ms);
    }

    /// Handles a `Relayed` message that has arrived from `via`. Returns its content if this node is the receiver and
    /// the caller must handle it, and otherwise passes it on.
    pub(crate) fn on_relayed(
        &self,
        via: NodeId,
        from: NodeId,
        to: NodeId,
        message: Bytes,
    ) -> Option<NodeMessage> {
        if to != self.config.node {
            if via == from && self.view.with(|view| view.is_alive(to)) {
                self.rpc.send(to, NodeMessage::Relayed { from, to, message });
            }
            return None;
        }
        match PeerMessage::decode(message) {
            Ok(PeerMessage::Node(NodeMessage::DetourProbe {
                incarnation,
                leadership_version,
                is_response,
            })) => {
                self.on_detour_probe(from, via, (incarnation, leadership_version));
                if !is_response {
                    self.send_detour_probe(from, via, true);
                }
                None
            }
            Ok(PeerMessage::Node(message)) if message.may_be_relayed() => Some(message),
            _ => None,
        }
    }

    fn send_detour_probe(&self, to: NodeId, via: NodeId, is_response: bool) {
        let leadership_version = self.view.with(|view| view.own_announcement_version());
        let probe = NodeMessage::DetourProbe {
            incarnation: self.config.incarnation,
            leadership_version,
            is_response,
        };
        self.rpc.send_through(via, to, probe);
    }

    fn on_detour_probe(&self, from: NodeId, via: NodeId, (incarnation, version): (u64, u64)) {
        let now_ms = self.runtime.now_ms();
        let outcome = self.view.with(|view| view.on_detour_probe(from, via, incarnation, version, now_ms));
        if outcome.came_up {
            tracing::info!(
                node = self.config.node.0,
                peer = from.0,
                via = via.0,
                "reaching peer through another node"
            );
            self.publish_detours();
        }
        self.publish_changed_leaders();
        if outcome.stale {
            self.rpc.send(from, NodeMessage::LeadershipRequest);
        }
    }

    pub(super) fn publish_detours(&self) {
        let detours = self.view.with(|view| view.detours());
        self.disk.set_detoured_peers(detours.keys().copied().collect());
        self.rpc.set_detours(detours);
        self.view.notify();
    }

    fn move_controller_off_cut_link(&self, now_ms: u64) {
        let delay_ms = limits::CONTROLLER_DETOUR_PEER_TIMEOUTS * self.config.peer_timeout_ms;
        let Some(since_ms) = now_ms.checked_sub(delay_ms) else { return };
        // Not every peer can take over. In a large cluster, even the relay may have no vote in the metadata group.
        let successor =
            self.view.with(|view| view.better_connected_peers(since_ms)).into_iter().find(|peer| {
                self.hosts.own_host().borrow_mut().transfer_leader(PartitionKey::META, *peer).is_ok()
            });
        if let Some(successor) = successor {
            tracing::warn!(
                node = self.config.node.0,
                "transferring the controller role to node {successor}, because a peer has been reachable only \
                 through a third node for {delay_ms} ms; the direct link is cut or very slow, so check the network \
                 between the nodes"
            );
        }
    }
}
