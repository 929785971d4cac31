//! What can go wrong with a call to a cluster. The texts are final: Python shows them as they are.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;
use std::time::Duration;

use crate::error::NodeError;

/// Why a call to a cluster failed.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// A failure that a standalone node can have too.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// An option that makes no sense.
    #[error("{0}")]
    InvalidOption(String),
    /// A port that somebody else has.
    #[error("{address} is in use; stop the process that listens there, or pass ports=None to use free ports")]
    PortInUse {
        /// `host:port`.
        address: String,
    },
    /// A node's disk that does not do what it was asked.
    #[error("disk error on node {node}: {problem}")]
    Disk {
        /// The node.
        node: NodeId,
        /// What it said.
        problem: String,
    },
    /// The state of a cluster that keeps its data in files was asked for or should be put back.
    #[error("snapshot, restore and reset require an in-memory cluster; create it with data_dir=None")]
    NotInMemory,
    /// The file of a snapshot cannot be had.
    #[error("cannot {action} the snapshot {path}: {source}")]
    SnapshotFile {
        /// What was to be done with it.
        action: &'static str,
        /// The file.
        path: String,
        /// What the system says.
        source: std::io::Error,
    },
    /// A snapshot of other nodes.
    #[error(
        "the snapshot has nodes {snapshot_nodes}, but the cluster has nodes {cluster_nodes}; take a new one after adding or removing nodes"
    )]
    SnapshotNodesMismatch {
        /// Nodes of the snapshot.
        snapshot_nodes: String,
        /// Nodes of the cluster.
        cluster_nodes: String,
    },
    /// Something did not come about in time.
    #[error("timed out after {limit_ms} ms waiting for {what}; {hint}")]
    TimedOut {
        /// What was waited for.
        what: String,
        /// How long.
        limit_ms: u64,
        /// What to look at.
        hint: &'static str,
    },
    /// A node id that the cluster does not have.
    #[error("node {node} does not exist; the cluster has nodes {known}")]
    UnknownNode {
        /// The id asked for.
        node: NodeId,
        /// The ids there are.
        known: String,
    },
    /// A node that is down.
    #[error("node {node} is not running; restart it first")]
    NotRunning {
        /// The node.
        node: NodeId,
    },
    /// A node that runs already.
    #[error("node {node} is already running; stop it first")]
    AlreadyRunning {
        /// The node.
        node: NodeId,
    },
    /// A node that is frozen.
    #[error("node {node} is frozen; thaw it first")]
    Frozen {
        /// The node.
        node: NodeId,
    },
    /// No running node that could be asked.
    #[error("all nodes are stopped or frozen; restart or thaw one first")]
    NoLiveNode,
    /// A topic that does not exist.
    #[error("topic {topic:?} does not exist; create it first")]
    UnknownTopic {
        /// The topic.
        topic: String,
    },
    /// A partition that the topic does not have.
    #[error("topic {topic:?} has no partition {partition}; its partition count is {count}")]
    UnknownPartition {
        /// The topic.
        topic: String,
        /// The partition asked for.
        partition: i32,
        /// How many it has.
        count: usize,
    },
    /// A node that holds no replica of the partition.
    #[error(
        "node {node} holds no replica of partition {partition} of {topic:?}; its replicas are on nodes {replicas}"
    )]
    NotAReplica {
        /// The node.
        node: NodeId,
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// Who holds one.
        replicas: String,
    },
    /// A group that does not exist.
    #[error("group {group:?} does not exist{hint}")]
    GroupNotFound {
        /// The group id.
        group: String,
        /// A suggestion or the remedy, beginning with a semicolon.
        hint: String,
    },
    /// A client id that no member of the group has.
    #[error("group {group:?} has no member with client_id={client_id:?}{hint}")]
    MemberNotFound {
        /// The group id.
        group: String,
        /// The client id.
        client_id: String,
        /// A suggestion or the known client ids, beginning with a semicolon.
        hint: String,
    },
    /// A group that needs members for the call and has none.
    #[error("group {group:?} has no members; start a consumer and call wait_for_members() first")]
    EmptyGroup {
        /// The group id.
        group: String,
    },
    /// A partition of which no majority of replicas is running and connected.
    #[error(
        "{what} is unavailable because most of its replicas are down, frozen or cut off; restart, thaw or reconnect them"
    )]
    NoQuorum {
        /// The partition, or the coordinator that runs on it.
        what: String,
    },
    /// A topic that exists already.
    #[error("topic {topic:?} already exists; choose another name or delete it first")]
    TopicExists {
        /// The topic.
        topic: String,
    },
    /// A Kafka error of an administrative request.
    #[error("{action} failed with {}: {message}", ErrorCode(*code))]
    Kafka {
        /// What was asked for.
        action: String,
        /// Kafka's error code.
        code: i16,
        /// The broker's words.
        message: String,
    },
    /// The cluster has been stopped, or a thread of it has died.
    #[error("the cluster is stopped; start a new one")]
    Stopped,
    /// A shard's thread did not end in time.
    #[error("a cluster thread did not stop within {limit_ms} ms; its ports and memory remain in use")]
    StillRunning {
        /// How long was waited.
        limit_ms: u64,
    },
}

pub(super) fn timeout_error(what: &str, limit: Duration, hint: &'static str) -> ClusterError {
    ClusterError::TimedOut { what: what.to_owned(), limit_ms: limit.as_millis() as u64, hint }
}
