//! Group sync: one job per host covers what was written since the last one.
//!
//! While a job is under way on the disk thread, turns go on and logs collect; the next job takes them. Each
//! replica's promises leave when its part came back.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_log::{DiskError, LogError, SyncBatch, SyncDone};
use chronik_wire::types::PartitionKey;

use super::replicas::{Replicas, panic_text};
use crate::config::SyncMode;
use crate::limits;
use crate::replica::Replica;
use crate::shared::WorkQueues;

/// Names one sync job of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SyncId(u64);

/// Logs to sync. Goes to a disk thread, runs there, and its report comes back to `Host::on_synced`.
#[derive(Debug)]
pub struct SyncJob {
    id: SyncId,
    logs: Vec<LogSync>,
}

/// What became of a sync job.
#[derive(Debug)]
pub struct SyncReport {
    id: SyncId,
    logs: Vec<LogSyncResult>,
}

/// One log of a job. Any thread may sync it.
#[derive(Debug)]
pub struct LogSync {
    key: PartitionKey,
    batch: SyncBatch,
}

/// What became of one log.
#[derive(Debug)]
pub struct LogSyncResult {
    key: PartitionKey,
    result: Result<SyncDone, LogError>,
}

impl SyncJob {
    /// Names the job.
    pub fn id(&self) -> SyncId {
        self.id
    }

    /// Syncs every log of the job, each file once. Blocks on the disk.
    pub fn run(self) -> SyncReport {
        let logs = self.logs.into_iter().map(LogSync::run).collect();
        SyncReport { id: self.id, logs }
    }

    /// The logs, for whoever has several threads: a file system commits in one go what it is asked for at the same
    /// time. [`SyncReport::new`] takes what becomes of them.
    pub fn into_logs(self) -> Vec<LogSync> {
        self.logs
    }

    /// The report of a job that can never run: no log of it is synced, and its replicas must stop.
    pub fn abandon(self, reason: &str) -> SyncReport {
        let abandoned = |LogSync { key, batch }| LogSyncResult {
            key,
            result: Err(sync_error(batch.dir().to_owned(), reason.to_owned())),
        };
        SyncReport { id: self.id, logs: self.logs.into_iter().map(abandoned).collect() }
    }
}

impl LogSync {
    /// Syncs the log. Blocks on the disk. A panic in the disk is this log's failed sync: without a report its promises
    /// would wait for ever.
    pub fn run(self) -> LogSyncResult {
        let LogSync { key, batch } = self;
        let dir = batch.dir().to_owned();
        let synced = catch_unwind(AssertUnwindSafe(|| batch.sync()));
        let result = synced.unwrap_or_else(|panic| Err(sync_error(dir, panic_text(panic.as_ref()))));
        LogSyncResult { key, result }
    }
}

fn sync_error(dir: String, reason: String) -> LogError {
    LogError::Disk(DiskError::Io { file: dir, action: "sync", source: std::io::Error::other(reason) })
}

impl SyncReport {
    /// The report of a job of which every log has been synced, or has failed to.
    pub fn new(id: SyncId, logs: Vec<LogSyncResult>) -> SyncReport {
        SyncReport { id, logs }
    }

    /// Names the job this reports on.
    pub fn id(&self) -> SyncId {
        self.id
    }

    /// Whether a log could not be synced: its replica stops when it learns of it.
    pub fn has_failed(&self) -> bool {
        self.logs.iter().any(|log| log.result.is_err())
    }
}

/// The host's view of its sync job.
#[derive(Debug, Default)]
pub(super) struct SyncState {
    in_flight: Option<SyncId>,
    last_job_id: u64,
    /// Replicas removed since the job started: its report says nothing about a successor of the same name.
    removed: BTreeSet<PartitionKey>,
}

impl SyncState {
    pub(super) fn needs_turn(&self, queues: &WorkQueues) -> bool {
        self.in_flight.is_none() && !queues.unsynced.is_empty()
    }

    /// A replica is gone.
    pub(super) fn forget(&mut self, key: PartitionKey) {
        if self.in_flight.is_some() {
            self.removed.insert(key);
        }
    }

    /// Takes what was written since the last job, unless one is under way.
    pub(super) fn start(&mut self, replicas: &mut Replicas) -> Option<SyncJob> {
        if replicas.shared.env.config.sync != SyncMode::Deferred || self.in_flight.is_some() {
            return None;
        }
        let keys = take_unsynced(replicas);
        let mut logs = Vec::with_capacity(keys.len());
        for key in keys {
            if let Some(batch) = replicas.with(key, |replica, _| replica.take_sync()).flatten() {
                logs.push(LogSync { key, batch });
            }
        }
        if logs.is_empty() {
            // Those that were left wait for no report.
            schedule_next_job(&mut replicas.shared.queues);
            return None;
        }
        self.last_job_id += 1;
        let id = SyncId(self.last_job_id);
        self.in_flight = Some(id);
        Some(SyncJob { id, logs })
    }

    /// A job ended. Reports of jobs that are not under way are ignored.
    pub(super) fn on_synced(&mut self, report: SyncReport, replicas: &mut Replicas) {
        if self.in_flight != Some(report.id) {
            return;
        }
        self.in_flight = None;
        let removed = std::mem::take(&mut self.removed);
        for LogSyncResult { key, result } in report.logs.into_iter().filter(|log| !removed.contains(&log.key))
        {
            replicas.with(key, |replica, shared| replica.on_synced(result, shared));
        }
        schedule_next_job(&mut replicas.shared.queues);
    }
}

/// The logs of the next job: all that are in use, and some others. Thousands of idle groups may elect at a time, and
/// whoever is in one job with all their votes waits for seconds.
fn take_unsynced(replicas: &mut Replicas) -> BTreeSet<PartitionKey> {
    let mut keys = std::mem::take(&mut replicas.shared.queues.unsynced);
    if keys.len() > limits::IDLE_LOGS_PER_SYNC_MAX {
        let idle = keys.iter().copied().filter(|key| !replicas.get(*key).is_some_and(Replica::is_in_use));
        let postponed: BTreeSet<PartitionKey> = idle.skip(limits::IDLE_LOGS_PER_SYNC_MAX).collect();
        keys.retain(|key| !postponed.contains(key));
        replicas.shared.queues.unsynced = postponed;
    }
    keys
}

/// If logs wait, their job leaves with the next turn.
fn schedule_next_job(queues: &mut WorkQueues) {
    if let Some(key) = queues.unsynced.first().copied() {
        queues.mark_dirty(key);
    }
}
