//! Group commit: one sync job per host covers the logs that were written since the previous job.
//!
//! While a job runs on a disk thread, turns continue and their writes accumulate for the next job. A replica
//! sends the votes and acknowledgements that depend on a write only after the report of the covering job has
//! arrived.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_log::{DiskError, LogError, SyncBatch, SyncOutcome};
use chronik_wire::types::PartitionKey;

use super::replicas::{Replicas, panic_text};
use crate::config::SyncMode;
use crate::disk_stalls::{DiskWait, DiskWork};
use crate::limits;
use crate::shared::WorkQueues;

/// Identifies one sync job of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SyncId(u64);

/// A set of logs to sync. The I/O layer runs it on a disk thread and passes its report to `Host::on_synced`.
#[derive(Debug)]
pub struct SyncJob {
    id: SyncId,
    logs: Vec<LogSync>,
}

/// The results of a [`SyncJob`], one per log.
#[derive(Debug)]
pub struct SyncReport {
    id: SyncId,
    logs: Vec<LogSyncResult>,
}

/// The sync of one log within a job. It can run on any thread.
#[derive(Debug)]
pub struct LogSync {
    key: PartitionKey,
    batch: SyncBatch,
    wait: DiskWait,
}

/// The result of syncing one log.
#[derive(Debug)]
pub struct LogSyncResult {
    key: PartitionKey,
    result: SyncOutcome,
}

impl SyncJob {
    pub fn id(&self) -> SyncId {
        self.id
    }

    /// Whether the job needs only a commit of the node's journal.
    pub fn is_journaled(&self) -> bool {
        self.logs.iter().all(LogSync::is_journaled)
    }

    /// Syncs every log of the job, each file once. Blocks on the disk.
    pub fn run(self) -> SyncReport {
        let logs = self.logs.into_iter().map(LogSync::run).collect();
        SyncReport { id: self.id, logs }
    }

    /// Splits the job so that several threads can sync its logs concurrently, which lets the file system
    /// combine them into one journal commit. Pass the results to [`SyncReport::new`].
    pub fn into_log_syncs(self) -> Vec<LogSync> {
        self.logs
    }

    /// Returns a report in which every log has failed, for a job that cannot be run. The affected replicas
    /// stop when they receive it.
    pub fn into_failed_report(self, reason: &str) -> SyncReport {
        let abandoned = |LogSync { key, batch, .. }| LogSyncResult {
            key,
            result: failure(batch.dir().to_owned(), reason.to_owned()),
        };
        SyncReport { id: self.id, logs: self.logs.into_iter().map(abandoned).collect() }
    }
}

impl LogSync {
    /// Whether the sync needs only a commit of the node's journal, which all such syncs of a job share.
    pub fn is_journaled(&self) -> bool {
        self.batch.is_journaled()
    }

    /// Starts to write the log to the device without waiting, so that the writes of several logs overlap.
    pub fn start_writeback(&self) {
        self.batch.start_writeback();
    }

    /// Syncs the log, blocking on the disk. A panic is reported as a failed sync; without a report, the
    /// replica's votes and acknowledgements would wait forever.
    pub fn run(self) -> LogSyncResult {
        let LogSync { key, batch, wait } = self;
        let dir = batch.dir().to_owned();
        let synced = catch_unwind(AssertUnwindSafe(|| batch.sync_in_steps(|| wait.record_step())));
        let result = synced.unwrap_or_else(|panic| failure(dir, panic_text(panic.as_ref())));
        LogSyncResult { key, result }
    }
}

fn failure(dir: String, reason: String) -> SyncOutcome {
    let source = std::io::Error::other(reason);
    SyncOutcome::Failed(LogError::Disk(DiskError::Io { file: dir, action: "sync", source }))
}

impl SyncReport {
    /// Builds the report of job `id` from the results of all its logs.
    pub fn new(id: SyncId, logs: Vec<LogSyncResult>) -> SyncReport {
        SyncReport { id, logs }
    }

    pub fn id(&self) -> SyncId {
        self.id
    }

    /// Whether the sync of any log failed. The replica of such a log stops when it receives the report.
    pub fn has_failed(&self) -> bool {
        self.logs.iter().any(|log| matches!(log.result, SyncOutcome::Failed(_)))
    }
}

