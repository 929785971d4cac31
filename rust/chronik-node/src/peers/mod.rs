//! The ways between nodes: links with their faults, queues inside the process, connections between processes.

pub(crate) mod backlog;
pub(crate) mod delayed;
pub(crate) mod links;
pub(crate) mod tcp;

/// When a message leaves for a node in another process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendMode {
    /// As soon as the connection takes it.
    Immediate,
    /// No acknowledgement waits for it: under load it shares a write with what follows, after
    /// [`PEER_APPEND_LINGER`](crate::limits::PEER_APPEND_LINGER) at the latest.
    Linger,
}
