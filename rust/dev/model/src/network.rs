//! The read gate's messages in flight. Any of them can be delivered next, and a lost one is never delivered.

use chronik_replica::gate::{ReadIndex, StatusRequest, StatusResponse};

use crate::hashed::Hashed;
use crate::raft::{Node, Nodes};

/// A message between the reader and `peer`. The peer of a round is the reader itself if that is the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Message {
    StatusRequest {
        peer: Node,
        request: StatusRequest,
    },
    StatusResponse {
        peer: Node,
        response: StatusResponse,
    },
    RoundRequest {
        peer: Node,
        id: u8,
    },
    /// The heartbeats of a read context that `peer` has opened, and the voters that have acknowledged them.
    Heartbeats {
        peer: Node,
        id: u8,
        term: u8,
        index: u8,
        acks: Nodes,
    },
    /// A response without an index is a rejection.
    RoundResponse {
        peer: Node,
        id: u8,
        index: Option<ReadIndex>,
    },
}

/// A sorted set, so that the order of sending does not distinguish states.
#[derive(Clone, Default, PartialEq, Hash)]
pub(crate) struct Network(Vec<Hashed<Message>>);

impl Network {
    pub(crate) fn send(&mut self, message: Message) {
        let message = Hashed::new(message);
        if let Err(position) = self.0.binary_search_by_key(&message.sort_key(), Hashed::sort_key) {
            self.0.insert(position, message);
        }
    }

    pub(crate) fn remove(&mut self, message: &Hashed<Message>) {
        self.0.retain(|other| other.sort_key() != message.sort_key());
    }

    pub(crate) fn remove_status_messages(&mut self) {
        self.0.retain(|other| {
            !matches!(**other, Message::StatusRequest { .. } | Message::StatusResponse { .. })
        });
    }

    pub(crate) fn messages(&self) -> &[Hashed<Message>] {
        &self.0
    }
}
