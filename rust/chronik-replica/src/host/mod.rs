//! The [`Host`] owns all replicas of one node on one shard, and drives them in turns.
//!
//! Inputs such as ticks, messages and requests arrive between turns and mark the affected replicas as dirty.
//! [`Host::turn`] then processes the dirty replicas (see `replica/turn`), and returns their outgoing messages
//! together with one sync job for all of them. A replica that panics is stopped, and the others continue.
//!
//! The host knows nothing about Kafka requests, sockets or threads.

mod cold_reads;
mod early_messages;
mod held_messages;
mod indexes;
mod inputs;
mod log_tasks;
mod recovery;
mod replicas;
mod requests;
mod reviews;
mod rollback;
mod scrub;
mod statuses;
mod sync;
mod tails;
mod unclean_elections;
mod unopened;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use chronik_log::{Disk, DiskError, LogConfig};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::cluster::Announcements;
use crate::config::{HostConfig, ReplicaSpec};
use crate::counters::ReplicaCounters;
use crate::disk_space::DiskSpace;
use crate::disk_stalls::DiskMonitor;
use crate::error::ReplicaError;
use crate::gate::StatusRequest;
use crate::message::ReplicaMessage;
use crate::replica::Replica;
use crate::shared::{LeaderChange, Shared};
use crate::throttle::ReplicationThrottle;
use early_messages::EarlyMessages;
use replicas::{Replicas, panic_stop_reason};

pub use cold_reads::ColdRead;
pub use log_tasks::{LogTask, LogTaskKind, LogTaskReport};
pub use recovery::{LogRecovery, RecoveredLog};
pub use sync::{LogSync, LogSyncResult, SyncId, SyncJob, SyncReport};

/// The work that a turn leaves to the I/O layer.
#[derive(Debug, Default)]
pub struct TurnOutput {
    /// Messages to other nodes, in the order in which each peer must receive them.
    pub messages: Vec<(NodeId, PartitionKey, ReplicaMessage)>,
    /// The logs to sync; only with [`SyncMode::Deferred`](crate::SyncMode::Deferred). At most one job is in
    /// flight per host. The first turn after `on_synced` returns the next job, which covers what was written
    /// meanwhile.
    pub sync: Option<SyncJob>,
    /// Disk reads to run on another thread. At most one is in flight per partition.
    pub cold_reads: Vec<ColdRead>,
}

/// All replicas of one node on one shard.
pub struct Host {
    replicas: Replicas,
    early: EarlyMessages,
    /// Messages from peers that have not checked this node's disk for a rollback yet (see `rollback`). `None`
    /// if this start needs no such check.
    held: Option<held_messages::HeldMessages>,
    unopened: unopened::UnopenedReplicas,
    sync: sync::SyncState,
    log_tasks: log_tasks::LogTaskScheduler,
    tails: tails::TailBudget,
    /// The hibernating replicas that have yet to check whether they must wake (see `reviews`).
    pending_reviews: BTreeSet<PartitionKey>,
    /// The status requests that the next turn responds to.
    status_requests: BTreeMap<NodeId, StatusRequest>,
    /// The disk space state that the replicas were last notified of.
    published_space: DiskSpace,
    is_stopping: bool,
}

