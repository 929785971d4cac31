//! Communication between nodes: injected link faults, in-process message queues, and TCP connections between
//! processes.

pub(crate) mod backlog;
pub(crate) mod delayed;
pub(crate) mod limited;
pub(crate) mod links;
mod queue;
pub(crate) mod tcp;

/// Determines when a message is written to a peer's TCP connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendMode {
    /// The message is written as soon as the connection is writable.
    Immediate,
    /// No acknowledgement depends on the message, so under load it may wait for up to
    /// [`PEER_APPEND_LINGER`](crate::limits::PEER_APPEND_LINGER) to share a write with later messages.
    Linger,
}
