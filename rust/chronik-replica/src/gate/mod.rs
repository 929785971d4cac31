//! The read gate, which makes reads linearizable at every replica.
//!
//! A replica's own state can be stale: a follower may lag, and a leader may have been deposed without knowing
//! it. A response that depends on the end of the log, such as a high watermark or an empty fetch, could then
//! miss records that were already acknowledged. Every such request therefore waits at the read gate until the
//! replica has applied everything that was committed before the request arrived. This is Raft's ReadIndex
//! protocol. It uses no leases, so its safety does not depend on clocks.
//!
//! For example, a fetch at a follower:
//!
//! 1. The fetch enters the follower's [`ReadGate`] and waits for the next *round*.
//! 2. In its next turn, the follower starts the round: it sends one `ReadIndexRequest` to the leader on
//!    behalf of all requests that are waiting. Only one round is in flight at a time. Requests that arrive
//!    later wait for the next round, because the leader may have recorded its commit index before they
//!    arrived.
//! 3. The leader adds the request to its [`ReadIndexQueue`]. Once it has committed an entry of its own term,
//!    it passes one unique *read context* to Raft for all queued requests.
//! 4. Raft records the commit index, for example 42, and sends heartbeats that carry the context. Responses
//!    from a majority of the voters prove that no newer leader had been elected when the index was recorded.
//! 5. The leader sends a `ReadIndexResponse` with index 42.
//! 6. When the follower has applied entry 42, the fetch gets a [`GatePass`] and reads the local log.
//!
//! A read at the leader takes the same steps without the request and response messages. A leader that is the
//! only voter, and has applied all committed entries including one of its own term, passes reads immediately.
//!
//! If a round is rejected, times out or is interrupted by a leader change, its requests move to the next
//! round. A request that has not passed by its deadline fails with a [`GateError`]; it is never served from
//! unconfirmed state.
//!
//! [`ReadGate`] and [`ReadIndexQueue`] are pure data structures without access to Raft, the clock or the
//! network. `replica/read_index` connects them to Raft and sends their messages. Tests: `tests/gate.rs`.

mod read_index_queue;
mod waiters;

use chronik_log::Index;
use chronik_wire::types::NodeId;

pub(crate) use read_index_queue::{ReadIndexOrigin, ReadIndexQueue, ReadIndexRequest};
pub(crate) use waiters::{GateResults, ReadGate, RoundTarget};

/// The result of passing the read gate: this replica has applied every entry that was committed before the
/// request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatePass {
    /// Whether the request had to wait for this replica to apply entries after the leader's response.
    pub waited: bool,
    /// The group's commit index at some time after the request arrived. This replica has applied it.
    pub index: Index,
}

/// Why a request did not pass the read gate. The error codes named here are those of a recent Fetch version;
/// the broker chooses the code per API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GateErrorKind {
    /// The leader's response did not arrive in time although a leader is known, or this replica did not apply
    /// the index in time, or the gate is full. The client should retry at this replica
    /// (OFFSET_NOT_AVAILABLE).
    Behind,
    /// No leader was known at the deadline. The client should refresh its metadata (NOT_LEADER_OR_FOLLOWER).
    NoLeader,
    /// The replica is not hosted here, has left its group, or was removed while the request waited
    /// (NOT_LEADER_OR_FOLLOWER).
    Removed,
    /// The replica has stopped or could not be opened, or its log conflicts with the leader's
    /// (KAFKA_STORAGE_ERROR).
    Stopped,
}

/// The error of a request that did not pass the read gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot confirm that the read is up to date: {kind:?}; last known leader: {leader:?}")]
pub struct GateError {
    pub kind: GateErrorKind,
    /// The leader that this replica currently knows, if any.
    pub leader: Option<NodeId>,
}
