//! Sends and handles the node heartbeats and leadership announcements that keep the cluster view up to date.
//! `view` describes the protocol.

use chronik_replica::{LeaderChange, Replica};
use chronik_wire::types::{NodeId, PartitionKey};

use super::Cluster;
use crate::state::internal_rpc::message::{NodeCondition, NodeMessage};

impl Cluster {
    /// Marks unresponsive peers as down, sends heartbeats and does the other periodic cluster work. Runs on
    /// shard 0 every heartbeat interval.
    pub(crate) fn on_heartbeat_interval(&self, now_ms: u64) {
        let timeout_ms = self.config.peer_timeout_ms;
        let expired = self.view.with(|view| view.expire_peers(now_ms, timeout_ms));
        for node in expired {
            self.on_peer_down(node, false);
        }
        self.replied_unknown_peers.borrow_mut().clear();
        self.drive_level_change();
        self.send_heartbeats();
        self.maintain_detours(now_ms);
        self.request_voter_status();
    }

    /// Records that a message of any kind was received from `node`.
    pub(crate) fn record_contact(&self, node: NodeId) {
        let now_ms = self.runtime.now_ms();
        self.view.with(|view| view.record_contact(node, now_ms));
    }

    /// Marks a node as down without waiting for the timeout, because it is known to have crashed or stopped.
    pub(crate) fn on_peer_stopped(&self, node: NodeId) {
        if self.view.with(|view| view.end_detour(node)) {
            self.publish_detours();
        }
        if self.view.with(|view| view.set_down(node)) {
            self.on_peer_down(node, true);
        }
    }

    /// Handles a heartbeat from another node. `version` is the version of that node's leadership
    /// announcements.
    pub(crate) fn on_heartbeat(&self, from: NodeId, incarnation: u64, version: u64) {
        let now_ms = self.runtime.now_ms();
        let outcome = self.view.with(|view| view.on_heartbeat(from, incarnation, version, now_ms));
        // Reply immediately to a peer that has just come up, so that it need not wait for the next interval.
        //
        // Also reply to a node that is not in this node's metadata yet. It gets no periodic heartbeats, so
        // without these replies it would mark all peers as down and not find the controller. It gets at most
        // one such reply per interval, so that two nodes unknown to each other do not reply to each other
        // endlessly.
        let is_unknown_peer = !self.peers().any(|other| other == from);
        if outcome.came_up || (is_unknown_peer && self.replied_unknown_peers.borrow_mut().insert(from)) {
            self.send_heartbeat(from);
        }
        if outcome.came_up {
            tracing::info!(node = self.config.node.0, peer = from.0, "peer is up");
            self.membership.with_disk_history(|tracker| tracker.on_peer_up(from));
            self.request_voter_status();
            self.hosts.run_on_all_shards(move |host| host.on_peer_up(from));
            self.publish_changed_leaders();
            self.view.notify();
        }
        self.announce_disk_history(from);
        if outcome.stale {
            self.rpc.send(from, NodeMessage::LeadershipRequest);
        }
    }

    /// Records the condition in a peer's heartbeat.
    pub(crate) fn on_peer_condition(&self, from: NodeId, condition: NodeCondition) {
        self.disk.on_peer_latency(from, condition.disk_latency_ms);
        let is_stuck = condition.is_isolated || self.disk.is_stall(condition.disk_latency_ms);
        if self.view.with(|view| view.set_condition(from, is_stuck, condition)) {
            self.view.notify();
        }
    }

    /// Applies leadership changes of local replicas to the view, and announces them to all peers.
    pub(crate) fn announce_leader_changes(&self, changes: &[LeaderChange]) {
        let (peers, incarnation) = (self.peers(), self.config.incarnation);
        let time = self.fences.now();
        // Send under the lock, so that the announcements of different shards leave in the order of their versions.
        self.view.with(|view| {
            let from_version = view.own_announcement_version() + 1;
            changes.iter().for_each(|change| view.on_local_leader_change(change));
            let to_version = view.own_announcement_version();
            for peer in peers {
                let changes = changes.to_vec();
                self.rpc.send(
                    peer,
                    NodeMessage::Leadership { from_version, to_version, changes, incarnation, time },
                );
            }
        });
        self.publish_changed_leaders();
    }

    /// Applies a peer's leadership announcement to the view.
    pub(crate) fn on_leadership_announcement(
        &self,
        from: NodeId,
        incarnation: u64,
        from_version: u64,
        to_version: u64,
        changes: &[LeaderChange],
    ) {
        self.view.with(|view| {
            view.on_leadership_announcement(from, incarnation, from_version, to_version, changes)
        });
        self.publish_changed_leaders();
    }

    pub(super) fn publish_changed_leaders(&self) {
        let changed = self.view.with(|view| view.take_changed_partitions());
        if !changed.is_empty() {
            self.hosts.run_on_all_shards(move |host| host.on_announcements_changed(changed));
            self.view.notify();
        }
    }

    /// Sends the complete list of partitions that this node leads to a peer.
    pub(crate) fn send_leaderships(&self, to: NodeId) {
        self.view.with(|view| {
            let (to_version, changes) = view.own_leaderships();
            let (incarnation, time) = (self.config.incarnation, self.fences.now());
            self.rpc.send(
                to,
                NodeMessage::Leadership { from_version: 0, to_version, changes, incarnation, time },
            );
        });
    }

    pub(crate) fn send_heartbeats(&self) {
        for peer in self.peers() {
            self.send_heartbeat(peer);
        }
    }

    pub(crate) fn announce_shutdown(&self) {
        for peer in self.peers() {
            self.rpc.send(peer, NodeMessage::Stopping { incarnation: self.config.incarnation });
        }
    }

    fn send_heartbeat(&self, to: NodeId) {
        let (leadership_version, needs_detour, is_isolated) =
            self.view.with(|view| (view.own_announcement_version(), view.has_detours(), view.is_isolated()));
        let (incarnation, levels) = (self.config.incarnation, self.membership.level_report());
        let is_full = {
            let host = self.hosts.own_host().borrow();
            host.is_disk_full() && host.replica(PartitionKey::META).is_some_and(Replica::lacks_disk_space)
        };
        let condition = NodeCondition {
            disk_latency_ms: self.disk.latency().ms,
            needs_detour,
            is_isolated: is_isolated || is_full,
        };
        let (time, holds_level) = (self.fences.now(), Some(self.membership.holds_level()));
        self.rpc.send(
            to,
            NodeMessage::Heartbeat { incarnation, leadership_version, levels, condition, time, holds_level },
        );
    }

    fn on_peer_down(&self, node: NodeId, certain: bool) {
        tracing::info!(node = self.config.node.0, peer = node.0, certain, "peer is down");
        self.hosts.run_on_all_shards(move |host| host.on_peer_down(node, certain));
        self.view.notify();
    }
}
