//! Schedules the background tasks of a host's logs: compaction, storing snapshots, deleting old segments, and
//! indexing and verifying closed segments.
//!
//! A host has at most one running task of each [kind](LogTaskKind). The I/O layer runs a task outside the
//! turns, step by step, and controls its pace.
//!
//! A host whose tasks are never run still serves requests correctly. However, its logs open more slowly, and
//! it never frees disk space unless it uses [`SyncMode::Inline`](crate::SyncMode::Inline).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_log::compaction::{CompactionDone, CompactionJob, CompactionProgress};
use chronik_log::{DiskError, LogError, SegmentJob, SegmentJobReport, SnapshotJob, SnapshotJobReport};
use chronik_wire::types::PartitionKey;

use super::replicas::{Replicas, panic_text};
use crate::memory::{Charge, MemoryUse};
use crate::shared::WorkQueues;

/// The queue that a background task belongs to. Tasks of one kind run one after another, independently of the
/// other kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogTaskKind {
    /// Compacting, indexing or verifying segments, which can take minutes.
    Long,
    /// Storing snapshots and deleting old segments. These free disk space, so they must not wait for long
    /// tasks.
    Short,
}

impl LogTaskKind {
    pub const ALL: [LogTaskKind; 2] = [LogTaskKind::Short, LogTaskKind::Long];
}

/// A background task on one partition's log. The I/O layer runs it on another thread and passes its report to
/// [`Host::on_log_task_done`](super::Host::on_log_task_done).
#[derive(Debug)]
pub struct LogTask {
    key: PartitionKey,
    id: u64,
    job: LogJob,
}

#[derive(Debug)]
enum LogJob {
    Compaction { job: Box<CompactionJob>, _memory: Charge },
    Segment(SegmentJob),
    Snapshot(SnapshotJob),
}

/// The result of a finished [`LogTask`].
#[derive(Debug)]
pub struct LogTaskReport {
    key: PartitionKey,
    id: u64,
    kind: LogTaskKind,
    result: Result<LogJobOutput, LogError>,
}

#[derive(Debug)]
enum LogJobOutput {
    Compaction(CompactionDone),
    Segment(SegmentJobReport),
    Snapshot(SnapshotJobReport),
}

impl LogTask {
    pub fn key(&self) -> PartitionKey {
        self.key
    }

    pub fn kind(&self) -> LogTaskKind {
        match self.job {
            LogJob::Compaction { .. } | LogJob::Segment(_) => LogTaskKind::Long,
            LogJob::Snapshot(_) => LogTaskKind::Short,
        }
    }

    /// Whether the task only reads a segment to detect corruption. No other work depends on such a task, so
    /// it can be throttled further.
    pub fn is_verification(&self) -> bool {
        matches!(&self.job, LogJob::Segment(job) if job.is_verification())
    }

    /// Returns the bytes read so far and the total bytes to read, if the task is a compaction.
    pub fn compaction_progress(&self) -> Option<(u64, u64)> {
        match &self.job {
            LogJob::Compaction { job, .. } => Some(job.read_and_total_bytes()),
            LogJob::Segment(_) | LogJob::Snapshot(_) => None,
        }
    }

    /// Processes about `bytes` bytes, up to the next batch boundary, and blocks on the disk. Returns the
    /// report once the task has finished. A panic is reported as a disk error.
    pub fn step(&mut self, bytes: u64) -> Option<LogTaskReport> {
        let result = match catch_unwind(AssertUnwindSafe(|| self.job.step(bytes))) {
            Ok(None) => return None,
            Ok(Some(result)) => result,
            Err(panic) => Err(LogError::Disk(DiskError::Io {
                file: format!("{:?}", self.key),
                action: "work on the log",
                source: std::io::Error::other(panic_text(panic.as_ref())),
            })),
        };
        Some(LogTaskReport { key: self.key, id: self.id, kind: self.kind(), result })
    }
}

impl LogJob {
    fn step(&mut self, bytes: u64) -> Option<Result<LogJobOutput, LogError>> {
        match self {
            LogJob::Compaction { job, .. } => match job.step(bytes) {
                Ok(CompactionProgress::Working) => None,
                Ok(CompactionProgress::Done(done)) => Some(Ok(LogJobOutput::Compaction(done))),
                Err(error) => Some(Err(error)),
            },
            LogJob::Segment(job) => job.step(bytes).map(|report| Ok(LogJobOutput::Segment(report))),
            LogJob::Snapshot(job) => job.step().map(|report| Ok(LogJobOutput::Snapshot(report))),
        }
    }
}

/// Tracks the running background tasks of a host and selects the next ones.
#[derive(Debug, Default)]
pub(super) struct LogTaskScheduler {
    /// The partition and id of the running task of each kind.
    in_progress: BTreeMap<LogTaskKind, (PartitionKey, u64)>,
    last_task_id: u64,
    /// The partition that was last checked for missing index files. Partitions are served round-robin, so
    /// that a log that grows constantly cannot starve the others.
    last_indexed: Option<PartitionKey>,
    /// The partition that was last checked for a snapshot job; also served round-robin.
    last_snapshotted: Option<PartitionKey>,
    /// The partition that was last checked for a compaction; also served round-robin.
    last_compacted: Option<PartitionKey>,
    is_index_next: bool,
}

impl LogTaskScheduler {
    /// Forgets the running tasks of a removed replica, so that their reports are ignored.
    pub(super) fn forget_replica(&mut self, key: PartitionKey) {
        self.in_progress.retain(|_, (running, _)| *running != key);
    }

