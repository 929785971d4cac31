//! The model that the group, transaction and share coordinators have in common.
//!
//! A coordinator is replicated through one partition of an internal topic. Its *hard state* is the result of
//! that partition's log: every replica applies the records in log order to a [`CoordinatorState`]. Only the
//! leader has a [`Coordinator`], the state machine that serves requests. It holds a copy of the hard state,
//! which is ahead of the committed log by the records that the leader has appended but not yet seen
//! committed. It also holds the *soft state*, which is not in the log: timers and parked requests. Its inputs
//! are requests and the time; its outputs are records to append and replies to send.
//!
//! A request takes this path:
//!
//! 1. A handler passes the request and a [`RequestId`] to the leader's state machine.
//! 2. The state machine creates records, applies them to its own copy of the hard state immediately, and
//!    returns them with the replies in an [`Output`].
//! 3. The broker appends the records, and sends the replies once everything appended so far is committed.
//!
//! If an append fails or leadership is lost, the state machine is dropped together with its pending requests.
//! The next leader builds a new one from the hard state.
//!
//! Coordinators must be deterministic and free of I/O: they never read a clock, draw random numbers, iterate
//! over an unordered map or use a socket.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::types::{Offset, PartitionIndex};

use crate::capacity::{Capacity, StateFull};

/// Matches a reply to its request. An id is never reused during the lifetime of a state machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// The time and randomness passed to every call, so that a state machine needs no clock or random source of
/// its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inputs {
    /// The monotonic time, in milliseconds, on which session and other timeouts are measured. It never goes
    /// back, and a test may advance it.
    pub now_ms: i64,
    /// The wall clock, in milliseconds since the Unix epoch. It is used for timestamps that outlive the
    /// process, not for in-memory timers.
    pub wall_ms: i64,
    /// A fresh random number for this call, used to generate ids.
    pub random: u128,
}

/// One record of a coordinator's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoordinatorRecord {
    /// The key, in Kafka's format for the internal topic.
    pub key: Bytes,
    /// The new value for the key; `None` is a tombstone, which deletes the key.
    pub value: Option<Bytes>,
}

impl CoordinatorRecord {
    /// Returns the combined size of key and value, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, |value| value.len())
    }
}

/// Identifies the transaction that records belong to. The records take effect only when a commit marker is
/// applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenTransaction {
    /// The producer id.
    pub producer: i64,
    /// The producer epoch.
    pub epoch: i16,
}

/// Records that are appended atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CoordinatorBatch {
    /// The records, in order. Never empty.
    pub records: Vec<CoordinatorRecord>,
    /// The transaction that the records belong to, if any.
    pub transaction: Option<OpenTransaction>,
}

/// Instructs the broker to write the commit or abort marker of a decided transaction to each of its
/// partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MarkerRequest {
    /// Identifies the transaction when the broker reports that the markers are written.
    pub transactional_id: Arc<str>,
    /// The id of the producer whose transaction the marker ends.
    pub producer_id: i64,
    /// The producer epoch to write in the marker.
    pub producer_epoch: i16,
    /// True for a commit marker, false for an abort marker.
    pub commit: bool,
    /// Kafka's transaction version. From version 2 (KIP-890), the marker has a higher epoch than the
    /// transaction's records.
    pub transaction_version: i8,
    /// The topics and partitions that need a marker, in order. Never empty.
    pub partitions: Vec<(Arc<str>, PartitionIndex)>,
}

/// The records and replies that result from one call to a state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output<R> {
    /// The batches to append, in order. The state machine has already applied them to its own state.
    pub batches: Vec<CoordinatorBatch>,
    /// The replies to send once everything that the state machine has appended so far, including these
    /// batches, is committed.
    pub replies: Vec<(RequestId, R)>,
}

impl<R> Default for Output<R> {
    fn default() -> Self {
        Output { batches: Vec::new(), replies: Vec::new() }
    }
}

impl<R> Output<R> {
    /// Returns an output with a single reply and no records.
    pub fn from_reply(request_id: RequestId, reply: R) -> Output<R> {
        Output { batches: Vec::new(), replies: vec![(request_id, reply)] }
    }

    /// Appends the batches and replies of `later` to this output.
    pub fn merge(mut self, later: Output<R>) -> Output<R> {
        self.batches.extend(later.batches);
        self.replies.extend(later.replies);
        self
    }
}

/// The hard state of one coordinator partition, built by applying its log. Equal logs produce byte-identical
/// snapshots.
pub trait CoordinatorState: Clone + Default + Send + Sync + 'static {
    /// Applies one committed record.
    ///
    /// # Errors
    /// The record does not decode, in which case the replica stops, or it contradicts the state
    /// (`Inconsistent`). The state is unchanged in both cases.
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        offset: Offset,
        timestamp_ms: i64,
        transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError>;

    /// Applies a transaction's commit or abort marker.
    fn apply_marker(&mut self, transaction: OpenTransaction, committed: bool);

    /// Estimates the memory of this copy of the state, including the overhead of maps and allocations. Takes constant time.
    fn memory_bytes(&self) -> usize;

    /// Serializes the entire state.
    fn snapshot(&self) -> Bytes;

    /// Returns an estimate of the size of a snapshot.
    fn stored_bytes(&self) -> usize {
        self.memory_bytes()
    }

    /// Rebuilds the state from a snapshot.
    ///
    /// # Errors
    /// The bytes are not a valid snapshot of this type of state.
    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError>;
}

