//! Replicates partitions with Raft: one Raft member per partition, and a host that drives all members on one
//! shard.
//!
//! The Raft log is the Kafka log: one record batch is one Raft entry, stored once by `chronik-log`. A
//! [`Replica`] owns Raft's `RawNode` and processes each `Ready` in the order that Raft documents. A [`Host`]
//! owns the replicas of one node on one shard and runs them in turns. It takes time, messages, sync results
//! and requests as inputs, and returns messages and disk jobs in a [`TurnOutput`]. Reads that depend on the
//! end of the log first wait at the read gate (see `gate`).
//!
//! The crate uses no sockets, threads, clocks or random source. The same code therefore runs in production,
//! inside a test process and in the seeded simulation.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod awake;
mod batch;
mod catch_up;
mod checksum;
mod cluster;
mod compaction;
mod config;
mod counters;
mod dirty;
mod disk_space;
mod disk_stalls;
mod election;
mod entry;
mod error;
mod fence;
pub mod gate;
mod host;
mod ids;
mod isr;
pub mod limits;
mod logging;
mod members;
mod memory;
mod message;
mod new_members;
mod offline;
mod producers;
mod reached_limits;
mod read_failures;
mod replica;
mod shared;
mod snapshot;
mod snapshot_transfer;
mod storage;
mod tally;
#[cfg(feature = "testing")]
pub mod testing;
mod throttle;
mod waiter;

pub use checksum::Checkpoint;
pub use chronik_log::compaction::{CompactionRules, PrefixPosition};
pub use chronik_log::{FoundBatch, Index, ReadPlan, Term};
pub use cluster::{AnnouncedLeader, Announcements, LiveNodes};
pub use config::{
    Faults, GateMode, HostConfig, ReplicaSpec, StateMachine, StateMachineError, SyncMode, TopicSettings,
    VoteFloor, VoterStatus,
};
pub use counters::{Counter, ReplicaCounters};
pub use disk_stalls::{DiskLatency, DiskMonitor, DiskWait, DiskWork};
pub use entry::describe_entry;
pub use error::{AppendError, ReadError, ReplicaError};
pub use fence::{Fence, Rebuild};
pub use gate::{
    GateDeadline, GateError, GateErrorKind, GatePass, GateWait, LogPosition, StatusBoard, Ticket, Watch,
    Witnesses,
};
pub use host::{
    ColdRead, Host, LogRecovery, LogSync, LogSyncResult, LogTask, LogTaskKind, LogTaskReport, RecoveredLog,
    SyncId, SyncJob, SyncReport, TurnOutput,
};
pub use ids::MemberId;
pub use members::{Membership, TargetMember};
pub use memory::{Charge, MemoryBudget, MemoryUse, guarded_bytes};
pub use message::{ChecksumComparison, DurableResponse, ReadIndexOutcome, ReplicaMessage};
pub use offline::OfflineReplica;
pub use producers::VerificationGuard;
pub use reached_limits::ReachedLimits;
pub use replica::{
    AbortedTransaction, Acks, AppendCondition, AppendReceiver, AppendRequest, Appended, BatchOrder,
    BatchState, BatchStatus, Cleanup, EndMarker, EpochEnd, FollowerProgress, ProducerState, ReadView,
    Replica, Role, TimestampedOffset, VotingState,
};
pub use shared::{DiskActivity, ExpiredRecords, LeaderChange, RetentionReports, SuspectFile};
pub use snapshot::state_machine_snapshot;
pub use snapshot_transfer::SnapshotId;
pub use throttle::{ReplicationThrottle, ThrottleRules, ThrottledReplicas};
