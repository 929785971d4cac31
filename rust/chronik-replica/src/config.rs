//! The configuration of a host and its replicas: timing, durability, voters, topic settings and injected
//! faults. Also defines the [`StateMachine`] trait.

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::compaction::CompactionRules;
use chronik_log::{Index, LogConfig, Term};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::gate::LogPosition;
use crate::limits;
use crate::memory::MemoryBudget;
use crate::reached_limits::ReachedLimits;

/// Determines when written entries count as persisted. The steps of a turn have the same order in all modes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// Logs are synced inside the turn. For disks whose sync is instant, such as the in-memory disk.
    Inline,
    /// A turn returns a [`SyncJob`](crate::SyncJob), which the I/O layer runs and reports with `on_synced`.
    /// For files with durability `fsync`.
    Deferred,
    /// Entries count as persisted once they are written. For durability `os`.
    Never,
}

impl SyncMode {
    /// Returns `log` with its `fsync` flag set to match this mode. The mode alone decides whether a log
    /// syncs, also when the log settings change later. A log that expected syncs but got none would keep the
    /// files of all closed segments open. A log that stopped syncing would never release the votes and
    /// acknowledgements that wait for the next sync.
    pub(crate) fn apply_to_log_config(self, log: Arc<LogConfig>) -> Arc<LogConfig> {
        let fsync = self != SyncMode::Never;
        if log.fsync == fsync { log } else { Arc::new(LogConfig { fsync, ..LogConfig::clone(&log) }) }
    }
}

/// Whether the read gate is enabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GateMode {
    /// Every read that depends on the end of the log waits at the read gate.
    #[default]
    On,
    /// Like `On`, but every read takes the fallback, a ReadIndex round. Exists to test the rounds, which are otherwise rare.
    RoundsOnly,
    /// Requests pass immediately, so reads can be stale. Exists to show that a test detects stale reads.
    Off,
}

/// Faults that a test can inject. The default injects none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    pub gate: GateMode,
}

/// Whether the votes and acknowledgements of a replica count toward a quorum. This depends on the history of
/// its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VoterStatus {
    /// The disk has every vote and acknowledgement that was ever given under this identity, so new ones
    /// count.
    #[default]
    Voter,
    /// An unadmitted replica: its disk may lack votes and acknowledgements that were given under this node's
    /// id, for example because the disk was replaced. The replica follows the leader and serves reads, but
    /// never votes or campaigns, and its responses count toward no quorum.
    ///
    /// A vote given from the previous disk may still be in flight. If this replica's acknowledgements
    /// counted, a leader could commit entries that the candidate of that vote does not have.
    Learner,
}

/// Upper bounds on what a suspended replica may have forgotten, taken from all voters after its restart (see
/// `replica/suspension`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteFloor {
    /// The highest term of any voter.
    pub term: Term,
    /// The end of the most recent log that can be elected.
    pub last_entry: LogPosition,
}

/// Settings shared by all replicas of one node on one shard.
#[derive(Clone, Debug)]
pub struct HostConfig {
    pub node: NodeId,
    /// A random number drawn when the process starts. It keeps ReadIndex request ids and contexts unique
    /// across restarts.
    pub incarnation: u64,
    /// Seed from which the election timeouts are derived.
    pub seed: u64,
    /// Interval between calls of `on_tick`, in milliseconds.
    pub tick_ms: u64,
    /// Minimum number of ticks without a message from a leader before an election. The randomized timeout is
    /// up to twice as long.
    pub election_ticks: usize,
    /// Ticks between a leader's heartbeats; less than `election_ticks`.
    pub heartbeat_ticks: usize,
    /// How long a node has been silent when the I/O layer reports it as unresponsive, in milliseconds.
    pub peer_timeout_ms: u64,
    /// Maximum time that a request waits at the read gate, in milliseconds.
    pub gate_cap_ms: u64,
    /// Whether replicas may hibernate, which stops their ticks. Only tests turn this off.
    pub hibernates: bool,
    pub sync: SyncMode,
    /// Free disk space below which produce requests are rejected, in bytes. The remainder is reserved for
    /// Raft's own writes and for the metadata and coordinator partitions.
    pub disk_reserve_bytes: u64,
    pub memory: Arc<MemoryBudget>,
    /// Maximum total size of the recent entries that the logs of this shard cache in memory, in bytes.
    pub tail_bytes_max: usize,
    /// Maximum size of the entries that this shard has read from disk and is sending to lagging followers, in bytes.
    pub catch_up_bytes_max: usize,
    /// Size of the chunks in which a larger snapshot is transferred, in bytes; at most
    /// [`limits::SNAPSHOT_CHUNK_BYTES_MAX`].
    pub snapshot_chunk_bytes: usize,
    pub faults: Faults,
    pub reached_limits: Arc<ReachedLimits>,
}

impl HostConfig {
    /// Returns a configuration with fast timing for tests: 10 ms ticks, a 150-300 ms election timeout, 30 ms
    /// heartbeats and inline syncs.
    pub fn for_test(node: NodeId) -> HostConfig {
        HostConfig {
            node,
            incarnation: 1,
            seed: 1,
            tick_ms: 10,
            election_ticks: 15,
            heartbeat_ticks: 3,
            peer_timeout_ms: 160,
            gate_cap_ms: 5_000,
            hibernates: true,
            reached_limits: Arc::default(),
            sync: SyncMode::Inline,
            disk_reserve_bytes: limits::DISK_RESERVE_BYTES,
            memory: MemoryBudget::new(4 << 30),
            tail_bytes_max: limits::TAIL_BYTES_MAX,
            catch_up_bytes_max: limits::CATCH_UP_BYTES_MAX,
            snapshot_chunk_bytes: limits::SNAPSHOT_CHUNK_BYTES_MAX,
            faults: Faults::default(),
        }
    }

