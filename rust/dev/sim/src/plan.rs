//! The plan of a schedule: the cluster, the network, the clients, and every fault with its time. A plan is
//! generated from a seed, can be minimised by removing faults, and can be saved as a TOML file.
//!
//! All randomness during the run (latencies, which bytes survive a crash, what clients write) derives from
//! the plan's seed, so the plan fully determines the run.
//!
//! The simulator injects these faults and events:
//!
//! - Nodes: crashes in which unsynced bytes are lost or torn at sector boundaries, power failures in the
//!   middle of a write or on all nodes, pauses, and clocks that drift and jump.
//! - Network: partitions of every shape; lost, duplicated, reordered and delayed messages; and nodes that go
//!   silent, with the messages in flight to them delayed or lost. Some schedules have round trips of up to
//!   300 ms between all nodes, or to one node, and use the server's timeouts. Others deliver most messages
//!   twice, so that old responses reach new reads.
//!   Single messages arrive up to minutes late, and links have a limited bandwidth and a bounded queue.
//! - Disks: slow, stalled, full, failing, corrupted and wiped disks; exhausted file descriptors; reads and
//!   starts that wait for the disk; a nearly empty cache of recent entries; journals that fill up, fail and
//!   are replayed; and hundreds of segments with missing or corrupt index files.
//! - Administration: leadership transfers, recreated and compacted topics, expiring records, nodes that join
//!   and leave, replica reassignments, and restoring the whole cluster to an earlier state.
//! - Operators: deleted files and directories, disks restored from an older copy, the removal of a live node
//!   while another is down, one full disk, and rolling upgrades and rollbacks between cluster levels.
//! - Clones: a second process on a copy of a running node's disk, which calls the peers while other faults
//!   continue.
//! - Repairs: volumes that vanish and return, corruption under a node that scrubs, and power failures with
//!   durability `os`. Whenever a node deletes a replica's directory, another disk must have its committed
//!   records.
//! - Wrong inputs: one node with a shorter retention, a clock that is off by a month, or an unreadable file.
//!   Records may expire only by the cluster's policy and the true time.
//! - Balancing: continuous balancing of replicas and leaders, and replication throttles down to zero. Such a
//!   schedule must end balanced. A node then loses a replica, which must be replaced while throttled moves to
//!   that node are pending.
//! - Lost majorities: unclean elections during crashes, network partitions and disk losses. Only the records
//!   that an election reports may be lost, and no old replica may reach a term of the new group.
//! - Backups: separate scenarios take backups during these faults. Each backup that succeeds must have
//!   everything that was committed before it began, and exactly-once copies must stay exact across a restore.

mod balancing;
mod clients;
mod clones;
mod conditions;
mod convergence;
mod draw;
mod file;
mod liveness;
mod lost_majorities;
mod modes;
mod nodes;
mod operators;
mod reads;
mod settings;
mod swarm;
mod volumes;
mod wrong_inputs;

use chronik_history::Consistency;
use serde::{Deserialize, Serialize};

use crate::random::Random;
pub use balancing::Balancing;
pub use liveness::ProgressPlan;
pub use modes::Mode;

/// The topic for which unclean elections are requested.
pub(crate) const REBUILT_TOPIC: &str = "rebuilt";

/// The complete description of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The rule that the plan violates, if it is kept for a fault that is not fixed yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_rule: Option<String>,
    /// The seed of all randomness during the run.
    pub seed: u64,
    /// Duration of the fault phase, in simulated milliseconds.
    pub duration_ms: u64,
    /// Time for which the faults continue without any client, in milliseconds. Set only in convergence mode.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub quiet_ms: u64,
    /// The nodes, disks and topics.
    pub cluster: ClusterPlan,
    /// The behaviour of the links between nodes.
    pub network: NetworkPlan,
    /// The clients.
    pub workload: WorkloadPlan,
    /// The faults, ordered by start time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
}