/// The state machine that serves requests at the leader of a coordinator partition.
pub trait Coordinator {
    /// The hard state, which every replica keeps.
    type State: CoordinatorState;
    /// The broker's limits and defaults for this coordinator.
    type Config;
    /// The requests that the coordinator handles.
    type Request;
    /// The replies to those requests.
    type Reply;

    /// Creates the state machine of a new leader from the hard state. Every existing group member starts with
    /// a full session timeout.
    fn activate(state: Self::State, config: Self::Config, inputs: Inputs) -> Self;

    /// Handles a request. The reply is in the returned output or, if the request is parked, in the output of
    /// a later call. The caller must first call [`Coordinator::on_time`] until no deadline is due at
    /// `inputs.now_ms`.
    fn handle(
        &mut self,
        request_id: RequestId,
        request: Self::Request,
        inputs: Inputs,
    ) -> Output<Self::Reply>;

    /// Whether the next leader would derive the records of this request again from the committed log. Its replies then need
    /// not wait for them.
    fn is_repeated_after_failover(&self, _request: &Self::Request) -> bool {
        false
    }

    /// Handles the deadlines that are due. Called when [`Coordinator::next_deadline_ms`] is reached or a test
    /// has advanced the clock.
    fn on_time(&mut self, inputs: Inputs) -> Output<Self::Reply>;

    /// Whether a cleanup that [`Coordinator::on_time`] began needs more steps. Unlike a deadline, it does not hold up requests.
    fn has_unfinished_cleanup(&self) -> bool {
        false
    }

    /// Runs the next step of that cleanup.
    fn continue_cleanup(&mut self, _inputs: Inputs) -> Output<Self::Reply> {
        Output::default()
    }

    /// Keeps the data that expires after `confirmed_ms`, the last wall-clock time that the cluster has confirmed.
    fn limit_expiry(&mut self, _confirmed_ms: Option<i64>) {}

    /// Returns the time, on the clock of [`Inputs::now_ms`], at which [`Coordinator::on_time`] must next be
    /// called.
    fn next_deadline_ms(&self) -> Option<i64>;

    /// Handles a transaction marker that has been committed in this partition's log.
    fn on_marker(
        &mut self,
        transaction: OpenTransaction,
        committed: bool,
        inputs: Inputs,
    ) -> Output<Self::Reply>;

    /// Takes the marker requests created since the last call. The caller must call this after every input and
    /// after [`Coordinator::activate`].
    ///
    /// Like a reply, a marker request is carried out only once everything that the state machine has appended
    /// so far is committed. The broker retries until every partition has its marker, and then reports
    /// completion in a request to the coordinator. Pending marker requests are lost when the state machine is
    /// dropped; the next leader issues them again.
    fn take_marker_requests(&mut self) -> Vec<MarkerRequest> {
        Vec::new()
    }

    /// Takes the details of the last request that was rejected because the state is full, for the broker's
    /// log and metrics.
    fn take_state_full_rejection(&mut self) -> Option<StateFull> {
        self.capacity().rejection.take()
    }

    /// Returns the limits on the state. The caller updates the node's memory use in them before each request.
    fn capacity(&mut self) -> &mut Capacity;

    /// Estimates the memory of the soft state and of the coordinator's copy of the hard state. Takes constant time.
    fn memory_bytes(&self) -> usize;

    /// Applies a changed broker configuration.
    fn configure(&mut self, config: Self::Config);
}

/// Returns which of `partitions` coordinator partitions is responsible for a group id or transactional id, or
/// 0 if there are no partitions. Uses Java's `String.hashCode`, as Kafka and its tools do.
pub fn partition_for(name: &str, partitions: i32) -> i32 {
    let hash =
        name.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    // `i32::MIN` has no absolute value and maps to 0, as in Kafka.
    hash.checked_abs().unwrap_or(0).checked_rem(partitions).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_for_matches_java_hash_code() {
        // Java: "test".hashCode() == 3556498, "my-group".hashCode() == -1906497762.
        assert_eq!(partition_for("test", 50), 48);
        assert_eq!(partition_for("my-group", 50), 12);
        assert_eq!(partition_for("kafka-txn-0", 50), 30);
        assert_eq!(partition_for("größe", 50), 7);
        assert_eq!(partition_for("", 50), 0);
        assert_eq!(partition_for("test", 0), 0);
        // This string hashes to `i32::MIN`.
        assert_eq!(partition_for("polygenelubricants", 50), 0);
    }
}
