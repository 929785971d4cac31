//! All replicas of one node on one shard, one turn at a time.
//!
//! Inputs come in between turns and only mark replicas dirty; [`Host::turn`] handles the dirty ones, each in the
//! order of a turn, and hands out the messages and the sync job of all of them together. A replica that panics is
//! stopped with its error and the others go on.
//! Must not: know requests, sockets or threads.

mod cold_reads;
mod early_messages;
mod held_messages;
mod inputs;
mod log_tasks;
mod peer_events;
mod recovery;
mod replicas;
mod requests;
mod rollback;
mod sync;
mod tails;
mod unopened;

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use chronik_log::{Disk, DiskError, LogConfig};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::config::{HostConfig, ReplicaSpec};
use crate::counters::ReplicaCounters;
use crate::disk_space::DiskSpace;
use crate::error::ReplicaError;
use crate::message::ReplicaMessage;
use crate::replica::Replica;
use crate::shared::{LeaderChange, Shared};
use early_messages::EarlyMessages;
use replicas::{Replicas, panic_stop_reason};

pub use cold_reads::ColdRead;
pub use log_tasks::{LogTask, LogTaskKind, LogTaskReport};
pub use recovery::{LogRecovery, RecoveredLog};
pub use sync::{LogSync, LogSyncResult, SyncId, SyncJob, SyncReport};

/// What a turn sends out.
#[derive(Debug, Default)]
pub struct TurnOutput {
    /// Messages to other nodes, in the order each peer must see them.
    pub messages: Vec<(NodeId, PartitionKey, ReplicaMessage)>,
    /// Logs to sync, only with [`SyncMode::Deferred`](crate::SyncMode::Deferred). At most one job is under way per
    /// host: the next one leaves in a turn after `on_synced`, with what was written meanwhile.
    pub sync: Option<SyncJob>,
    /// What is to be read from the disk elsewhere, at most one read per partition at a time.
    pub cold_reads: Vec<ColdRead>,
}

/// All replicas of one node on one shard.
pub struct Host {
    replicas: Replicas,
    early: EarlyMessages,
    /// `None` if this start needs no confirmation of its disk.
    held: Option<held_messages::HeldMessages>,
    unopened: unopened::UnopenedReplicas,
    sync: sync::SyncState,
    log_tasks: log_tasks::LogTaskScheduler,
    tails: tails::TailBudget,
    pending_peer_events: peer_events::PendingPeerEvents,
    /// The disk space of which the replicas were last notified.
    published_space: DiskSpace,
}

