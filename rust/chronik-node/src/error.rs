//! Failures to start, stop or remove one node, whether it runs as a server or inside an embedded cluster.

use std::io;

use chronik_wire::types::NodeId;

/// Why a node could not be started, stopped or removed. Users see these messages unchanged.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("{0}")]
    InvalidOption(String),
    /// Invalid Kafka configuration, with one message per error.
    #[error("{}", .0.join("; "))]
    InvalidConfig(Vec<String>),
    /// The `address`, as `host:port`, cannot be bound.
    #[error("cannot listen on {address}: {source}; use a free port and an address of this machine")]
    Bind { address: String, source: io::Error },
    /// The data directory cannot be used; `problem` gives the cause and the remedy.
    #[error("data directory {path}: {problem}")]
    DataDirectory { path: String, problem: String },
    /// The operating system did not provide a thread, socket or timer.
    #[error("cannot create {what}: {source}")]
    System { what: &'static str, source: io::Error },
    /// The node could not open its replicas or join its cluster.
    #[error("node {node} cannot start: {problem}")]
    Start { node: NodeId, problem: String },
    /// A running peer is below the lowest cluster level of this release.
    #[error("node {node} cannot start: at {address}, {problem}. The data directory is unchanged")]
    OutdatedPeer { node: NodeId, address: String, problem: String },
    /// The node is still a member of its cluster.
    #[error("node {node} was not removed: {problem}")]
    Removal { node: NodeId, problem: String },
    /// The removal of a node was not cancelled.
    #[error("cannot cancel the removal of node {node}: {problem}")]
    Cancellation { node: NodeId, problem: String },
    /// The cluster level could not be read or raised.
    #[error("{0}")]
    Level(String),
    /// A thread of the node has exited.
    #[error("the node has stopped; start it again")]
    Stopped,
    /// A shard thread did not end before the timeout.
    #[error(
        "a thread of the node did not stop within {limit_ms} ms; its ports and memory are still in use; \
         check whether its disk has stalled"
    )]
    StillRunning { limit_ms: u64 },
}
