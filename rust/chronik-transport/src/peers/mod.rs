//! The messages that wait for another node: in the queue of a connection, or on a link with a bandwidth limit.

mod framing;
mod limited;
mod queue;

pub use framing::{CHECKSUMS_BYTES, Framing, PeerFrameError};
pub use limited::{Bandwidth, LimitedLinks};
pub use queue::SendQueue;

/// Determines when a message is written to a peer's TCP connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendMode {
    /// The message is written as soon as the connection is writable.
    Immediate,
    /// No acknowledgement depends on the message, so under load it may wait briefly to
    /// share a write with later messages.
    Linger,
}