impl Host {
    /// A host without replicas. `wake` is called once whenever the host gets work while no turn is due; the I/O layer
    /// then calls [`Host::turn`] soon.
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
            pending_peer_events: peer_events::PendingPeerEvents::default(),
            published_space: DiskSpace::default(),
        }
    }

    /// Opens or creates a replica and replays the messages that came for it too early.
    ///
    /// # Errors
    /// The specification cannot work, the log cannot be opened, or its snapshot does not decode. Then the partition
    /// is refused as one whose replica has stopped, until another call succeeds or the replica is removed; see
    /// [`ReplicaError::is_transient`].
    pub fn create_replica(&mut self, spec: ReplicaSpec) -> Result<(), ReplicaError> {
        if self.replicas.contains(spec.key) {
            return Err(ReplicaError::AlreadyHosted(spec.key));
        }
        let log = self.log_recovery(spec.key, &spec.dir, &spec.log).run();
        self.create_replica_with_log(spec, log)
    }

    /// The part of [`Host::create_replica`] that waits for the disk, for a partition that is not hosted here.
    pub fn log_recovery(&self, key: PartitionKey, dir: &str, config: &Arc<LogConfig>) -> LogRecovery {
        LogRecovery::new(key, dir, config, &self.replicas.shared.env)
    }

    /// The rest of it.
    ///
    /// # Errors
    /// Those of [`Host::create_replica`].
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
            self.replicas.shared.forget(key);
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

    /// Takes a replica away; whoever waits for it is answered now. Returns its directory, which stays, if it was hosted
    /// here.
    pub fn close_replica(&mut self, key: PartitionKey) -> Option<String> {
        let unopened = self.unopened.forget(key);
        self.replicas.with(key, |replica, shared| replica.on_removed(&shared.env, &mut shared.outbox));
        let Some(replica) = self.replicas.remove(key) else { return unopened };
        self.replicas.shared.env.counters.replicas_removed.increment();
        self.forget_jobs(key);
        Some(replica.dir().to_owned())
    }

    /// What is under way for a replica says nothing about the next one of that name.
    fn forget_jobs(&mut self, key: PartitionKey) {
        self.sync.forget(key);
        self.log_tasks.forget(key);
        self.tails.forget(key);
    }

    /// The level whose formats the replicas of this host may write.
    pub fn level(&self) -> Level {
        self.replicas.shared.env.level
    }

    /// Sets that level. The caller has already stored it on this node's disk.
    pub fn set_level(&mut self, level: Level) {
        self.replicas.shared.env.level = level;
    }

    /// The disk of this node.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.replicas.shared.env.disk
    }

    /// Names of all directories on this node's disk, whichever shard's replica they belong to, and those of none.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn directories(&self) -> Result<Vec<String>, DiskError> {
        self.replicas.shared.env.disk.list_dirs()
    }

    /// Those of the directories that no replica of this host uses, be it open or not.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn unused_directories(&self) -> Result<Vec<String>, DiskError> {
        let used: BTreeSet<&str> = self.replicas.dirs().chain(self.unopened.dirs()).collect();
        let mut directories = self.directories()?;
        directories.retain(|dir| !used.contains(dir.as_str()));
        Ok(directories)
    }

    /// A replica, for inspection.
    pub fn replica(&self, key: PartitionKey) -> Option<&Replica> {
        self.replicas.get(key)
    }

    /// The partitions hosted here, in order.
    pub fn keys(&self) -> impl Iterator<Item = PartitionKey> + '_ {
        self.replicas.keys()
    }

    /// This host's configuration.
    pub fn config(&self) -> &HostConfig {
        &self.replicas.shared.env.config
    }

    /// What its replicas have done so far.
    pub fn counters(&self) -> &Arc<ReplicaCounters> {
        &self.replicas.shared.env.counters
    }

    /// Whether a turn has something to do.
    pub fn is_dirty(&self) -> bool {
        self.replicas.shared.needs_turn() || self.sync.needs_turn(&self.replicas.shared.queues)
    }

    /// Whether anything here depends on `on_tick`. Without it, only an input can make a difference.
    pub fn needs_ticks(&self) -> bool {
        !self.replicas.shared.queues.awake.is_empty()
            || !self.early.is_empty()
            || !self.pending_peer_events.is_empty()
            || self.replicas.shared.queues.catch_up.has_waiting_followers()
    }

    /// Handles everything that came in: one pass over the dirty replicas.
    pub fn turn(&mut self, now_ms: u64) -> TurnOutput {
        self.replicas.shared.env.advance_clock(now_ms);
        self.grant_catch_up_slots();
        let mut cold_reads = Vec::new();
        for key in self.replicas.shared.queues.begin_turn() {
            self.replicas.with(key, |replica, shared| replica.turn(shared));
            self.replicas.with(key, |replica, _| {
                self.tails.record(key, replica.log().tail_bytes());
                cold_reads
                    .extend(replica.raft_member().take_cold_read().map(|bytes| ColdRead::new(key, bytes)));
            });
        }
        self.tails.enforce(&mut self.replicas);
        let sync = self.sync.start(&mut self.replicas);
        TurnOutput { messages: self.replicas.shared.end_turn(), sync, cold_reads }
    }

    /// Whether [`Host::take_leader_changes`], [`Host::take_completed_reassignments`] or [`Host::take_corrupt_replicas`] would return anything.
    pub fn has_reports(&self) -> bool {
        self.replicas.shared.outbox.has_reports()
    }

    /// News about leadership of partitions hosted here, the newest per partition.
    pub fn take_leader_changes(&mut self) -> Vec<LeaderChange> {
        self.replicas.shared.outbox.take_leader_changes()
    }

    /// Groups led here that have reached their target, each named once per change and leader.
    pub fn take_completed_reassignments(&mut self) -> Vec<PartitionKey> {
        std::iter::from_fn(|| self.replicas.shared.outbox.completed_reassignments.pop_first()).collect()
    }

    /// Replicas that have stopped since the last call because their data is damaged.
    pub fn take_corrupt_replicas(&mut self) -> Vec<PartitionKey> {
        std::mem::take(&mut self.replicas.shared.outbox.corrupt_replicas)
    }
}
