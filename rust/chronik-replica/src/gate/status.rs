//! The status of a replica, and the messages with which nodes exchange statuses. The [parent module](super)
//! describes the protocol.

use chronik_log::{Index, Term};
use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};
use smallvec::SmallVec;

use crate::checksum::Checkpoint;

/// The key under which status messages are sent, because they belong to no partition. No topic has this id.
pub const STATUS_KEY: PartitionKey = PartitionKey::new(TopicId::ZERO, PartitionIndex(0));

/// Identifies a Raft entry. Positions are ordered by term first, so a replica whose last applied entry is at or
/// above a position knows the outcome of that entry: it has applied the entry, or a later leader has replaced it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    pub term: Term,
    pub index: Index,
}

/// How much of the log a leader has made known to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadIndex {
    pub committed: Index,
    /// The last entry that the leader has acknowledged with `acks=1`, if it is above `committed`.
    pub acknowledged: Option<LogPosition>,
}

impl ReadIndex {
    /// Returns the read index of a leader that has acknowledged only committed entries.
    pub fn at(committed: Index) -> ReadIndex {
        ReadIndex { committed, acknowledged: None }
    }
}

/// What a replica states about its group. A replica that knows no leader, or whose votes do not count, has no
/// status.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReplicaStatus {
    /// The replica's Raft id.
    pub member: u64,
    pub term: Term,
    /// The Raft id of the leader of `term`.
    pub leader: u64,
    /// The Raft ids of the voters, according to the entries that the replica has applied. Sorted.
    pub voters: SmallVec<u64, 3>,
    /// Only a leader that has committed an entry of its own term states this.
    pub read_index: Option<ReadIndex>,
    /// The leader's log checksum at or shortly before its commit index.
    pub checkpoint: Option<Checkpoint>,
}

/// Orders reads and the status requests of one node. A request has the ticket that is current when it is sent,
/// and sending it starts the next ticket. A request therefore was sent after every read whose ticket is not
/// higher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// Identifies one state of a node's statuses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct StatusVersion {
    /// The incarnation of the node, because a restart resets `number`.
    pub incarnation: u64,
    /// Increases with the changes. 0 is the state without any status.
    pub number: u64,
}

/// Requests the statuses of the receiver's replicas that have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StatusRequest {
    /// The sender's incarnation, because a restart resets its tickets.
    pub incarnation: u64,
    pub ticket: Ticket,
    /// The version of the receiver's statuses that the sender has.
    pub known: StatusVersion,
}

/// The response to a [`StatusRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StatusResponse {
    /// The incarnation from the request.
    pub incarnation: u64,
    /// The ticket from the request.
    pub ticket: Ticket,
    /// The version of the sender's statuses when it responded.
    pub version: StatusVersion,
    /// The version number after which `changes` begin. 0 means that they are all statuses.
    pub since: u64,
    /// The current status of each changed replica whose group includes the receiver, or `None` if that replica
    /// no longer has one.
    pub changes: Vec<(PartitionKey, Option<ReplicaStatus>)>,
}

impl StatusResponse {
    /// Returns the changed statuses, without the withdrawn ones.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = &ReplicaStatus> {
        self.changes.iter().filter_map(|(_, status)| status.as_ref())
    }
}
