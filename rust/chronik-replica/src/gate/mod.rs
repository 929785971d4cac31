//! The read gate, which makes reads linearizable at every replica.
//!
//! A replica's own state can be stale: a follower may lag, and a leader may have been deposed without knowing
//! it. A response that depends on the end of the log, such as a high watermark or an empty fetch, could then
//! miss records that were already acknowledged. Every such request therefore waits at the read gate for a *read
//! index*, which covers everything that was committed or acknowledged before the request arrived, and then until
//! the replica has applied it. There are no leases, so safety does not depend on clocks. A fetch in the middle of a
//! backlog claims nothing about the end, and does not wait (see [`Continuation`]).
//!
//! # Confirmation by statuses
//!
//! Every replica publishes a [`ReplicaStatus`] on its node's [`StatusBoard`]: its term, its leader and the
//! voters, and on a leader the [`ReadIndex`]. Nodes copy each other's statuses on demand. For a fetch at a follower:
//!
//! 1. The fetch takes the current [`Ticket`] and enters the follower's [`ReadGate`].
//! 2. The node sends one [`StatusRequest`] to the leader's node, for all its reads of all partitions. If the
//!    leader and this replica are no majority, it also sends one to the nodes of the other voters.
//! 3. Each node responds with the statuses that have changed since the version that the request names. It does
//!    not involve its replicas, so hibernating groups stay asleep.
//! 4. The copy of that node's statuses is now *fresh* for the fetch. [`NodeStatuses::decide`] confirms the
//!    leader's commit index, for example 42, if the leader and a majority of the voters have fresh statuses that
//!    name the same term, leader and voters as the follower's own.
//! 5. When the follower has applied entry 42, the fetch gets a [`GatePass`] and reads the local log.
//!
//! This takes one round trip, at the leader too. A sole voter needs none.
//!
//! # Writes with `acks=1`
//!
//! A leader acknowledges such a write before its commit, so its read index also names the last entry that it has
//! acknowledged. If the replica has not applied that entry, the [`GatePass`] names it. The request may then serve
//! committed records immediately. Before it reports the end of the log, it waits in
//! [`ReadGate::await_acknowledged`] until the replica has applied that entry or an entry of a later term.
//!
//! # Why this is safe
//!
//! Let a read arrive at time t, and let its statuses name leader L, term T and voters V. The claim is that the read
//! covers every entry that had any effect before t, such as an acknowledgement or another read, unless that entry
//! is never committed.
//!
//! 1. *Every status that counts was current at some time after t.* The local status is read after t. A copy is
//!    fresh only if its node responded to a request of this incarnation with the read's ticket or a later one,
//!    and those were sent after t. Changes are applied only to a copy that they continue, and they include
//!    withdrawn statuses, so an omitted status is as current as a listed one.
//! 2. *A status is never behind its replica.* A replica publishes it before it sends, writes or applies anything
//!    of a Raft `Ready`, and before it acknowledges a write with `acks=1`. A status with term T therefore shows that
//!    the replica had not voted in a later term. A replica that may have forgotten votes, because its disk was
//!    replaced or rolled back, has no status.
//! 3. *No later leader was elected before t.* The first one needed the votes of a majority of its own voters.
//!    They are V or differ from V by one member, because L proposes a change only after it has applied the
//!    previous one, and a candidate has applied all changes but the last in its log (see `replica/members`). That
//!    majority overlaps the majority of V that was still in term T after t. A leadership transfer is an ordinary
//!    election in this respect.
//! 4. *L's commit index covers the earlier terms.* L states it only once it has committed an entry of term T. An
//!    entry of an earlier term either precedes that one or is never committed, whether or not it was acknowledged.
//! 5. *L's read index covers term T.* By 1 and 2, it includes what L committed or acknowledged before t. Terms never
//!    decrease along a log, so a replica that has applied an entry of a later term has applied all entries of term T
//!    that are ever committed. A leader change therefore ends the wait for a lost write without a new confirmation.
//!
//! The decision depends only on the statuses. A fetch session therefore need not repeat it for a partition whose
//! statuses are unchanged, which its [`Watch`] shows, if the same [`Witnesses`] are fresh again. `make model`
//! checks these rules exhaustively on a small cluster.
//!
//! # The ReadIndex round
//!
//! In any doubt a read falls back to a ReadIndex round for its partition, which wakes the group. That happens
//! if a status is missing or disagrees, and if a needed peer is down or does not respond.
//!
//! 1. The follower sends one `ReadIndexRequest` to the leader, on behalf of all requests that are waiting.
//!    Requests that arrive later wait for the next round.
//! 2. The leader adds the request to its `ReadIndexQueue`. Once it has committed an entry of its own term, it
//!    passes one unique *read context* to Raft for all queued requests.
//! 3. Raft records the commit index and sends heartbeats that carry the context. Responses from a majority of the
//!    voters prove that no newer leader had been elected when the index was recorded.
//! 4. The leader sends a `ReadIndexResponse` with that index and its last acknowledged entry.
//!
//! A round that is rejected, times out or is interrupted by a leader change is repeated. A request that has not
//! passed by its [`GateDeadline`] fails with a [`GateError`]; it is never served from unconfirmed state.
//!
//! Apart from the board, this module has pure data structures without access to Raft, the clock or the network.
//! `replica/read_index`, `replica/status` and `host/statuses` connect them. Tests: `tests/gate.rs`,
//! `tests/statuses.rs`.