/// The configuration of the nodes, disks, timers and topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterPlan {
    /// Number of initial nodes. Their IDs start at 1.
    pub nodes: i32,
    /// The partition count of each topic.
    pub topics: Vec<i32>,
    /// The replication factor of the topics, if they do not have a replica on each initial node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<i32>,
    /// The partition count of an additional topic that is written only rarely; 0 if there is no such topic.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub idle_partitions: i32,
    /// The read consistency of each topic, and then of the idle topic. A topic without an entry is linearizable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consistency: Vec<Consistency>,
    /// How logs are synced.
    pub durability: SyncPlan,
    /// Length of a Raft tick, in milliseconds. The election and heartbeat timeouts derive from it.
    pub tick_ms: u64,
    /// Whether the timeouts have as many ticks as in the server profile, instead of the test profile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub server_timers: bool,
    /// Mean duration of a sync, in microseconds.
    pub sync_us: u64,
    /// Maximum delay between an input and the turn that handles it, in microseconds.
    pub turn_us: u64,
    /// The rate of each node's clock: 1,000 matches simulated time, and 500 is half as fast.
    pub clock_per_mille: Vec<u64>,
    /// Segment size of the topics, in bytes.
    pub segment_bytes: u64,
    /// The topics' `min.insync.replicas`.
    pub min_insync: i32,
    /// The topics' `retention.bytes`; 0 leaves it unset.
    pub retention_bytes: u64,
    /// The topics' `retention.ms`; 0 leaves it unset.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub retention_ms: u64,
    /// Whether the topics are compacted. Every record has a unique key, so none is ever superseded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compacted: bool,
    /// Overrides each node's memory budget for recent log entries, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail_bytes: Option<u64>,
    /// Overrides the size of the chunks in which snapshots are sent, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_chunk_bytes: Option<u64>,
    /// The size of each node's journal in bytes, or `None` if the nodes never create one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal_bytes: Option<u64>,
    /// Whether the nodes scrub their disks continuously.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scrubs: bool,
    /// The node whose default retention is one millisecond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub misconfigured_node: Option<i32>,
    /// Whether the nodes start on a release that does not support the latest cluster level. The level selects
    /// the formats that nodes store and send to each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub previous_release: bool,
    /// Whether every read takes the read gate's fallback, a ReadIndex round, which is otherwise rare.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_index_rounds: bool,
    /// What the cluster balances by itself. If it is set, the schedule ends with a repair during throttled moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balancing: Option<Balancing>,
    /// The highest number of shards of a node, if it is not 1. Each start draws its own number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards_max: Option<u64>,
    /// Overrides the memory limit of each node, in MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_limit_mib: Option<u64>,
    /// Broker settings of all nodes, each as `name=value`. They override what the other fields imply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// Whether the read gate is disabled, so that replicas serve reads without confirming that they are up to
    /// date. This is a negative control: the checker must then find stale reads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gate_off: bool,
}

impl ClusterPlan {
    /// Returns the rate of the slowest clock, but at most that of simulated time.
    pub(crate) fn slowest_clock_per_mille(&self) -> u64 {
        self.clock_per_mille.iter().copied().fold(1_000, u64::min)
    }

    /// Whether `min.insync.replicas` exceeds a majority, so that a write needs more replicas than a Raft
    /// commit.
    pub(crate) fn is_min_insync_above_majority(&self) -> bool {
        self.min_insync > self.nodes / 2 + 1
    }
}

/// How logs are synced, which determines when a write counts as persisted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SyncPlan {
    /// A disk thread syncs while turns continue.
    Fsync,
    /// Each turn syncs before it ends.
    FsyncInline,
    /// Appends are never synced. In such a plan, only one node at a time loses its page cache.
    Os,
}

/// The behaviour of links in the absence of faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkPlan {
    /// Mean one-way latency between nodes, in microseconds.
    pub latency_us: u64,
    /// A constant one-way delay between distant nodes, in addition to the latency, in microseconds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub distance_us: u64,
    /// The only node that is distant from the others, or `None` if all nodes are distant from each other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_node: Option<i32>,
    /// Whether the messages of a link arrive in order, as over TCP.
    pub ordered: bool,
    /// The background noise during setup and the whole fault phase.
    #[serde(flatten)]
    pub noise: Noise,
    /// Probability, in thousandths, that a message in flight survives a cut.
    pub survive_per_mille: u64,
}