/// Tracks the sync job that a host has in flight.
#[derive(Debug, Default)]
pub(super) struct SyncState {
    in_flight: Option<(SyncId, DiskWait)>,
    /// Set while a host with inline syncs defers them, to whether it should continue to do so.
    defers_inline_syncs: Option<bool>,
    last_job_id: u64,
    /// The replicas that were removed since the job started. Their results must not be applied to a new
    /// replica of the same partition.
    removed: BTreeSet<PartitionKey>,
}

impl SyncState {
    pub(super) fn needs_turn(&self, queues: &WorkQueues) -> bool {
        self.in_flight.is_none() && !queues.unsynced.is_empty()
    }

    pub(super) fn defer_inline_syncs(&mut self, is_deferred: bool, mode: &mut SyncMode) {
        if (is_deferred && *mode == SyncMode::Inline) || self.defers_inline_syncs.is_some() {
            (self.defers_inline_syncs, *mode) = (Some(is_deferred), SyncMode::Deferred);
        }
    }

    /// Discards the result that the job in flight will report for a removed replica.
    pub(super) fn forget_replica(&mut self, key: PartitionKey) {
        if self.in_flight.is_some() {
            self.removed.insert(key);
        }
    }

    /// Starts a job for the logs that were written since the last one. Returns `None` if a job is in flight,
    /// there is nothing to sync, or syncs are not deferred.
    pub(super) fn start_next_job(&mut self, replicas: &mut Replicas) -> Option<SyncJob> {
        if replicas.shared.env.config.sync != SyncMode::Deferred || self.in_flight.is_some() {
            return None;
        }
        if replicas.shared.queues.unsynced.is_empty() {
            if self.defers_inline_syncs.take_if(|is_deferred| !*is_deferred).is_some() {
                replicas.shared.env.config.sync = SyncMode::Inline;
            }
            return None;
        }
        let (keys, wait) = (take_unsynced(replicas), replicas.shared.env.disk_monitor.watch(DiskWork::Sync));
        let mut logs = Vec::with_capacity(keys.len());
        for key in keys {
            if let Some(batch) = replicas.with_replica(key, |replica, _| replica.take_sync_batch()).flatten()
            {
                logs.push(LogSync { key, batch, wait: wait.clone() });
            }
        }
        if logs.is_empty() {
            // No report will arrive to trigger the job for the logs that were left over, so request a turn
            // now.
            schedule_next_job(&mut replicas.shared.queues);
            return None;
        }
        self.last_job_id += 1;
        let id = SyncId(self.last_job_id);
        self.in_flight = Some((id, wait));
        Some(SyncJob { id, logs })
    }

    /// Passes the result of each log to its replica. The report is ignored unless that job is in flight.
    pub(super) fn on_synced(&mut self, report: SyncReport, replicas: &mut Replicas) {
        if self.in_flight.take_if(|(id, _)| *id == report.id).is_none() {
            return;
        }
        let removed = std::mem::take(&mut self.removed);
        for LogSyncResult { key, result } in report.logs.into_iter().filter(|log| !removed.contains(&log.key))
        {
            replicas.with_replica(key, |replica, shared| replica.on_synced(result, shared));
        }
        schedule_next_job(&mut replicas.shared.queues);
    }
}

/// Takes the logs for the next job: all that are in use (see `Replica::is_in_use`), and a limited number of
/// the others. Thousands of groups without clients may hold elections at once, and a produce that shared a
/// job with all their votes would wait for seconds.
fn take_unsynced(replicas: &mut Replicas) -> BTreeSet<PartitionKey> {
    let mut keys = std::mem::take(&mut replicas.shared.queues.unsynced);
    if keys.len() > limits::IDLE_LOGS_PER_SYNC_MAX {
        let idle = keys
            .iter()
            .copied()
            .filter(|key| !replicas.get(*key).is_some_and(|replica| replica.is_in_use(&replicas.shared.env)));
        let postponed: BTreeSet<PartitionKey> = idle.skip(limits::IDLE_LOGS_PER_SYNC_MAX).collect();
        keys.retain(|key| !postponed.contains(key));
        replicas.shared.queues.unsynced = postponed;
    }
    keys
}

/// Requests a turn if logs are waiting for a sync, so that the turn starts the next job.
fn schedule_next_job(queues: &mut WorkQueues) {
    if let Some(key) = queues.unsynced.first().copied() {
        queues.mark_dirty(key);
    }
}
