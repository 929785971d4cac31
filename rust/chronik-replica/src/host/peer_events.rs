//! Notifies the replicas of a host that a node went down or came back, or that the state of a disk changed.
//!
//! Groups that are awake are notified immediately. Hibernating groups that the event would wake are notified
//! a limited number per tick. If thousands of groups woke together, their elections and heartbeats would
//! delay the few groups that clients are waiting for by seconds.

use std::collections::BTreeMap;

use chronik_wire::types::{NodeId, PartitionKey};

use super::replicas::Replicas;
use crate::limits;

/// A change in the state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerEvent {
    /// The node is up, or up again.
    Up,
    /// The node is down.
    Down {
        /// Whether the node is known to have been killed or stopped, as opposed to being unresponsive.
        certain: bool,
    },
    /// The disk of another node has stalled.
    Stalled,
    /// The disk of the local node has become full or stalled, or has recovered.
    DiskChanged,
}

/// The events that have not been delivered to hibernating groups yet, by group and affected node.
#[derive(Debug, Default)]
pub(super) struct PendingPeerEvents(BTreeMap<(PartitionKey, NodeId), PeerEvent>);

impl PendingPeerEvents {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn deliver_or_queue(&mut self, node: NodeId, event: PeerEvent, replicas: &mut Replicas) {
        // The new event supersedes undelivered events about the same node.
        self.0.retain(|(_, other), _| *other != node);
        for key in replicas.keys().collect::<Vec<_>>() {
            if replicas.get(key).is_some_and(|replica| replica.would_wake_for(node)) {
                self.0.insert((key, node), event);
            } else {
                deliver(key, node, event, replicas);
            }
        }
        self.deliver_next_batch(replicas);
    }

    /// Delivers the next batch of pending events to hibernating groups.
    pub(super) fn deliver_next_batch(&mut self, replicas: &mut Replicas) {
        for _ in 0..limits::PEER_EVENTS_PER_TICK_MAX {
            let Some(((key, node), event)) = self.0.pop_first() else { return };
            deliver(key, node, event, replicas);
        }
    }
}

fn deliver(key: PartitionKey, node: NodeId, event: PeerEvent, replicas: &mut Replicas) {
    replicas.with_replica(key, |replica, shared| match event {
        PeerEvent::Up => replica.on_peer_up(node, &shared.env, &mut shared.queues),
        PeerEvent::Down { certain } => replica.on_peer_down(node, certain, &shared.env, &mut shared.queues),
        PeerEvent::Stalled => replica.on_peer_stalled(node, &shared.env, &mut shared.queues),
        PeerEvent::DiskChanged => replica.on_disk_changed(shared),
    });
}