/// The rates at which messages are randomly lost, duplicated and delayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Noise {
    /// Probability, in thousandths, that a message is lost.
    pub loss_per_mille: u64,
    /// Probability, in thousandths, that a message is duplicated.
    pub repeat_per_mille: u64,
    /// Probability, in thousandths, that a message is delayed by up to three seconds. On ordered links it is
    /// 50 times lower.
    pub late_per_mille: u64,
}

/// The loss, repetition and delay of the messages of some kinds. Such a delay also reorders an ordered link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Strays {
    /// The affected kinds. Bit `n` selects the messages whose first byte is `n`, modulo 63.
    pub kinds: u64,
    /// The probabilities that such a message is lost, is repeated late, or only arrives late.
    #[serde(flatten)]
    pub noise: Noise,
    /// The longest delay, in milliseconds.
    pub late_ms_max: u64,
}

/// The kinds and numbers of clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WorkloadPlan {
    /// Number of producers that never retry a batch.
    pub writers: usize,
    /// Number of idempotent producers, which retry each batch until it is acknowledged.
    pub idempotent_writers: usize,
    /// Number of clients that write with `acks=1` and immediately read at any node.
    #[serde(default, skip_serializing_if = "is_none")]
    pub leader_ack_writers: usize,
    /// Number of batches that an idempotent producer has in flight.
    pub pipeline: usize,
    /// Maximum number of records per batch.
    pub batch_records: u64,
    /// Number of clients per node that repeatedly query the end of a log at that node.
    pub end_readers: usize,
    /// Number of clients per node that fetch all partitions from that node in one fetch session.
    pub session_readers: usize,
    /// Number of clients per node that poll all partitions like a long-lived consumer, with or without a fetch
    /// session. They also read the idle topic, and they never rest.
    #[serde(default, skip_serializing_if = "is_none")]
    pub wide_readers: usize,
    /// Number of clients per node that repeatedly read a partition to its end at that node.
    pub scanners: usize,
    /// Number of consumers that follow preferred read replicas.
    pub consumers: usize,
    /// Whether producers also write to pinned addresses, which forward to the leader.
    pub pinned_writes: bool,
    /// Whether an admin client repeatedly deletes and recreates an additional topic.
    pub topic_churn: bool,
    /// Mean pause of a client between requests, in milliseconds.
    pub pause_ms: u64,
    /// Duration of the periodic idle phase that lets Raft groups hibernate, in milliseconds; 0 disables it.
    #[serde(default)]
    pub rest_ms: u64,
    /// Number of transactional IDs, each with its own producer.
    #[serde(default)]
    pub transactional_writers: usize,
    /// Whether each transactional ID has a second producer, so that the two fence each other.
    #[serde(default)]
    pub rivals: bool,
    /// Whether an admin client sends DeleteRecords requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletes_records: bool,
    /// Number of members in the group that uses the classic protocol.
    #[serde(default, skip_serializing_if = "is_none")]
    pub members: usize,
    /// Number of members in the group that uses the consumer protocol (KIP-848).
    #[serde(default, skip_serializing_if = "is_none")]
    pub newer_members: usize,
    /// Number of copiers: group members that copy each record in the same transaction as their offset commit.
    #[serde(default, skip_serializing_if = "is_none")]
    pub copiers: usize,
    /// Whether the copiers use the consumer protocol (KIP-848).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub newer_copiers: bool,
    /// Whether each record has a unique key, which compacted topics require.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keyed: bool,
    /// Whether there are authenticated users whose passwords and ACLs change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub users: bool,
    /// Number of clients that register, delete and read schemas.
    #[serde(default, skip_serializing_if = "is_none")]
    pub registry_clients: usize,
    /// Whether an operator rebuilds an additional topic with unclean elections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unclean_elections: bool,
    /// Number of group members that pipeline their offset commits and heartbeats.
    #[serde(default, skip_serializing_if = "is_none")]
    pub committers: usize,
    /// The `delete.retention.ms` of a compacted topic whose keys are overwritten and deleted, and which is read into a
    /// table at every node. 0 if there is no such topic.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub table_retention_ms: u64,
    /// Probability, in thousandths, that a client sends all its requests to pinned addresses.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub pinned_per_mille: u64,
    /// The time after which clients close a connection and continue, if it is shorter than the timeouts of the brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Whether transactional producers never crash, retry for long, pause between the writes of a transaction, and
    /// read its partitions before they end it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub steady: bool,
    /// The largest header that some batches have in addition, in bytes.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub padding_bytes: u64,
    /// Number of idempotent producers that react as librdkafka, kafka-python or aiokafka does.
    #[serde(default, skip_serializing_if = "is_none")]
    pub library_producers: usize,
    /// Number of consumers that react as one of these libraries does.
    #[serde(default, skip_serializing_if = "is_none")]
    pub library_consumers: usize,
    /// Number of members of a share group (KIP-932).
    #[serde(default, skip_serializing_if = "is_none")]
    pub share_consumers: usize,
    /// The progress that probes require during the faults. Set only in liveness mode.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<ProgressPlan>,
}

