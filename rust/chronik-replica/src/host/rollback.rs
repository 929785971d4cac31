//! What a host does for a node whose disk may have been restored from an older copy.
//!
//! After a restart, the messages of each peer are held until that peer has confirmed the history of this disk. A peer
//! that knows of a rollback therefore never gets a vote or an acknowledgement from it, and a peer that is down delays
//! nothing.

use std::collections::{BTreeSet, VecDeque};

use chronik_wire::types::{NodeId, PartitionKey};

use super::Host;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::replica::{Replica, suspension};
use crate::shared::DiskActivity;

/// Messages from peers that have not confirmed this disk yet.
#[derive(Debug, Default)]
pub(super) struct HeldMessages {
    released: BTreeSet<NodeId>,
    messages: VecDeque<(NodeId, PartitionKey, ReplicaMessage)>,
    bytes: usize,
}

impl HeldMessages {
    pub(super) fn holds(&self, peer: NodeId) -> bool {
        !self.released.contains(&peer)
    }

    /// Drops the message if the queue is full. Raft tolerates the loss.
    pub(super) fn push(&mut self, from: NodeId, key: PartitionKey, message: ReplicaMessage) {
        let bytes = self.bytes + message.size_bytes();
        if self.messages.len() < limits::HELD_MESSAGES_MAX && bytes <= limits::HELD_BYTES_MAX {
            self.bytes = bytes;
            self.messages.push_back((from, key, message));
        }
    }

    fn release(&mut self, peer: NodeId) -> VecDeque<(NodeId, PartitionKey, ReplicaMessage)> {
        self.released.insert(peer);
        let released;
        (released, self.messages) =
            std::mem::take(&mut self.messages).into_iter().partition(|(from, ..)| *from == peer);
        self.bytes = self.messages.iter().map(|(.., message)| message.size_bytes()).sum();
        released
    }
}

impl Host {
    /// Holds the messages of every peer until [`Host::release_peer`] is called for it.
    pub fn hold_peers(&mut self) {
        self.held = Some(HeldMessages::default());
    }

    /// Delivers the held and all later messages of a peer.
    pub fn release_peer(&mut self, peer: NodeId) {
        let Some(held) = &mut self.held else { return };
        for (from, key, message) in held.release(peer) {
            self.on_message(from, key, message);
        }
    }

    /// What the replicas have done to the disk, or found out about it, since the last call.
    pub fn take_disk_activity(&mut self) -> DiskActivity {
        std::mem::take(&mut self.replicas.shared.disk_activity)
    }

    /// Suspends the votes of all replicas, including those that are opened before [`Host::end_suspension`].
    pub fn suspend_votes(&mut self) {
        self.replicas.shared.is_suspended = true;
        self.replicas.with_each(suspension::suspend);
    }

    /// Lets a suspended replica vote again. The caller has established that it holds all committed entries.
    pub fn reinstate(&mut self, key: PartitionKey) {
        self.replicas.with(key, suspension::reinstate);
    }

    /// Wakes the leader of a partition, so that it contacts the replica on this host.
    pub fn wake_leader(&mut self, key: PartitionKey, leader: NodeId) {
        self.replicas.with(key, |replica, shared| suspension::wake_leader(replica, Some(leader), shared));
    }

    /// Ends [`Host::suspend_votes`] if no replica is suspended any more. Returns whether it did.
    pub fn end_suspension(&mut self) -> bool {
        let is_over = !self.keys().any(|key| self.replica(key).is_some_and(Replica::is_suspended));
        self.replicas.shared.is_suspended &= !is_over;
        is_over
    }
}
