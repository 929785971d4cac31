//! A node went down, or came back: groups that are awake hear it at once, sleeping ones a few with each tick.
//!
//! Thousands of groups that wake together elect, or call their members, all at once: for seconds nobody has time for
//! the few that clients are waiting for.

use std::collections::BTreeMap;

use chronik_wire::types::{NodeId, PartitionKey};

use super::replicas::Replicas;
use crate::limits;

/// What became of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerEvent {
    /// It is up, or up again.
    Up,
    /// It is down.
    Down {
        /// It was killed or stopped, not only silent.
        certain: bool,
    },
    /// It is this node, and its disk has become full or has space again.
    DiskSpaceChanged,
}

/// Sleeping groups that are still to hear of a node.
#[derive(Debug, Default)]
pub(super) struct PendingPeerEvents(BTreeMap<(PartitionKey, NodeId), PeerEvent>);

impl PendingPeerEvents {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn broadcast(&mut self, node: NodeId, event: PeerEvent, replicas: &mut Replicas) {
        // There is something newer to say of the node.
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

    /// As many sleeping groups as may wake at a time hear what they have not heard yet.
    pub(super) fn deliver_next_batch(&mut self, replicas: &mut Replicas) {
        for _ in 0..limits::PEER_EVENTS_PER_TICK_MAX {
            let Some(((key, node), event)) = self.0.pop_first() else { return };
            deliver(key, node, event, replicas);
        }
    }
}

fn deliver(key: PartitionKey, node: NodeId, event: PeerEvent, replicas: &mut Replicas) {
    replicas.with(key, |replica, shared| match event {
        PeerEvent::Up => replica.on_peer_up(node, &shared.env, &mut shared.queues),
        PeerEvent::Down { certain } => replica.on_peer_down(node, certain, &shared.env, &mut shared.queues),
        PeerEvent::DiskSpaceChanged => replica.on_space_changed(shared),
    });
}