    /// Returns the minimum election timeout, in milliseconds.
    pub(crate) fn election_timeout_ms(&self) -> u64 {
        self.election_ticks as u64 * self.tick_ms
    }

    /// Returns two heartbeat intervals, within fixed bounds. This is the read gate's initial timeout for a
    /// ReadIndex response, its backoff after a rejection, and the timeout of a follower's request for a chunk
    /// of the files that hold a log's compacted records.
    pub(crate) fn round_trip_timeout_ms(&self) -> u64 {
        let heartbeats_ms = 2 * self.tick_ms * self.heartbeat_ticks as u64;
        heartbeats_ms.clamp(limits::ROUND_TIMEOUT_MS_MIN, limits::ROUND_TIMEOUT_MS_MAX)
    }
}

/// The topic settings that affect a replica. They can be replaced while it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSettings {
    /// `min.insync.replicas`: the ISR size required to append an `acks=all` batch, and the number of members
    /// that must persist the batch before it is acknowledged. It is capped at the replication factor.
    pub min_insync_replicas: usize,
    /// The replicas that the partition has lost in a restore or with a removed node. They count toward its factor.
    pub vacancies: usize,
    /// How long a member may lag before it leaves the ISR, in milliseconds.
    pub replica_lag_max_ms: u64,
    /// Age at which records may be deleted, in milliseconds; `None` for no limit.
    pub retention_ms: Option<u64>,
    /// Log size above which old records may be deleted, in bytes; `None` for no limit.
    pub retention_bytes: Option<u64>,
    /// The compaction settings; `None` if the topic is not compacted.
    pub compaction: Option<CompactionRules>,
    /// How long the state of an unused producer id is kept, in milliseconds.
    pub producer_expiry_ms: u64,
}

impl Default for TopicSettings {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        TopicSettings {
            min_insync_replicas: 1,
            vacancies: 0,
            replica_lag_max_ms: 30_000,
            retention_ms: Some(7 * 24 * 3_600_000),
            retention_bytes: None,
            compaction: None,
            producer_expiry_ms: 24 * 3_600_000,
        }
    }
}

/// A state machine that is replicated on a partition, such as the metadata controller or a coordinator. It
/// receives committed batches in log order, exactly once per incarnation, and must be deterministic. Producer
/// (idempotence) state is built into the replica and does not use this trait.
pub trait StateMachine {
    /// Applies one committed batch whose first record has `base_offset`. This includes the control batches
    /// that end transactions.
    ///
    /// # Errors
    /// The batch cannot be decoded. The replica then stops and takes no further snapshot: another replica may
    /// have applied the batch, so skipping it would make their states differ.
    fn apply(&mut self, batch: &Bytes, base_offset: Offset, index: Index) -> Result<(), StateMachineError>;
    /// Serializes the whole state. After `restore` of these bytes, another replica must behave identically.
    fn snapshot(&self) -> Bytes;
    /// Returns a function that builds the snapshot of the current state later, if copying the state is much cheaper
    /// than encoding it. That snapshot must be small enough to be stored.
    fn defer_snapshot(&self) -> Option<chronik_log::StateEncoder> {
        None
    }
    /// Estimates the size of a snapshot, or returns 0 if segments need not grow with it.
    fn stored_bytes(&self) -> usize {
        0
    }
    /// Replaces the whole state with a snapshot.
    ///
    /// # Errors
    /// The bytes are not a snapshot of this state machine. The replica then stops.
    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError>;
}

/// Why a state machine could not decode a batch or a snapshot. The bytes have passed their checksum, so this
/// is not corruption, and a copy from another replica would not help.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}; start this node with the release that wrote the data, or a later one")]
pub struct StateMachineError(pub String);

/// The parameters for creating or opening a replica.
pub struct ReplicaSpec {
    /// The partition, which also identifies the Raft group.
    pub key: PartitionKey,
    /// The initial voters of the group. The list is the same on every node and never changes; later
    /// membership changes are in the log.
    pub voters: Vec<NodeId>,
    /// The [generation](crate::MemberId::generation) of the member that this replica is; 0 for an initial
    /// member.
    pub generation: u32,
    /// The generation that this replica takes on if the group admits its disk as the replacement of a lost
    /// one. Set only for the metadata group, whose generations are derived from disk ids. The replica
    /// switches to it once a message or a membership change refers to it by that generation.
    pub successor: Option<u32>,
    /// Whether this replica's votes and acknowledgements count; `None` uses the status of the node.
    pub voter_status: Option<VoterStatus>,
    /// The voter that campaigns as soon as its replica is opened, so that a new group gets a leader without
    /// waiting for an election timeout.
    pub designated: NodeId,
    /// The log's directory on the node's disk.
    pub dir: String,
    pub log: Arc<LogConfig>,
    pub settings: TopicSettings,
    /// The state machine of a metadata or coordinator partition; `None` for an ordinary topic.
    pub state_machine: Option<Box<dyn StateMachine>>,
}