mod board;
mod continuation;
mod node_statuses;
mod own_statuses;
mod peer_statuses;
mod read_index_queue;
mod round_trips;
mod status;
mod waiters;

use chronik_log::Index;
use chronik_wire::types::NodeId;

pub(crate) use board::UpdateSignal;
pub use board::{StatusBoard, Watch};
pub use continuation::{Continuation, ReadExtent};
pub use node_statuses::{Confirmation, Decision, NodeStatuses, Witnesses};
pub(crate) use read_index_queue::{ReadIndexOrigin, ReadIndexQueue, ReadIndexRequest};
pub use status::{
    LogPosition, ReadIndex, ReplicaStatus, STATUS_KEY, StatusRequest, StatusResponse, StatusVersion, Ticket,
};
pub use waiters::{GateResults, LeaderContact, ReadGate, RoundTarget};

/// When a request fails at the read gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GateDeadline {
    /// The time at which the request fails in any case.
    pub at_ms: u64,
    /// The time from which it fails if the replica is not in contact with its leader, or has a stalled disk. A
    /// distant replica thus responds late, and one that cannot catch up fails early.
    pub if_silent_ms: u64,
}

impl GateDeadline {
    /// Returns a deadline that does not depend on the contact with the leader.
    pub fn at(at_ms: u64) -> GateDeadline {
        GateDeadline { at_ms, if_silent_ms: at_ms }
    }
}

/// What the reads at a replica are waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GateWait {
    /// Contact with a leader. On the leader, this refers to a majority of the voters.
    Contact,
    /// The entries up to their read index.
    Entries,
    /// The response of a leader that is in contact.
    Response,
}

/// The result of passing the read gate: this replica has applied every entry that was committed before the
/// request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatePass {
    /// Whether the request had to wait for this replica to apply entries after the leader's response.
    pub waited: bool,
    /// The group's commit index at some time after the request arrived. This replica has applied it.
    pub index: Index,
    /// An entry that was acknowledged with `acks=1` and whose outcome this replica does not know yet. A response
    /// that reports the end of the log must wait for it first.
    pub acknowledged: Option<LogPosition>,
}

impl GatePass {
    /// Returns the pass of a replica whose last entry, `applied`, covers the committed part of `read_index`.
    fn new(read_index: ReadIndex, applied: LogPosition, waited: bool) -> GatePass {
        let acknowledged = read_index.acknowledged.filter(|acknowledged| *acknowledged > applied);
        GatePass { waited, index: read_index.committed, acknowledged }
    }
}

/// Why a request did not pass the read gate. The error codes named here are those of a recent Fetch version;
/// the broker chooses the code per API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GateErrorKind {
    /// The leader's response did not arrive in time although a leader is known, or this replica did not apply
    /// the index in time, or the gate is full. The client should retry at this replica
    /// (OFFSET_NOT_AVAILABLE).
    #[error("the replica has not caught up with its leader")]
    Behind,
    /// No leader was known at the deadline. The client should refresh its metadata (NOT_LEADER_OR_FOLLOWER).
    #[error("there is no leader")]
    NoLeader,
    /// The replica is not hosted here, has left its group, or was removed while the request waited
    /// (NOT_LEADER_OR_FOLLOWER).
    #[error("the replica is not on this node")]
    Removed,
    /// The replica has stopped or could not be opened, or its log conflicts with the leader's
    /// (KAFKA_STORAGE_ERROR).
    #[error("the replica has stopped")]
    Stopped,
}

/// The error of a request that did not pass the read gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot confirm that the read is up to date: {kind}; last known leader: {}",
    crate::ids::leader_name(.leader)
)]
pub struct GateError {
    pub kind: GateErrorKind,
    /// The leader that this replica currently knows, if any.
    pub leader: Option<NodeId>,
}