impl Host {
    /// Creates a host without replicas. The host calls `wake` when it gets work and no turn has been
    /// requested yet. The I/O layer must then call [`Host::turn`] soon.
    pub fn new(
        config: HostConfig,
        disk: Arc<dyn Disk>,
        counters: Arc<ReplicaCounters>,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Host {
        Host {
            replicas: Replicas::new(Shared::new(config, disk, counters, wake)),
            early: EarlyMessages::default(),
            held: None,
            unopened: unopened::UnopenedReplicas::default(),
            sync: sync::SyncState::default(),
            log_tasks: log_tasks::LogTaskScheduler::default(),
            tails: tails::TailBudget::default(),
            pending_reviews: BTreeSet::new(),
            status_requests: BTreeMap::new(),
            published_space: DiskSpace::default(),
            is_stopping: false,
        }
    }

    /// Opens or creates a replica, and delivers the messages that arrived before it existed.
    ///
    /// # Errors
    /// The replica is already open, the spec is invalid, the log cannot be opened, or its snapshot cannot be
    /// restored. Except in the first case, requests for the partition then fail as for a stopped replica,
    /// until a later call succeeds or the replica is closed. See [`ReplicaError::is_transient`] for when to
    /// retry.
    pub fn create_replica(&mut self, spec: ReplicaSpec) -> Result<(), ReplicaError> {
        if self.replicas.contains(spec.key) {
            return Err(ReplicaError::AlreadyHosted(spec.key));
        }
        let log = self.prepare_log_recovery(spec.key, &spec.dir, &spec.log).run();
        self.create_replica_with_log(spec, log)
    }

    /// Prepares the blocking part of [`Host::create_replica`], opening the log, so that another thread can
    /// run it. The partition must not be hosted here yet.
    pub fn prepare_log_recovery(&self, key: PartitionKey, dir: &str, config: &Arc<LogConfig>) -> LogRecovery {
        LogRecovery::new(key, dir, config, &self.replicas.shared.env)
    }

    /// Completes [`Host::create_replica`] with the result of a [`LogRecovery`].
    ///
    /// # Errors
    /// The same as for [`Host::create_replica`].
    pub fn create_replica_with_log(
        &mut self,
        spec: ReplicaSpec,
        log: RecoveredLog,
    ) -> Result<(), ReplicaError> {
        let (key, dir) = (spec.key, spec.dir.clone());
        if self.replicas.contains(key) {
            return Err(ReplicaError::AlreadyHosted(key));
        }
        let shared = &mut self.replicas.shared;
        let opened =
            catch_unwind(AssertUnwindSafe(|| Replica::open(spec, log.0, &shared.env, &mut shared.queues)));
        let stopped = |panic: Box<dyn Any + Send>| {
            Err(ReplicaError::Stopped { key, reason: panic_stop_reason(panic.as_ref()) })
        };
        let replica = opened.unwrap_or_else(stopped).inspect_err(|error| {
            self.replicas.shared.forget_replica(key);
            self.early.take(key);
            self.unopened.insert(key, dir, error);
        })?;
        self.unopened.forget(key);
        self.forget_jobs(key);
        self.replicas.add(replica);
        for (from, message) in self.early.take(key) {
            self.on_message(from, key, message);
        }
        Ok(())
    }

    /// Removes a replica from the host and fails its pending requests. Its files are not deleted. Returns its
    /// directory, or `None` if the partition was not hosted here.
    pub fn close_replica(&mut self, key: PartitionKey) -> Option<String> {
        let unopened = self.unopened.forget(key);
        self.replicas
            .with_replica(key, |replica, shared| replica.on_removed(&shared.env, &mut shared.outbox));
        let Some(replica) = self.replicas.remove(key) else { return unopened };
        self.replicas.shared.env.counters.replicas_removed.increment();
        self.forget_jobs(key);
        Some(replica.dir().to_owned())
    }

    /// Forgets the jobs in flight for a partition, so that their results are not applied to a later replica
    /// of the same partition.
    fn forget_jobs(&mut self, key: PartitionKey) {
        self.sync.forget_replica(key);
        self.log_tasks.forget_replica(key);
        self.tails.forget(key);
    }

    #[cfg(feature = "testing")]
    pub(crate) fn set_gate_mode(&mut self, gate: crate::GateMode) {
        self.replicas.shared.env.config.faults.gate = gate;
    }

    /// Makes a replica forget its checksum, as if it had started from a snapshot of cluster level 1.
    #[cfg(feature = "testing")]
    pub fn forget_checksum(&mut self, key: PartitionKey) {
        self.replicas.with_replica(key, |replica, _| replica.forget_checksum());
    }

    /// Sets the replication throttle, which all hosts of a node share.
    pub fn set_throttle(&mut self, throttle: Arc<ReplicationThrottle>) {
        self.replicas.shared.env.throttle = throttle;
    }

    /// Sets the source of the announced leaders. Without one, no replica hibernates.
    pub fn set_announcements(&mut self, announcements: Arc<dyn Announcements>) {
        self.replicas.shared.env.announcements = announcements;
    }

    /// Sets the disk monitor, which all hosts of a node share.
    pub fn set_disk_monitor(&mut self, monitor: Arc<DiskMonitor>) {
        self.replicas.shared.env.disk_monitor = monitor;
    }

    /// Makes a host with [`SyncMode::Inline`](crate::SyncMode::Inline) return sync jobs instead, so that a test can
    /// delay them, or reverts that once no sync is pending. Other hosts are not affected.
    pub fn defer_inline_syncs(&mut self, is_deferred: bool) {
        self.sync.defer_inline_syncs(is_deferred, &mut self.replicas.shared.env.config.sync);
    }

    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.replicas.shared.env.disk
    }

