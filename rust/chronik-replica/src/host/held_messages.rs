//! Buffers the messages from each peer after a restart, until that peer has checked that this node's disk was
//! not rolled back (see `rollback`).

use std::collections::{BTreeSet, VecDeque};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;
use crate::message::ReplicaMessage;

/// The messages from peers that have not checked this node's disk for a rollback yet.
#[derive(Debug, Default)]
pub(super) struct HeldMessages {
    released: BTreeSet<NodeId>,
    messages: VecDeque<(NodeId, PartitionKey, ReplicaMessage)>,
    bytes: usize,
}

impl HeldMessages {
    pub(super) fn should_hold(&self, peer: NodeId) -> bool {
        !self.released.contains(&peer)
    }

    /// Buffers a message, or drops it if the buffer is full. Raft tolerates the loss.
    pub(super) fn push(&mut self, from: NodeId, key: PartitionKey, message: ReplicaMessage) {
        let bytes = self.bytes + message.size_bytes();
        if self.messages.len() < limits::HELD_MESSAGES_MAX && bytes <= limits::HELD_BYTES_MAX {
            self.bytes = bytes;
            self.messages.push_back((from, key, message));
        }
    }

    pub(super) fn release_peer(&mut self, peer: NodeId) -> VecDeque<(NodeId, PartitionKey, ReplicaMessage)> {
        self.released.insert(peer);
        let released;
        (released, self.messages) =
            std::mem::take(&mut self.messages).into_iter().partition(|(from, ..)| *from == peer);
        self.bytes = self.messages.iter().map(|(.., message)| message.size_bytes()).sum();
        released
    }
}