fn is_none(count: &usize) -> bool {
    *count == 0
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// A fault, with its start time and duration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Start time, in milliseconds since the start of the fault phase.
    pub at_ms: u64,
    /// Duration, in milliseconds. For a crash, it is the time until the restart.
    #[serde(default)]
    pub for_ms: u64,
    /// The kind of fault and its parameters.
    #[serde(flatten)]
    pub kind: FaultKind,
}

/// Selects the node that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The node with this ID.
    Node(i32),
    /// The leader, at the start of the fault, of the partition with this index among the partitions of all
    /// topics.
    LeaderOf(usize),
}

/// What happens to unsynced writes in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unsynced {
    /// All unsynced writes are lost.
    Drop,
    /// A random subset of the unsynced sectors survives.
    Torn,
    /// All unsynced writes survive, because only the process crashed.
    Keep,
}

/// The kinds of faults and operator actions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "what")]
pub enum FaultKind {
    /// A node crashes, and restarts when the fault ends.
    Crash {
        /// The affected node.
        target: Target,
        /// What happens to its unsynced writes.
        unsynced: Unsynced,
        /// Whether the other nodes are notified immediately, as when its connections close.
        told: bool,
        /// If set, the node loses power after this many further disk modifications, possibly in the middle of
        /// a turn.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after_changes: Option<u64>,
    },
    /// All nodes lose power at the same time, and restart one after another.
    PowerCut {
        /// What happens to their unsynced writes.
        unsynced: Unsynced,
    },
    /// A node is frozen. Its input is queued, and is processed afterwards, interleaved with new requests.
    Pause {
        /// The affected node.
        target: Target,
    },
    /// A network partition: some links between nodes drop all messages.
    Cut {
        /// The links that are cut.
        shape: CutShape,
    },
    /// A node is blackholed: its peer connections deliver nothing but are not closed. When the fault ends,
    /// each connection either delivers the messages that it held or loses them.
    Silence {
        /// The affected node.
        target: Target,
    },
    /// All links lose, duplicate and delay more messages.
    Noise(Noise),
    /// Single messages of some kinds are lost, repeated, or overtaken by those of the next minutes.
    Strays(Strays),
    /// Some links carry records at a limited rate, from the queue that a peer connection has.
    Bottleneck {
        /// The affected links.
        shape: CutShape,
        /// The bandwidth of each.
        bytes_per_second: std::num::NonZeroU64,
    },
    /// A node's syncs and background log tasks take longer, and some of its reads miss the page cache.
    SlowDisk {
        /// The affected node.
        target: Target,
        /// Mean duration of a sync, in microseconds.
        sync_us: u64,
    },
    /// Every sync of every node takes longer by the same time.
    SlowDisks {
        /// The additional time, in milliseconds.
        delay_ms: u64,
    },
    /// No sync or background log task of a node proceeds until the fault ends.
    StallDisk {
        /// The affected node.
        target: Target,
    },
    /// A node's turns are delayed.
    SlowNode {
        /// The affected node.
        target: Target,
        /// Maximum delay between an input and the turn that handles it, in microseconds.
        turn_us: u64,
    },
    /// A node's disk is almost full.
    FullDisk {
        /// The affected node.
        target: Target,
        /// Free space in addition to the disk reserve, in bytes.
        room_bytes: u64,
    },
    /// A node's syncs fail. A failed sync is never retried, so the node is restarted when the fault ends if a
    /// replica has stopped.
    SyncError {
        /// The affected node.
        target: Target,
        /// Number of syncs that fail.
        syncs: u32,
    },
    /// A node's file operations fail. The node is restarted when the fault ends if a replica has stopped.
    BadDisk {
        /// The affected node.
        target: Target,
        /// The kind of operation that fails.
        operation: DiskOperation,
        /// Number of operations that fail.
        times: u32,
    },
    /// A node runs out of file descriptors, so opening a file or directory fails. It must recover without a
    /// restart.
    NoDescriptors {
        /// The affected node.
        target: Target,
        /// Maximum number of open files.
        files: u64,
    },
    /// A node restarts with missing or corrupt index files. They can be rebuilt, so no data is lost.
    BadIndexFiles {
        /// The affected node.
        target: Target,
        /// If true, bits in the index files are flipped. If false, the files are deleted.
        flipped: bool,
    },
    /// One bit of a file with records is flipped while the node runs.
    Rot {
        /// Whether the file becomes unreadable too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unreadable: bool,
        /// The affected node.
        target: Target,
    },
    /// A second process runs on a copy of a running node's disk, and tries to reach the peers.
    CloneNode {
        /// The original.
        target: Target,
        /// Whether the clone keeps dialing a peer that has rejected it, which the peer must withstand.
        ignores_rejections: bool,
    },
    /// A node runs on an empty directory, and then on its original volume again.
    Unmount {
        /// The affected node.
        target: Target,
        /// Whether the empty directory is readmitted meanwhile.
        readmitted: bool,
    },
    /// A node with durability `os` loses power, and with it entries that it has acknowledged.
    LoseUnsynced {
        /// The affected node.
        target: Target,
    },
    /// A node stops, and one bit of its synced data is flipped before it restarts.
    BitFlip {
        /// The affected node.
        target: Target,
    },
    /// A node restarts with an empty disk.
    Wipe {
        /// The affected node.
        target: Target,
        /// Whether an operator readmits the node on its new disk.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        readmitted: bool,
    },
    /// A node's wall clock jumps.
    ClockJump {
        /// The affected node.
        target: Target,
        /// The size of the jump, in milliseconds; negative values go backwards.
        by_ms: i64,
    },
    /// The leadership of a partition is transferred.
    Transfer {
        /// The index of the partition among the partitions of all topics.
        partition: usize,
        /// The ID of the transfer target.
        to: i32,
    },
    /// A snapshot of the whole cluster is taken, and restored when the fault ends. Everything in between is
    /// undone.
    Rewind,
    /// A new node joins the cluster.
    AddNode,
    /// A node is removed permanently, if the remaining nodes can take over its replicas.
    RemoveNode {
        /// The ID of the node.
        node: i32,
    },
    /// A partition is reassigned.
    Reassign {
        /// The index of the partition among the partitions of all topics.
        partition: usize,
        /// The node to exclude from the new assignment, if there are enough other nodes.
        without: i32,
    },
    /// A partition of the first topic is reassigned to the given nodes, which may change its replication factor.
    Assign {
        /// The index of the partition in its topic.
        partition: i32,
        /// The IDs of the nodes.
        replicas: Vec<i32>,
    },
    /// An operator stops a node and deletes random files or directories. The node must repair itself.
    Delete {
        /// The affected node.
        target: Target,
        /// Whether whole directories are deleted.
        directories: bool,
        /// Number of files or directories to delete.
        count: u64,
    },
    /// A node's disk is copied when the fault begins, and replaced with the copy when it ends. Unless
    /// `down_ms` is zero, the restore is skipped if the cluster is not otherwise healthy.
    RestoreDisk {
        /// The ID of the node.
        node: i32,
        /// Whether the node keeps running while the copy is made.
        running: bool,
        /// Time until the node starts on the copy, in milliseconds. Zero restores the disk even if the other
        /// nodes cannot supply the lost data; the schedule then only checks that no divergence goes
        /// unnoticed.
        down_ms: u64,
    },
    /// A node is down, and an operator removes a live one by mistake. The removal is cancelled when the fault ends.
    RemoveWrongNode {
        /// The node that is down.
        down: i32,
        /// The live node that the operator removes.
        removed: i32,
    },
    /// One disk of a healthy cluster is full. Its node must give up its leaderships.
    FillDisk {
        /// The ID of the node.
        node: i32,
    },
    /// A node restarts on the current release.
    Upgrade {
        /// The ID of the node.
        node: i32,
    },
    /// A node restarts on the previous release, or on the current one if the previous one rejects its disk.
    RollBack {
        /// The ID of the node.
        node: i32,
    },
    /// An operator tries to raise the cluster level until that succeeds.
    RaiseLevel,
    /// An operator throttles the replication of all topics, and lifts the throttle when the fault ends.
    Throttle {
        /// The leader rate and the follower rate of every node.
        bytes_per_second: u64,
    },
}