    /// Returns the names of all directories on this node's disk, including those of other shards and those
    /// that no replica uses.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn list_disk_directories(&self) -> Result<Vec<String>, DiskError> {
        self.replicas.shared.env.disk.list_dirs()
    }

    /// Returns the directories on this node's disk that no replica of this host uses. A replica that could
    /// not be opened still uses its directory.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn unused_directories(&self) -> Result<Vec<String>, DiskError> {
        let used: BTreeSet<&str> = self.replicas.dirs().chain(self.unopened.dirs()).collect();
        let mut directories = self.list_disk_directories()?;
        directories.retain(|dir| !used.contains(dir.as_str()));
        Ok(directories)
    }

    /// Returns the replica of a partition, if it is open on this host.
    pub fn replica(&self, key: PartitionKey) -> Option<&Replica> {
        self.replicas.get(key)
    }

    /// Returns the partitions whose replicas are open on this host, in key order.
    pub fn partition_keys(&self) -> impl Iterator<Item = PartitionKey> + '_ {
        self.replicas.keys()
    }

    /// Returns the open replicas, in key order.
    pub fn replicas(&self) -> impl Iterator<Item = &Replica> + Clone {
        self.replicas.iter()
    }

    pub fn config(&self) -> &HostConfig {
        &self.replicas.shared.env.config
    }

    pub fn counters(&self) -> &Arc<ReplicaCounters> {
        &self.replicas.shared.env.counters
    }

    /// Whether the host has work for another turn.
    pub fn needs_turn(&self) -> bool {
        self.replicas.shared.needs_turn() || self.sync.needs_turn(&self.replicas.shared.queues)
    }

    /// Whether the host needs `on_tick` calls. If not, the I/O layer can stop ticking it until the next
    /// input.
    pub fn needs_ticks(&self) -> bool {
        !self.replicas.shared.queues.awake.is_empty()
            || !self.replicas.shared.queues.reading.is_empty()
            || !self.replicas.shared.queues.commit_writes.is_empty()
            || !self.early.is_empty()
            || !self.pending_reviews.is_empty()
            || self.replicas.shared.queues.catch_up.has_waiting_followers()
    }

    /// Runs one turn: processes the dirty replicas, up to the limit per turn, and returns the resulting
    /// messages and disk jobs.
    pub fn turn(&mut self, now_ms: u64) -> TurnOutput {
        self.replicas.shared.env.advance_clock(now_ms);
        self.grant_catch_up_slots();
        self.decide_reads_if_updated();
        let mut cold_reads = Vec::new();
        for key in self.replicas.shared.queues.begin_turn() {
            self.replicas.with_replica(key, |replica, shared| {
                replica.turn(shared);
                self.tails.set_tail_size(key, replica.log().tail_memory_bytes());
                let cold_bytes = replica.raft_member().take_cold_read();
                cold_reads
                    .extend(cold_bytes.map(|bytes| ColdRead::new(key, bytes, &shared.env.disk_monitor)));
            });
        }
        self.tails.evict_if_over_budget(&mut self.replicas);
        let sync = self.sync.start_next_job(&mut self.replicas);
        self.send_status_messages();
        let env = &self.replicas.shared.env;
        env.read_budget.reset(env.config.catch_up_bytes_max);
        TurnOutput { messages: self.replicas.shared.end_turn(), sync, cold_reads }
    }

    /// Whether [`Host::take_leader_changes`], [`Host::take_completed_reassignments`] or
    /// [`Host::take_corrupt_replicas`] would return anything.
    pub fn has_reports(&self) -> bool {
        self.replicas.shared.outbox.has_reports()
    }

    /// Takes the leader and ISR changes since the last call; only the latest one per partition is kept.
    pub fn take_leader_changes(&mut self) -> Vec<LeaderChange> {
        self.replicas.shared.outbox.take_leader_changes()
    }

    /// Takes the groups led here that have reached their target membership. Each leader reports a completed
    /// reassignment once.
    pub fn take_completed_reassignments(&mut self) -> Vec<PartitionKey> {
        std::iter::from_fn(|| self.replicas.shared.outbox.completed_reassignments.pop_first()).collect()
    }

    /// Takes the replicas that have stopped since the last call because their data is corrupt or has
    /// diverged.
    pub fn take_corrupt_replicas(&mut self) -> Vec<PartitionKey> {
        std::mem::take(&mut self.replicas.shared.outbox.corrupt_replicas)
    }
}