    fn begin_task(&mut self, key: PartitionKey, job: LogJob) -> LogTask {
        self.last_task_id += 1;
        let task = LogTask { key, id: self.last_task_id, job };
        self.in_progress.insert(task.kind(), (key, task.id));
        task
    }

    /// Whether [`take_task`](Self::take_task) may return a task of this kind.
    pub(super) fn has_pending(&self, kind: LogTaskKind, queues: &WorkQueues) -> bool {
        let WorkQueues { uncompacted, closed_segments, unverified_segments, snapshotting, .. } = queues;
        let idle = match kind {
            LogTaskKind::Long => {
                uncompacted.is_empty() && closed_segments.is_empty() && unverified_segments.is_empty()
            }
            LogTaskKind::Short => snapshotting.is_empty(),
        };
        !idle && !self.in_progress.contains_key(&kind)
    }

    /// Starts the next task of a kind. Returns `None` if there is no work, or if a task of that kind is
    /// already running.
    pub(super) fn take_task(&mut self, kind: LogTaskKind, replicas: &mut Replicas) -> Option<LogTask> {
        match kind {
            _ if self.in_progress.contains_key(&kind) => None,
            LogTaskKind::Long => self.take_long_task(replicas),
            LogTaskKind::Short => self.take_short_task(replicas),
        }
    }

    fn take_short_task(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        while let Some(key) =
            take_next_round_robin(&mut replicas.shared.queues.snapshotting, self.last_snapshotted)
        {
            self.last_snapshotted = Some(key);
            if let Some(job) = replicas.with_replica(key, |replica, _| replica.take_snapshot_job()).flatten()
            {
                return Some(self.begin_task(key, LogJob::Snapshot(job)));
            }
        }
        None
    }

    /// Starts the next long task. Compactions and index files take turns, and both precede corruption checks.
    fn take_long_task(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        let index = std::mem::take(&mut self.is_index_next).then(|| self.take_index_task(replicas)).flatten();
        index
            .or_else(|| self.take_compaction(replicas))
            .or_else(|| self.take_index_task(replicas))
            .or_else(|| self.take_verification(replicas))
    }

    fn take_compaction(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        while let Some(key) =
            take_next_round_robin(&mut replicas.shared.queues.uncompacted, self.last_compacted)
        {
            self.last_compacted = Some(key);
            if let Some(job) =
                replicas.with_replica(key, |replica, shared| replica.take_compaction_job(shared)).flatten()
            {
                self.is_index_next = true;
                let memory =
                    replicas.shared.env.config.memory.charge(MemoryUse::Compaction, job.memory_bytes());
                return Some(
                    self.begin_task(key, LogJob::Compaction { job: Box::new(job), _memory: memory }),
                );
            }
        }
        None
    }

    fn take_index_task(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        while let Some(key) =
            take_next_round_robin(&mut replicas.shared.queues.closed_segments, self.last_indexed)
        {
            self.last_indexed = Some(key);
            match replicas.with_replica(key, |replica, _| replica.take_segment_job()).flatten() {
                Some(job) if job.is_verification() => {
                    replicas.shared.queues.unverified_segments.insert(key);
                }
                Some(job) => return Some(self.begin_task(key, LogJob::Segment(job))),
                None => {}
            }
        }
        None
    }

    fn take_verification(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        while let Some(key) = replicas.shared.queues.unverified_segments.pop_first() {
            if let Some(job) = replicas.with_replica(key, |replica, _| replica.take_segment_job()).flatten() {
                return Some(self.begin_task(key, LogJob::Segment(job)));
            }
        }
        None
    }

    /// Writes the missing index files of all logs without a running task, for as long as `should_continue`
    /// returns true.
    pub(super) fn write_index_files(&self, should_continue: &dyn Fn() -> bool, replicas: &mut Replicas) {
        let is_busy = |key: &PartitionKey| self.in_progress.values().any(|(running, _)| running == key);
        for key in replicas.keys().filter(|key| !is_busy(key)).collect::<Vec<_>>() {
            if !should_continue() {
                return;
            }
            replicas
                .with_replica(key, |replica, shared| replica.write_missing_indexes(should_continue, shared));
        }
    }

    /// Passes the result of a task to its replica. The report is ignored if the task is no longer tracked as
    /// running.
    pub(super) fn on_done(&mut self, report: LogTaskReport, replicas: &mut Replicas) {
        let LogTaskReport { key, id, kind, result } = report;
        if self.in_progress.get(&kind) != Some(&(key, id)) {
            return;
        }
        self.in_progress.remove(&kind);
        replicas.with_replica(key, |replica, shared| match result {
            Ok(LogJobOutput::Compaction(done)) => replica.on_compaction_done(Ok(done), shared),
            Ok(LogJobOutput::Segment(report)) => replica.on_segment_job_done(report, shared),
            Ok(LogJobOutput::Snapshot(report)) => replica.on_snapshot_job_done(report, shared),
            // Segment and snapshot jobs include their errors in their reports, so this is a failed compaction
            // or a panic in any job.
            Err(error) => replica.on_compaction_done(Err(error), shared),
        });
    }
}

/// Removes and returns the first key after `last`, wrapping around to the smallest key.
fn take_next_round_robin(
    keys: &mut BTreeSet<PartitionKey>,
    last: Option<PartitionKey>,
) -> Option<PartitionKey> {
    let after_last = last.and_then(|last| keys.range((Bound::Excluded(last), Bound::Unbounded)).next());
    let next = *after_last.or(keys.first())?;
    keys.take(&next)
}