/// The kind of operation that fails in a [`FaultKind::BadDisk`] fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskOperation {
    /// Opening or creating a file fails.
    Open,
    /// A read returns an error.
    Read,
    /// A read returns the bytes of another location.
    MisdirectedRead,
    /// A write fails.
    Write,
    /// Syncing a directory fails.
    SyncDir,
}

/// The set of links that a network partition cuts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CutShape {
    /// All links to and from one node.
    Isolate(Target),
    /// All links to one node, which can still send.
    Deaf(Target),
    /// All links from one node, which can still receive.
    Mute(Target),
    /// Both directions between two nodes.
    Pair(i32, i32),
    /// The direction from the first node to the second.
    OneWay(i32, i32),
    /// All links except the one from each node to the next, which leaves a one-way ring.
    Ring,
    /// All links between two halves of the cluster, except those of the given node.
    Bridge(i32),
}

impl FaultKind {
    /// Returns the name of the fault in reports.
    pub fn name(&self) -> &'static str {
        match self {
            FaultKind::Crash { after_changes: Some(_), .. } => "power cut in the middle of a turn",
            FaultKind::Crash { unsynced: Unsynced::Keep, .. } => "process kill",
            FaultKind::Crash { unsynced: Unsynced::Drop, .. } => "crash, unsynced bytes lost",
            FaultKind::Crash { unsynced: Unsynced::Torn, .. } => "crash, unsynced bytes torn",
            FaultKind::PowerCut { .. } => "power cut of the cluster",
            FaultKind::Pause { .. } => "pause",
            FaultKind::Cut { shape } => match shape {
                CutShape::Isolate(_) => "cut: isolated node",
                CutShape::Deaf(_) => "cut: deaf node",
                CutShape::Mute(_) => "cut: mute node",
                CutShape::Pair(..) => "cut: pair",
                CutShape::OneWay(..) => "cut: one way",
                CutShape::Ring => "cut: ring",
                CutShape::Bridge(_) => "cut: bridge",
            },
            FaultKind::Silence { .. } => "silent node",
            FaultKind::Noise(_) => "loss, duplication and delay",
            FaultKind::Strays(_) => "stray messages",
            FaultKind::Bottleneck { .. } => "limited bandwidth",
            FaultKind::SlowDisk { .. } => "slow disk",
            FaultKind::SlowDisks { .. } => "all disks slow",
            FaultKind::StallDisk { .. } => "stalled disk",
            FaultKind::SlowNode { .. } => "slow node",
            FaultKind::FullDisk { .. } => "full disk",
            FaultKind::SyncError { .. } => "failed sync",
            FaultKind::BadDisk { operation, .. } => match operation {
                DiskOperation::Open => "files cannot be opened",
                DiskOperation::Read => "failing read",
                DiskOperation::MisdirectedRead => "misdirected read",
                DiskOperation::Write => "failing write",
                DiskOperation::SyncDir => "failing directory sync",
            },
            FaultKind::NoDescriptors { .. } => "no descriptors left",
            FaultKind::BadIndexFiles { flipped: true, .. } => "corrupt index files",
            FaultKind::BadIndexFiles { .. } => "lost index files",
            FaultKind::BitFlip { .. } => "bit flip",
            FaultKind::Rot { unreadable: true, .. } => "unreadable file",
            FaultKind::Rot { .. } => "bit flip under a running node",
            FaultKind::CloneNode { .. } => "cloned node",
            FaultKind::Unmount { .. } => "volume not mounted",
            FaultKind::LoseUnsynced { .. } => "power failure without syncs",
            FaultKind::Wipe { readmitted: true, .. } => "wiped disk, readmitted",
            FaultKind::Wipe { .. } => "wiped disk",
            FaultKind::ClockJump { .. } => "wall clock jump",
            FaultKind::Transfer { .. } => "leader transfer",
            FaultKind::Rewind => "cluster snapshot restored",
            FaultKind::AddNode => "node joins",
            FaultKind::RemoveNode { .. } => "node leaves",
            FaultKind::Reassign { .. } | FaultKind::Assign { .. } => "partition moves",
            FaultKind::Delete { directories: true, .. } => "deleted directory",
            FaultKind::Delete { .. } => "deleted file",
            FaultKind::RestoreDisk { .. } => "restored disk",
            FaultKind::RemoveWrongNode { .. } => "wrong node removed",
            FaultKind::FillDisk { .. } => "one full disk in a healthy cluster",
            FaultKind::Upgrade { .. } => "upgrade",
            FaultKind::RollBack { .. } => "rollback",
            FaultKind::RaiseLevel => "level raised",
            FaultKind::Throttle { .. } => "replication throttle",
        }
    }
}

impl Plan {
    /// Generates the plan of a seed, with a fault phase of `duration_ms`.
    pub fn draw(seed: u64, duration_ms: u64) -> Plan {
        let mut plan = Plan::draw_without_read_conditions(seed, duration_ms);
        reads::add_read_conditions(&mut plan, &mut Random::new(seed ^ 0x0072_6561_6473));
        if Random::new(seed ^ 0x7468_726f_7474_6c65).chance(300) {
            plan.add_balancing();
        }
        plan.maybe_add_wrong_inputs(&mut Random::new(seed ^ 0x0077_726f_6e67));
        plan.maybe_add_stalled_disks(&mut Random::new(seed ^ 0x0073_7461_6c6c));
        plan.maybe_add_clone(&mut Random::new(seed ^ 0x0063_6c6f_6e65));
        plan
    }

    /// Like [`Plan::draw`], but without wide readers, idle partitions, distance, weaker read consistency,
    /// duplication of most messages, balancing, stalled disks and clones.
    pub fn draw_without_read_conditions(seed: u64, duration_ms: u64) -> Plan {
        draw::draw_plan(seed, duration_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_is_reproducible_and_round_trips_through_toml() {
        for seed in 0..200 {
            let plan = Plan::draw_mixed(seed, 60_000);
            assert_eq!(plan, Plan::draw_mixed(seed, 60_000));
            let text = toml::to_string(&plan).expect("a plan can be serialized");
            assert_eq!(Plan::from_toml(&text).expect("a serialized plan can be parsed"), plan, "{text}");
        }
    }
}
